"""The windows of the standard checks: one recovery for each gap between the faults, and the invariants.

Overlapping faults form a group with one recovery, which is watched until the next group begins. After a
permanent fault, only a healthy quorum owes a recovery. A waiver for some steps splits an ``always`` window,
and the worst part is the result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from math import inf
from typing import NamedTuple

from runner.evidence.findings.spans import Spans
from runner.judge.excuses.host_stalls import MAX_AFTERMATH_S, NEIGHBOUR
from runner.judge.excuses.other_faults import EDGE_S, OtherFaults
from runner.judge.verdict.outcome import LET_FINISH, abnormal_end
from runner.judge.windows import window_bounds
from runner.judge.windows.frame import Frame
from runner.records.checks import STANDARD
from runner.records.standard_checks import AppliedWaiver
from runner.scenario.checks.waivers import after_step, conditions, for_steps, step_waivers, without_nodes
from runner.scenario.model import All, Expectation, Network, Scenario
from runner.scenario.standard.watch import is_watch, watch_opens
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence
from runner.verification.fault_verification import Proof

_WITHOUT_QUORUM = ("up", "connected")


@dataclass
class FaultGroup:
    """Faults that overlap, and so share one recovery. A permanent fault counts until it has taken effect."""

    start: float
    end: float
    last: Occurrence
    """The fault that ended last."""
    faults: list[Occurrence] = field(default_factory=list)


class StandardFrame(NamedTuple):
    """A window, with the conditions that apply in it."""

    expectation: Expectation
    frame: Frame
    is_interrupted: bool = False
    """Whether a fault began before the window closed, so that the next recovery can decide in its place."""
    is_final_stop: bool = False
    """Whether it lasts from the end of observation until the final stop has ended. Only a failure counts."""


def fault_groups(ends: Iterable[tuple[Occurrence, float | None]]) -> list[FaultGroup]:
    """Group the faults that have begun, each given with its real end, or None if it has not ended.

    A control that could prolong or weaken the recovery from a real fault is left out.
    """
    groups: list[FaultGroup] = []
    begun = sorted(ends, key=lambda pair: pair[0].start)
    first_real = next((one.start for one, _ in begun if not (one.is_control or one.permanent)), inf)
    for fault, known_end in begun:
        if fault.is_control and first_real < (fault.end or inf):
            continue
        end = inf if known_end is None else known_end
        if not groups or fault.start > groups[-1].end + EDGE_S:
            groups.append(FaultGroup(fault.start, end, fault))
        group = groups[-1]
        group.faults.append(fault)
        if end >= group.end:
            group.end, group.last = end, fault
    return groups


def in_effect_at(fault: Occurrence) -> float:
    """Return when the last part of a permanent fault began."""
    return max(interval.start for interval in fault.intervals)


def owed_recovery(
    expectation: Expectation, groups: Sequence[FaultGroup], quorums: HealthyQuorums, network: Network
) -> Expectation | None:
    """Return what must recover from the last of these groups of faults; None if nothing can or has to.

    Under a permanent fault, only a healthy quorum owes a recovery. If the Byzantine nodes leave no quorum,
    the honest ones owe only what needs none.
    """
    if network.has_quorum and quorums.are_outvoted(groups[-1].end if groups else -inf):
        own = (check for check in conditions(expectation) if check.predicate.name in _WITHOUT_QUORUM)
        expectation = replace(expectation, that=All(tuple(own)))
    if not groups:
        return expectation if conditions(expectation) else None
    group = groups[-1]
    faults = [fault for one in groups for fault in one.faults]
    waived = [fault for fault in group.faults if fault.permanent or not is_watch(expectation)]
    owed = for_steps(expectation, {fault.step for fault in waived}, network)
    for fault in faults if expectation.waivers_last else ():
        if "version" not in fault.claims:
            owed = after_step(owed, fault.step, fault.targets, network)
    if any(fault.permanent for fault in faults):
        quorum = quorums.modelled(group.end + EDGE_S)
        if not quorum.is_healthy:
            return None
        others = [node for one in network.groups for node in one.members if node not in quorum.healthy]
        owed = replace(owed, that=All(tuple(without_nodes(check, others) for check in conditions(owed))))
    return owed if conditions(owed) else None


def standard_frames(
    expectation: Expectation,
    scenario: Scenario,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
) -> Iterator[StandardFrame]:
    """Yield the windows of a standard expectation."""
    if expectation.phase == "after":
        yield from _recoveries(expectation, scenario, index, proofs, units)
        return
    (frame,) = window_bounds.frames_of(expectation, index, proofs, units)
    if expectation.phase == "before" or not frame.spans:
        yield StandardFrame(expectation, frame)
        return
    groups, check = groups_of(index, proofs), conditions(expectation)[0].predicate.name
    if is_watch(expectation):
        yield from _watch(expectation, scenario, index, groups, frame)
        return
    # The final stop belongs to no step. Its window needs the last samples, from after the recovery.
    has_final_stop = index.judged_until > index.closed and index.end_reason != "violated"
    judges_final_stop = has_final_stop and check == "no_crash"
    waived_until = frame.closes - 2 * frame.sample_s if judges_final_stop else frame.closes
    if scenario.watch and groups:
        waived_until = min(waived_until, watch_opens(scenario, groups[-1].end))
    if index.judged_until > index.observed_until and STANDARD[check].on_blocks:
        opens, closes = frame.closes, index.judged_until
        part = replace(frame, opens=opens, deadline=opens, closes=closes, spans=((opens, closes),))
        last_steps = {fault.step for group in groups[-1:] for fault in group.faults}  # their damage may last
        if conditions(owed := for_steps(expectation, last_steps, scenario.network)):
            yield StandardFrame(owed, replace(part, run_end=closes, event_period=None), is_final_stop=True)
    for opens, closes, steps in _waiver_periods(expectation, groups, frame, waived_until):
        part = replace(frame, opens=opens, deadline=opens, closes=closes, spans=((opens, closes),))
        events_until = index.judged_until if closes == frame.closes else closes
        part = replace(part, event_period=(opens, events_until) if events_until > closes else None)
        part = replace(part, split_at=closes if closes < frame.closes else inf)
        if conditions(owed := for_steps(expectation, steps, scenario.network)):
            yield StandardFrame(owed, part)


def _watch(
    expectation: Expectation, scenario: Scenario, index: JournalIndex, groups: list[FaultGroup], run: Frame
) -> Iterator[StandardFrame]:
    """Yield the window of ``stays healthy``: the ``run`` after its last deadline, less any overload."""
    quorums = HealthyQuorums(index.header, index, index.model_timeline, index.states)
    owed = owed_recovery(expectation, groups, quorums, scenario.network)
    opens = watch_opens(scenario, groups[-1].end) if groups else run.opens
    overloads = Spans((one["from"], one["to"]) for one in index.stalls if one.get("cause") == NEIGHBOUR)
    spans = Spans([(opens, run.closes)] if opens < run.closes else []) - overloads.grow(0.0, MAX_AFTERMATH_S)
    if owed and spans:
        opens = spans[0][0]
        frame = replace(run, opens=opens, deadline=opens, fault_began_at=opens, spans=tuple(spans))
        caveat = f"not checked for {overloads.total:.0f} s, in which another trial overloaded the host"
        caveats = (caveat,) if overloads else ()
        yield StandardFrame(owed, replace(frame, event_period=None, caveats=caveats, is_watch=True))
    elif owed and not (abnormal_end(index) or index.end_reason == "violated"):
        reason = "the run ended before the last deadline had passed"
        yield StandardFrame(owed, replace(run, spans=(), why_unknown=reason, remedy=LET_FINISH))


def _waiver_periods(
    expectation: Expectation, groups: Sequence[FaultGroup], frame: Frame, waived_until: float
) -> Iterator[tuple[float, float, Collection[str]]]:
    """Split the run where the waived steps change. A step counts until a later group of faults begins."""
    waived = {step for waiver in expectation.waivers for step in waiver.steps}
    changes: list[tuple[float, set[str]]] = [(frame.opens, set())]
    for group in groups:
        active: set[str] = set()
        for fault in group.faults:
            active = active | waived & {fault.step}
            if active != changes[-1][1]:
                changes.append((max(fault.start, changes[-1][0]), active))
    if changes[-1][1]:
        changes.append((max(waived_until, changes[-1][0]), set()))
    for (opens, steps), (closes, _) in pairwise([*changes, (frame.closes, set())]):
        if closes > opens:
            yield opens, closes, steps


def groups_of(index: JournalIndex, proofs: Mapping[str, Proof]) -> list[FaultGroup]:
    """Return the groups of faults of a run."""
    return fault_groups(
        (fault, in_effect_at(fault) if fault.permanent else window_bounds.ended(index, proof))
        for proof in proofs.values()
        if proof.intervals and (fault := proof.occurrence).start <= index.closed
    )


def _recoveries(
    expectation: Expectation,
    scenario: Scenario,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
) -> Iterator[StandardFrame]:
    groups = groups_of(index, proofs)
    quorums = HealthyQuorums(index.header, index, index.model_timeline, index.states)
    rolling = {step.name for step in scenario.timeline if step.roll}
    for number, group in enumerate(groups, 1):
        owed = owed_recovery(expectation, groups[:number], quorums, scenario.network)
        if owed is None:
            continue
        if group.last.permanent:
            frame = window_bounds.recovery_frame(owed, index, group.last.name, group.start, group.end, units)
            frame = replace(frame, origin=f"the start of {group.last.name}")
        else:
            own = [proofs[fault.name] for fault in group.faults]
            frame = window_bounds.after_frame(owed, index, own, group.last.name, units)
        frame = replace(frame, others=OtherFaults(), faults=tuple(fault.name for fault in group.faults))
        frame = window_bounds.completed(frame, owed, index, rolling)
        if frame.why_unknown:
            yield StandardFrame(owed, frame)
            continue
        is_last = number == len(groups)
        until = index.closed if is_last else groups[number].start - EDGE_S
        was_stopped = is_last and (abnormal_end(index) or index.end_reason == "violated")
        closes = until
        if is_last and scenario.watch:  # 'stays healthy' takes over
            closes = min(until, max(frame.closes, watch_opens(scenario, group.end)))
        watched = replace(
            frame,
            closes=closes,
            spans=((frame.opens, max(frame.opens, closes)),),
            run_end=until,
            cut_short=frame.cut_short if was_stopped else "",
        )
        is_interrupted = not is_last and until < frame.closes + 2 * frame.stall_s
        if is_interrupted and (cause := _why_owes_less(expectation, group, groups[number], quorums)):
            step, is_interrupted = groups[number].faults[0].step, False
            remedy = f"start '{step}' later, because {cause} keeps its recovery from deciding for both"
            watched = replace(watched, cut_short=f"'{step}' began", cut_short_remedy=remedy)
        yield StandardFrame(owed, watched, is_interrupted)


def _why_owes_less(
    expectation: Expectation, group: FaultGroup, following: FaultGroup, quorums: HealthyQuorums
) -> str:
    if quorums.are_outvoted(following.end) and not quorums.are_outvoted(group.end):
        return "the Byzantine stake"
    return "a waiver" if _waivers(expectation, following) - _waivers(expectation, group) else ""


def _waivers(expectation: Expectation, group: FaultGroup) -> set[AppliedWaiver]:
    return set(step_waivers(expectation, {fault.step for fault in group.faults}))
