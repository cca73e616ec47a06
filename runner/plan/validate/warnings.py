"""Plan warnings: ineffective faults, faults too short to verify, unsatisfiable expectations.

A warning never prevents a run. Errors are in ``runner.plan.validate.errors``.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf
from operator import attrgetter
from random import Random

from faults import voting
from faults.bounds import compare
from faults.conditions.condition import node_condition_kinds
from faults.conditions.versions import Version
from faults.control import Control
from faults.fault import ChoiceError, Hit, Pool, Undecided
from faults.fields import Targets, has_selector
from faults.model import ClockCondition, NetworkModel, NodeStatus, Status
from faults.name_lists import abbreviate
from faults.select import select
from runner.networks.discovery import LIVENESS_LABEL
from runner.plan import shaping, times
from runner.plan.byzantine import byzantine_nodes
from runner.plan.changes import active_units, change_times, holds_quorum, model_at, phases, surviving_stake
from runner.plan.membership import healthy_model, waiting_nodes
from runner.plan.model import Plan, PlannedOccurrence, PlannedPhase
from runner.plan.step_targets import StepTargets
from runner.plan.validate.negations import negation_warnings
from runner.plan.validate.relay_warnings import Activate, relaying_helpers
from runner.plan.validate.unobserved_facts import unobserved_fact_warnings
from runner.plan.validate.wipe_warnings import unknown_disks
from runner.plan.windows import PlannedWindow, occurrence_windows
from runner.scenario.model import All, Expectation, Is, Named, That

MIN_DURATION_BY_CLAIM = {"cut": 0.5, "port_cut": 0.5, "shaped": 1.0, "starved": 1.0, "dns": 1.0}
"""Minimum verifiable seconds per claim, if above ``MIN_DURATION_S``. Not applied to flaps."""
MIN_DURATION_S = 0.3
_ROUNDING_S = 1e-9
"""The allowance for rounding errors in scheduled times."""
QUORUM_PREDICATES = frozenset({"progress", "fresh_final"})
_START = attrgetter("start_s")


def plan_warnings(plan: Plan, activate: Activate | None = None) -> list[str]:
    """Return the plan's warnings, grouped by kind and without duplicates.

    With ``activate``, steps without a start time are scheduled tentatively and examined too.
    """
    if plan.scenario.undisturbed:
        return []
    predicted = phases(plan)
    warnings = (
        _no_op_faults(plan),
        _too_short(plan),
        shaping.shaping_warnings(plan, predicted),
        _quorum_killed(plan, predicted),
        _undecided_quorums(plan, predicted),
        _empty_windows(plan),
        _disturbed_recovery_windows(plan),
        _unsatisfiable(plan, predicted),
        negation_warnings(plan),
        unobserved_fact_warnings(plan),
        unknown_disks(plan),
        relaying_helpers(plan, activate),
        _missing_backups(plan),
        _outlasted_probes(plan),
    )
    return list(dict.fromkeys(warning for category in warnings for warning in category))


def _outlasted_probes(plan: Plan) -> Iterator[str]:
    """Warn about faults that last long enough for a target's liveness probe to restart it."""
    limits = {node.name: float(text) for node in plan.nodes if (text := node.labels.get(LIVENESS_LABEL))}
    for occurrence in plan.occurrences if limits else ():
        claims = occurrence.fault.claims()
        longest_s = max(
            (inf if s.end_s is None else s.end_s - s.start_s for s in occurrence.spans), default=0
        )
        nodes = [node for node in occurrence.chosen.targets if limits.get(node, inf) < longest_s]
        if nodes and claims & {"paused", "starved", "cut", "port_cut", "shaped"}:
            condition = "" if "paused" in claims else "if the fault fails the probe, "
            yield (
                f"{occurrence.step}: it outlasts the liveness probe of {abbreviate(nodes, 5)} "
                f"({limits[nodes[0]]:g} s); {condition}the kubelet restarts the node as part of the fault"
            )


def _missing_backups(plan: Plan) -> Iterator[str]:
    """Warn about nodes that are restored before any backup."""
    # An open step is not scheduled yet, so its backup may precede any restore.
    if any("backup" in plan.steps[name].fault.claims() for name in plan.open_steps):
        return
    saved: set[str] = set()
    for occurrence in sorted(plan.occurrences, key=_START):
        claims, targets = occurrence.fault.claims(), occurrence.chosen.targets
        if "backup" in claims:
            saved.update(targets)
        elif "restore" in claims and (missing := [node for node in targets if node not in saved]):
            yield f"{occurrence.name}: no backup of {missing[0]} is scheduled before it: add a 'backup' step"


def _no_op_faults(plan: Plan) -> Iterator[str]:
    """Warn about faults that have no effect."""
    times = change_times(plan)
    # Link conditions, such as latency and blocked ports, are compared only if the plan has any.
    compares_shaping = bool(plan.baseline_links) or any(
        {"shaped", "port_cut", "rejected"} & occurrence.fault.claims() for occurrence in plan.occurrences
    )
    for occurrence in plan.occurrences:
        is_activity = occurrence.fault.beside
        if is_activity or occurrence.kind == Control.kind:  # its effect is not modeled, or not intended
            continue
        # A fault with its own schedule, such as churn, can add nodes. Each addition is a span of zero length.
        has_own_schedule = occurrence.fault.timed
        if has_own_schedule and any(span.start_s == span.end_s for span in occurrence.spans):
            continue  # a new node always has an effect
        if occurrence.fault.momentary:
            reason = _no_op_event(plan, occurrence)
        else:
            reason = _no_op_effect(plan, occurrence, times, compares_shaping)
        if not reason:
            reason = _no_op_upgrade(plan, occurrence)
        if reason:
            yield f"{occurrence.name}: the fault has no effect: {reason}"


def _no_op_event(plan: Plan, occurrence: PlannedOccurrence) -> str:
    """Return why a momentary fault has no effect on any of its targets, or an empty string."""
    is_start = "started" in occurrence.fault.claims()
    for span in occurrence.spans:
        # The network just before the event.
        before = model_at(plan, span.start_s - 1e-6)
        down = {node for node in before.nodes if before.status_of(node).status is Status.DOWN}
        not_started = waiting_nodes(plan.scenario) - set(before.nodes)
        # ``units`` limits a span to some of the targets; None means all.
        targets = {
            target for target in occurrence.chosen.targets if span.units is None or target in span.units
        }
        # A ``start`` step needs a target that has not been started yet; any other fault needs a running one.
        affected = targets & not_started if is_start else targets - down - not_started
        if affected:
            return ""
    if is_start:
        return "all of its targets are already running"
    return "none of its targets is running at that time"


def _no_op_upgrade(plan: Plan, occurrence: PlannedOccurrence) -> str:
    """Return a reason if the fault upgrades nodes to the version they started with."""
    if "version" not in occurrence.fault.claims():
        return ""
    initial = {member: group.version for group in plan.scenario.network.groups for member in group.members}
    before = healthy_model(plan, occurrence.start_s)
    upgraded = occurrence.fault.effect(before, Hit(occurrence.chosen, 0.0))
    versions = upgraded.on_nodes(Version)
    is_unchanged = versions and all(initial.get(node) == version.name for node, version in versions.items())
    return "its targets already run that version" if is_unchanged else ""


def _no_op_skew(occurrence: PlannedOccurrence) -> str:
    """Return a reason if a clock fault never makes any clock wrong; otherwise, or for other faults, "".

    That happens if the skew is zero, or if its first jump would come only after the fault has ended.
    """
    if "clock" not in occurrence.fault.claims() or not occurrence.spans:
        return ""
    for span in occurrence.spans:
        # Apply this period of the fault to a healthy network that consists only of its targets.
        healthy = NetworkModel(occurrence.chosen.targets)
        skewed = occurrence.fault.effect(healthy, Hit(occurrence.chosen, span.start_s, span.units))
        end = math.inf if span.end_s is None else span.end_s
        clocks = skewed.on_nodes(ClockCondition).values()
        correct_clock = ClockCondition()
        if any(clock.differs(correct_clock, span.start_s, end) for clock in clocks):
            return ""
    return "the clock skew is zero for its whole duration"


def _no_op_effect(plan: Plan, occurrence: PlannedOccurrence, times: Sequence[float], shaped: bool) -> str:
    """Return why a fault with a duration never changes the network, or "" if it does change it.

    The network is predicted with and without the fault at each of ``times``, the times at which the plan
    changes something. If the two predictions never differ, the fault has no effect. ``shaped`` says whether
    to compare all link conditions, such as latency, and not only cuts.
    """
    if reason := _no_op_skew(occurrence):
        return reason
    # Two possible explanations. Each is ruled out as soon as it is false at one of the times.
    is_no_op_alone = True  # the fault would not change even a healthy network
    is_masked_by_cuts = "shaped" in occurrence.fault.claims()  # it shapes only links that other faults cut
    is_permanent = any(span.end_s is None for span in occurrence.spans)
    for at in times[bisect_left(times, occurrence.start_s) :]:
        if occurrence.end_s is not None and at >= occurrence.end_s and not is_permanent:
            break
        others = [other for other in plan.index.within(at, at) if other is not occurrence]
        with_fault, without_fault = model_at(plan, at), model_at(plan, at, among=others)
        if not _equivalent(with_fault, without_fault, shaped):
            return ""
        if is_no_op_alone:
            with_only_this_fault = model_at(plan, at, among=[occurrence])
            is_no_op_alone = _equivalent(with_only_this_fault, healthy_model(plan, at), shaped)
        if is_masked_by_cuts and active_units(occurrence.spans, at):  # the fault applies to some target now
            is_masked_by_cuts = shaping.all_cut(plan, occurrence, at)
    if not occurrence.spans:
        return ""
    # The fault never makes a difference. Report the most specific reason.
    if is_masked_by_cuts:
        return "other faults cut its links for its whole duration"
    if not is_no_op_alone:
        return "overlapping faults already have the same effect"
    started_nodes = healthy_model(plan, occurrence.start_s).nodes
    if set(occurrence.chosen.targets).isdisjoint(started_nodes):
        return "its targets have not been started"
    return "its settings leave the network unchanged"


def _equivalent(model: NetworkModel, other: NetworkModel, shaped: bool) -> bool:
    """Return whether two models have the same effect on started nodes and on packets.

    With ``shaped``, link conditions are compared too, except on cut links. Cheap parts are compared first,
    because most faults show up in one of them.
    """
    return all(a == b for a, b in zip(_parts(model, shaped), _parts(other, shaped), strict=True))


def _parts(model: NetworkModel, shaped: bool) -> Iterator[object]:
    """Yield the parts of a network model that decide whether it is equivalent to another model.

    There is one part for each kind of node condition, and a last part for the links. With ``shaped``, that
    part has all link conditions, and otherwise only the cuts. The parts are yielded one by one, so that a
    comparison can stop at the first difference.
    """
    started_nodes = set(model.nodes)
    for kind in node_condition_kinds().values():
        # Of the conditions of a node that starts later, only its version matters.
        yield {
            node: condition
            for node, condition in model.on_nodes(kind).items()
            if condition and (node in started_nodes or kind is Version)
        }
    node_groups, link_conditions = model.felt_blocks() if shaped else model.cut_blocks()
    yield (node_groups, link_conditions) if link_conditions else None


def _too_short(plan: Plan) -> Iterator[str]:
    """Warn about faults, and pauses between flaps, that are too short to verify."""
    for occurrence in plan.occurrences:
        if occurrence.fault.momentary:
            continue
        step = plan.steps[occurrence.step]
        # Some claims take longer to verify. A flapping fault only has to meet the general minimum.
        minimums_s = [MIN_DURATION_BY_CLAIM.get(claim, MIN_DURATION_S) for claim in occurrence.fault.claims()]
        min_s = MIN_DURATION_S if step.flap is not None else max(minimums_s, default=MIN_DURATION_S)
        active_durations = [
            span.end_s - span.start_s
            for span in occurrence.spans
            if span.end_s is not None and span.end_s > span.start_s
        ]
        if active_durations and min(active_durations) < min_s - _ROUNDING_S:
            explanation = f"too short to verify that it took effect (minimum: {min_s:g}s)"
            yield f"{occurrence.name}: the fault lasts {min(active_durations):g}s, {explanation}"
        if step.flap is not None:
            yield from _short_pauses(occurrence)


def _short_pauses(occurrence: PlannedOccurrence) -> Iterator[str]:
    """Warn if a flapping fault is off too briefly to verify that it was healed."""
    pauses = [
        later.start_s - earlier.end_s
        for earlier, later in pairwise(occurrence.spans)
        if earlier.end_s is not None
    ]
    if pauses and min(pauses) < MIN_DURATION_S - _ROUNDING_S:
        explanation = f"too short to verify that it was healed (minimum: {MIN_DURATION_S:g}s)"
        yield f"{occurrence.name}: the flapping fault is off for {min(pauses):g}s, {explanation}"


def _empty_windows(plan: Plan) -> Iterator[str]:
    """Warn about ``during`` expectations whose ``within`` leaves no time to evaluate them."""
    for expectation in plan.scenario.explicit:
        if expectation.phase == "during":
            for window in occurrence_windows(plan, expectation):
                if window.empty:
                    yield (
                        f"{expectation.name}: 'within: {expectation.within}' outlasts the fault"
                        f" '{window.occurrence}', which starts to heal at {window.closes_s:g}s, so the"
                        " expectation is never evaluated; shorten 'within' or lengthen the fault"
                    )


def _disturbed_recovery_windows(plan: Plan) -> Iterator[str]:
    """Warn about faults that start in another fault's recovery window and may delay recovery."""
    for expectation in plan.scenario.explicit:
        if expectation.phase != "after":
            continue
        reported = set()
        for window in occurrence_windows(plan, expectation):
            if window.closes_s is None:
                continue
            for occurrence in plan.index.within(window.opens_s, window.closes_s):
                if occurrence.step in reported or not _disturbs_recovery(occurrence, expectation, window):
                    continue
                reported.add(occurrence.step)
                yield (
                    f"{expectation.name}: the recovery window (within + hold) lasts from {window.opens_s:g}s"
                    f" to {window.closes_s:g}s, and the fault '{occurrence.name}' starts inside it, at"
                    f" {occurrence.start_s:g}s: start that fault later, shorten 'within' or 'hold', or add"
                    f" 'despite: {occurrence.step}'"
                )


def _disturbs_recovery(
    occurrence: PlannedOccurrence, expectation: Expectation, window: PlannedWindow
) -> bool:
    """Return whether a fault starts in another's recovery window, and the expectation does not allow that."""
    assert window.closes_s is not None
    if expectation.of == "faults" or {occurrence.step, occurrence.name} & set(expectation.despite):
        return False
    # A Chaos Toolkit probe only observes, so it does not delay recovery.
    if (occurrence.fault.toolkit_activity() or {}).get("type") == "probe":
        return False
    return occurrence.name != window.occurrence and window.opens_s <= occurrence.start_s < window.closes_s


def _quorum_killed(plan: Plan, predicted: Sequence[PlannedPhase]) -> Iterator[str]:
    """Warn about kills that leave no quorum running."""
    if plan.scenario.limits.lose_quorum:
        return
    for phase in predicted:
        down = {
            node
            for node, node_status in phase.model.on_nodes(NodeStatus).items()
            if node_status.status is Status.DOWN
        }
        surviving, total = surviving_stake(plan, phase.model, phase.start_s)
        # The active faults that take nodes down. All occurrences with one name have the same fault.
        kills = [name for name in phase.active if "down" in plan.index.by_name(name)[0].fault.claims()]
        if down and kills and not holds_quorum(surviving, total, plan):
            nodes = "running honest nodes" if byzantine_nodes(plan, phase.start_s) else "running nodes"
            yield (
                f"{', '.join(kills)}: the {nodes} have no quorum during this fault (stake: "
                f"{surviving:g} of {total:g})"
            )


def _undecided_quorums(plan: Plan, predicted: Sequence[PlannedPhase]) -> Iterator[str]:
    """Warn if a predicted quorum depends on which of a participant's clients carries its votes.

    A participant may run several clients, one per layer, such as a beacon node and an execution client. A
    fault may cut the links of only some layers. Its effect on the quorum is then unknown, unless the scenario
    names the layer that carries the votes (``consensus``).
    """
    participants = plan.participants
    if not participants.declared or participants.consensus:
        return
    for phase in predicted:
        running = [node for node in phase.model.nodes if any(node in part for part in phase.components)]
        # Predict again, now assuming that one uncut layer suffices to link two participants.
        optimistic_components = voting.components(participants, phase.model, running, lenient=True)
        if len(optimistic_components) < len(phase.components):
            yield (
                f"{', '.join(phase.active)}: only some layers are cut, so the predicted quorum may be wrong: "
                f"write 'participants: {{of: [{', '.join(participants.layers)}], consensus: GROUP}}'"
            )


def _unsatisfiable(plan: Plan, predicted: Sequence[PlannedPhase]) -> Iterator[str]:
    """Warn about expectations that cannot hold in the network that the plan predicts.

    An example is ``connected`` during a partition. ``predicted`` has the phases of the run, in each of which
    the faults do not change.
    """
    for expectation in plan.scenario.explicit:
        for window in occurrence_windows(plan, expectation):
            overlapping = _phases_in(window, predicted)
            occurrence = next(iter(plan.index.by_name(window.occurrence)), None)
            if (
                occurrence
                and expectation.phase == "during"
                and all(s.units is None for s in occurrence.spans)
            ):
                off = [(one.end_s or inf, later.start_s) for one, later in pairwise(occurrence.spans)]
                off += [(one.end_s or inf, inf) for one in occurrence.spans[-1:]]
                overlapping = [one for one in overlapping if not any(a <= one.start_s < b for a, b in off)]
            for leaf in _leaves(expectation.that):
                findings = [_contradicts(plan, leaf, phase, occurrence) for phase in overlapping]
                reasons = [finding for finding in findings if finding]
                # An ``after`` expectation needs to hold for only part of its window, so one phase without a
                # contradiction may suffice. Any other expectation must hold in every phase.
                may_hold_in_some_phase = expectation.phase == "after" and len(reasons) < len(overlapping)
                if reasons and not may_hold_in_some_phase:
                    yield f"{_subject(expectation, window)} {reasons[0]}"


def _phases_in(window: PlannedWindow, predicted: Sequence[PlannedPhase]) -> Sequence[PlannedPhase]:
    """Return the predicted network phases that overlap an expectation's evaluation window."""
    if window.empty:
        return ()
    # From the phase in which the window opens, up to the last phase that starts before it closes.
    first = max(0, bisect_right(predicted, window.opens_s, key=_START) - 1)
    last = None if window.closes_s is None else bisect_left(predicted, window.closes_s, key=_START)
    return predicted[first:last]


def _subject(expectation: Expectation, window: PlannedWindow) -> str:
    """Name an expectation, adding its window unless the name already states it."""
    phase = expectation.phase
    when = phase if phase == "always" else f"{phase} {window.occurrence or expectation.of}"
    stated = f"{expectation.name} ".startswith(f"{when} ")
    return f"{expectation.name}:" if stated else f"{expectation.name} ({when}):"


def _leaves(expression: That) -> Iterator[Is | Named]:
    """Yield the leaf conditions that must hold, skipping those under ``not``."""
    if isinstance(expression, All):
        for part in expression.parts:
            yield from _leaves(part)
    elif isinstance(expression, Is | Named):
        yield expression


def _contradicts(
    plan: Plan, leaf: Is | Named, phase: PlannedPhase, occurrence: PlannedOccurrence | None
) -> str:
    """Return why one condition of an expectation cannot hold in a predicted phase; "" if it may hold.

    Three contradictions are detected: a wrong number of components, a predicate such as ``progress`` on nodes
    without a quorum, and ``connected`` across a partition. ``occurrence`` is the fault that the expectation
    is about, if any.
    """
    if isinstance(leaf, Is):
        return _component_mismatch(leaf, phase)
    predicate = leaf.predicate
    may_span_partition = predicate.name == "connected" and len(phase.components) >= 2
    if predicate.name not in QUORUM_PREDICATES and not may_span_partition:
        return ""
    nodes = _running_targets(plan, predicate, phase, occurrence)
    must_hold_on_all_targets = getattr(predicate, "share", "all") == "all"
    if not must_hold_on_all_targets or not nodes:
        return ""
    problem = (
        _missing_quorum(nodes, phase) if predicate.name in QUORUM_PREDICATES else _separation(nodes, phase)
    )
    if not problem:
        return ""
    return f"expects '{leaf.text or predicate.name}', but {problem} {_describe_interval(phase)}"


def _missing_quorum(nodes: Sequence[str], phase: PlannedPhase) -> str:
    """Describe which of the nodes cannot reach a quorum in a phase; return "" if all can."""
    quorate = frozenset().union(*phase.quorate)
    without_quorum = [node for node in nodes if node not in quorate]
    if not without_quorum:
        return ""
    if not quorate:
        return "no node can reach a quorum"
    return f"{abbreviate(without_quorum, 4)} cannot reach a quorum"


def _separation(nodes: Sequence[str], phase: PlannedPhase) -> str:
    """Describe over how many components the nodes are spread in a phase; return "" if at most one."""
    occupied = sum(any(node in component for node in nodes) for component in phase.components)
    return f"the network is split into {occupied} components" if occupied > 1 else ""


def _component_mismatch(expression: Is, phase: PlannedPhase) -> str:
    """Return a reason if a bound on ``components`` contradicts the prediction."""
    bound = expression.bound
    if bound.fact != "components" or not isinstance(bound.value, int) or bound.negated:
        return ""
    if has_selector(expression) or compare(bound, len(phase.components), {}).holds:
        return ""
    return (
        f"expects '{bound}', but the predicted number of components is "
        f"{len(phase.components)} {_describe_interval(phase)}"
    )


def _describe_interval(phase: PlannedPhase) -> str:
    until = "onwards" if phase.end_s is None else f"to {phase.end_s:g}s"
    causes = f" ({', '.join(phase.active)})" if phase.active else ""
    return f"from {phase.start_s:g}s {until}{causes}"


def _running_targets(
    plan: Plan, predicate: object, phase: PlannedPhase, occurrence: PlannedOccurrence | None
) -> tuple[str, ...]:
    """Return the predicate's targets (by default all nodes) that should be running in a phase.

    The result is empty if the targets cannot be determined before the run.
    """
    running = set(phase.model.running())
    if not isinstance(predicate, Targets):
        return tuple(node for node in phase.model.nodes if node in running)
    # A selector may name a step. It then selects that step's targets as of the start of the fault
    # ``occurrence`` that the expectation is about, or else of the phase.
    at = occurrence.start_s if occurrence else phase.start_s
    step_targets = StepTargets(plan.steps, plan.index, asking="", at_s=at)
    pool = Pool(plan.nodes, rng=Random(0), quorum=plan.scenario.network.quorum, hits=step_targets)
    try:
        chosen = select(predicate, pool, avoid_busy=False)
    except ChoiceError, Undecided, times.TimeError:
        return ()
    return tuple(node for node in chosen if node in running)
