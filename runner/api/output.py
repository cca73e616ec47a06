"""Messages on standard error, and report files. A write error never ends a trial or loses a verdict."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from runner.records import own_files
from runner.records.ci_logs import without_commands
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.campaigns.model import Result


def note(text: str) -> None:
    """Print a line to standard error, without control characters."""
    with suppress(OSError, ValueError):
        print(without_commands(clean(text)), file=sys.stderr, flush=True)


def warn(text: str) -> None:
    """Print a warning, which is shown even without progress."""
    note(f"seatrial: {text}")


def trial_reporter(count: int, *, quiet: bool) -> Callable[[Result], None]:
    """Return a callback that prints each finished trial, numbered from ``count + 1``."""
    from runner.campaigns.trials.rollbacks import has_failed_rollback
    from runner.reports.digest.comparisons import NO_WAY_BACK

    def report(result: Result) -> None:
        nonlocal count
        count += 1
        if not quiet:
            reason = f": {result.reasons[0]}" if result.reasons and result.outcome != "held" else ""
            outcome = NO_WAY_BACK if has_failed_rollback(result) else result.outcome
            note(f"{count:>4}  {result.trial}: {outcome}{reason}")

    return report


def append(file: Path, text: str) -> None:
    """Append to a report, such as a CI job summary that has other content."""
    with _writing(file), file.open("a", encoding="utf-8", newline="") as stream:
        stream.write(text)


def write(file: Path, text: str) -> None:
    """Write a report, creating its directory. A failure only warns, so the verdict is not lost."""
    with _writing(file):
        own_files.write(file, text)


@contextmanager
def _writing(file: Path) -> Iterator[None]:
    with suppress(OSError):  # the write reports that
        file.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield
    except OSError as error:
        warn(f"{file} could not be written: {error.strerror}")
