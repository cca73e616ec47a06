"""Rules for predicates that relate nodes to each other. Their coverage is the comparisons made."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from faults.fields import Targets
from runner.evidence.findings.evidence import Evidence, Gap, NodeEvidence, Observed
from runner.evidence.findings.share import grouped

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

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
    """Return the nodes to compare with each other. ``judged`` are the ``targets`` that the check covers.

    Several targets are compared among themselves. A single target needs counterparts, so the other running
    nodes are added.
    """
    if len(judged) != 1:
        return judged
    return (*(n for n in counterparts(view, targets) if view.is_running(n)), *judged)


def about_targets(evidence: Evidence, judged: tuple[str, ...]) -> Evidence:
    """Reduce the evidence of a comparison between nodes to the evidence about its single target.

    ``judged`` are the targets. Several targets are compared among themselves, so their evidence is returned
    unchanged. A single target is compared with other nodes, its counterparts, which are not judged themselves
    and are removed here.

    The target may be marked as a match only because it agrees with itself. So it stays a match only if at
    least one counterpart is a match too.
    """
    if len(judged) != 1 or not evidence.nodes:
        return evidence
    (target,) = judged
    counterpart_evidence = dict(evidence.nodes)
    target_evidence = counterpart_evidence.pop(target)
    if not counterpart_evidence:
        return replace(evidence, pending=NO_COMPARISON)
    counterpart_outcomes = {outcome for outcome, _ in counterpart_evidence.values()}
    target_outcome, _ = target_evidence
    if target_outcome is Observed.MATCH and Observed.MATCH not in counterpart_outcomes:
        revised_outcome = _unmatched_outcome(counterpart_outcomes)
        reasons = grouped({node: text for node, (_, text) in counterpart_evidence.items()})
        target_evidence = revised_outcome, f"matches no other node: {reasons}"
    return replace(evidence, nodes={target: target_evidence}, distance=None, unit="")


def _unmatched_outcome(counterpart_outcomes: set[Observed]) -> Observed:
    """Return the outcome of a target that no other node matches: a mismatch, unless some are undecided."""
    undecided = counterpart_outcomes - {Observed.MISMATCH}
    if not undecided:
        return Observed.MISMATCH
    return Observed.PENDING if undecided == {Observed.PENDING} else Observed.GAP


def without_majority(
    nodes: Mapping[str, NodeEvidence], rivals: Collection[str], text: str
) -> dict[str, NodeEvidence]:
    """Turn the matches of a split network into mismatches, unless the matching side has a majority.

    ``nodes`` has the evidence of all nodes, and ``rivals`` are those on the other sides of the split. If the
    rivals are at least half of the nodes, return a mismatch described by ``text`` for each matching node.
    Otherwise return nothing. This keeps the order of the nodes from deciding which half counts as correct.
    """
    if 2 * len(rivals) < len(nodes):
        return {}
    return {
        node: (Observed.MISMATCH, text) for node, (outcome, _) in nodes.items() if outcome is Observed.MATCH
    }
