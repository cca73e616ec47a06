"""Rules for predicates that relate nodes to each other. Their coverage is the comparisons made."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from faults.fields import Targets
from runner.predicates.evidence import Evidence, Gap, NodeEvidence, Observed
from runner.predicates.share import grouped

if TYPE_CHECKING:
    from runner.predicates.view import View

NO_COMPARISON = Gap(
    "only one of the nodes is running, so there is nothing to compare it with",
    "select at least two nodes that run in this window",
)


def counterparts(view: View, targets: Targets) -> tuple[str, ...]:
    """Return the nodes that a single target is compared with: all others, except those in ``but``.

    Several targets are compared with each other, and have no counterparts.
    """
    selected = view.targets(targets)
    if len(selected) != 1:
        return ()
    return tuple(n for n in view.targets(Targets(but=targets.but)) if n != selected[0])


def compared(view: View, targets: Targets, judged: tuple[str, ...]) -> tuple[str, ...]:
    """Return the ``judged`` targets and their running counterparts."""
    if len(judged) != 1:
        return judged
    return (*(n for n in counterparts(view, targets) if view.is_running(n)), *judged)


def about_targets(evidence: Evidence, judged: tuple[str, ...]) -> Evidence:
    """Reduce evidence on the ``compared`` nodes to the targets. A match needs a second node."""
    if len(judged) != 1 or not evidence.nodes:
        return evidence
    (target,), others = judged, dict(evidence.nodes)
    own = others.pop(target)
    if not others:
        return replace(evidence, pending=NO_COMPARISON)
    outcomes = {seen for seen, _ in others.values()}
    if own[0] is Observed.MATCH and Observed.MATCH not in outcomes:
        unknown = outcomes - {Observed.MISMATCH}
        seen = Observed.PENDING if unknown == {Observed.PENDING} else Observed.GAP
        reasons = grouped({node: text for node, (_, text) in others.items()})
        own = (seen if unknown else Observed.MISMATCH), f"matches no other node: {reasons}"
    return replace(evidence, nodes={target: own}, distance=None, unit="")


def without_majority(
    nodes: Mapping[str, NodeEvidence], rivals: Collection[str], text: str
) -> dict[str, NodeEvidence]:
    """Return a mismatch for each matching node if they do not outnumber the other sides of a split.

    Otherwise the order of the nodes would decide which half of a network counts as correct.
    """
    if 2 * len(rivals) < len(nodes):
        return {}
    return {n: (Observed.MISMATCH, text) for n, (seen, _) in nodes.items() if seen is Observed.MATCH}
