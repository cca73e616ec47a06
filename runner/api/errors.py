"""The exceptions of the Python API."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

from runner.advised_commands import IN_TEXT
from runner.records import exit_codes
from runner.records.ci_logs import without_commands
from runner.reports.formatting import clean

_ARGUMENTS = {
    "--allow-exec": "allow_exec=True",
    "--sweep NAME=VALUE,VALUE": "values={NAME: [VALUE, VALUE]}",
    "--sweep ": "values for ",
    "with --out": "with out=",
}
"""Flags in messages, and their Python spelling. ``reasons`` keeps the flags for the command line."""


class SeatrialError(Exception):
    """The base of all exceptions. ``folder`` is the run directory, if there is one.

    ``reasons`` lists the causes, and ``problems`` those that begin with a position in a file. ``exit_code``
    is the code with which the command line reports the error.
    """

    exit_code = exit_codes.ABORTED
    """The code with which the command line reports this error."""

    def __init__(self, *reasons: str, folder: Path | None = None, problems: Iterable[object] = ()) -> None:
        self.problems = tuple(map(str, problems))
        self.reasons = (*self.problems, *reasons)
        super().__init__(*self.reasons)
        self.folder = folder

    def __str__(self) -> str:
        location = [f"run directory: {self.folder}"] if self.folder else []
        text = "\n".join(map(clean, [*self.reasons, *location]))
        # The reasons name command-line flags, so replace those with the corresponding Python arguments.
        parts = IN_TEXT.split(text)  # an advised command keeps its flags
        for flag, argument in _ARGUMENTS.items():
            parts[::2] = (part.replace(flag, argument) for part in parts[::2])
        return without_commands("".join(parts))


class InputError(SeatrialError, ValueError):
    """A scenario, argument or stored run is invalid. Nothing was changed."""

    exit_code = exit_codes.BAD_INPUT


class MissingExtraError(SeatrialError, ImportError):
    """An optional dependency, such as pandas, is not installed."""


class RunError(SeatrialError):
    """The network could not be started, or the run was aborted."""


class NotHealedError(RunError):
    """A fault could not be removed: run ``seatrial heal`` on ``folder``."""

    exit_code = exit_codes.NOT_HEALED


class NotHeldError(SeatrialError, AssertionError):
    """An expectation or a run did not hold. Test frameworks report this as a failure."""


class ViolatedError(NotHeldError):
    """An expectation was violated."""

    exit_code = exit_codes.VIOLATED


class InconclusiveError(NotHeldError):
    """An expectation could not be judged, a fault was not verified, or there was no steady state."""

    exit_code = exit_codes.INCONCLUSIVE


class CampaignInterrupt(KeyboardInterrupt):
    """A signal ended a gate, sweep or search, and its trials have healed. ``result`` has them.

    It is raised after Ctrl-C, Jupyter's stop button, SIGTERM and SIGHUP.
    """

    def __init__(self, result: Any) -> None:
        super().__init__(f"the finished trials are in {result.folder}")
        self.result = result


def error_of(exit_code: int, reasons: Iterable[str], folder: Path | None) -> SeatrialError:
    """Return the exception that corresponds to an exit code."""
    kinds = (InputError, NotHealedError, ViolatedError, InconclusiveError)
    kind = next((kind for kind in kinds if kind.exit_code == exit_code), RunError)
    distinct_reasons = dict.fromkeys(reason for reason in reasons if reason)
    return kind(*distinct_reasons, folder=folder)
