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
    """Count the writes included within ``within_s`` of their scheduled time. The result is cached."""
    if within_s not in load.included:
        seconds = int(load.stopped - load.at) + 1
        columns = [[0] * (seconds + 1) for _ in range(4)]
        for stream in load.streams.values():
            _add(load, stream, within_s, columns)
        load.included[within_s] = Inclusion(*(list(accumulate(column)) for column in columns))
    return load.included[within_s]


def _add(load: WorkloadHistory, stream: Stream, within_s: float, columns: list[list[int]]) -> None:
    found_ms, earliest_ms = (
        by_stream.get(stream.number, array("I")) for by_stream in (load.came, load.came_after)
    )
    found_ms, earliest_ms = (
        ms + array("I", bytes(4 * max(stream.sent - len(ms), 0))) for ms in (found_ms, earliest_ms)
    )
    searched = any(result is True for result in (load.read_back or {}).values())
    # Another node may have delayed the end of the read-back beyond its deadline.
    until = min(load.until, load.stopped + load.within + SEEN_S) if load.audits else load.until
    for second in range(len(columns[0]) - 1):
        a = stream.from_(load.at + second)
        b = min(stream.from_(load.at + second + 1), stream.sent)
        if a >= b:
            continue
        unrecorded = stream.outcomes.count(UNRECORDED, a, b)
        acked, included_ms = stream.outcomes[a:b].translate(_ACKNOWLEDGED), found_ms[a:b]
        limit_ms, interval_ms = (stream.due(a) - load.at + within_s) * 1000, stream.every * 1000
        not_found = sum(compress(map((0).__eq__, included_ms), acked))
        certain = sum(compress(map(le, included_ms, count(limit_ms, interval_ms)), acked)) - not_found
        possible = sum(compress(map(le, earliest_ms[a:b], count(limit_ms, interval_ms)), acked))
        if searched and stream.due(b - 1) + within_s + SEEN_S < until:
            possible -= not_found  # The read-back lasted long enough to have found these writes.
        for column, counted in zip(columns, (sum(acked), certain, possible, unrecorded), strict=True):
            column[second + 1] += counted
