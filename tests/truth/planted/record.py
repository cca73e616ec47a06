"""What a journal says about its nodes and faults. Uses no product code. Times are on the run's clock."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from itertools import pairwise
from math import inf
from statistics import mean, median
from typing import Any

Event = Mapping[str, Any]
Span = tuple[float, float]

MIN_STALL_S, MIN_RESOLUTION_S = 3.0, 2.0


def height_of(value: Any) -> float:
    """Return a number, or the height of a point."""
    return value[0] if isinstance(value, list | tuple) else value


class Record:
    """A journal, read independently of the judge."""

    def __init__(self, events: Sequence[Event]) -> None:
        self.events = events
        self._reports: dict[tuple[str, str], list[tuple[float, Any]]] = {}
        self._stalls: dict[str, float] = {}

    def _all(self, *kinds: str) -> list[Event]:
        return [event for event in self.events if event["event"] in kinds]

    @cached_property
    def samples(self) -> list[Event]:
        return self._all("sample")

    @cached_property
    def nodes(self) -> list[str]:
        """All nodes except helpers."""
        return [node["name"] for node in self.events[0]["nodes"] if not node.get("helper")]

    @cached_property
    def occurrences(self) -> list[Event]:
        """The latest ``step`` event of each occurrence."""
        return list({event["trial"]: event for event in self._all("step")}.values())

    @cached_property
    def span(self) -> Span:
        """The time from the steady state to the last sample before the final heal."""
        over = min(event.get("over") or event["t"] for event in self._all("heal", "end"))
        return self._all("steady")[0]["zero"], max(s["t"] for s in self.samples if s["t"] <= over)

    @cached_property
    def sample_s(self) -> float:
        return median(b["t"] - a["t"] for a, b in pairwise(self.samples))

    @property
    def resolution_s(self) -> float:
        """The time for which a defect must last, including the sample at each end."""
        return max(MIN_RESOLUTION_S, 3 * self.sample_s) + 2 * self.sample_s

    @cached_property
    def _life(self) -> list[Event]:
        return self._all("started", "resumed", "exited", "down", "paused")

    def running(self, node: str) -> Iterator[Span]:
        """Yield the times in which a node runs."""
        own = [(e["t"], e["event"] in ("started", "resumed")) for e in self._life if e["node"] == node]
        since = None if own and own[0][1] else -inf
        for t, runs in own:
            if since is not None and not runs:
                yield since, t
            since = (t if since is None else since) if runs else None
        if since is not None:
            yield since, inf

    def reports(self, node: str, fact: str) -> list[tuple[float, Any]]:
        """Return the times at which a node reported a new value of a fact, with the values."""
        if (node, fact) not in self._reports:
            found = self._reports[node, fact] = []
            for sample in self.samples:
                value = (sample.get("nodes", {}).get(node, {}).get("facts") or {}).get(fact)
                if value is not None and (not found or found[-1][1] != value):
                    found.append((sample["t"], value))
        return self._reports[node, fact]

    def height(self, node: str, fact: str, t: float) -> float:
        """Return the height that a node last reported by a time; -1 if there is none."""
        return next((height_of(value) for at, value in reversed(self.reports(node, fact)) if at <= t), -1)

    def stall_s(self, fact: str) -> float:
        """Return the pause that is a halt: three block intervals, or fifteen if they are irregular."""
        if fact not in self._stalls:
            first_fault = min(occurrence["start"] for occurrence in self.occurrences)
            rises = max(([t for t, _ in self.reports(node, fact)[1:]] for node in self.nodes), key=len)
            early = [t for t in rises if t < first_fault]
            gaps = [b - a for a, b in pairwise(early if len(early) > 3 else rises)] or [inf]
            is_regular = max(gaps) <= 2 * min(gaps) + self.sample_s
            self._stalls[fact] = max(MIN_STALL_S, 3 * max(gaps) if is_regular else 15 * mean(gaps))
        return self._stalls[fact]
