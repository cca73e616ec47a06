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
    """Resolve a scheduled time to seconds on the timeline.

    The time is an offset from its ``anchor``: the steady state, the boundary of a protocol time unit such as
    an epoch (``next``, ``nth``), or the start or end of a step. ``moment.name`` names that unit or step.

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
    # The end is unknown while the step has further occurrences to plan, or an activity has yet to finish.
    if moment.name in occurrences.next_draws or any(occurrence.awaited for occurrence in referenced):
        raise Undecided(f"the end of '{moment.name}'")
    # Repeated activities (``beside``) may overlap, so the last to start need not be the last to end.
    last = (
        max(referenced, key=lambda occurrence: occurrence.end_s or 0.0)
        if referenced[-1].fault.beside
        else referenced[-1]
    )
    if last.end_s is None:
        raise TimeError(f"'{moment}' never occurs: {last.name} lasts to the end of the run")
    if last.pending:  # a rolling fault has batches left, so its end is provisional
        raise Undecided(moment.name)
    return round_time(last.end_s + offset_s)


def resolve_protocol_time(moment: Moment, units: Mapping[str, float], genesis_s: float) -> float:
    """Resolve a protocol time (``next epoch``, ``epoch 3``, ± a duration) to timeline seconds.

    ``genesis_s`` is the time at which unit 0 began, usually negative. ``next`` selects the first boundary for
    which neither the boundary nor the result precedes the steady state.
    """
    unit_s = seconds(Duration(1, moment.name), units)
    offset_s = moment.sign * seconds(moment.plus, units)
    if moment.anchor == "nth":
        return round_time(genesis_s + moment.number * unit_s + offset_s)
    # Boundary ``number`` is at ``genesis_s + number * unit_s``. Begin with the last one that, with the offset
    # added, is not after the steady state (time 0). Then advance until neither of the two times is negative.
    number = max(0, -(genesis_s + offset_s) // unit_s)
    at_s = genesis_s + number * unit_s + offset_s
    while at_s < 0 or genesis_s + number * unit_s < 0:
        at_s, number = at_s + unit_s, number + 1
    return round_time(at_s)
