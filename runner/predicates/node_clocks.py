"""Converts the timestamps in the nodes' log lines to the run's clock. Pure."""

from __future__ import annotations

from bisect import insort
from collections.abc import Mapping
from typing import Any, NamedTuple

from faults.agent.monitor.logs.line_timestamps import nearest
from faults.conditions.clocks import ClockCondition

MAX_WRITE_DELAY_S = 0.25
"""How long a node may take to write a line after reading its clock. An older timestamp is not trusted."""
_SLACK_S = 0.002
"""The error of an injected clock skew."""


class LineTime(NamedTuple):
    """When a line was logged according to its timestamp, on the run's clock."""

    t: float
    error_s: float


class _Change(NamedTuple):
    """The clock skews that were applied between two times."""

    at: float
    done: float
    skews: Mapping[str, Mapping[str, Any]]


class NodeClocks:
    """The injected clock skew of each node over time, and the uncertainty of each host's clock."""

    def __init__(self) -> None:
        self._changes: list[_Change] = []
        self._host_errors_s: dict[str, float] = {}

    def record_skews(self, at: float, done: float, skews: Mapping[str, Mapping[str, Any]]) -> set[str]:
        """Record the injected clock skew of each node; return the nodes whose skew this changes.

        The change began at the time ``at``, and was complete at ``done``.
        """
        earlier_skews = [change.skews for change in self._changes if change.at <= at]
        previous_skews = earlier_skews[-1] if earlier_skews else {}
        if changed := {
            node for node in (*previous_skews, *skews) if previous_skews.get(node) != skews.get(node)
        }:
            insort(self._changes, _Change(at, done, skews), key=lambda change: change.at)
        return changed

    def record_host_error(self, host: str, error_s: float) -> None:
        """Record how precisely a host's times are converted to the run's clock."""
        self._host_errors_s[host] = error_s

    def time_of(
        self, node: str, stamp_s: float, resolution_s: float, start: float, end: float
    ) -> LineTime | None:
        """Convert a log line's timestamp to the run's clock, undoing the node's injected clock skew.

        The line appeared between ``start`` and ``end``. Its timestamp is given as ``stamp_s`` seconds after
        ``end``, and has the precision ``resolution_s``. The result is the line's time and its uncertainty.
        Return None if the timestamp is implausible, or if the clock changed, strobes or is frozen.
        """
        skew = self._steady_skew(node, start - MAX_WRITE_DELAY_S, end)
        if skew is None or skew.strobes or skew.frozen_since is not None:
            return None
        rate = 1 + sum(ppm for _, ppm in skew.drifts) * 1e-6  # the node's seconds per real second
        # A clock at less than half speed is too slow to date a line.
        if rate < 0.5:
            return None
        # Subtract the skew. ``nearest`` removes any time zone offset, and ``rate`` converts to real seconds.
        t = end + nearest(stamp_s - skew.error_at(end)) / rate
        if not start - MAX_WRITE_DELAY_S <= t <= end + resolution_s + _SLACK_S:
            return None
        uncertainty_s = resolution_s / rate + max(self._host_errors_s.values(), default=0.0)
        return LineTime(t, uncertainty_s)

    def _steady_skew(self, node: str, start: float, end: float) -> ClockCondition | None:
        """Return a node's skew in a period, or None if it changed in that period."""
        skew: Mapping[str, Any] = {}
        for change in self._changes:
            if change.at <= end and (new := change.skews.get(node, {})) != skew:
                if change.done >= start:  # the change lasted from ``at`` to ``done``, overlapping the period
                    return None
                skew = new
        return ClockCondition.read(skew)
