"""The ``up`` predicate: nodes run, respond and have passed their readiness check."""

from __future__ import annotations

from typing import TYPE_CHECKING

from faults.fields import has_selector
from runner.predicates.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.predicates.node_predicate import NodePredicate

if TYPE_CHECKING:
    from runner.predicates.view import View


class Up(NodePredicate, name="up"):
    """Checks that the targets run and respond, and have passed their ``ready`` check since they started.

    A node that is silent for longer than the resolution (2 s) is not up. Neither is a node that a fault has
    stopped, if the target fields name it.
    """

    requires_activity = True

    def needs(self) -> Needs:
        """Return the observations needed: a response, whatever its content."""
        return Needs(kind="response")

    def examine(self, view: View) -> Evidence:
        """Check each target's state and readiness."""

        def one(name: str) -> NodeEvidence:
            node = view.node(name)
            if not view.is_running(name):
                return Observed.MISMATCH, f"is {node.status}"
            if node.unready is not None and node.answers:
                has_time = node.grace != "none" and not (view.has_deadline or has_selector(self))
                seen = Observed.GAP if has_time else Observed.MISMATCH
                return seen, "is not ready" + (f" ({node.unready})" if node.unready else "")
            return Observed.MATCH, "answers"

        nodes = {n: one(n) for n in view.chosen(self)}
        down = sum(
            seen is Observed.MISMATCH or view.node(n).answers is False for n, (seen, _) in nodes.items()
        )
        return Evidence(summary="up", nodes=nodes, share=self.share, distance=float(down), unit="nodes")
