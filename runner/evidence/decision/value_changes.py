"""The changes of a fact at a node that belong to a window.

In ``after``, a restarted node's value at the window's opening is compared with that before its stop. It may
have followed a change of a running node, or taken over the value of a node that was stopped later. A value
that it started with, and that others adopted afterwards, is a violation. Within one poll that is unknown,
unless the value is the next number or names a node.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from runner.evidence.decision import time_alignment
from runner.evidence.decision.claimed_period import COMMAND_S
from runner.evidence.observed.visibility import exceeds_resolution, resolution_s

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.placement import Process

STEADY_SAMPLE_S = 0.002
"""The sample that shows the steady state ends as the timeline begins, apart from rounding."""


class ValueChange(NamedTuple):
    """A change, with the reason if it may not be the window's."""

    text: str
    doubt: str = ""


class ValueChanges:
    """A node's reports of one fact, placed relative to a window and to the node's processes."""

    def __init__(self, view: View, node: str, fact: str) -> None:
        self._view, self._memory, self._node, self._fact = view, view.memory, node, fact
        self._claimed = view.claimed(node)

    def __iter__(self) -> Iterator[ValueChange]:
        view = self._view
        edge = view.since + STEADY_SAMPLE_S * (view.phase == "always")
        has_edge = view.phase in ("always", "during", "after")
        opening = min(view.since, view.last_before(self._node, edge, self._fact)) if has_edge else view.since
        baseline_date, is_opening_excused = self._baseline_date(opening)
        processes = self._claimed.new_processes
        for process, following in zip(processes, [*processes[1:], None], strict=False):
            if process.predecessor_stopped < view.since:
                settled = min(opening, self._claimed.undisturbed_until(process.started))
                until = max(settled, self._first_report(self._node, process))
                until = min(until, following.predecessor_until if following else inf)
                yield from self._in_stop(process)
                yield from self._across(process, until)
                opening, baseline_date = max(opening, until), max(baseline_date, until)
        reports = self._memory.values(self._fact, self._node, opening)
        for (_, old), (date, new) in pairwise(reports):
            if old == new or self._claimed.is_later(date, self._fact):
                continue
            if date > baseline_date:
                yield ValueChange(f"changed from {old} to {new} at {view.at(date)}")
            elif not is_opening_excused:
                yield ValueChange(f"changed from {old} to {new}", "possibly before the window")
        for one in self._memory.decreases.get(self._fact, ()):
            if (
                one.node == self._node
                and one.t > baseline_date
                and not self._claimed.is_later(one.t, self._fact)
            ):
                yield ValueChange(f"{one.text} at {view.at(one.t)}")

    def _baseline_date(self, opening: float) -> tuple[float, bool]:
        """Return the date after which a change is the window's, and whether an earlier one is expected."""
        view, node, since = self._view, self._node, self._view.since
        downtimes = self._memory.down.get(node, ())
        is_down = any(start - COMMAND_S <= since < (end or inf) for start, end in downtimes)
        if view.phase == "always" or is_down:
            return opening, False
        if view.phase == "during":
            moves = self._moves_by_itself()
            if moves or (view.first_onset is not None and since > view.first_onset):
                first = view.first_after(node, self._fact, since)
                return first, moves and first <= since + 1.5 * view.sample_s
        visibility = self._memory.visibility
        first = min(view.now.t, visibility.first_current(node, self._fact, since))
        is_rare = visibility.poll_interval_s(self._fact) >= resolution_s(view.sample_s) - view.sample_s / 2
        is_unseen = exceeds_resolution(first - visibility.last_report(node, self._fact, since), view.sample_s)
        return first if is_rare or is_unseen else opening, False

    def _moves_by_itself(self) -> bool:
        """Return whether the fact kept changing without a fault, as a chain's head does."""
        memory = self._memory
        if memory.interval(self._fact) is not None:
            return True
        reports = memory.values(self._fact, self._node, self._view.zero)
        undisturbed_until = self._view.last_before(self._node, memory.first_fault)
        return len({value for date, value in reports if date <= undisturbed_until}) > 1

    def _first_report(self, node: str, process: Process) -> float:
        return min(self._view.now.t, self._view.first_after(node, self._fact, process.started))

    def _in_stop(self, process: Process) -> Iterator[ValueChange]:
        """Yield the changes that a predecessor made while it stopped, unless it followed others."""
        signalled = self._view.last_before(self._node, self._claimed.start)
        reports, moves = self._memory.values(self._fact, self._node, signalled), self._moves_by_itself()
        last_reported = {value: date for date, value in reports}
        for (_, old), (date, new) in pairwise(reports):
            is_undone = last_reported[old] > date
            if old != new and date <= process.predecessor_until and (is_undone or not moves):
                yield from self._across(process, date)

    def _across(self, process: Process, until: float) -> Iterator[ValueChange]:
        """Compare a new process's value at ``until`` with its predecessor's, unless it followed others."""
        before = min(process.predecessor_until, self._view.last_before(self._node, self._claimed.start))
        (old_date, old), *later = self._memory.values(self._fact, self._node, before)
        reports = [(date, value) for date, value in later if date <= until]
        if old_date > process.predecessor_until or not reports or reports[-1][1] == old:
            return
        date, new = reports[-1]
        first_report = self._first_report(self._node, process)
        started_with_it = reports[0][1] == new and process.predecessor_until < reports[0][0] <= first_report
        others = list(self._changes_elsewhere(process.predecessor_stopped, date))
        familiar = {old, *(reached for _, _, reached in others)}
        had_settled = reports[0][0] > first_report or any(value in familiar for _, value in reports[:-1])
        if had_settled:  # until then, it may share a placeholder with other starting nodes
            others += self._changes_elsewhere(date - resolution_s(self._view.sample_s), date)
        if any(left == new for _, left, _ in others) or (
            had_settled and self._takes_over(process, date, new)
        ):
            return
        shared = min((t for t, _, reached in others if reached == new), default=inf)
        text = f"changed from {old} to {new} at {self._view.at(date)}, across a restart"
        if shared == inf or (started_with_it and shared > reports[0][0]):
            yield ValueChange(text)
        elif started_with_it and shared == reports[0][0] and not self._is_elected(old, new):
            yield ValueChange(text, "and other nodes may have copied that value from it")

    def _is_elected(self, old: object, new: object) -> bool:
        """Return whether a value is the next term or names a node, so that no process has made it up."""
        is_next = isinstance(old, int | float) and new == old + 1
        return is_next or bool(self._view.names(self._fact))

    def _changes_elsewhere(self, start: float, end: float) -> Iterator[tuple[float, object, object]]:
        """Yield the changes before the window in the processes that were running at ``start``."""
        view, memory = self._view, self._memory
        margin_s = time_alignment.settling_s(memory, self._fact)
        for node in (node for node in view.roster.members if node != self._node):
            successors = view.successors(node)
            back = (self._first_report(node, one) for one in successors if one.started < start)
            gone = (one.predecessor_until for one in successors if one.started >= start)
            until = min(view.since, end + margin_s, *gone)
            reports = memory.values(self._fact, node, max([view.last_before(node, start), *back]))
            yield from ((t, a, b) for (_, a), (t, b) in pairwise(reports) if t <= until and a != b)

    def _takes_over(self, process: Process, date: float, value: object) -> bool:
        """Return whether the node took a value, such as a role, from a node that was stopped meanwhile."""
        answered = self._memory.placement.answered(self._node, date)
        return any(
            former == value
            for node in self._view.roster.members
            for other in self._view.successors(node)
            if process.started < other.predecessor_stopped <= answered
            for _, former in self._memory.values(self._fact, node, other.predecessor_stopped)[:1]
        )
