"""The predicate for a fact that must keep its value."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from math import inf
from typing import ClassVar, NamedTuple

from runner.judge.decision.view import View
from runner.judge.findings.evidence import Evidence, NodeEvidence, Observed
from runner.judge.observed.visibility import resolution_s
from runner.predicates.node_predicate import FactField, NodePredicate


class _RestartChange(NamedTuple):
    """A lasting change of a fact across a restart."""

    t: float
    old: object
    new: object
    is_shared: bool
    """Whether a running node changed to the node's value, as a term does, or from it, as a role does."""


class Unchanged(NodePredicate, name="unchanged", short="fact"):
    """Checks that ``fact`` keeps its value at each target throughout the window, including across restarts.

    Use it for a Raft term, a leader or a node id. Facts are compared after ``observe`` has converted them: a
    list becomes its length, and the string "1.10" becomes the number 1.1. In ``after``, a restarted node may
    return with a value that running nodes changed to or from before the window, such as a new term. To forbid
    that too, use ``always``.
    """

    delay_can_violate = True
    forbids_changes = True
    cumulative: ClassVar[bool] = True
    per_layer: ClassVar[bool] = True
    on_blocks: ClassVar[bool] = True
    fact: FactField
    """Fact that must not change: a number, boolean, string or ``[height, hash]``."""

    def examine(self, view: View) -> Evidence:
        """Find the first change of the fact's value at each target node."""
        nodes = {node: self._first_change(view, node) for node in view.ran(self, self.fact)}
        return Evidence(summary=f"{self.fact} did not change", nodes=nodes, share=self.share)

    def _baseline_time(self, view: View, node: str) -> float:
        """Return the time at which to read the node's baseline: the value that must not change.

        The first of these rules that applies decides:

        - If the node restarted just before an ``after`` window opened, use the time of the restart. The
          baseline is then the value from before the restart, so that a change across the restart counts.
        - In an ``always`` window, or if the node was down when the window opened, use the opening. The
          baseline is then the node's last earlier report.
        - Otherwise use the node's first observation in the window.
        """
        window_start, memory = view.since, view.memory
        if view.phase == "after":
            fault_start = view.begun
            fault_start_with_margin = fault_start - view.sample_s
            just_before_window = window_start - resolution_s(view.sample_s)
            earliest_restart = max(fault_start_with_margin, just_before_window)
            restarts = [t for t in memory.restarts.get(node, ()) if earliest_restart <= t <= window_start]
            if restarts and not _is_in_earlier_batch(view, node):
                return memory.before_start(restarts[0])
            if (opening := view.opening_for(node)) < window_start:
                return opening
        was_stopped_at_opening = any(
            down_from <= window_start and (down_until is None or down_until > window_start)
            for down_from, down_until in memory.down.get(node, ())
        )
        if view.phase == "always" or was_stopped_at_opening:
            return window_start
        first_observed_at = memory.visibility.first_current(node, self.fact, window_start)
        # A change between the polls around a fault's start is that fault's, unless it has another cause.
        is_after_grace = view.first_onset is not None and window_start > view.first_onset
        if view.phase == "during" and (is_after_grace or self._moves_by_itself(view, node)):
            first_observed_at = view.first_inside(node, self.fact, window_start)
        return min(view.now.t, first_observed_at)

    def _moves_by_itself(self, view: View, node: str) -> bool:
        """Return whether the fact kept changing without a fault, as a chain's head does."""
        memory = view.memory
        if memory.interval(self.fact) is not None:
            return True
        steady = {value for t, value in memory.values(self.fact, node, view.zero) if t <= memory.first_fault}
        return len(steady) > 1

    def _changes_by_restart(self, view: View, node: str) -> Iterator[_RestartChange]:
        """Yield the changes across the node's stops between the fault's start and the window."""
        memory = view.memory
        restarts = [
            t
            for t in memory.restarts.get(node, ())
            if view.begun <= t <= view.now.t and memory.stop_before(node, t) <= view.since
        ]
        for restart, following in pairwise([*restarts, inf]):
            reported_by = self._reported_by(view, node, restart)
            until = min(memory.before_start(following), max(view.since, reported_by))
            (old_at, old), *later = memory.values(self.fact, node, memory.before_start(restart))
            reports = [(t, value) for t, value in later if t <= until]
            if old_at > memory.before_start(restart) or not reports:
                continue
            (first_at, _), (t, new) = reports[0], reports[-1]  # the first may be a placeholder
            own = {value for _, value in reports}
            if first_at <= reported_by and old not in own:
                running = self._running_changes(view, memory.stop_before(node, restart), t)
                # A value that running nodes only left may be their placeholder, so it excuses no later one.
                is_shared = any(new == left or reached in own for left, reached in running)
                yield _RestartChange(t, old, new, is_shared)

    def _reported_by(self, view: View, node: str, restart: float) -> float:
        return min(view.now.t, view.first_inside(node, self.fact, restart) + view.sample_s / 2)

    def _running_changes(self, view: View, start: float, end: float) -> Iterator[tuple[object, object]]:
        """Yield the old and new value of each change before the window at a node that kept running."""
        memory = view.memory
        margin_s = resolution_s(view.sample_s) + memory.visibility.poll_interval_s(self.fact)
        for node in view.roster.members:
            restarts = memory.restarts.get(node, ())
            back_at = max((self._reported_by(view, node, t) for t in restarts if t < start), default=-inf)
            downs = (t for t, up_at in memory.down.get(node, ()) if up_at is None or up_at > start)
            starts = (memory.before_start(t) for t in restarts if t >= start)
            until = min(view.since, end + margin_s, *downs, *starts)
            reports = memory.values(self.fact, node, max(start - view.sample_s, back_at))
            values = (value for t, value in reports if t <= until)
            yield from ((old, new) for old, new in pairwise(values) if old != new)

    def _first_change(self, view: View, node: str) -> NodeEvidence:
        """Check whether the fact kept its baseline value at one node, and describe the first change if not.

        A change is a mismatch, and so is a replaced block. The baseline may have been read only some time
        after the window opened. If the node's last report before the window differs from it, the value
        changed either just before or just after the opening. That is a gap.
        """
        baseline_time = self._baseline_time(view, node)
        values = view.memory.values(self.fact, node, baseline_time)
        if not values:
            return view.lacks(node, self.fact)
        changes = list(self._changes_by_restart(view, node)) if view.phase == "after" else []
        caught_up_at = max((change.t for change in changes if change.is_shared), default=-inf)
        if caught_up_at > baseline_time:
            baseline_time, values = caught_up_at, view.memory.values(self.fact, node, caught_up_at)
        _, baseline = values[0]
        for t, value in values:
            if value != baseline:
                return Observed.MISMATCH, f"{self.fact} changed from {baseline} to {value} at {view.at(t)}"
        # ``decreases`` also has the blocks that were replaced at the same height.
        for decrease in view.memory.decreases.get(self.fact, ()):
            if decrease.node == node and decrease.t > baseline_time:
                return Observed.MISMATCH, f"{self.fact} {decrease.text} at {view.at(decrease.t)}"
        if own := next((change for change in changes if not change.is_shared), None):
            text = f"{self.fact} changed from {own.old} to {own.new} at {view.at(own.t)}, across a restart"
            return Observed.MISMATCH, text
        window_start = max(view.since, caught_up_at)
        is_at_opening = view.phase == "during" and baseline_time <= window_start + view.sample_s
        if baseline_time > window_start and not (is_at_opening and self._moves_by_itself(view, node)):
            _, value_at_opening = view.memory.values(self.fact, node, window_start)[0]
            if value_at_opening != baseline:
                text = (
                    f"{self.fact} changed from {value_at_opening} to {baseline}, possibly before the window"
                )
                return Observed.GAP, text
        return Observed.MATCH, f"{self.fact} stayed at {baseline}"


def _is_in_earlier_batch(view: View, node: str) -> bool:
    """Return whether the node was back before the window's last restart was commanded."""
    own = (start.responded for start in view.memory.states.starts(node) if start.commanded <= view.since)
    return max(own, default=inf) < view.last_start_command
