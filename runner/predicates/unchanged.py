"""The predicate for a fact that must keep its value."""

from __future__ import annotations

from typing import ClassVar

from runner.predicates.evidence import Evidence, NodeEvidence, Observed
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.view import View
from runner.predicates.visibility import resolution_s


class Unchanged(NodePredicate, name="unchanged", short="fact"):
    """Checks that ``fact`` keeps its value at each target throughout the window, including across restarts.

    Use it for a Raft term, a leader or a node id. Facts are compared after ``observe`` has converted them: a
    list becomes its length, and the string "1.10" becomes the number 1.1.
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
        nodes = {node: self._first_change(view, node) for node in view.ran(self)}
        return Evidence(summary=f"{self.fact} did not change", nodes=nodes, share=self.share)

    def _baseline_time(self, view: View, node: str) -> float:
        """Return the time at which to take the node's value that must not change.

        This is normally the node's first observation in the window. In ``always``, and for a node that was
        stopped when the window opened, it is the opening itself, so that the last earlier report is used.
        """
        window_start, memory = view.since, view.memory
        if view.phase == "after":
            # An 'after' window opens only once the node is back. If it restarted just before, use the value
            # from before that restart, so that a change across the restart counts.
            # ``view.begun`` is when the window's fault began.
            fault_start_with_margin = view.begun - view.sample_s
            just_before_window = window_start - resolution_s(view.sample_s)
            earliest_restart = max(fault_start_with_margin, just_before_window)
            restarts = [t for t in memory.restarts.get(node, ()) if earliest_restart <= t <= window_start]
            if restarts:
                return restarts[0]
        was_stopped_at_opening = any(
            down_from <= window_start and (down_until is None or down_until > window_start)
            for down_from, down_until in memory.down.get(node, ())
        )
        if view.phase == "always" or was_stopped_at_opening:
            return window_start
        first_observed_at = memory.visibility.first_current(node, self.fact, window_start)
        return min(view.now.t, first_observed_at)

    def _first_change(self, view: View, node: str) -> NodeEvidence:
        """Find the first change of the fact at a node, counting a replaced block as a change.

        Return a mismatch for a change, a gap if the change may precede the window, and otherwise a match.
        """
        baseline_time = self._baseline_time(view, node)
        values = view.memory.values(self.fact, node, baseline_time)
        if not values:
            return view.lacks(node, self.fact)
        _, baseline = values[0]
        for t, value in values:
            if value != baseline:
                return Observed.MISMATCH, f"{self.fact} changed from {baseline} to {value} at {view.at(t)}"
        # ``decreases`` also has the blocks that were replaced at the same height.
        for decrease in view.memory.decreases.get(self.fact, ()):
            if decrease.node == node and decrease.t > baseline_time:
                return Observed.MISMATCH, f"{self.fact} {decrease.text} at {view.at(decrease.t)}"
        if baseline_time > view.since:
            _, value_at_opening = view.memory.values(self.fact, node, view.since)[0]
            if value_at_opening != baseline:
                text = (
                    f"{self.fact} changed from {value_at_opening} to {baseline}, possibly before the window"
                )
                return Observed.GAP, text
        return Observed.MATCH, f"{self.fact} stayed at {baseline}"
