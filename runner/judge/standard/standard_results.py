"""The parts of a verdict that come from the standard checks, whether or not the run applied them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf

from runner.evidence.findings.finding import Answer
from runner.evidence.findings.logic import SEVERITY
from runner.judge.standard import omissions
from runner.judge.standard.overloads import untested
from runner.judge.standard.passive_checks import RecordedDamage
from runner.judge.standard.standard_frames import groups_of, owed_recovery
from runner.judge.standard.unstopped_versions import unstopped_versions
from runner.judge.verdict.outcome import abnormal_end
from runner.judge.windows.window import Window
from runner.records.blind_spots import Incident
from runner.records.checks import DAMAGE, STANDARD, damage_of
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.records.verdict import ExpectationVerdict
from runner.scenario.checks.standard_checks import RECOVERY, StandardChecks
from runner.scenario.model import Scenario
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.index import JournalIndex
from runner.verification.fault_verification import Proof


def merged(
    results: Iterable[ExpectationVerdict],
    checks: StandardChecks,
    windows: Collection[Window],
    index: JournalIndex,
    untriggered: Collection[str] = (),
) -> tuple[tuple[ExpectationVerdict, ...], list[NotChecked]]:
    """Keep the worst result of each standard check, unless that shows that the check did not apply."""
    results = tuple(results)
    by_severity = sorted(results, key=lambda one: -SEVERITY[Answer(one.verdict)])
    worst = {one.name: one for one in by_severity if one.standard}
    held = {name for name, one in worst.items() if one.verdict == "held"}
    suspected = {
        window.expectation.name: one
        for window in windows
        for one in window.omissions
        if one.cause == "suspected"
    }
    found = omissions.of_passes(windows, index, untriggered)
    omitted = [*((name, one) for name, one in found if name in held), *suspected.items()]
    lacking = {
        name: one
        for name, one in checks.if_observed.items()
        if name in worst and worst[name].verdict == "unknown" and name not in suspected
    }
    lacking |= {name: one for name, one in omitted if one.check in STANDARD}
    kept = (
        one for one in results if not one.standard or (one is worst[one.name] and one.name not in lacking)
    )
    return tuple(kept), list(dict.fromkeys([*lacking.values(), *(one for _, one in omitted)]))


def with_passive(
    results: Sequence[ExpectationVerdict],
    failures: Iterable[tuple[str, ExpectationVerdict]],
    waivers: Collection[AppliedWaiver],
) -> tuple[ExpectationVerdict, ...]:
    """Add the worst of each passive check's ``failures``, unless an expectation has reported that damage."""
    reported = {damage_of(cause) for one in results if one.verdict == "violated" for cause in one.causes}
    added: dict[str, ExpectationVerdict] = {}
    for check, one in sorted(failures, key=lambda pair: SEVERITY[Answer(pair[1].verdict)]):
        if DAMAGE[check].kind not in reported:
            is_waived = any(waiver.check == check for waiver in waivers)
            fix = "widen its waiver" if is_waived else f"add waive: [{{check: {check}, reason: WHY}}]"
            hint = f"if the scenario intends this, {fix}"
            added.setdefault(check, replace(one, hints=(*one.hints, hint)))
    return (*results, *added.values())


def not_checked(
    scenario: Scenario, checks: StandardChecks, index: JournalIndex, proofs: Mapping[str, Proof]
) -> Iterator[NotChecked]:
    """Yield what a run could not check. Without standard checks, it claims only its upgrades' stops."""
    is_complete = not abnormal_end(index) and index.end_reason != "violated"
    has_upgrade = any("version" in proof.occurrence.claims for proof in proofs.values())
    if scenario.standard:
        yield from checks.not_checked
        yield from omissions.unused_facts(scenario, checks)
    yield from omissions.verification(scenario)
    yield from untested(scenario, index.overloads)
    if is_complete and (has_upgrade or "graceful_stop" in scenario.standard):
        yield from (one.not_checked() for one in unstopped_versions(index, scenario.network, checks.waivers))
    recovery = next((one for one in scenario.expect if one.name == RECOVERY), None)
    groups = groups_of(index, proofs) if recovery and is_complete else []
    permanent = [fault.name for group in groups for fault in group.faults if fault.permanent]
    if recovery and permanent:
        quorums = HealthyQuorums(index.header, index, index.model_timeline, index.states)
        has_quorum = owed_recovery(recovery, groups, quorums, scenario.network)
        rest = "so only a healthy quorum had to recover" if has_quorum else "and leaves no healthy quorum"
        yield NotChecked(
            "recovery", f"'{permanent[0]}' lasts to the end of the run, {rest}", "permanent_fault"
        )


def with_damage(
    incidents: Sequence[Incident],
    results: Sequence[ExpectationVerdict],
    checks: StandardChecks,
    damage: RecordedDamage,
    index: JournalIndex,
    *,
    is_held: bool,
) -> tuple[Incident, ...]:
    """Mark the incidents that waivers cover, and add the damage that no result has reported."""
    failed = {(cause.condition, cause.fact) for result in results for cause in result.causes}
    violated = damage.violated_checks()
    standard_failures = {cause.condition for one in results if one.standard for cause in one.causes}
    unviolated = DAMAGE.keys() - {*violated, *standard_failures}
    waivers = [one for one in checks.waivers if one.check in unviolated and not one.line]
    # A waiver of some steps has not covered the lost writes that its check reports, or cannot date.
    undecided = {
        check for one in results if one.standard and one.verdict == "unknown" for check in one.conditions
    }
    refused = {DAMAGE[check].kind for check in (standard_failures | undecided) & DAMAGE.keys()}
    incidents = [one for one in incidents if not (one.waived and one.kind in refused)]
    known = {damage_of(cause) for one in results for cause in one.causes} | {
        incident.kind for incident in incidents
    }
    return (
        *(replace(one, waived=True) if _is_covered(one, waivers, index) else one for one in incidents),
        *(incident for incident in violated.values() if incident.kind not in known),
        *(damage.unrecovered(failed) if is_held else ()),
    )


def _is_covered(incident: Incident, waivers: Iterable[AppliedWaiver], index: JournalIndex) -> bool:
    """No check judges a crash before the first fault, so a pass does not place that in the waived steps."""
    first_fault = min((one.start for one in index.occurrences.values()), default=inf)
    is_early = incident.kind == "crash" and incident.at_s + index.start < first_fault
    precedes_steps = is_early and "narrow_excuses" in index.header
    return any(
        DAMAGE[one.check].kind == incident.kind and not (one.steps and precedes_steps) for one in waivers
    )
