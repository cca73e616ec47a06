"""What the journal says about the circumstances of log lines: stops, crashes, and the workload's requests."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, defaultdict, deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from math import inf
from typing import Any, NamedTuple

from faults.agent.workload.outcomes import UNFUNDED
from runner.reports.html.log_clock import TICK_S
from runner.state.occurrences import Event
from runner.workload.bitset import parse_ranges

MAX_REJECTIONS = 2000
"""The latest reports of rejected requests that are kept for each node."""
SLACK_S = 0.3
"""A line without a timestamp is dated by the growth of its log, which is polled."""
LAST_WORDS_S = 2.0
_UNSENT = ("refused", "reset", "timeout", "unreachable", "no connection was free", UNFUNDED)
"""The reasons of definite failures that no node gave."""


class Rejection(NamedTuple):
    """The reason with which a node rejected some ``requests``."""

    t: float
    reason: str
    requests: int


@dataclass
class Stop:
    """The times of a graceful stop, and of the node's next start."""

    began: float
    end: float = inf
    restarted: float = inf


@dataclass
class LogContext:
    """The events that explain log lines, by node. Times are on the run's clock."""

    key_prefixes: list[str] = field(default_factory=list)
    """Every key of a workload begins with one of these."""
    rejections: dict[str, deque[Rejection]] = field(
        default_factory=lambda: defaultdict(partial(deque, maxlen=MAX_REJECTIONS))
    )
    unanswered: Counter[str] = field(default_factory=Counter)
    """The number of requests that timed out or lost their connection."""
    end: float = inf
    """The end of the observation. The teardown follows."""
    _stops: dict[str, list[Stop]] = field(default_factory=lambda: defaultdict(list))
    _crashes: dict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    def add(self, event: Event) -> None:
        """Take note of the journal's next event."""
        kind, t = event["event"], event["t"]
        if kind == "workload":
            self.key_prefixes.append(event["prefix"])
        elif kind == "load":
            for node, outcomes in event["nodes"].items():
                self._add_outcomes(t, node, outcomes)
        elif kind == "stopping":
            self._stops[event["node"]].append(Stop(t))
        elif kind == "stopped" and (stops := self._stops.get(event["node"])):
            stops[-1].end = t
            if event.get("forced") or event.get("text"):  # its lines may say what went wrong
                stops.pop()
        elif kind == "started" and (stops := self._stops.get(event["node"])):
            stops[-1].restarted = min(stops[-1].restarted, t)
        elif kind in ("exited", "crashed") and not event.get("expected"):
            self._crashes[event["node"]].append(t)
        elif kind == "end":
            self.end = event.get("over") or t

    def _add_outcomes(self, t: float, node: str, outcomes: Mapping[str, Any]) -> None:
        causes = outcomes.get("causes") or {}
        errors, own = (
            {first for first, _ in parse_ranges(causes.get(cause, ""))}
            for cause in ("error_response", "client_failed")
        )
        for outcome in ("refused", "unknown"):
            for reason, numbers in (outcomes.get(outcome) or {}).items():
                ranges = list(parse_ranges(numbers))
                requests, firsts = sum(last - first + 1 for first, last in ranges), {one[0] for one in ranges}
                is_definite = outcome == "refused" and reason not in _UNSENT and own.isdisjoint(firsts)
                if is_definite or reason.startswith(("error", "status 5")) or firsts & errors:
                    self.rejections[node].append(Rejection(t, reason, requests))
                elif outcome == "unknown":
                    self.unanswered[node] += requests

    def stop_at(self, node: str, t: float) -> Stop | None:
        """Return the orderly stop that a node's line at this time belongs to, if any."""
        stops = self._stops.get(node, ())
        return next((stop for stop in stops if stop.began - SLACK_S <= t < stop.restarted - TICK_S / 2), None)

    def is_during_peer_stop(self, node: str, t: float) -> bool:
        """Return whether any node was stopping at a time, and this node has not begun to stop with it."""
        index = bisect_right(self._stop_periods, (t, inf))
        if not index or t > self._stop_periods[index - 1][1]:
            return False
        began = self._stop_periods[index - 1][0]
        return not any(began <= stop.began <= t for stop in self._stops.get(node, ()))

    @cached_property
    def _stop_periods(self) -> list[tuple[float, float]]:
        """The disjoint periods in which any node was stopping."""
        periods: list[tuple[float, float]] = []
        stops = (stop for own in self._stops.values() for stop in own if stop.end < inf)
        for began, end in sorted((stop.began, stop.end + SLACK_S) for stop in stops):
            if periods and began <= periods[-1][1]:
                began, end = periods[-1][0], max(end, periods.pop()[1])
            periods.append((began, end))
        return periods

    def precedes_crash(self, node: str, t: float) -> bool:
        """Return whether the node exited unexpectedly just after a time."""
        return any(-SLACK_S <= crash - t <= LAST_WORDS_S for crash in self._crashes.get(node, ()))
