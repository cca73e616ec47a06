"""Progress lines and report files shared by the commands that run many trials."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from runner.cli.shared import console
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.campaigns.model import Result


def trial_reporter(count: int, *, quiet: bool) -> Callable[[Result], None]:
    """Return a callback that prints each finished trial, numbered from ``count + 1``."""

    def told(result: Result) -> None:
        nonlocal count
        count += 1
        if not quiet:
            why = f": {result.reasons[0]}" if result.reasons and result.outcome != "held" else ""
            console.note(clean(f"{count:>4}  {result.trial}: {result.outcome}{why}"))

    return told


def append(file: Path, text: str) -> None:
    """Append to a report, such as a CI job summary that has other content."""
    _put(file, text, "a")


def write(file: Path, text: str) -> None:
    """Write a report, creating its directory. A failure only warns, so the verdict is not lost."""
    _put(file, text, "w")


def _put(file: Path, text: str, mode: str) -> None:
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with file.open(mode, encoding="utf-8", newline="") as page:
            page.write(text)
    except OSError as error:
        console.note(f"seatrial: {file} could not be written: {error.strerror}")
