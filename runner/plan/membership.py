"""Network membership over time (late starts, departures, stakes) and events of momentary faults. Pure."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any

from faults.fault import Chosen, Unit
from faults.model import NetworkModel
from faults.participants import Participants
from runner.plan.model import OccurrenceIndex, Plan, PlannedOccurrence, Span
from runner.scenario.model import Scenario


def waiting_nodes(scenario: Scenario) -> frozenset[str]:
    """Return the nodes that stay down until a ``start`` step starts them."""
    return frozenset(member for group in scenario.network.groups if group.waits for member in group.members)


def absent_nodes(scenario: Scenario, occurrences: OccurrenceIndex, at_s: float) -> frozenset[str]:
    """Return the nodes that wait for a ``start`` step, and that none has started by ``at_s``."""
    first_start_s = occurrences.up_from
    return frozenset(node for node in waiting_nodes(scenario) if first_start_s.get(node, math.inf) > at_s)


def stake_changes(plan: Plan) -> list[tuple[float, float, PlannedOccurrence]]:
    """Predict the (time, new stake, occurrence) of each membership change, in chronological order.

    Requests are assumed to succeed at once.
    """
    predicted = []
    for occurrence in plan.occurrences:
        if request := occurrence.fault.admin_request():
            predicted.append((occurrence.start_s, request.new_stake, occurrence))
            if undo := request.reversal:
                predicted.append(
                    (round(occurrence.start_s + undo.after_s, 6), undo.request.new_stake, occurrence)
                )
    changes = ((at_s, stake, cause) for at_s, stake, cause in predicted if stake is not None)
    return sorted(changes, key=itemgetter(0))


def participants_at(plan: Plan, at_s: float) -> Participants:
    """Return the participants with the stakes that the membership changes up to ``at_s`` give them."""
    if not any(step.kind == "request" for step in plan.scenario.timeline):
        return plan.participants
    participant_of = plan.participants.key
    # The changes are in chronological order, so each participant ends up with its latest stake.
    stake_by_participant = {
        participant_of(node): stake
        for change_s, stake, occurrence in stake_changes(plan)
        if change_s <= at_s
        for node in occurrence.chosen.targets
    }
    return plan.participants.with_stakes(stake_by_participant)


def departed_nodes(occurrences: Sequence[PlannedOccurrence], at_s: float) -> frozenset[str]:
    """Return the nodes that have left the network permanently before ``at_s``.

    Only faults that schedule their own nodes (``timed``), such as churn, make a node leave. The node has left
    if its span, the period in which the fault keeps it down, has begun and has no end. Takeovers are resolved
    first, because a later fault may bring the node back, which ends that span.
    """
    return frozenset(
        node
        for occurrence in resolve_takeovers(occurrences)
        if occurrence.fault.timed
        for span in occurrence.spans
        if span.start_s < at_s and span.end_s is None
        for node in unit_names(span.units, occurrence.chosen)
    )


def resolve_takeovers(occurrences: Sequence[PlannedOccurrence]) -> tuple[PlannedOccurrence, ...]:
    """Return the occurrences with their lasting effects interrupted wherever a later fault takes over.

    Some effects outlast their step: churn, for example, can leave a node down. A later fault of the same kind
    on that node takes over. If that fault lasts from 30 s to 40 s, the earlier effect is suspended for that
    period. If it is instantaneous, such as the node joining again, the earlier effect ends for good.
    """
    outlasting_kinds = {occurrence.kind for occurrence in occurrences if _outlasts(occurrence)}
    if not outlasting_kinds:
        return tuple(occurrences)
    intervals_by_unit = _intervals_by_unit(
        [occurrence for occurrence in occurrences if occurrence.kind in outlasting_kinds]
    )
    return tuple(
        replace(occurrence, spans=_split_spans(occurrence, intervals_by_unit))
        if _outlasts(occurrence)
        else occurrence
        for occurrence in occurrences
    )


def _outlasts(occurrence: PlannedOccurrence) -> bool:
    """Return whether a fault's effect continues after its step ends, until a later step ends it."""
    return not occurrence.permanent and any(span.end_s is None for span in occurrence.spans)


def _intervals_by_unit(
    occurrences: Sequence[PlannedOccurrence],
) -> dict[tuple[str, Unit], list[tuple[float, float, PlannedOccurrence]]]:
    """Map (fault kind, node or link) to the sorted (start, end, occurrence) of each period under that fault.

    An end of -1 means that the period never ends.
    """
    intervals_by_unit: dict[tuple[str, Unit], list[tuple[float, float, PlannedOccurrence]]] = {}
    for occurrence in occurrences:
        for span in occurrence.spans:
            end = -1.0 if span.end_s is None else span.end_s
            interval = span.start_s, end, occurrence
            units = occurrence.fault.units(occurrence.chosen) if span.units is None else span.units
            for unit in units:
                intervals_by_unit.setdefault((occurrence.kind, unit), []).append(interval)
    for intervals in intervals_by_unit.values():
        intervals.sort(key=itemgetter(0, 1))
    return intervals_by_unit


def _split_spans(
    occurrence: PlannedOccurrence,
    intervals_by_unit: Mapping[tuple[str, Unit], Sequence[tuple[float, float, PlannedOccurrence]]],
) -> tuple[Span, ...]:
    """Return a fault's spans, with its endless ones interrupted wherever a later fault takes over.

    A span is a period in which the fault is active on some *units*, which are nodes or links. For example, an
    endless span covers n1 and n2 from 10 s. A later fault of the same kind has n1 from 30 s to 40 s. Then n2
    keeps its span, and n1 gets two: from 10 s to 30 s, and from 40 s on.

    ``intervals_by_unit`` has the periods of all faults, by (fault kind, unit).
    """
    all_units = frozenset(occurrence.fault.units(occurrence.chosen))
    units_by_span: dict[tuple[float, float | None], set[Unit]] = {}
    for span in occurrence.spans:
        units = all_units if span.units is None else span.units
        if span.end_s is not None:
            units_by_span.setdefault((span.start_s, span.end_s), set()).update(units)
            continue
        for unit in units:
            intervals = intervals_by_unit[occurrence.kind, unit]
            for period in _active_periods(occurrence, span.start_s, intervals):
                units_by_span.setdefault(period, set()).add(unit)
    # A single span that covers every unit is written with None for its units.
    spans = [
        Span(start, end, None if units == all_units and len(units_by_span) == 1 else frozenset(units))
        for (start, end), units in units_by_span.items()
    ]
    # Sort by start and then by end, with endless spans last.
    return tuple(sorted(spans, key=lambda s: (s.start_s, s.end_s is None, s.end_s or 0.0)))


def _active_periods(
    occurrence: PlannedOccurrence, start_s: float, intervals: Sequence[tuple[float, float, PlannedOccurrence]]
) -> Iterator[tuple[float, float | None]]:
    """Yield the (start, end) periods in which a fault's endless effect on one node or link stays active.

    The effect begins at ``start_s``. It pauses during each fault of the same kind that begins after
    ``occurrence`` has ended. For example, with a start at 10 s and such a fault from 30 s to 40 s, the
    periods are (10, 30) and (40, None), where None means endless.

    ``intervals`` has the sorted (start, end, occurrence) of all faults of this kind on the node or link.
    """
    active_since = start_s
    first_later = bisect_right(intervals, start_s, key=itemgetter(0))
    for other_start, other_end, other in intervals[first_later:]:
        is_later_fault = other is not occurrence and other.start_s >= (occurrence.end_s or 0.0)
        if not is_later_fault or other_start <= active_since:
            continue
        yield active_since, other_start
        if other_end <= other_start:
            return  # the other fault is instantaneous, or permanent (-1), so the effect never resumes
        active_since = other_end
    yield active_since, None


def unit_names(units: frozenset[Unit] | None, chosen: Chosen) -> tuple[str, ...]:
    """Return the fault's target nodes that are listed in ``units``, for faults that act on nodes."""
    return chosen.targets if units is None else tuple(target for target in chosen.targets if target in units)


def healthy_model(plan: Plan, at_s: float) -> NetworkModel:
    """Return the fault-free model: the nodes started by ``at_s``, with the baseline ``links``."""
    absent = absent_nodes(plan.scenario, plan.index, at_s)
    return NetworkModel(
        tuple(node.name for node in plan.nodes if node.name not in absent), rules=plan.baseline_links
    )


def event_of(occurrence: PlannedOccurrence, span: Span) -> dict[str, Any] | None:
    """Return the agent event for an instantaneous fault, such as a restart, if it has one."""
    return occurrence.fault.event(
        replace(occurrence.chosen, targets=unit_names(span.units, occurrence.chosen))
    )
