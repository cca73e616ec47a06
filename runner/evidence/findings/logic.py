"""Three-valued (Kleene) logic on findings."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from runner.evidence.findings.evidence import joined
from runner.evidence.findings.finding import Answer, Finding

SEVERITY = {Answer.VIOLATED: 0, Answer.UNKNOWN: 1, Answer.HELD: 2}
_OPPOSITE = {Answer.HELD: Answer.VIOLATED, Answer.VIOLATED: Answer.HELD, Answer.UNKNOWN: Answer.UNKNOWN}


def negation(found: Finding) -> Finding:
    """Negate a condition's result: held becomes violated and vice versa."""
    nodes = {node: (_OPPOSITE[answer], text) for node, (answer, text) in found.nodes.items()}
    answer = _OPPOSITE[found.answer]
    # Reset the fields that apply only to the original condition, such as the distance from its bound.
    return found._replace(
        answer=answer,
        distance=None,
        nodes=nodes,
        per_node=False,
        confirmed=None,
        measured_from=None,
        failing_period=None,
        overdue_at=None,
    )


def conjunction(parts: Sequence[Finding]) -> Finding:
    """Combine the findings of several conditions with a logical AND.

    The worst finding decides: violated, then unknown, then held. Several findings may be equally bad. The
    fields that explain the result, such as the reason, are merged from those worst findings only. The fields
    that describe what was examined, such as the coverage, are merged from all ``parts``.
    """
    if len(parts) == 1:
        return parts[0]
    rank = min(map(_rank, parts))
    worst = [part for part in parts if _rank(part) == rank]
    nodes = _worst_by_node(parts)
    # Only some kinds of condition set these times, such as those on rarely polled facts, progress or rates.
    poll_times = [part.polled for part in worst if part.polled is not None]
    silence_starts = [part.silent_since for part in worst if part.silent_since is not None]
    progress_confirmed_times = [part.confirmed for part in parts if part.confirmed is not None]
    rate_period_starts = [part.measured_from for part in parts if part.measured_from is not None]
    # Unmerged fields come from one of the worst findings, if possible one with a distance from its bound.
    base = next((part for part in worst if part.distance is not None), worst[0])
    return base._replace(
        reason="; ".join(dict.fromkeys(part.reason for part in worst if part.reason)),
        nodes=nodes,
        causes=tuple(cause for part in worst for cause in part.causes),
        explained_by=tuple(nodes for part in worst for nodes in part.explained_by),
        # The result is about the whole run, rather than this instant, only if all the worst ones are.
        overall=all(part.overall for part in worst),
        coverage=tuple(dict.fromkeys(item for part in parts for item in part.coverage)),
        caveats=tuple(dict.fromkeys(text for part in parts for text in part.caveats)),
        silent_since=min(silence_starts, default=None),
        confirmed=min(progress_confirmed_times, default=None),
        measured_from=max(rate_period_starts, default=None),
        is_average=any(part.is_average for part in (worst if base.early else parts)),
        may_lag=any(part.may_lag for part in parts),
        failing_period=longest(part.failing_period for part in parts),
        excess=joined(part.excess for part in (worst if base.answer is Answer.VIOLATED else parts)),
        overdue_at=min((part.overdue_at for part in parts if part.overdue_at is not None), default=None),
        is_leak=any(part.is_leak for part in worst),
        error=next((part.error for part in parts if part.error), ""),
        # A poll time dates the result only if all the worst findings have one.
        polled=max(poll_times) if len(poll_times) == len(worst) else None,
    )


def longest(periods: Iterable[tuple[float, float] | None]) -> tuple[float, float] | None:
    """Return the longest of some periods, or None if there is none."""
    return max(filter(None, periods), key=lambda period: period[1] - period[0], default=None)


def _worst_by_node(parts: Sequence[Finding]) -> dict[str, tuple[Answer, str]]:
    """Return each node's worst result among the findings, with its description."""
    worst: dict[str, tuple[Answer, str]] = {}
    for part in parts:
        for node, result in part.nodes.items():
            known = worst.setdefault(node, result)
            if known[0] is not result[0] and SEVERITY[result[0]] < SEVERITY[known[0]]:  # lower is worse
                worst[node] = result
    return worst


def applicable(parts: Sequence[Finding]) -> Sequence[Finding]:
    """Drop the findings of conditions that do not apply, because none of their target nodes is running.

    If that would drop every finding, return them all.
    """
    with_targets = []
    for part in parts:
        # A finding is ``neutral`` either because it is too early to decide, or because no target is running.
        has_no_running_target = part.neutral and not part.early
        if not has_no_running_target:
            with_targets.append(part)
    return with_targets or parts


def _rank(finding: Finding) -> tuple[int, bool, bool]:
    """Return a sort key that puts the worst finding first.

    The order is violated, unknown, held. Among unknown findings, the worst is a gap in the observations,
    which is not ``neutral``. Next is a finding for which it is too ``early`` to decide. Last is one whose
    targets are not running.
    """
    return SEVERITY[finding.answer], finding.neutral, not finding.early
