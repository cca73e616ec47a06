"""The released form of ``runner.api.manifest``, which exits on bad input."""

from functools import partial

from runner.api import manifest
from runner.cli.shared.inputs import exit_on_input_error

validate_key = exit_on_input_error()(manifest.validate_key)
__getattr__ = partial(getattr, manifest)
