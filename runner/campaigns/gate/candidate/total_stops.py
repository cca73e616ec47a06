"""Recognises a network that no version brings back from a graceful stop of all its nodes. Pure.

Every trial of such a network fails in its upgrade, which says nothing about the candidate.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from runner.campaigns.gate.candidate.regressions import needed_more_time
from runner.campaigns.gate.candidate.rolling import RESTART_ALL
from runner.campaigns.model import Gate, Result
from runner.records.gate_gaps import Gap

GAP = Gap(
    "total_stop",
    "the previous version does not recover from a graceful stop of all nodes, which is how the trials "
    f"upgrade; if that needs an operator, skip {RESTART_ALL}, and every trial upgrades one node at a time; "
    "skip crash-all and power-loss only if those need an operator too; if it is only slow, raise 'recovery'; "
    "if the candidate fixes it, skip only compare-periods",
    {"skip": dict.fromkeys((RESTART_ALL, "crash-all", "power-loss"), "WHY")},
)
_SLOW = Gap(
    "total_stop",
    "the previous version recovers too slowly from a stop of all nodes, which is how the trials upgrade",
)


def without_blame(gate: Gate, results: Sequence[Result], on_previous: Sequence[Result]) -> list[Result]:
    """Return the results, with ``GAP`` for the failures in such a stop if the previous version shares them.

    A failure with damage still refuses. So does any failure once the candidate has survived such a stop.
    """
    candidate = gate.candidate

    def failed_in_stop(result: Result) -> bool:
        nodes = {*candidate.upgraded} if candidate and candidate.upgrades_at_once else set()
        return len(nodes) > 1 and nodes <= result.not_back

    controls = (*on_previous, *(one for one in results if one.has_previous_failed))
    has_survived = any(one.held and one.trial.role == "candidate" for one in results)
    if has_survived or not any(map(failed_in_stop, controls)):
        return [*results]
    missed = (own for one in filter(failed_in_stop, controls) for own in one.recoveries.values())
    missed_s = min((own.within_s or 0.0 for own in missed if not own.is_failover), default=0.0)
    gap = _SLOW if any(one.held and needed_more_time(one, missed_s) for one in on_previous) else GAP
    return [_with_gap(one, gap) if failed_in_stop(one) else one for one in results]


def _with_gap(result: Result, gap: Gap) -> Result:
    result = replace(result, gaps=(*result.gaps, gap))
    return result if result.damage else replace(result, outcome="inconclusive", failures=frozenset())
