"""The predicate for a fact that must keep its value."""

from __future__ import annotations

from typing import ClassVar

from runner.evidence.decision.value_changes import ValueChanges
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Evidence, NodeEvidence, Observed
from runner.predicates.node_predicate import FactField, NodePredicate


class Unchanged(NodePredicate, name="unchanged", short="fact"):
    """Checks that ``fact`` keeps its value at each target throughout the window, including across restarts.

    Use it for a Raft term, a leader or a node id. Facts are compared after ``observe`` has converted them: a
    list becomes its length, and the string "1.10" becomes the number 1.1. In ``after``, a restarted node may
    follow a change that running nodes made before the window, such as a new term, but not one that they
    copied from it. To forbid both, use ``always``.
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

    def _first_change(self, view: View, node: str) -> NodeEvidence:
        if not (latest := view.memory.values(self.fact, node, view.now.t)):
            return view.lacks(node, self.fact)
        outcome = Observed.MATCH, f"{self.fact} stayed at {latest[0][1]}"
        for text, doubt in ValueChanges(view, node, self.fact):
            if not doubt:
                return Observed.MISMATCH, f"{self.fact} {text}"
            outcome = Observed.GAP, f"{self.fact} {text}, {doubt}"
        return outcome
