"""Attributes a node's reports of one fact to its successive processes."""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter
from typing import TYPE_CHECKING

from runner.judge.decision import after_fault
from runner.judge.observed.visibility import STARTUP_GRACE_S

if TYPE_CHECKING:
    from runner.judge.decision.view import View
    from runner.judge.observed.confirmations import Denial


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

    def has_reached(self, value: float) -> bool:
        """Return whether the present process itself has been at a value that the node once reported."""
        return self._process.is_first or any(own >= value for _, own in self._own_reports())

    def may_catch_up(self, *, is_behind: bool) -> bool:
        """Return whether a new process still has time to regain its data. Each new peak renews that time."""
        view, since = self._view, self._process.started
        if is_behind:  # only a new peak is a rise, as a replay may start over for ever
            since, _ = max(self._own_reports(), key=itemgetter(1), default=(since, 0))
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
