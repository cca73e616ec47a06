"""Client-side workload statistics for the verdict."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice
from math import ceil, inf

from runner.evidence.findings.spans import Spans
from runner.records.verdict import Anomaly, ClientOutage, Latency, NeverIncluded, WorkloadVerdict
from runner.state.index import JournalIndex
from runner.workload.history import ACKNOWLEDGED, SLOT_S, UNKNOWN, Stream, Tally, WorkloadHistory, tally
from runner.workload.losses import affected_writes, count, duplicates, failed_lookups, may_be_more, missing
from runner.workload.never_included import absent_writes
from runner.workload.read_back import MissingWrites

SHORTEST_S = 0.5
"""The minimum time without an acknowledgement that counts as an outage."""
GAPS = 3
"""The minimum length of an outage, in request intervals."""
USUAL_GAP = 1.5
"""A gap without a failure is an outage only if it exceeds those before the faults by this factor."""
SHOWN = 5
"""The maximum number of lost or duplicated writes listed by key."""


def workload_stats(index: JournalIndex) -> dict[str, WorkloadVerdict]:
    """Return the statistics of each workload."""
    return {name: _statistics(load, index) for name, load in index.loads.items()}


def _statistics(load: WorkloadHistory, index: JournalIndex) -> WorkloadVerdict:
    streams = [*load.streams.values()]
    total = tally((stream, stream.first, stream.due(stream.sent)) for stream in streams)
    failures = sum((Counter(stream.failure_reasons) for stream in streams), Counter[str]())
    outage = _outage(load, streams, index)
    node_outage = _longest_node_outage(load, index, outage)
    losses, is_read_back_reliable = confirmed_losses(load)
    duplicated = duplicates(load)
    example_writes = islice(affected_writes(load, losses.lost or duplicated), SHOWN)
    phases = {phase: tally(periods) for phase, periods in phase_periods(load, index).items()}
    # A count of zero is reported only if no write can have been missed. Otherwise the count is None.
    is_lost_count_known = bool(losses.lost) or (is_read_back_reliable and not losses.pending)
    is_duplicate_count_known = bool(duplicated) or (
        is_read_back_reliable and load.detects_duplicates and not failed_lookups(load)
    )
    return WorkloadVerdict(
        about=load.about,
        sent=sum(stream.sent for stream in streams),
        acknowledged=total.acknowledged,
        refused=total.refused,
        unknown=total.unknown + total.missed,
        failure_reasons=dict(sorted(failures.items(), key=lambda item: (-item[1], item[0]))),
        outage=outage,
        node_outage=node_outage,
        latency={phase: _latency(requests) for phase, requests in phases.items() if requests.acknowledged},
        lost=count(losses.lost) if is_lost_count_known else None,
        lost_is_minimum=bool(losses.lost) and may_be_more(losses),
        duplicated=count(duplicated) if is_duplicate_count_known else None,
        anomalies=tuple(
            Anomaly(item.key, item.node if item.is_acknowledged else "", item.at - index.start, item.readers)
            for item in example_writes
        ),
        late_s=load.late_s(load.streams, -inf, inf),
        dropped=sum(len(stream.dropped or ()) for stream in streams),
        never_included=_never_included(load),
        is_register=bool(load.register),
        interval_s=load.every / max(1, len(streams)),
        unserved=tuple(
            phase
            for phase, requests in phases.items()
            if not requests.acknowledged and (requests.refused or requests.unknown)
        ),
    )


def _never_included(load: WorkloadHistory) -> NeverIncluded | None:
    if (streams := absent_writes(load)) is None:
        return None
    return NeverIncluded(
        accepted=sum(len(stream.accepted) for stream in streams),
        timed_out=sum(len(stream.timed_out) for stream in streams),
        in_flight=sum(len(stream.in_flight) for stream in streams),
        unchecked=sum(len(stream.unchecked) for stream in streams),
    )


def confirmed_losses(load: WorkloadHistory) -> tuple[MissingWrites, bool]:
    """Return the missing writes, and whether the read-back was trustworthy and complete.

    It is trustworthy if the lookup passed its self-tests (``controls``): it found written keys, and no key
    that was never sent.
    """
    controls = load.controls["find"]
    if not controls.finds_written:  # a lookup that never works proves no loss
        return MissingWrites(), False
    losses = missing(load)
    is_trustworthy = all(controls.rejects_unsent.values())
    is_complete = load.read_back is not None and not losses.unread
    return losses, is_trustworthy and is_complete


def _longest_node_outage(
    load: WorkloadHistory, index: JournalIndex, network_outage: ClientOutage | None
) -> ClientOutage | None:
    """Return the longest outage of a single node, if it is longer than that of the whole network."""
    joins = index.model_timeline.joins()  # node → the time at which a step started it
    outages = [
        replace(outage, node=stream.node)
        for stream in load.streams.values()
        if stream.stop is None and not _is_read_only(stream, index)
        if (outage := _outage(load, [stream], index, joins.get(stream.node))) is not None
    ]
    longest = max(outages, key=_length_s, default=None)
    # Outages are measured in slots of ``SLOT_S`` seconds, so a difference of one slot is not significant.
    if longest and network_outage and _length_s(longest) <= _length_s(network_outage) + SLOT_S:
        return None
    return longest


def _is_read_only(stream: Stream, index: JournalIndex) -> bool:
    """Return whether a node never acknowledged a request, and rejected them even before the faults."""
    first_fault = min((fault.start for fault in index.occurrences.values()), default=index.start)
    return not any(stream.served) and tally([(stream, stream.first, first_fault)]).rejected > 0


def _length_s(outage: ClientOutage) -> float:
    return outage.to_s - outage.from_s


def _outage(
    load: WorkloadHistory, streams: Sequence[Stream], index: JournalIndex, joined: float | None = None
) -> ClientOutage | None:
    """Return the longest period in which none of the streams got an acknowledgement, or None.

    A stream is the requests to one node. Acknowledgements are recorded in time slots of ``SLOT_S`` seconds,
    which count from the workload's start.

    Only the time after the steady state counts, and the result's times are relative to it. If
    a step started the streams' node at the time ``joined``, the time before that does not count either.
    """
    steady_at = index.start
    slot_count = int((load.stopped - load.started_at) / SLOT_S) + 1
    # Old journals, which have no final audit, also count the time before the steady state.
    ignored_slots = max(0, ceil((steady_at - load.started_at) / SLOT_S)) if load.has_final_audit else 0
    if joined is not None:
        ignored_slots = max(ignored_slots, ceil((min(joined, load.stopped) - load.started_at) / SLOT_S))
    start_slot, end_slot = _longest_unusual_gap(load, streams, index, ignored_slots, slot_count)
    if load.register:  # reads are no service, once failures show that writes were attempted
        nodes, written = [stream.node for stream in streams], bytearray(slot_count)
        for t in (t for node in nodes for t in load.register.written_at(node)):
            written[min(slot_count - 1, max(0, int((t - load.started_at) / SLOT_S)))] = 1
        first, stop = max(_unserved_slots([written], ignored_slots, slot_count), key=_size, default=(0, 0))
        period = (load.started_at + slot * SLOT_S for slot in (first, stop - 1))
        if stop - first > end_slot - start_slot and load.register.write_outage(nodes, *period)[1] >= GAPS:
            start_slot, end_slot = first, stop
    # Ignore an outage that is brief, or that spans only a few request intervals.
    min_outage_s = max(SHORTEST_S, GAPS * load.every / len(streams))
    if (end_slot - start_slot) * SLOT_S < min_outage_s:
        return None
    return ClientOutage(
        from_s=load.started_at + start_slot * SLOT_S - steady_at,
        to_s=load.started_at + end_slot * SLOT_S - steady_at,
        ongoing=end_slot == slot_count,
    )


def _longest_unusual_gap(
    load: WorkloadHistory, streams: Sequence[Stream], index: JournalIndex, first_slot: int, slot_count: int
) -> tuple[int, int]:
    """Return the longest range of unserved slots that is more than a usual wait for a block, or (0, 0)."""

    def is_wait(gap: tuple[int, int]) -> bool:
        start, end = (min(load.stopped, load.started_at + slot * SLOT_S) for slot in gap)
        requests = (tally([(stream, start, end)]) for stream in streams)
        return any(0 < one.acknowledged == one.due for one in requests)

    served = [stream.served for stream in streams]
    first_fault = min((fault.start for fault in index.occurrences.values()), default=load.stopped)
    warm, faulted = (
        max(0, int((t - load.started_at) / SLOT_S)) for t in (load.ready or index.start, first_fault)
    )
    if load.ready:  # the first acknowledgement is reported up to a second after it arrived
        warm = min([warm, *(slots.find(1) for slots in served if 1 in slots)])
    healthy = sorted(_unserved_slots(served, warm, min(faulted, slot_count)), key=_size, reverse=True)
    usual = list(islice(filter(is_wait, healthy), 2))
    for gap in sorted(_unserved_slots(served, first_slot, slot_count), key=_size, reverse=True):
        usual_size = next((_size(other) for other in usual if other[1] <= gap[0] or gap[1] <= other[0]), 0)
        is_too_short = _size(gap) * SLOT_S < SHORTEST_S
        if is_too_short or _size(gap) > USUAL_GAP * usual_size or not is_wait(gap):
            return gap
    return 0, 0


def _size(slots: tuple[int, int]) -> int:
    return slots[1] - slots[0]


def _unserved_slots(streams: Sequence[bytearray], first_slot: int, slot_count: int) -> list[tuple[int, int]]:
    """Return the ranges (start, exclusive end) of time slots without an acknowledged request."""
    # Each stream has one byte per time slot, which is non-zero if a request was acknowledged in it.
    # Reading the bytes as one large integer lets a single OR combine all slots of a stream.
    served = 0
    for stream in streams:
        served |= int.from_bytes(stream[:slot_count], "little")
    zero_runs = re.compile(rb"\0+").finditer(served.to_bytes(slot_count, "little"), first_slot)
    return [run.span() for run in zero_runs]


def phase_periods(
    load: WorkloadHistory, index: JournalIndex
) -> Mapping[str, list[tuple[Stream, float, float]]]:
    """Return each stream's periods before the first fault, during faults, and in later fault-free periods."""
    end = load.stopped + load.every
    # A fault without an end lasts until the journal was closed.
    faults = [
        *Spans(
            (occurrence.start, index.closed if occurrence.end is None else occurrence.end)
            for occurrence in index.occurrences.values()
        )
    ]
    # A fault-free period runs from the end of the warm-up or of a fault to the next fault or the end.
    warm_up_end = load.ready or load.started_at
    fault_free_starts = [warm_up_end, *(fault_end for _, fault_end in faults)]
    fault_free_ends = [*(fault_start for fault_start, _ in faults), end]
    parts: dict[str, list[tuple[Stream, float, float]]] = {"before": [], "during": [], "after": []}
    for stream in load.streams.values():
        parts["during"] += [(stream, start, stop) for start, stop in faults]
        for number, (start, stop) in enumerate(zip(fault_free_starts, fault_free_ends, strict=True)):
            cut = stop
            if load.confirms and number < len(faults):
                # Confirmations take long, so many requests that were due earlier meet the fault.
                if not number and stream.acknowledged:
                    start = min(start, stream.due(min(islice(stream.acknowledged, 1))))
                cut = _first_in_flight(stream, start, stop, load.timeout)
                parts["during"].append((stream, cut, stop))
            parts["after" if number else "before"].append((stream, start, cut))
    return {
        phase: [(stream, max(start, load.started_at), min(stop, end)) for stream, start, stop in spans]
        for phase, spans in parts.items()
    }


def _first_in_flight(stream: Stream, start: float, end: float, timeout: float) -> float:
    """Return when the first request from ``start`` on was due that had no response by ``end``, or ``end``."""
    for number in range(stream.from_(max(start, end - timeout)), min(stream.from_(end), stream.sent)):
        code = stream.outcomes[number]
        if code == UNKNOWN or (code >= ACKNOWLEDGED and stream.acknowledged_at(number) > end):
            return stream.due(number)
    return end


def _latency(requests: Tally) -> Latency:
    return Latency(*(requests.quantile_ms(quantile) or 0.0 for quantile in (0.5, 0.95, 0.99)))
