"""Conversion of durations and scheduled times to seconds on the timeline."""

from __future__ import annotations

from collections.abc import Mapping

from faults.fault import Undecided
from faults.fields import Duration, Moment
from runner.plan.model import OccurrenceIndex
from runner.plan.spans import round_time


class TimeError(ValueError):
    """An invalid time or duration. The message is shown to the scenario's author."""


def seconds(duration: Duration, units: Mapping[str, float]) -> float:
    """Convert a duration to seconds. Raises TimeError if the network does not define its unit."""
    try:
        return duration.seconds(units)
    except KeyError:
        hint = f" (defined units: {', '.join(sorted(units))})" if units else " (define it in 'units')"
        raise TimeError(f"the network has no unit '{duration.unit}'{hint}") from None


def resolve_time(moment: Moment, occurrences: OccurrenceIndex, units: Mapping[str, float]) -> float:
    """Convert a scheduled time, such as 5 s after the end of a step, to seconds on the timeline.

    ``moment`` is an offset from an ``anchor``. The anchor is the steady state, the boundary of a protocol
    time unit such as an epoch (``next``, ``nth``), or the start or end of a step. ``moment.name`` names that
    unit or step. A repeated step starts with its first occurrence and ends with its last.

    Raises Undecided if the time is known only at run time, and TimeError if it can never occur.
    """
    offset_s = moment.sign * seconds(moment.plus, units)
    if moment.anchor == "steady":
        return round_time(offset_s)
    if moment.anchor in ("next", "nth"):
        seconds(Duration(1, moment.name), units)  # raises TimeError for an unknown unit
        raise Undecided(str(moment))
    referenced = occurrences.by_name(moment.name)
    if not referenced:  # the step is not scheduled yet
        raise Undecided(moment.name)
    if moment.anchor == "start":
        return round_time(referenced[0].start_s + offset_s)
    # The anchor is the end of the step.
    has_unplanned_occurrences = moment.name in occurrences.next_draws
    has_unfinished_activity = any(occurrence.awaited for occurrence in referenced)
    if has_unplanned_occurrences or has_unfinished_activity:
        raise Undecided(f"the end of '{moment.name}'")
    last = referenced[-1]
    runs_outside_agents = last.fault.beside
    if runs_outside_agents:
        # Repeated activities may overlap, so the last to start need not be the last to end.
        last = max(referenced, key=lambda occurrence: occurrence.end_s or 0.0)
    if last.end_s is None:
        raise TimeError(f"'{moment}' never occurs: {last.name} lasts to the end of the run")
    if last.pending:  # a rolling fault has batches left, so its end is provisional
        raise Undecided(moment.name)
    return round_time(last.end_s + offset_s)


def resolve_protocol_time(moment: Moment, units: Mapping[str, float], genesis_s: float) -> float:
    """Convert a protocol time (``next epoch``, ``epoch 3``, ± a duration) to seconds on the timeline.

    ``genesis_s`` is the time at which unit 0 began, usually negative. ``next`` selects the first boundary
    that is late enough: neither it nor the result may precede the steady state, at time 0. For example, if
    epochs begin at 3 s and 13 s, then 5 s before the next epoch is at 8 s.
    """
    unit_s = seconds(Duration(1, moment.name), units)
    offset_s = moment.sign * seconds(moment.plus, units)
    if moment.anchor == "nth":
        return round_time(genesis_s + moment.number * unit_s + offset_s)
    # Jump to the boundary whose result is just at or before time 0, then advance one unit at a time.
    number = max(0, -(genesis_s + offset_s) // unit_s)
    at_s = genesis_s + number * unit_s + offset_s
    while at_s < 0 or genesis_s + number * unit_s < 0:  # the result or its boundary is too early
        at_s, number = at_s + unit_s, number + 1
    return round_time(at_s)
