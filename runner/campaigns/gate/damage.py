"""The rules of every gate in format 2, and the lists of what its trials left unchecked. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from typing import Any

from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Result
from runner.records.blind_spots import Incident
from runner.records.checks import damage_of
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.records.verdict import Verdict
from runner.reports.formatting import count

DAMAGE, LIVENESS = "no damage", "liveness"
_IDLE = "the chain did not grow, and no workload was checked; add a workload, or waive 'progress'"
_HALTED = (
    "the network was out of service while a fault impaired every quorum; "
    "if that is acceptable, waive 'available' for the step"
)


def damage_in(verdict: Verdict) -> tuple[Incident, ...]:
    """Return the first instance of each kind of damage in a run that no waiver covers."""
    found: dict[str, Incident] = {}
    for incident in (*(one for one in verdict.incidents if one.is_damage), *_violations(verdict)):
        found.setdefault(incident.kind, incident)
    return tuple(found.values())


def _violations(verdict: Verdict) -> Iterator[Incident]:
    for result in (one for one in verdict.expectations if one.verdict == "violated"):
        for cause in result.causes:
            if (kind := damage_of(cause)) and (result.standard or not _is_waived(cause.condition, verdict)):
                yield Incident(kind, result.failed_s or 0.0, (), f"{result.name}: {result.reason}")


def _is_waived(check: str, verdict: Verdict) -> bool:
    whole = (one for one in verdict.waivers if not (one.steps or one.nodes or one.fact or one.line))
    return any(one.check == check for one in whole)


def is_idle(verdict: Verdict) -> bool:
    """Return whether a run examined no liveness: its chain stood still, and no workload had to be served."""
    has_workload = bool(verdict.workload) and not _is_waived("serves", verdict)
    return not has_workload and any(one.cause == "idle" for one in verdict.not_checked)


def no_damage(results: Sequence[Result]) -> Rule:
    """Check that no trial recorded damage, whatever its verdict. ``results`` include the interrupted ones."""
    rule = Rule(DAMAGE)
    for result in results:
        rule.failures += [f"{result.trial}: {incident.text}" for incident in result.damage]
        rule.gaps += [
            f"{result.trial}: {one.reason}" for one in result.not_checked if one.cause == "suspected"
        ]
        early = [one.text for one in result.incidents if one.kind == "crash" and not one.waived]
        if result.crashed_at_start or (early and not result.counts):
            rule.gaps.append(f"{result.trial}: a node crashed at start-up: {[*early, *result.reasons][0]}")
        elif early and not result.damage:
            rule.caveats.append(f"{result.trial}: {early[0]}")
    if results:
        waived = sum(one.waived for result in results for one in result.incidents)
        found = f"only {count(waived, 'waived incident')}" if waived else "none"
        rule.support.append(f"{found} recorded in {count(len(results), 'trial')}")
    return rule


def liveness(results: Sequence[Result]) -> Rule:
    """Report the series that held although the network did no work, or in which it ceased under a fault."""
    idle = [result for result in results if result.held and result.is_idle]
    observed = (result for result in results if not result.starved)
    halted = [result for result in observed if any(one.cause == "impaired" for one in result.not_checked)]
    rule = Rule(LIVENESS)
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
