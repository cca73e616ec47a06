"""The predicate for a fact that must keep its value."""

from __future__ import annotations

from typing import ClassVar

from runner.predicates.evidence import Evidence, NodeEvidence, Observed
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.view import View


class Unchanged(NodePredicate, name="unchanged", short="fact"):
    """Checks that ``fact`` keeps its value at each target throughout the window, including across restarts.

    Use it for a Raft term, a leader or a node id. Facts are compared as ``observe`` reads them: a list by its
    length, and "1.10" as the number 1.1.
    """

    cumulative: ClassVar[bool] = True
    fact: FactField
    """Fact that must not change: a number, boolean, string or ``[height, hash]``."""

    def examine(self, view: View) -> Evidence:
        """Find the first change of the fact's value at each target node."""
        nodes = {node: self._first_change(view, node) for node in view.ran(self)}
        return Evidence(summary=f"{self.fact} did not change", nodes=nodes, share=self.share)

    def _first_change(self, view: View, node: str) -> NodeEvidence:
        # An older report is a valid baseline if no fault came after it, or the node was stopped since.
        start = view.since
        stopped = any(a <= start and (b is None or b > start) for a, b in view.memory.down.get(node, ()))
        if view.phase != "always" and not stopped:
            start = min(view.now.t, view.memory.visibility.first_current(node, self.fact, start))
        values = view.memory.values(self.fact, node, start)
        if not values:
            return view.lacks(node, self.fact)
        baseline = values[0][1]
        for t, value in values:
            if value != baseline:
                return Observed.MISMATCH, f"{self.fact} changed from {baseline} to {value} at {view.at(t)}"
        for fall in view.memory.falls.get(self.fact, ()):
            if fall.node == node and fall.t > start:
                return Observed.MISMATCH, f"{self.fact} {fall.text} at {view.at(fall.t)}"
        if (
            start > view.since
            and (earlier := view.memory.values(self.fact, node, view.since)[0][1]) != baseline
        ):
            return (
                Observed.GAP,
                f"{self.fact} changed from {earlier} to {baseline}, possibly before the window",
            )
        return Observed.MATCH, f"{self.fact} stayed at {baseline}"
