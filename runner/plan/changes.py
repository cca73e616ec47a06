"""Network models derived from a plan: at a given time, at each change and per phase. Pure."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence

from faults import voting
from faults.fault import Hit, Unit
from faults.model import NetworkModel, Status
from faults.participants import Participants
from faults.quorum import is_quorum
from runner.plan.byzantine import byzantine_nodes, twin_originals
from runner.plan.membership import event_of, healthy_model, participants_at, stake_changes
from runner.plan.model import Plan, PlannedChange, PlannedOccurrence, PlannedPhase, Span
from runner.plan.spans import round_time

PLANNED_KEY_PREFIX = "t"
"""The key prefix of planned changes."""


def model_at(
    plan: Plan, t: float, *, only: str | None = None, among: Iterable[PlannedOccurrence] | None = None
) -> NetworkModel:
    """Return the model at ``t`` seconds: the healthy network with all active faults applied.

    ``only`` restricts this to the fault occurrence of that name, and ``among`` to the given occurrences. A
    fault is active at its start time, but not at its end time.
    """
    model = healthy_model(plan, t)
    for node, version in plan.versions.items():
        model = model.with_version([node], version)
    candidates = plan.index.within(t, t) if among is None else among
    for occurrence in candidates:
        if occurrence.fault.momentary:  # an event, such as a restart, which leaves the model unchanged
            continue
        if only is not None and occurrence.name != only:
            continue
        # Start time → the units (nodes or links) faulted since then. None stands for all of the targets.
        units_by_start = active_units(_candidate_spans(occurrence.spans, t), t)
        if occurrence.fault.undated:  # its effect does not depend on the start time
            units_by_start = _merged_units(units_by_start)
        for start_s, units in units_by_start.items():
            model = occurrence.fault.effect(model, Hit(occurrence.chosen, start_s, units))
    return model


def _merged_units(
    units_by_start: dict[float, frozenset[Unit] | None],
) -> dict[float, frozenset[Unit] | None]:
    """Merge the sets of faulted nodes or links into one, so that the fault can be applied in one call.

    The merged set gets the earliest start time. Nothing is merged if an entry is None, which stands for all
    of the fault's targets.
    """
    if not units_by_start or None in units_by_start.values():
        return units_by_start
    unit_sets = (units for units in units_by_start.values() if units)
    all_units: frozenset[Unit] = frozenset().union(*unit_sets)
    return {min(units_by_start): all_units}


def _candidate_spans(spans: tuple[Span, ...], t: float) -> tuple[Span, ...]:
    """Narrow a fault's spans down to those that can be active at ``t``, to avoid scanning them all.

    Spans that cover all targets (``units`` is None), as those of a flapping fault do, are sorted and
    disjoint. Only the last one that starts by ``t`` is then a candidate.
    """
    if len(spans) < 2 or spans[0].units is not None:
        return spans
    index = bisect_right(spans, t, key=lambda span: span.start_s)
    return spans[max(index - 1, 0) : index]


def active_units(spans: Iterable[Span], t: float) -> dict[float, frozenset[Unit] | None]:
    """Return what a fault affects at ``t``, as start time → the units that are affected since then.

    A unit is a node or a link. For example, a fault that stops n1 at 5 s and n2 at 8 s gives ``{5: {"n1"}, 8:
    {"n2"}}`` while both are down. None in place of a set stands for all of the fault's targets.
    """
    by_time: dict[float, frozenset[Unit] | None] = {}
    for span in spans:
        if span.start_s <= t and (span.end_s is None or t < span.end_s):
            earlier_units = by_time.get(span.start_s, frozenset())
            if span.units is None or earlier_units is None:
                by_time[span.start_s] = None
            else:
                by_time[span.start_s] = earlier_units | span.units
    return by_time


def changes(plan: Plan, after_s: float = float("-inf")) -> list[PlannedChange]:
    """Return the changes after ``after_s``, in chronological order.

    A change occurs when the model changes, an event is due, or a fault occurrence starts or ends. Times
    derive only from the schedule, so they do not drift, and simultaneous changes are merged. Each change's ID
    (``key``) depends only on its time, so it stays the same when the plan is edited.
    """
    return [change_at(plan, at) for at in change_times(plan) if at > after_s]


def change_times(plan: Plan) -> list[float]:
    """Return the times of all changes, in ascending order."""
    times: set[float] = set()
    for occurrence in plan.occurrences:
        edges = [
            occurrence.start_s,
            *(edge_s for span in occurrence.spans for edge_s in (span.start_s, span.end_s)),
        ]
        # The end of an activity, which runs outside the agents, changes nothing and is known only afterwards.
        is_activity = occurrence.fault.beside
        if not is_activity:
            edges.append(occurrence.end_s)
        times.update(edge_s for edge_s in edges if edge_s is not None)
    return sorted(times)


def change_at(plan: Plan, at: float) -> PlannedChange:
    """Return the scheduled network change at time ``at``. Computing its network model is slow."""
    active = plan.index.within(at, at)  # the occurrences that overlap this instant
    # A span of zero length is a momentary event, such as a restart.
    events = [
        event
        for occurrence in active
        for span in occurrence.spans
        if span.start_s == at == span.end_s and (event := event_of(occurrence, span)) is not None
    ]
    return PlannedChange(
        at_s=at,
        key=f"{PLANNED_KEY_PREFIX}{round_time(at):.6f}".rstrip("0").rstrip("."),
        model=model_at(plan, at),
        events=tuple(events),
        starts=tuple(occurrence.name for occurrence in active if occurrence.start_s == at),
        ends=tuple(
            occurrence.name
            for occurrence in active
            # With pending batches or an unfinished activity, the end is only provisional.
            if occurrence.end_s == at and not (occurrence.pending or occurrence.awaited)
        ),
    )


def phases(plan: Plan) -> list[PlannedPhase]:
    """Split the timeline into phases in which nothing changes, and predict the network's state in each.

    The first phase begins at the steady state. A new one begins whenever the faults or the stakes change.

    Each phase lists its components, which are the connected sets of running nodes, without helpers. A
    component is ``quorate`` if it holds more than the quorum fraction of the stake of all started
    participants. Nodes that are declared Byzantine give it no vote.
    """
    stake_change_times = {at for at, _, _ in stake_changes(plan)}
    starts = [0.0, *(at for at in sorted({*change_times(plan), *stake_change_times}) if at > 0)]
    participants, original_of = plan.participants, twin_originals(plan)
    # A twin, which is a second node with a validator's keys, counts even if it is a helper.
    helpers = {node.name for node in plan.nodes if node.helper and node.name not in original_of}
    predicted: list[PlannedPhase] = []
    components_cache: dict[object, dict[frozenset[str], float]] = {}
    """Components and their votes, cached by running nodes and link rules, which many phases share."""
    for start, end in zip(starts, [*starts[1:], None], strict=True):
        model = model_at(plan, start)
        if start in stake_change_times:
            participants = participants_at(plan, start)
            components_cache = {}  # the cached votes used the old stakes
        running = tuple(name for name in model.running() if name not in helpers)
        byzantine = byzantine_nodes(plan, start)
        cache_key = running, model.rules, byzantine
        if cache_key not in components_cache:
            components_cache[cache_key] = _votes_by_component(
                participants, model, running, original_of, byzantine
            )
        votes_by_component = components_cache[cache_key]
        total_stake = participants.stake(model.nodes)
        quorate = {
            component: votes
            for component, votes in votes_by_component.items()
            if holds_quorum(votes, total_stake, plan)
        }
        predicted.append(
            PlannedPhase(
                start_s=start,
                end_s=end,
                model=model,
                active=active_occurrences(plan, start),
                components=tuple(votes_by_component),
                quorate=tuple(quorate),
                votes=tuple(quorate.values()),
            )
        )
    return predicted


def _votes_by_component(
    participants: Participants,
    model: NetworkModel,
    running: Sequence[str],
    original_of: Mapping[str, str],
    byzantine: frozenset[str],
) -> dict[frozenset[str], float]:
    """Map each connected set of ``running`` nodes to the stake with which it votes.

    ``original_of`` maps each twin to the validator whose keys it has, and with whose stake it votes.
    """
    voters = voting.voters(participants, model, running) - byzantine
    return {
        component: participants.stake(original_of.get(name, name) for name in component & voters)
        for component in voting.components(participants, model, running)
    }


def surviving_stake(plan: Plan, model: NetworkModel, at_s: float) -> tuple[float, float]:
    """Return the stake of the honest participants that are still running, and the total stake.

    A participant stops counting once one of its layers is down.
    """
    participants = participants_at(plan, at_s)
    honest = set(model.nodes) - byzantine_nodes(plan, at_s)
    alive = (name for name in honest if model.status_of(name).status is not Status.DOWN)
    return voting.running_stake(participants, alive), participants.stake(model.nodes)


def holds_quorum(stake: float, total: float, plan: Plan) -> bool:
    """Return whether ``stake`` is a quorum of ``total``."""
    return is_quorum(stake, total, plan.scenario.network.quorum)


def active_occurrences(plan: Plan, t: float) -> tuple[str, ...]:
    """Return the fault occurrences in progress at ``t``, including flapping faults that are off."""
    return tuple(
        occurrence.name
        for occurrence in plan.index.within(t, t)
        if occurrence.start_s <= t
        and (occurrence.end_s is None or bool(occurrence.pending) or t < occurrence.end_s)
    )
