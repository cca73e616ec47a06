"""A gate's built-in rules on damage and liveness, and the lists of what its trials left unchecked. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict
from typing import Any

from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Result
from runner.records.built_in_rules import ALL_RULES
from runner.records.checks import IncidentKind
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.reports.formatting import count

DAMAGE, LIVENESS = "no damage", "liveness"
_IDLE = "the chain did not grow, and no workload was checked; add a workload, or waive 'progress'"
_HALTED = (
    "the network was out of service while a fault impaired every quorum; "
    "if that is acceptable, waive 'available' for the step"
)


def no_damage(results: Sequence[Result], kinds: Collection[IncidentKind] = ALL_RULES.damage) -> Rule:
    """Check that no trial recorded damage of these kinds, which include crashes, whatever its verdict.

    ``results`` include the interrupted trials.
    """
    rule = Rule(DAMAGE, gaps_last=True)
    for result in results:
        rule.failures += [f"{result.trial}: {one.text}" for one in result.damage if one.kind in kinds]
        if "lost_block" in kinds:
            suspected = (one for one in result.not_checked if one.cause == "suspected")
            rule.gaps += [f"{result.trial}: {one.reason}" for one in suspected]
        early = [one.text for one in result.incidents if one.kind == "crash" and not one.waived]
        if result.crashed_at_start or (early and not result.counts):
            rule.gaps.append(f"{result.trial}: a node crashed at start-up: {[*early, *result.reasons][0]}")
        elif early and not any(one.kind in kinds for one in result.damage):
            rule.caveats.append(f"{result.trial}: {early[0]}")
    tolerated = [
        f"{result.trial}: {one.text}" for result in results for one in result.damage if one.kind not in kinds
    ]
    if tolerated:
        rule.caveats.append(f"damage that 'seatrial: 2' would refuse: {short_list(tolerated)}")
    if results:
        waived = sum(one.waived for result in results for one in result.incidents)
        found = f"only {count(waived, 'waived incident')}" if waived else "none"
        found = "none that this gate refuses" if tolerated else found
        rule.support.append(f"{found} recorded in {count(len(results), 'trial')}")
    return rule


def liveness(results: Sequence[Result]) -> Rule:
    """Report the series that held although the network did no work, or in which it ceased under a fault."""
    idle = [result for result in results if result.held and result.is_idle]
    observed = (result for result in results if not result.starved)
    halted = [result for result in observed if any(one.cause == "impaired" for one in result.not_checked)]
    rule = Rule(LIVENESS, gaps_last=True)
    for trials, text in ((idle, _IDLE), (halted, _HALTED)):
        if series := list(dict.fromkeys(result.trial.series for result in trials)):
            rule.gaps.append(f"{short_list(series)}: {text}")
    return rule


def to_json(results: Sequence[Result]) -> dict[str, Any]:
    """Return each distinct waiver and unchecked item once, with the series that have it.

    A check that only some of the scenarios put to the test is no gap in the gate.
    """
    omitted = [{one.check for one in result.not_checked} for result in results if result.counts]
    return {
        "waivers": _merged((one, result) for result in results for one in result.waivers),
        "not_checked": _merged(
            (one, result)
            for result in results
            if result.counts
            for one in result.not_checked
            if one.cause != "unexamined" or all(one.check in checks for checks in omitted)
        ),
    }


def _merged(entries: Iterable[tuple[AppliedWaiver | NotChecked, Result]]) -> list[dict[str, Any]]:
    series: dict[AppliedWaiver | NotChecked, dict[str, None]] = {}
    for entry, result in entries:
        series.setdefault(entry, {})[result.trial.series] = None
    return [
        {
            key: list(value) if isinstance(value, tuple) else value
            for key, value in asdict(entry).items()
            if value or key != "line"
        }
        | {"scenarios": list(names)}
        for entry, names in series.items()
    ]
