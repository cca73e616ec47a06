"""Turns a failure of the previous version after a rollback into a difference, which a waiver can accept.

Whatever the trial shows up to the rollback remains the candidate's failure.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf
from textwrap import shorten

from runner.campaigns.model import Result
from runner.campaigns.trials.symptoms import damage_in
from runner.judge.comparison.rollback import Rollback, rollback_of
from runner.judge.judge import index_of, judge
from runner.records.blind_spots import Incident
from runner.records.checks import IncidentKind
from runner.records.comparison import ROLLBACK, Change, Examined, TrialComparison
from runner.records.seriousness import failure_rank
from runner.records.verdict import ExpectationVerdict, Verdict
from runner.scenario.model import Scenario
from runner.scenario.timeline.rollbacks import final_rollback
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

USUAL_FAILURE_CHARS, MAX_FAILURE_CHARS = 150, 600
"""Beyond the usual length, only the statement on one node is finished, such as its last log line."""
_READ_BACKS: Sequence[tuple[str, str, IncidentKind, str]] = (
    ("missing", "nothing_lost", "lost_write", "lacked acknowledged writes"),
    ("twice", "nothing_twice", "duplicate_write", "had duplicate writes"),
)


def may_have_rolled_back(result: Result, verdict: Verdict) -> bool:
    """Return whether a trial of a candidate changed versions twice, and compares nothing else."""
    upgrades = sum(fault.kind == "upgrade" and bool(fault.intervals) for fault in verdict.faults)
    return upgrades > 1 and result.trial.role in ("candidate", "mixed") and not verdict.comparison


def has_failed_rollback(result: Result) -> bool:
    """Return whether the previous version failed on the candidate's data in a trial."""
    return result.comparison is not None and any(one.measure == ROLLBACK for one in result.comparison.changes)


def with_rollback(result: Result, verdict: Verdict, scenario: Scenario, journal: Iterable[Event]) -> Result:
    """Return the result with the outcome of its rollback in ``comparison``. Raises JournalError.

    A trial that failed only after the rollback counts as held, because the difference decides in its place.
    """
    has_failed = result.outcome == "violated" or bool(result.damage)
    if not (step := final_rollback(scenario)) or not (has_failed or result.held):
        return result
    events = list(journal)
    index, _ = index_of(events)
    if not (rollback := rollback_of(scenario, step, index, events)):
        return result
    failures = list(rollback.changed_answers)
    if has_failed:
        if earlier := tuple(_earlier_write_damage(verdict, events, index)):
            return replace(result, damage=(*earlier, *result.damage))
        if _has_candidate_failed(verdict, scenario, events, index, rollback):
            return result
        failures.insert(0, _first_failure(result, verdict))
        result = _without_failure(result, f"the candidate held, but the rollback failed: {failures[0]}")
    changes = tuple(Change(ROLLBACK, "", "error", "", text, True, True) for text in failures[:1])
    examined = (Examined(ROLLBACK, count=1),)
    comparison = TrialComparison("periods", rollback.previous, rollback.candidate, (), changes, examined)
    return replace(result, comparison=comparison)


def _has_candidate_failed(
    verdict: Verdict, scenario: Scenario, events: Sequence[Event], index: JournalIndex, rollback: Rollback
) -> bool:
    """Judge the journal up to the rollback. A node that stops slowly runs the candidate for longer."""
    crashes = (one for one in verdict.incidents if one.kind == "crash" and one.is_damage)
    versioned = {node for group in scenario.network.groups if group.versions for node in group.members}
    exits = [(node, one.at_s) for one in crashes for node in one.nodes if node in versioned]
    if any(index.start + at_s < rollback.started.get(node, inf) - 1e-3 for node, at_s in exits):
        return True
    first_start = min(rollback.started.values())
    earlier = judge(scenario, [one for one in events if one["t"] < first_start], stages=False)
    return earlier.verdict == "violated" or bool(damage_in(earlier))


def _earlier_write_damage(
    verdict: Verdict, events: Sequence[Event], index: JournalIndex
) -> Iterator[Incident]:
    """Yield what the read-back before the rollback found. The final one cannot tell the versions apart."""
    waived = {one.check for one in verdict.waivers}
    for key, check, kind, text in _READ_BACKS:
        for event in (one for one in events if one["event"] == "interim_read_back" and check not in waived):
            if nodes := tuple(node for node, writes in event[key].items() if writes):
                at_s = event["t"] - index.start
                yield Incident(kind, at_s, nodes, f"{', '.join(nodes)} {text} before the rollback")
                break


def _first_failure(result: Result, verdict: Verdict) -> str:
    violated = sorted((one for one in verdict.expectations if one.verdict == "violated"), key=_seriousness)
    reasons = [*(one.reason for one in violated), *(one.text for one in result.damage), *result.reasons]
    return shortened(reasons[0], {node for one in violated for node in one.nodes})


def shortened(reason: str, nodes: Iterable[str]) -> str:
    """Cut a long reason between its statements on the ``nodes``."""
    ends = [end for node in nodes if (end := reason.find(f"; {node} ", USUAL_FAILURE_CHARS)) >= 0]
    return shorten(f"{reason[: min(ends)]} …" if ends else reason, MAX_FAILURE_CHARS, placeholder=" …")


def _seriousness(result: ExpectationVerdict) -> int:
    return failure_rank(result.causes)


def _without_failure(result: Result, reason: str) -> Result:
    return replace(
        result,
        outcome="held",
        reasons=(reason,),
        recoveries={name: one for name, one in result.recoveries.items() if one.seconds is not None},
        broken=(),
        incidents=(),
        containers=(),
        damage=(),
        not_checked=(),
        failures=frozenset(),
    )
