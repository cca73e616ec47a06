"""Says what the running trials of a gate are doing, from the new lines of their journals."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from textwrap import shorten
from typing import Self

from runner.campaigns.model import GateTrial
from runner.records.run_directory import RunDirectory

EVERY_S = 20.0
MAX_AWAITED_CHARS = 160
_EVENT = re.compile(rb'"event": ?"(steady|step|heal|progress)"')


@dataclass
class Position:
    """How far a trial has come: its latest step, and what its steady state still awaits."""

    phase: str = "starting"
    awaited: str = ""
    offset: int = 0

    def advance(self, run: Path) -> Self:
        """Read the new lines of the journal in a run folder, which need not exist yet."""
        with suppress(OSError, ValueError, LookupError), RunDirectory(run).journal.open("rb") as journal:
            journal.seek(self.offset)
            while (line := journal.readline()).endswith(b"\n"):
                self.offset += len(line)
                if _EVENT.search(line, 0, 120):
                    self._note(json.loads(line))
        return self

    def _note(self, event: Mapping[str, str]) -> None:
        if event["event"] == "progress":
            self.awaited = event.get("awaited", self.awaited)
            if self.awaited and self.phase != "starting":  # only the watch is awaited after the steady state
                self.phase = "watching"
        else:
            self.phase = "final checks" if event["event"] == "heal" else event.get("step", "steady")
            self.awaited = ""


def minutes(seconds: float) -> str:
    """Format a duration as in ``12:05``."""
    return f"{seconds // 60:.0f}:{int(seconds % 60):02}"


class TrialProgress:
    """One line on all running trials, at most every ``EVERY_S``. ``left_s`` returns the rest of a budget."""

    def __init__(self, left_s: Callable[[], float] | None = None) -> None:
        self._left_s = left_s
        self._due_s = EVERY_S
        self._positions: dict[Path, Position] = {}

    def line(
        self,
        elapsed_s: float,
        runs: Mapping[GateTrial, Path],
        remote: Callable[[GateTrial], Position | None] = lambda trial: None,
    ) -> str:
        """Return each trial's latest step, or an empty string if no line is due.

        ``remote`` returns the position of a trial whose journal is on another machine.
        """
        if elapsed_s < self._due_s or not runs:
            return ""
        self._due_s = elapsed_s + EVERY_S
        self._positions = {run: self._positions.get(run) or Position() for run in runs.values()}
        positions = {trial: remote(trial) or self._positions[run].advance(run) for trial, run in runs.items()}
        phases = (f"{trial.series} ({position.phase})" for trial, position in positions.items())
        left = f" ({minutes(self._left_s())} left)" if self._left_s else ""
        line = f"{minutes(elapsed_s)}{left}  running {', '.join(phases)}"
        awaited = [one.awaited for one in positions.values()]
        return f"{line}: {shorten(awaited[0], MAX_AWAITED_CHARS)}" if all(awaited) else line
