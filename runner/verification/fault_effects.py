"""The rule "faults need an effect": a fault must have run at its planned time and touched the nodes.

The claims verify a fault's mechanism, mostly with Seatrial's own probes. This module then looks for evidence
that the fault met the nodes' own activity. Most faults on processes, clocks or whole links need none.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from math import inf

from faults.quantities import format_bytes
from runner.evidence.findings.share import names
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.result import TOLERANCE_S

TIMING, EFFECT = "start of the fault", "effect on the nodes"
"""The subjects of this module's evidence."""
PROTOCOL_TIME_S = 1.0
"""The time by which a step may miss a protocol time, in addition to one sampling interval."""
SHIFT_S = 12.0
"""The delay allowed for other faults that keep their duration. It covers the wait for a peer graph."""
LATE_FRACTION, LATE_MIN_S = 0.25, 2.0
"""A fault with a fixed end may lose this fraction of its duration, or at least this time."""
NEAR_LIMIT = 0.9
"""The fraction of a memory limit from which a node counts as constrained by it."""
_USED_PORT = "set 'ports' to a port that the nodes use, or lengthen the fault"
CHECK_LOAD = "reduce the load on the hosts, and repeat the run"

EffectCheck = Callable[[JournalIndex, Occurrence], str]
"""Returns why an occurrence is not known to have touched the nodes, or an empty string."""


def missing_effect(
    index: JournalIndex, occurrence: Occurrence, intervals: Sequence[Interval]
) -> tuple[Evidence, str] | None:
    """Return why a fault whose mechanism is verified does not count, and the remedy; None if it counts.

    A fault does not count if it began too late, or if it is not known to have affected the nodes. Only the
    first problem is returned. Journals of earlier versions lack the measurements, so their faults count.
    """
    if not index.header.get("records_effects"):
        return None
    if first_delay := next(_delays(index, occurrence, intervals), None):
        reason, remedy = first_delay
        return Evidence(TIMING, "at the planned time", reason, at_s=occurrence.start, agrees=None), remedy
    # Each check applies to the faults of one kind, or to those with one claim.
    for name, (check, remedy) in _CHECKS.items():
        if name in (occurrence.kind, *occurrence.claims) and (reason := check(index, occurrence)):
            evidence = Evidence(EFFECT, "the nodes are affected", reason, at_s=occurrence.start, agrees=None)
            return evidence, remedy
    return None


def _delays(
    index: JournalIndex, occurrence: Occurrence, intervals: Sequence[Interval]
) -> Iterator[tuple[str, str]]:
    """Yield a description and a remedy for each start of a fault occurrence that was too late."""
    yield from _postponements(index, occurrence)
    yield from _late_injections(index, occurrence, intervals)


def _postponements(index: JournalIndex, occurrence: Occurrence) -> Iterator[tuple[str, str]]:
    """Yield a description and a remedy if the occurrence began too long after its planned time.

    A ``postponed`` event has the time at which a step was ``due``, and the later ``start`` that it was given.
    A step that is tied to a protocol time, such as an epoch, is allowed less delay than other steps.
    """
    for event in index.effects:
        if event["event"] != "postponed" or event["step"] != occurrence.step:
            continue
        delay_s = occurrence.start - event["due"]
        sampling_interval_s = index.every()
        allowed_delay_s = sampling_interval_s + (PROTOCOL_TIME_S if event["protocol_time"] else SHIFT_S)
        # The event names only the step, which may repeat, so match the occurrence by its start time.
        is_this_occurrence = abs(occurrence.start - event["start"]) <= PROTOCOL_TIME_S
        if is_this_occurrence and delay_s > allowed_delay_s:
            reason = f"it began {delay_s:.1f} s after its planned time"
            if event["due"] < index.start:
                remedy = "set a later 'at', such as 'next epoch'"
                yield f"{reason}, which was before the steady state", remedy
            else:
                yield reason, CHECK_LOAD


def _late_injections(
    index: JournalIndex, occurrence: Occurrence, intervals: Sequence[Interval]
) -> Iterator[tuple[str, str]]:
    """Yield a description and a remedy for each interval in which the agents applied the fault late.

    The allowed delay is a fraction of the interval's length, between ``LATE_MIN_S`` and ``SHIFT_S``. An
    instantaneous fault gets the maximum.
    """
    for interval in intervals:
        length_s = (index.closed if interval.end is None else interval.end) - interval.start
        allowed_delay_s = min(max(LATE_FRACTION * length_s, LATE_MIN_S), SHIFT_S) if length_s else SHIFT_S
        if (delay_s := applied_at(index, occurrence, interval) - interval.start) > allowed_delay_s:
            yield f"it was applied {delay_s:.1f} s late", CHECK_LOAD


def applied_at(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> float:
    """Return when an interval of a fault was actually applied; its planned start if that is unknown."""
    if occurrence.kind == "request" and occurrence.name in index.activities:
        # A request's record has the time at which it began.
        return index.activities[occurrence.name].get("from") or interval.start
    if occurrence.kind in ("activity", "overload"):  # the agents apply no change for these
        return interval.start
    change = index.model_timeline.near(interval.start)  # the agents' change that was scheduled for then
    return change.at if change else interval.start


def _senders(index: JournalIndex, occurrence: Occurrence) -> tuple[set[str], str]:
    """Return the nodes that sent traffic during a fault, and the measurement's problem, if it had one."""
    senders, problem = set[str](), ""
    for event in index.effects:
        if (
            event["event"] == "traffic"
            and event["trial"] == occurrence.name
            and event["t"] >= occurrence.start - TOLERANCE_S
        ):
            senders.update(event["senders"])
            problem = event.get("problem") or problem
    return senders, problem


def _ports(index: JournalIndex, occurrence: Occurrence) -> str:
    """Require that some node used the blocked ports. Return the problem, or an empty string."""
    senders, problem = _senders(index, occurrence)
    if senders:
        return ""
    return problem or "no node used the blocked ports across the cut"


def _shaped_ports(index: JournalIndex, occurrence: Occurrence) -> str:
    if not any(check.get("port") and check["trial"] == occurrence.name for check in index.links):
        return ""
    senders, problem = _senders(index, occurrence)
    return "" if senders else problem or "no node used the shaped ports on these links"


def _twins(index: JournalIndex, occurrence: Occurrence) -> str:
    """Require that each twin kept running and sent traffic. Return the problem, or an empty string."""
    # The twins (the duplicates of the nodes) are the targets on side "b" of the partition.
    twins = [name for name in occurrence.targets if name in occurrence.sides.get("b", ())]
    for crash in index.processes.crashes:
        if crash.node in twins and occurrence.start <= crash.t <= min(index.closed, occurrence.end or inf):
            return f"the twin {crash.node} exited at {crash.t - index.start:.1f} s ({crash.how}){crash.quote}"
    senders, problem = _senders(index, occurrence)
    if silent := [name for name in twins if name not in senders]:
        return problem or f"the twin {names(silent)} had no connection to its side"
    return ""


def _downtime(index: JournalIndex, occurrence: Occurrence) -> str:
    """Require that each target, once stopped, was gone for the resolution or half of the planned time."""
    stopped_nodes = {stop.node for stop in index.processes.stops if not stop.forced}  # that is a gap already
    for node in sorted(stopped_nodes.intersection(occurrence.targets)):
        starts = [
            one["t"] for one in index.lifecycle_events if (one["event"], one.get("node")) == ("started", node)
        ]
        problems = []
        for interval in (one for one in occurrence.intervals if one.units is None or node in one.units):
            end = index.closed if interval.end is None else interval.end
            stopped = index.processes.stop_end(node, interval.start - TOLERANCE_S, end)
            down_s = min((t - stopped for t in starts if t >= stopped), default=inf)
            is_brief = down_s < min(RESOLUTION_S, (end - interval.start) / 2)
            text = (
                f"{node} took {stopped - interval.start:.1f} s to stop, and was down for only {down_s:.2f} s"
            )
            problems.append(text if is_brief else "")
        if problems and all(problems):
            return problems[0]
    return ""


def _dns(index: JournalIndex, occurrence: Occurrence) -> str:
    """Check that a DNS fault affected its targets. Return the problem, or an empty string.

    It did if at least one DNS response to a target was dropped while the fault was active.
    """
    start, end = occurrence.start - TOLERANCE_S, occurrence.end or inf
    for event in index.effects:
        if event["event"] == "dns_dropped" and event["node"] in occurrence.targets:
            # The event covers the drops in the period between its ``from`` and its ``t``.
            overlaps_fault = event["from"] < end and start < event["t"]
            if overlaps_fault:
                return ""
    return f"no DNS response to {names(occurrence.targets)} was dropped: the names were cached or not queried"


def _memory(index: JournalIndex, occurrence: Occurrence) -> str:
    """Require that a target reached its memory limit, unless the fault also limits another resource.

    Return the problem, or an empty string. A target reached its limit if it came close to it, had an
    allocation failure, or crashed.
    """
    peak_bytes = 0
    for interval in occurrence.intervals:
        end = index.closed if interval.end is None else interval.end
        midpoint = (interval.start + end) / 2
        limits = index.model_timeline.state(midpoint).get("limits", {})  # node → resource → limit
        # An interval applies to the targets in ``units``, or to all of them if that is None.
        nodes = [node for node in occurrence.targets if interval.units is None or node in interval.units]
        for node in nodes:
            node_limits = limits.get(node, {})
            if "memory" not in node_limits:
                return ""  # the rule applies only to memory limits
            if len(node_limits) > 1 and _owns_other_limit(index, occurrence, node):
                return ""  # the fault may have had its effect through the other resource
            for used_bytes, allocation_failed in _memory_samples(index, node, interval.start, end):
                if allocation_failed or used_bytes >= NEAR_LIMIT * node_limits["memory"]:
                    return ""
                peak_bytes = max(peak_bytes, used_bytes)
            crash_times = (crash.t for crash in index.processes.crashes if crash.node == node)
            if any(interval.start <= t <= end for t in crash_times):
                return ""  # an OOM kill can precede the first sample
    return f"no target reached the memory limit; peak usage was {format_bytes(peak_bytes)}"


def _memory_samples(index: JournalIndex, node: str, start: float, end: float) -> Iterator[tuple[int, bool]]:
    """Yield (peak bytes used, whether an allocation failed) for the node's samples in the time range."""
    for event in index.usages:
        usage = event["nodes"].get(node)
        if usage and start <= usage["at"] <= end:
            used_bytes = max(usage.get("memory") or 0, usage.get("memory_peak") or 0)
            yield used_bytes, bool(usage.get("memory_failures"))


def _owns_other_limit(index: JournalIndex, occurrence: Occurrence, node: str) -> bool:
    """Return whether the CPU or disk limit that a node has during this fault comes from this fault.

    The journal shows a node's limits, but not which fault set them. So the answer is False only if this fault
    limits nothing but memory, and another fault limits the same node at the same time.
    """
    limited_resources = occurrence.drawn_fields
    if limited_resources != {"memory"}:
        return True
    overlaps_other_limit = any(
        other.name != occurrence.name
        and "starved" in other.claims
        and node in other.targets
        and other.start < (occurrence.end or inf)
        and occurrence.start < (other.end or inf)
        for other in index.occurrences.values()
    )
    return not overlaps_other_limit


_CHECKS: Mapping[str, tuple[EffectCheck, str]] = {
    "port_cut": (_ports, _USED_PORT),
    "shaped": (_shaped_ports, _USED_PORT),
    "twins": (_twins, "give the spare peers on its side, and disable its double-sign protection"),
    "kill": (_downtime, "make 'for' longer than the stop, or use 'restart'"),
    "dns": (_dns, "list names that the nodes query in 'fail', or restart the nodes during the fault"),
    "starved": (_memory, "lower 'memory', or send the node more requests"),
}
"""Claim or fault kind → its check and remedy."""
