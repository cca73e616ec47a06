"""The further rules of a gate that tests a candidate. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.gate.rules import Rule
from runner.campaigns.model import Candidate, Gate, Result
from runner.judge.standard.obstacles import waiver_advice
from runner.records.gate_gaps import Gap
from runner.records.stops import StopVerdict

STOPS, CHECKS = "stops", "checks"
_PREVIOUS_HANGS = (
    "the previous version had to be killed in the upgrade; to accept that, add this to the network file: "
    "waive: {check: graceful_stop, steps: upgrade, reason: WHY}"
)


def unmet(gate: Gate, results: Sequence[Result], interrupted: Sequence[Result]) -> list[Rule]:
    """Return the rules on graceful stops and on what the gate cannot check, unless they pass."""
    assert gate.candidate is not None
    failures = [
        f"{result.trial}: {stop.node} had to be killed, "
        f"because it outlasted its stop timeout of {stop.timeout_s:g} s"
        for result in (*results, *interrupted)
        for stop in overdue_stops(gate.candidate, result)[:1]
    ]
    observed = [result for result in results if not result.starved]
    gaps = [gap.text for gap in gaps_of(gate, results)]
    gaps += [result.obstacle for result in observed if result.obstacle][:1]
    gaps = gaps or waiver_advice(one for result in observed for one in result.switched_off)
    decided = {result.trial.series for result in results if result.counts}
    is_held_up = any(result.overdue_stops and result.trial.series not in decided for result in results)
    rules = Rule(STOPS, failures, gaps=[_PREVIOUS_HANGS] * is_held_up), Rule(CHECKS, gaps=gaps)
    return [rule for rule in rules if rule.failures or rule.gaps]


def gaps_of(gate: Gate, results: Sequence[Result]) -> list[Gap]:
    """Return what the gate cannot test, as its files and the first trial that found more have shown."""
    found = ([gap for gap in one.gaps if gap not in gate.gaps] for one in results if not one.starved)
    return [*gate.gaps, *next(filter(None, found), ())]


def overdue_stops(candidate: Candidate, result: Result) -> list[StopVerdict]:
    """Return a trial's overdue stops, other than those of the version that is being replaced."""
    return [
        stop
        for stop in result.overdue_stops
        if stop.node not in candidate.upgraded or stop.version in candidate.versions.values()
    ]


def is_futile(gate: Gate, results: Sequence[Result]) -> bool:
    """Return whether further trials would end before their first fault, as one already has.

    A gate whose files have gaps still starts one trial, which adds those of the hosts and the steady state.
    """
    has_begun = any(result.began for result in results)
    return gate.candidate is not None and any(
        gate.gaps or result.gaps or result.obstacle or (result.cannot_start and not has_begun)
        for result in results
        if not result.starved
    )


def cannot_launch(gate: Gate, results: Sequence[Result], rules: Sequence[Rule]) -> bool:
    """Return whether a gap rules out a launch, whatever the remaining trials show."""
    return gate.candidate is not None and (
        is_futile(gate, results)
        or any(result.switched_off and not result.starved for result in results)
        or any(rule.gaps and rule.gaps_last for rule in rules)
    )
