"""Converts the timestamps in the nodes' log lines to the run's clock. Pure."""

from __future__ import annotations

from bisect import insort
from collections.abc import Mapping
from typing import Any, NamedTuple

from faults.agent.logs.line_timestamps import nearest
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
        nodes = (*previous_skews, *skews)
        changed_nodes = {node for node in nodes if previous_skews.get(node) != skews.get(node)}
        if changed_nodes:
            insort(self._changes, _Change(at, done, skews), key=lambda change: change.at)
        return changed_nodes

    def record_host_error(self, host: str, error_s: float) -> None:
        """Record how precisely a host's times are converted to the run's clock."""
        self._host_errors_s[host] = error_s

    def time_of(
        self, node: str, stamp_s: float, resolution_s: float, start: float, end: float
    ) -> LineTime | None:
        """Work out when a log line was written, on the run's clock, from the timestamp in the line.

        The line appeared in the log between ``start`` and ``end``. ``stamp_s`` is its timestamp relative to
        ``end``, and ``resolution_s`` is the timestamp's precision. The timestamp includes any injected clock
        skew. For example, with ``stamp_s`` 4.8 and a skew of +5 s, the line was written 0.2 s before ``end``.

        Return the time and its uncertainty. Return None if the timestamp cannot be trusted: it does not fit
        the period in which the line appeared, or the node's clock was not running steadily.
        """
        skew = self._steady_skew(node, start - MAX_WRITE_DELAY_S, end)
        if skew is None or skew.strobes or skew.frozen_since is not None:
            return None
        rate = 1 + sum(ppm for _, ppm in skew.drifts) * 1e-6  # the node's seconds per real second
        # A clock at less than half speed is too slow to date a line.
        if rate < 0.5:
            return None
        injected_offset_s = skew.error_at(end)
        node_seconds_after_end = nearest(stamp_s - injected_offset_s)  # also removes any time zone offset
        t = end + node_seconds_after_end / rate
        if not start - MAX_WRITE_DELAY_S <= t <= end + resolution_s + _SLACK_S:
            return None
        uncertainty_s = resolution_s / rate + max(self._host_errors_s.values(), default=0.0)
        return LineTime(t, uncertainty_s)

    def _steady_skew(self, node: str, start: float, end: float) -> ClockCondition | None:
        """Return a node's clock skew from ``start`` to ``end``, or None if it changed meanwhile."""
        skew: Mapping[str, Any] = {}
        for change in self._changes:
            if change.at > end:
                continue
            new_skew = change.skews.get(node, {})
            if new_skew == skew:
                continue
            if change.done >= start:  # the change was not complete before the period began
                return None
            skew = new_skew
        return ClockCondition.read(skew)
