"""The released form of ``runner.api.html_reports``, which exits on bad input."""

from functools import partial

from runner.api import html_reports
from runner.cli.shared.inputs import exit_on_input_error

write_run = exit_on_input_error()(html_reports.write_run)
write_summary = exit_on_input_error()(html_reports.write_summary)
__getattr__ = partial(getattr, html_reports)
