"""The stored history of a long-lived testnet: one JSON line and one run folder per trial.

The lines outlive the folders, which retention deletes. A folder without a line is added on restart.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import IO, Any

from runner.campaigns.model import Result
from runner.campaigns.trials import trial_results
from runner.records.private_folders import make_output_folder

FILE = "trials.jsonl"
TRIALS = "trials"


class HistoryError(Exception):
    """The history is unusable. The message is user-facing."""


@dataclass(frozen=True)
class HistoryEntry:
    """A finished trial, with its start and end on this machine's wall clock."""

    began: datetime
    ended: datetime
    result: Result
    changes: tuple[str, ...] = ()
    """Inputs that differ from those of the previous conclusive trial of the scenario."""


def to_json(past: HistoryEntry, network: str) -> dict[str, Any]:
    """Serialize one history entry."""
    times = {"began": past.began.isoformat(), "ended": past.ended.isoformat()}
    return {**times, "network": network, **trial_results.to_json(past.result), "changes": list(past.changes)}


def _from_json(data: Mapping[str, Any]) -> HistoryEntry:
    began, ended = (datetime.fromisoformat(data[key]) for key in ("began", "ended"))
    if began.tzinfo is None or ended.tzinfo is None:
        raise ValueError("a timestamp has no time zone")
    return HistoryEntry(began, ended, trial_results.from_json(data), tuple(map(str, data.get("changes", ()))))


class History:
    """One network's trial folder, locked with flock. ``past_trials`` lists the finished trials."""

    def __init__(self, path: Path, network: str) -> None:
        """Open or create the history. Raises HistoryError."""
        self.path, self.network = path, network
        self.file = path / FILE
        self.trials = path / TRIALS
        try:
            make_output_folder(path)
            make_output_folder(self.trials)
            self._lines: IO[bytes] = self.file.open("a+b")
            self._acquire_lock()
            self.past_trials = self._read()
        except OSError as error:
            raise HistoryError(f"{error.filename or path}: cannot be used: {error.strerror}") from None

    def add(self, past: HistoryEntry) -> None:
        """Append a trial and fsync the file. Raises HistoryError."""
        self.past_trials.append(past)
        line = json.dumps(to_json(past, self.network), ensure_ascii=False, allow_nan=False)
        try:
            self._lines.write(line.encode() + b"\n")
            self._lines.flush()
            os.fsync(self._lines.fileno())
        except OSError as error:
            raise HistoryError(f"{self.file}: cannot be written: {error.strerror}") from None

    def unlisted(self) -> list[Path]:
        """Return the run folders that are missing from the history file, oldest first."""
        listed = {past.result.run for past in self.past_trials}
        return sorted(path for path in self.trials.glob("*/") if path.name not in listed)

    def close(self) -> None:
        """Close the file and release its lock."""
        self._lines.close()

    def _acquire_lock(self) -> None:
        try:
            fcntl.flock(self._lines, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise HistoryError(f"{self.path}: another 'seatrial watch' is using this folder") from None

    def _read(self) -> list[HistoryEntry]:
        """Parse the history file. Raises HistoryError for an invalid line or another network's trial."""
        self._lines.seek(0)
        text = self._lines.read()
        valid_length = text.rfind(b"\n") + 1
        self._lines.truncate(valid_length)  # drop a partial line left by a crash
        entries = []
        for number, line in enumerate(text[:valid_length].splitlines(), 1):
            try:
                data = json.loads(line)
                entries.append(_from_json(data))
                network = str(data["network"])
            except (ValueError, KeyError, TypeError, AttributeError) as error:
                raise HistoryError(f"{self.file}:{number}: invalid trial record ({error})") from None
            if network != self.network:
                message = f"{self.path} has the trials of another network ({network}): choose another folder"
                raise HistoryError(message)
        return entries
