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
        known = f" (defined units: {', '.join(sorted(units))})" if units else " (define it in 'units')"
        raise TimeError(f"the network has no unit '{duration.unit}'{known}") from None


def resolve_time(moment: Moment, occurrences: OccurrenceIndex, units: Mapping[str, float]) -> float:
    """Resolve a scheduled time to seconds on the timeline.

    Raises Undecided if it depends on run-time information (a protocol time boundary or an open step), and
    TimeError if it can never occur.
    """
    plus = moment.sign * seconds(moment.plus, units)
    if moment.anchor == "steady":
        return round_time(plus)
    if moment.anchor in ("next", "nth"):
        seconds(Duration(1, moment.name), units)
        raise Undecided(str(moment))
    hits = occurrences.by_name(moment.name)
    if not hits:
        raise Undecided(moment.name)
    if moment.anchor == "start":
        return round_time(hits[0].start_s + plus)
    if moment.name in occurrences.next_draws or any(t.awaited for t in hits):
        raise Undecided(f"the end of '{moment.name}'")
    last = max(hits, key=lambda t: t.end_s or 0.0) if hits[-1].fault.beside else hits[-1]
    if last.end_s is None:
        raise TimeError(f"'{moment}' never occurs: {last.name} lasts to the end of the run")
    if last.pending:
        raise Undecided(moment.name)
    return round_time(last.end_s + plus)


def resolve_protocol_time(moment: Moment, units: Mapping[str, float], genesis_s: float) -> float:
    """Resolve a protocol time (``next epoch``, ``epoch 3``, ± a duration) to timeline seconds.

    ``genesis_s`` is the time at which unit 0 began, usually negative. ``next`` selects the first boundary for
    which neither the boundary nor the result precedes the steady state.
    """
    length = seconds(Duration(1, moment.name), units)
    plus = moment.sign * seconds(moment.plus, units)
    if moment.anchor == "nth":
        return round_time(genesis_s + moment.number * length + plus)
    number = max(0, -(genesis_s + plus) // length)
    at = genesis_s + number * length + plus
    while at < 0 or genesis_s + number * length < 0:
        at, number = at + length, number + 1
    return round_time(at)
