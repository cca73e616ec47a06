"""The released form of ``runner.api.export_targets``, which exits on bad input."""

from functools import partial

from runner.api import export_targets
from runner.cli.shared.inputs import exit_on_input_error

validate_targets = exit_on_input_error()(export_targets.validate_targets)
__getattr__ = partial(getattr, export_targets)
