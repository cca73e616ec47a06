"""How much of its budget a gate has spent in earlier sessions."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from pathlib import Path

from runner.campaigns.trials.history import History
from runner.campaigns.trials.trial_records import TRIALS
from runner.evidence.findings.spans import Spans
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory


def time_spent_s(folder: Path, history: History) -> float:
    """Return the time in which at least one trial was running. Pauses between sessions are free."""
    periods = []
    for result in (entry.result for entry in history.entries.values() if entry.result.run):
        with suppress(OSError, ValueError, LookupError, TypeError, StopIteration, JournalError):
            first = next(iter(Reader(RunDirectory(folder / TRIALS / result.run).journal)))
            began = datetime.fromisoformat(first["wall"]).timestamp()
            periods.append((began, began + result.took_s))
    return Spans(periods).total
