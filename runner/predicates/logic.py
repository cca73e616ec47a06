"""Three-valued (Kleene) logic on findings."""

from __future__ import annotations

from collections.abc import Sequence

from runner.predicates.finding import Answer, Finding

SEVERITY = {Answer.VIOLATED: 0, Answer.UNKNOWN: 1, Answer.HELD: 2}
_OPPOSITE = {Answer.HELD: Answer.VIOLATED, Answer.VIOLATED: Answer.HELD, Answer.UNKNOWN: Answer.UNKNOWN}


def negation(found: Finding) -> Finding:
    """Negate a condition's result: held becomes violated and vice versa."""
    nodes = {node: (_OPPOSITE[answer], text) for node, (answer, text) in found.nodes.items()}
    answer = _OPPOSITE[found.answer]
    # Reset the fields that apply only to the original condition, such as the distance from its bound.
    return found._replace(
        answer=answer, distance=None, nodes=nodes, per_node=False, confirmed=None, measured_from=None
    )


def conjunction(parts: Sequence[Finding]) -> Finding:
    """Return the worst of one or more findings, with the reasons of all that are equally bad."""
    if len(parts) == 1:
        return parts[0]
    rank = min(map(_rank, parts))
    worst = [part for part in parts if _rank(part) == rank]
    # Keep each node's worst result, which has the lowest ``SEVERITY``.
    nodes: dict[str, tuple[Answer, str]] = {}
    for part in parts:
        for node, (answer, text) in part.nodes.items():
            if node not in nodes or SEVERITY[answer] < SEVERITY[nodes[node][0]]:
                nodes[node] = answer, text
    poll_times = [part.polled for part in worst if part.polled is not None]
    # The first of the worst findings that has a distance gives the fields that are not merged here.
    base = next((part for part in worst if part.distance is not None), worst[0])
    return base._replace(
        reason="; ".join(dict.fromkeys(part.reason for part in worst if part.reason)),
        nodes=nodes,
        causes=tuple(cause for part in worst for cause in part.causes),
        overall=all(part.overall for part in worst),
        coverage=tuple(dict.fromkeys(item for part in parts for item in part.coverage)),
        caveats=tuple(dict.fromkeys(text for part in parts for text in part.caveats)),
        silent_since=min(
            (part.silent_since for part in worst if part.silent_since is not None), default=None
        ),
        confirmed=min((part.confirmed for part in parts if part.confirmed is not None), default=None),
        measured_from=max(
            (part.measured_from for part in parts if part.measured_from is not None), default=None
        ),
        error=next((part.error for part in parts if part.error), ""),
        polled=max(poll_times) if len(poll_times) == len(worst) else None,
    )


def applicable(parts: Sequence[Finding]) -> Sequence[Finding]:
    """Drop the results of conditions that have no running target node, unless no others exist.

    Such a result is ``neutral``. So is one that is only too ``early`` to decide, which is kept.
    """
    return [part for part in parts if part.early or not part.neutral] or parts


def _rank(finding: Finding) -> tuple[int, bool, bool]:
    """Return a sort key that puts the worst finding first.

    Among unknown results, a coverage gap precedes "too early", which precedes "no running target".
    """
    return SEVERITY[finding.answer], finding.neutral, not finding.early
