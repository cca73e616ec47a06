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
    nodes = _worst_by_node(parts)
    poll_times = [part.polled for part in worst if part.polled is not None]
    # Unmerged fields come from one of the worst findings, if possible one with a distance from its bound.
    base = next((part for part in worst if part.distance is not None), worst[0])
    return base._replace(
        reason="; ".join(dict.fromkeys(part.reason for part in worst if part.reason)),
        nodes=nodes,
        causes=tuple(cause for part in worst for cause in part.causes),
        # The result is about the whole run, rather than this instant, only if all the worst ones are.
        overall=all(part.overall for part in worst),
        coverage=tuple(dict.fromkeys(item for part in parts for item in part.coverage)),
        caveats=tuple(dict.fromkeys(text for part in parts for text in part.caveats)),
        # The start of the earliest node silence on which the result depends.
        silent_since=min(
            (part.silent_since for part in worst if part.silent_since is not None), default=None
        ),
        # For progress: the time up to which every part's observed rises confirm it.
        confirmed=min((part.confirmed for part in parts if part.confirmed is not None), default=None),
        # For rates: the latest start of a measuring period.
        measured_from=max(
            (part.measured_from for part in parts if part.measured_from is not None), default=None
        ),
        is_average=any(part.is_average for part in parts),
        error=next((part.error for part in parts if part.error), ""),
        # The request time of rarely polled facts applies only if all the worst findings have one.
        polled=max(poll_times) if len(poll_times) == len(worst) else None,
    )


def _worst_by_node(parts: Sequence[Finding]) -> dict[str, tuple[Answer, str]]:
    """Return each node's worst result among the findings, with its description."""
    worst: dict[str, tuple[Answer, str]] = {}
    for part in parts:
        for node, (answer, text) in part.nodes.items():
            # A lower ``SEVERITY`` is worse.
            if node not in worst or SEVERITY[answer] < SEVERITY[worst[node][0]]:
                worst[node] = answer, text
    return worst


def applicable(parts: Sequence[Finding]) -> Sequence[Finding]:
    """Drop the results of conditions that have no running target node, unless no others exist.

    ``neutral`` marks an unknown result with one of two causes: no target is running, or it is too ``early``
    to decide. Only the first kind is dropped.
    """
    with_targets = [part for part in parts if part.early or not part.neutral]
    return with_targets or parts


def _rank(finding: Finding) -> tuple[int, bool, bool]:
    """Return a sort key that puts the worst finding first.

    Findings sort by the severity of their result. Unknown results then sort by their cause: first a coverage
    gap (not ``neutral``), then "too early" (``neutral`` and ``early``), then "no running target".
    """
    return SEVERITY[finding.answer], finding.neutral, not finding.early
