"""Attributes a node's reports of one fact to its successive processes."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING

from runner.evidence.decision import after_fault
from runner.evidence.observed.visibility import STARTUP_GRACE_S, resolution_s

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.finality.blocks.confirmations import Denial
    from runner.evidence.observed.placement import Process


class Succession:
    """What a claim about stored data may conclude from a node's reports, as of one sample."""

    def __init__(self, view: View, node: str, fact: str) -> None:
        self._view, self._node, self._fact = view, node, fact
        self._process = view.process(node)

    @property
    def is_new(self) -> bool:
        """Whether the present process started after the window's fault began."""
        return self._process.started >= self._view.begun

    @property
    def is_claimed(self) -> bool:
        """Whether the present process started before the window closed."""
        return self._process.started <= self._view.until

    def baselines(self, edges: Sequence[float]) -> list[float]:
        """Return the dates of the reports that show what the node had before these edges."""
        # A new process may still have been catching up at the last edge.
        return [
            self._view.last_before(self._node, t) for t in (edges[-1:] if self._process.is_first else edges)
        ]

    def is_baseline(self, date: float, edge: float) -> bool:
        """Return whether a report shows what the node had before an edge, and not a successor's data."""
        return date <= (edge if self._process.is_first else self._view.last_before(self._node, edge))

    def witnesses_from(self, t: float) -> float:
        """Return the date, from ``t`` on, from which a report shows the present process's data."""
        return max([t, *(one.started for one in self._view.successors(self._node))])

    def predecessor_until(self, since: float, date: float) -> float | None:
        """Return the date of the old process's last report, if one was replaced between two reports."""
        successors = (one for one in self._view.successors(self._node) if since <= one.started)
        return max(
            (one.predecessor_until for one in successors if one.predecessor_until < date), default=None
        )

    def is_first_after_kill(self, since: float, date: float) -> bool:
        """Return whether a value is the first after a kill. ``since`` is the date of the previous value."""
        view, node = self._view, self._node
        series = view.memory.series(self._fact).get(node)
        for process in self._after_kills():
            if since <= process.started and process.predecessor_until < date:
                # After a restart between two polls, the new process may have repeated the previous value.
                polled = view.first_after(node, self._fact, process.started)
                if date <= polled or series is None or series.at(polled) is None:
                    return True
        return False

    def was_replaying(self, end: float) -> bool:
        """Return whether the node had yet to regain its value after a kill, at ``end`` or one poll before."""
        poll_s = self._view.memory.visibility.poll_interval_s(self._fact)
        start = end - poll_s - resolution_s(self._view.sample_s)
        reports = self._view.memory.whole().values(self._fact, self._node, -inf)
        for process in self._after_kills():
            former = max((value for t, value in reports if t <= process.predecessor_until), default=-inf)
            is_back = any(process.started < t <= start and value >= former for t, value in reports)
            if former > -inf and process.started <= end and not is_back:
                return True
        return False

    def starts_after_kills(self) -> list[float]:
        """Return when each process that followed a kill started."""
        return [one.started for one in self._after_kills()]

    def _after_kills(self) -> list[Process]:
        """Return the processes whose predecessor completed no graceful stop."""
        view, node = self._view, self._node
        stops = {
            one.began for one in view.memory.processes.graceful_stops if one.node == node and not one.forced
        }
        return [one for one in view.successors(node) if one.predecessor_stopped not in stops]

    def has_reached(self, value: float) -> bool:
        """Return whether the present process itself has been at a value that the node once reported."""
        return self._process.is_first or any(own >= value for _, own in self._own_reports())

    def may_catch_up(self, *, is_behind: bool, goal: float = inf) -> bool:
        """Return whether a new process still has time to catch up. Each new peak below ``goal`` renews it."""
        view, since = self._view, self._process.started
        if is_behind:  # only a new peak is a rise, as a replay may start over for ever
            reports = (report for report in self._own_reports() if report[1] < goal)
            since, _ = max(reports, key=itemgetter(1), default=(since, 0))
        is_starting = after_fault.is_in(view, self._node, after_fault.STARTING)
        return not self._process.is_first and (view.now.t < since + STARTUP_GRACE_S or is_starting)

    def claims_restart_before(self, denial: Denial) -> bool:
        """Return whether a block has been missing since a restart that preceded the window's end."""
        return denial.restart is not None and denial.restart <= self._view.until

    def _own_reports(self) -> list[tuple[float, float]]:
        memory, node, fact = self._view.memory, self._node, self._fact
        return [
            (date, value)
            for date, value in memory.values(fact, node, self._process.started)
            if memory.placement.sent(node, date, fact) > self._process.started and not isinstance(value, str)
        ]
