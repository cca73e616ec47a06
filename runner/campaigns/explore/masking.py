"""Predicts that one fault of a schedule will hide the effect of another, and leave it unverified. Pure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf, nextafter

from faults.conditions.syscalls import SyscallRules
from faults.model import LinkCondition, Status
from runner.measurements.measurement import BEFORE_END_S, SETTLE_S
from runner.plan.changes import model_at, phases
from runner.plan.model import Plan, PlannedOccurrence, PlannedPhase

LINK_PROBES_S = 1.0
"""The time to send enough probe packets to verify a link's delay or loss."""
SYSCALL_S = 2.0
"""The time in which a node that has a quorum is expected to sync a few writes."""
SAMPLE_S = 1.0
"""The time to measure the clock, the resource limits or the state of a node's processes."""

MayShareTarget = Callable[[str, str], bool]
"""Says whether two steps may hit the same node at run time, although they do not in the plan."""


def masked_step(plan: Plan, may_share_target: MayShareTarget) -> str:
    """Predict which step's fault could not be verified in this plan; return its name, or "" if none.

    Verifying a fault takes time, in which no other fault may hide its effect. For example, the clock skew of
    a node cannot be measured while another step has killed that node.

    ``may_share_target`` returns whether two steps may hit the same node at run time, although they do not in
    the plan.
    """
    if len(plan.occurrences) < 2:
        return ""
    predicted = phases(plan)
    for occurrence in plan.occurrences:
        claims = occurrence.fault.claims()
        is_link_fault = "shaped" in claims
        if is_link_fault and not _can_measure_links(plan, occurrence, predicted):
            return occurrence.step
        # Fsync faults and crash points show only when the node writes to its disk.
        needs_writes = bool(claims & {"fsync", "crash_point"})
        needs_sample = bool(claims & {"clock", "starved", "paused"})  # "starved" is a resource limit
        if needs_writes or needs_sample:
            observable_s = _observable_s(occurrence, predicted, may_share_target, needs_writes)
            required_s = SYSCALL_S if needs_writes else SAMPLE_S
            if observable_s < required_s:
                return occurrence.step
    return futile_step(plan)


def futile_step(plan: Plan) -> str:
    """Return the name of a step that has no running process to stop, or "" if there is none."""
    return next((one.step for one in plan.occurrences if _is_futile(plan, one)), "")


def _is_futile(plan: Plan, occurrence: PlannedOccurrence) -> bool:
    def statuses(at_s: float) -> set[Status]:
        model = model_at(plan, at_s)
        return {model.status_of(node).status for node in occurrence.chosen.targets}

    claims = occurrence.fault.claims()
    if claims & {"paused", "restarted"} and Status.DOWN in statuses(occurrence.start_s):
        return True
    before = statuses(nextafter(occurrence.start_s, -inf))
    return (set(claims), before) in (({"down"}, {Status.DOWN}), ({"paused"}, {Status.PAUSED}))


def _observable_s(
    occurrence: PlannedOccurrence,
    predicted: Sequence[PlannedPhase],
    may_share_target: MayShareTarget,
    needs_writes: bool,
) -> float:
    """Return for how many seconds the effect of a node fault can be measured on all its targets.

    ``predicted`` has the plan's phases, the periods between two changes of the faults. ``needs_writes`` means
    that the effect shows only when a node writes to disk.
    """
    usable_lengths_s = []
    for phase in predicted:
        if occurrence.name not in phase.active:
            continue
        # Another fault that hits the same node at run time could hide the effect.
        if any(may_share_target(occurrence.name, other) for other in phase.active):
            continue
        if all(_is_observable(node, phase, needs_writes) for node in occurrence.chosen.targets):
            usable_lengths_s.append(_length_s(phase))
    return sum(usable_lengths_s)


def _is_observable(node: str, phase: PlannedPhase, needs_writes: bool) -> bool:
    """Return whether a fault's effect on a node can be measured in this phase.

    For most faults, it is enough that the node is not down. A crash point or fsync fault shows only when the
    node writes (``needs_writes``). The node is expected to write only while it has a quorum. It must also
    have no second fault of this kind, which could hide the first.
    """
    if not needs_writes:
        return phase.model.status_of(node).status is not Status.DOWN
    rules = phase.model.on_nodes(SyscallRules).get(node, SyscallRules()).rules
    has_second_rule = len(rules) >= 2
    groups_with_quorum = phase.quorate
    return not has_second_rule and any(node in group for group in groups_with_quorum)


def _can_measure_links(plan: Plan, occurrence: PlannedOccurrence, predicted: Sequence[PlannedPhase]) -> bool:
    """Check that links can be measured in one phase of a link fault, and in the first phase after it.

    A measurement must fit between two changes of any fault, and needs links that no other fault affects.
    """
    link_faults = {other.name for other in plan.occurrences if "shaped" in other.fault.claims()}
    others = link_faults - {occurrence.name}

    def is_usable(phase: PlannedPhase) -> bool:
        """Return whether a phase has no cut or other link fault, and is long enough for a measurement."""
        _, cuts = phase.model.cut_blocks()
        _, conditions = phase.model.on_links(LinkCondition)
        delay_s = max(
            (link.delay_s + link.jitter_s for link in map(LinkCondition.at_worst, conditions.values())),
            default=0.0,
        )
        needed_s = SETTLE_S + LINK_PROBES_S + delay_s + BEFORE_END_S
        return not cuts and others.isdisjoint(phase.active) and _length_s(phase) >= needed_s

    during = [phase for phase in predicted if occurrence.name in phase.active]
    after = [phase for phase in predicted if phase.start_s >= occurrence.last_s]
    # The heal is measured once, in the first phase that is not too short for any measurement.
    heal_phase = next((phase for phase in after if _length_s(phase) > SETTLE_S + BEFORE_END_S), None)
    return any(map(is_usable, during)) and (heal_phase is None or is_usable(heal_phase))


def _length_s(phase: PlannedPhase) -> float:
    return inf if phase.end_s is None else phase.end_s - phase.start_s
