"""The further rules of a gate that tests a candidate. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.gate.rules import Rule
from runner.campaigns.model import Candidate, Gate, Result
from runner.records.stops import StopVerdict

STOPS, CHECKS = "stops", "checks"


def unmet(gate: Gate, results: Sequence[Result], interrupted: Sequence[Result]) -> list[Rule]:
    """Return the rules on graceful stops and on switched-off checks, unless they pass."""
    assert gate.candidate is not None
    failures = [
        f"{result.trial}: {stop.node} had to be killed, "
        f"because it outlasted its stop timeout of {stop.timeout_s:g} s"
        for result in (*results, *interrupted)
        for stop in overdue_stops(gate.candidate, result)[:1]
    ]
    waivers: dict[str, dict[str, None]] = {}
    for one in (one for result in results if not result.starved for one in result.switched_off):
        waivers.setdefault(one.reason, {})[f"'{one.check}'" + (f" of {one.fact}" if one.fact else "")] = None
    gaps = [
        f"{reason} before the faults, which switched off {' and '.join(checks)}; "
        "if that is normal, add a 'waive' to the network file"
        for reason, checks in waivers.items()
    ]
    return [rule for rule in (Rule(STOPS, failures), Rule(CHECKS, gaps=gaps)) if rule.failures or rule.gaps]


def overdue_stops(candidate: Candidate, result: Result) -> list[StopVerdict]:
    """Return a trial's overdue stops, other than those of the version that is being replaced."""
    return [
        stop
        for stop in result.overdue_stops
        if stop.node not in candidate.upgraded or stop.version in candidate.versions.values()
    ]


def cannot_be_judged(gate: Gate, results: Sequence[Result]) -> bool:
    """Return whether the network's state before any fault rules out a launch, in every scenario alike."""
    if gate.candidate is None:
        return False
    failed_starts = sum(result.failed_start and result.uses_allowance for result in results)
    return failed_starts > gate.rules.allowed_inconclusive(gate.trials()) or any(
        result.switched_off and not result.starved for result in results
    )
