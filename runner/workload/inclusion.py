"""Inclusion times of acknowledged writes, grouped by the second in which they were scheduled."""

from __future__ import annotations

from array import array
from itertools import accumulate, compress, count
from operator import le

from runner.workload.history import ACKNOWLEDGED, UNRECORDED, Stream, WorkloadHistory
from runner.workload.read_back import Inclusion

SEEN_S = 2.0
"""The delay with which a block becomes known: blocks are polled, and reported, once a second."""
_ACKNOWLEDGED = bytes(code >= ACKNOWLEDGED for code in range(256))


def inclusion(load: WorkloadHistory, within_s: float) -> Inclusion:
    """Count the writes that were included in a block within ``within_s`` of their scheduled time.

    Blocks are polled, so the time of inclusion is not exact. The result therefore has four counts: the writes
    that were acknowledged, certainly included in time, possibly included in time, and without a recorded
    response.

    Each count is a running total for every second since the workload's start, so the count for any period is
    a difference of two entries. The result is cached in ``load.included``.
    """
    if within_s not in load.included:
        seconds = int(load.stopped - load.started_at) + 1
        # One column per field of ``Inclusion``. Each has a leading 0: the count before the first second.
        columns = [[0] * (seconds + 1) for _ in range(4)]
        for stream in load.streams.values():
            _count_stream(load, stream, within_s, columns)
        running_totals = [list(accumulate(column)) for column in columns]
        load.included[within_s] = Inclusion(*running_totals)
    return load.included[within_s]


def _count_stream(load: WorkloadHistory, stream: Stream, within_s: float, columns: list[list[int]]) -> None:
    """Count the writes that were sent to one node (``stream``), and add them to the per-second ``columns``.

    The four columns count the writes that were acknowledged, certainly included in time, possibly included in
    time, and without a recorded response. A write's deadline is ``within_s`` after its scheduled time.

    Polling shows only that a write's block appeared between two times: when it was last absent
    (``absent_ms``) and when it was first seen (``seen_ms``). For example, take a block that was absent at 4 s
    and seen at 6 s. It certainly meets a deadline at 7 s, possibly meets one at 5 s, and misses one at 3 s.
    """
    seen_ms = _padded(load.block_seen_ms.get(stream.number, array("I")), stream.sent)
    absent_ms = _padded(load.block_absent_ms.get(stream.number, array("I")), stream.sent)
    if load.confirms:
        # A node may go down between confirming a write and the next poll of its blocks. The block that is
        # read later may be that very block, unless an earlier one with the write was seen.
        first_seen_ms = _padded(load.first_seen.get(stream.number, array("I")), stream.sent)
        for number in stream.acknowledged:
            if first_seen_ms[number] >= absent_ms[number]:
                confirmed_ms = round(1000 * (stream.acknowledged_at(number) - load.started_at))
                absent_ms[number] = min(absent_ms[number], confirmed_ms)
    read_back_end = _completed_read_back_end(load)
    # A write whose acknowledgement waits for a block would otherwise drop out by being late.
    outcomes = stream.outcomes.translate(_ACKNOWLEDGED)
    for number in stream.pooled:
        outcomes[number : number + 1] = b"\1"
    for second in range(len(columns[0]) - 1):
        # The requests numbered from ``first`` up to, but excluding, ``stop`` were scheduled in this second.
        first = stream.from_(load.started_at + second)
        stop = min(stream.from_(load.started_at + second + 1), stream.sent)
        if first >= stop:
            continue
        unrecorded = stream.outcomes.count(UNRECORDED, first, stop)
        is_acknowledged = outcomes[first:stop]  # 1 or 0 for each write
        seen_slice_ms = seen_ms[first:stop]
        first_deadline_ms = (stream.due(first) - load.started_at + within_s) * 1000
        interval_ms = stream.every * 1000

        # For speed, these loops are iterators. Each ``map`` yields True or False for every write, and
        # ``sum(compress(...))`` counts the True ones among the acknowledged writes.
        # A write that was never found has the time 0, so it would wrongly pass as seen in time.
        was_never_seen = map((0).__eq__, seen_slice_ms)
        not_found = sum(compress(was_never_seen, is_acknowledged))
        # ``count`` yields the deadline of each write, and ``le`` tests "time <= deadline".
        seen_by_deadline = map(le, seen_slice_ms, count(first_deadline_ms, interval_ms))
        certain = sum(compress(seen_by_deadline, is_acknowledged)) - not_found
        last_absent_by_deadline = map(le, absent_ms[first:stop], count(first_deadline_ms, interval_ms))
        possible = sum(compress(last_absent_by_deadline, is_acknowledged))
        if read_back_end is not None and stream.due(stop - 1) + within_s + SEEN_S < read_back_end:
            possible -= not_found  # The read-back lasted long enough to have found these writes.

        amounts = (sum(is_acknowledged), certain, possible, unrecorded)
        for column, amount in zip(columns, amounts, strict=True):
            column[second + 1] += amount


def _padded(times_ms: array[int], length: int) -> array[int]:
    """Return the times of a stream's writes, extended to ``length`` with zeros, which mean "never found"."""
    missing_count = max(length - len(times_ms), 0)
    return times_ms + array("I", bytes(4 * missing_count))  # each entry has 4 bytes


def _completed_read_back_end(load: WorkloadHistory) -> float | None:
    """Return the time up to which the read-back would have found a write, or None if it never completed.

    The read-back searches the nodes for the acknowledged writes after the workload has stopped. A write that
    it did not find is known to be missing only up to this time.
    """
    if not any(result is True for result in (load.read_back or {}).values()):
        return None
    if not load.has_final_audit:
        return load.until
    # The read-back may take ``load.within``, and a block becomes known with a delay of ``SEEN_S``. Another
    # node may have delayed the end of the read-back (``load.until``) beyond that deadline.
    return min(load.until, load.stopped + load.within + SEEN_S)
