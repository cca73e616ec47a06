"""Finds runs whose runner died before it wrote a verdict."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from runner.records.journal import JournalError, Reader
from runner.records.run_directory import runs_in


def unfinished_runs(folder: Path) -> list[Path]:
    """Return the run directories with no verdict, no ``end`` event and no live runner."""
    unfinished = (run for run in runs_in(folder) if not (run / "verdict.json").exists() and not _is_live(run))
    return [run for run in unfinished if not _ended(run / "journal.jsonl")]


def _ended(journal: Path) -> bool:
    """Return whether a journal has an ``end`` event; False if it is unreadable."""
    try:
        return any(event["event"] == "end" for event in Reader(journal).events())
    except JournalError:
        return False


def _is_live(run: Path) -> bool:
    """Return whether any process has the run's journal open."""
    target = str((run / "journal.jsonl").resolve())
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        with suppress(OSError):
            for fd in (entry / "fd").iterdir():
                with suppress(OSError):
                    if os.readlink(fd) == target:
                        return True
    return False
