"""Network membership over time (late starts, departures, stakes) and events of momentary faults. Pure."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Mapping, Sequence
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
    return frozenset(m for g in scenario.network.groups if g.waits for m in g.members)


def absent_nodes(scenario: Scenario, occurrences: OccurrenceIndex, at_s: float) -> frozenset[str]:
    """Return the waiting nodes that no ``start`` step has started by ``at_s``."""
    return frozenset(n for n in waiting_nodes(scenario) if occurrences.up_from.get(n, math.inf) > at_s)


def stake_changes(plan: Plan) -> list[tuple[float, float, PlannedOccurrence]]:
    """Predict the (time, new stake, occurrence) of each membership change, in chronological order.

    Requests are assumed to succeed at once.
    """
    found = []
    for trial in plan.occurrences:
        if request := trial.fault.admin_request():
            found.append((trial.start_s, request.new_stake, trial))
            if undo := request.reversal:
                found.append((round(trial.start_s + undo.after_s, 6), undo.request.new_stake, trial))
    return sorted((change for change in found if change[1] is not None), key=itemgetter(0))


def participants_at(plan: Plan, at_s: float) -> Participants:
    """Return the participants with the stakes that the membership changes up to ``at_s`` give them."""
    if not any(step.kind == "request" for step in plan.scenario.timeline):
        return plan.participants
    key = plan.participants.key
    due = (change for change in stake_changes(plan) if change[0] <= at_s)
    return plan.participants.with_stakes({key(n): stake for _, stake, t in due for n in t.chosen.targets})


def departed_nodes(occurrences: Sequence[PlannedOccurrence], at_s: float) -> frozenset[str]:
    """Return the nodes that have left the network permanently before ``at_s``."""
    return frozenset(
        node
        for t in resolve_takeovers(occurrences)
        if t.fault.timed
        for s in t.spans
        if s.start_s < at_s and s.end_s is None
        for node in unit_names(s.units, t.chosen)
    )


def resolve_takeovers(occurrences: Sequence[PlannedOccurrence]) -> tuple[PlannedOccurrence, ...]:
    """Suspend a fault's lasting effect while a later fault of the same kind targets the same node.

    This concerns effects that outlast their step. The earlier effect resumes when the later fault ends. An
    instantaneous event (a node joining) ends it permanently.
    """
    outlasted = {t.kind for t in occurrences if _outlasts(t)}
    if not outlasted:
        return tuple(occurrences)
    taken: dict[tuple[str, Unit], list[tuple[float, float, PlannedOccurrence]]] = {}
    for occurrence in occurrences:
        for span in occurrence.spans if occurrence.kind in outlasted else ():
            end = -1.0 if span.end_s is None else span.end_s
            for unit in occurrence.fault.units(occurrence.chosen) if span.units is None else span.units:
                taken.setdefault((occurrence.kind, unit), []).append((span.start_s, end, occurrence))
    for hits in taken.values():
        hits.sort(key=itemgetter(0, 1))
    return tuple(replace(t, spans=_split_spans(t, taken)) if _outlasts(t) else t for t in occurrences)


def _outlasts(occurrence: PlannedOccurrence) -> bool:
    """Return whether a fault's effect continues after its step ends, until a later step ends it."""
    return not occurrence.permanent and any(s.end_s is None for s in occurrence.spans)


def _split_spans(
    occurrence: PlannedOccurrence,
    taken: Mapping[tuple[str, Unit], Sequence[tuple[float, float, PlannedOccurrence]]],
) -> tuple[Span, ...]:
    """Split a fault's active intervals where later faults of its kind target the same nodes or links.

    ``taken`` maps (fault kind, unit) to sorted (start, end, trial) entries. An end of -1 means permanent.
    """
    all_units = frozenset(occurrence.fault.units(occurrence.chosen))
    units_by_span: dict[tuple[float, float | None], set[Unit]] = {}
    for span in occurrence.spans:
        units = all_units if span.units is None else span.units
        if span.end_s is not None:
            units_by_span.setdefault((span.start_s, span.end_s), set()).update(units)
            continue
        for unit in units:
            since: float | None = span.start_s
            hits = taken[occurrence.kind, unit]
            for start, end, other in hits[bisect_right(hits, span.start_s, key=itemgetter(0)) :]:
                if since is None:
                    break
                if other is occurrence or other.start_s < (occurrence.end_s or 0.0) or start <= since:
                    continue
                units_by_span.setdefault((since, start), set()).add(unit)
                since = end if end > start else None
            if since is not None:
                units_by_span.setdefault((since, None), set()).add(unit)
    spans = [
        Span(start, end, None if units == all_units and len(units_by_span) == 1 else frozenset(units))
        for (start, end), units in units_by_span.items()
    ]
    return tuple(sorted(spans, key=lambda s: (s.start_s, s.end_s is None, s.end_s or 0.0)))


def unit_names(units: frozenset[Unit] | None, chosen: Chosen) -> tuple[str, ...]:
    """Return the fault's target nodes that are listed in ``units``, for faults that act on nodes."""
    return chosen.targets if units is None else tuple(t for t in chosen.targets if t in units)


def healthy_model(plan: Plan, at_s: float) -> NetworkModel:
    """Return the fault-free model: the nodes started by ``at_s``, with the baseline ``links``."""
    absent = absent_nodes(plan.scenario, plan.index, at_s)
    return NetworkModel(tuple(n.name for n in plan.nodes if n.name not in absent), rules=plan.normal)


def event_of(occurrence: PlannedOccurrence, span: Span) -> dict[str, Any] | None:
    """Return the agent event for an instantaneous fault, such as a restart, if it has one."""
    return occurrence.fault.event(
        replace(occurrence.chosen, targets=unit_names(span.units, occurrence.chosen))
    )
