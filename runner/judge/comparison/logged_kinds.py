"""The kinds of error and warning line that each version logged, and how much of the logs was examined."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from runner.records.events.log_kinds import LogKindsEvent, LogSlice
from runner.state.index import JournalIndex
from runner.state.version_periods import VersionPeriods


class Sighting(NamedTuple):
    """The lines of one kind that a node logged between two times, which are about a second apart."""

    start: float
    end: float
    node: str
    lines: int


class LoggedKinds:
    """Sorts a trial's lines by version. Those from a change of version belong to neither."""

    def __init__(self, events: Iterable[LogKindsEvent], index: JournalIndex) -> None:
        self.versions = VersionPeriods(index.model_timeline, index.lifecycle_events, index.replacements)
        self.of_previous: set[str] = set()
        """The kinds that the previous version logged at any time, at either level."""
        self.of_candidate: dict[tuple[str, str], list[Sighting]] = defaultdict(list)
        """(Level, kind) → the candidate's lines."""
        self.examples: dict[str, str] = {}
        self.candidate_lines = 0
        """All lines of the candidate that were searched, of any level."""
        self.has_levels = False
        """Whether any line of the candidate had a level."""
        self._logs = index.logs
        self._sampled: dict[str, list[tuple[float, float]]] = defaultdict(list)
        for event in events:
            for node, part in event["nodes"].items():
                self._add(node, part)

    def _add(self, node: str, part: LogSlice) -> None:
        start, end, lines = part["from"], part["to"], part.get("kinds", ())
        if part.get("is_partial"):
            self._sampled[node].append((start, end))
        self.examples |= {line["kind"]: line["example"] for line in lines if "example" in line}
        version = self.versions.during(node, start, end)
        if version == "":
            self.of_previous.update(line["kind"] for line in lines)
        elif version:
            self.candidate_lines += part["lines"]
            self.has_levels |= part.get("has_levels", True)
            for line in lines:
                self.of_candidate[line["level"], line["kind"]].append(
                    Sighting(start, end, node, line["count"])
                )

    def is_read(self, node: str, since: float, until: float) -> bool:
        """Return whether a node's log was followed throughout an interval."""
        losses = (loss for loss in self._logs.losses.get(node, ()) if loss.pattern is None)
        # A rotation by copytruncate loses a few lines at most, and so no kind that recurs.
        has_gap = any(loss.start < until and since < loss.end and loss.cause != "copied" for loss in losses)
        return self._logs.read_until.get(node, since) >= until and not has_gap

    def is_sampled(self, node: str, since: float, until: float) -> bool:
        """Return whether a node logged so much in an interval that some lines were not examined."""
        return any(start < until and since < end for start, end in self._sampled.get(node, ()))
