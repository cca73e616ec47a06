"""The ``up`` predicate: nodes run, respond and have passed their readiness check."""

from __future__ import annotations

from typing import TYPE_CHECKING

from faults.fields import has_selector
from runner.evidence.decision import duties
from runner.evidence.findings.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.predicates.node_predicate import NodePredicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View


class Up(NodePredicate, name="up"):
    """Checks that the targets run and respond, and have passed their ``ready`` check since they started.

    A node that does not respond for longer than the time resolution (2 s) is not up. Neither is a node that a
    fault has stopped or that is still starting, if any target field, even ``but``, selects it.
    """

    requires_activity = True

    def needs(self) -> Needs:
        """Return the observations needed: a response, whatever its content."""
        return Needs(kind="response")

    def examine(self, view: View) -> Evidence:
        """Check each target's state and readiness."""

        def examine_node(name: str) -> NodeEvidence:
            node = view.node(name)
            if not view.is_running(name):
                return Observed.MISMATCH, f"is {duties.why_exempt(view, name)}"
            # A node that does not respond is a match here. Responses are checked later, as ``needs`` asks.
            if node.unready is not None and node.answers:
                is_owed = has_selector(self) or duties.owes_readiness(view, name)
                outcome = Observed.MISMATCH if is_owed else Observed.GAP
                return outcome, "is not ready" + (f" ({node.unready})" if node.unready else "")
            return Observed.MATCH, "answers"

        nodes = {name: examine_node(name) for name in view.chosen(self)}
        # The distance from passing is the number of nodes that are down, not ready or not responding.
        down_count = sum(
            outcome is Observed.MISMATCH or view.node(name).answers is False
            for name, (outcome, _) in nodes.items()
        )
        return Evidence(summary="up", nodes=nodes, share=self.share, distance=float(down_count), unit="nodes")
