"""The writes that a node accepted, or that timed out, and that the final read-back found at no node."""

from __future__ import annotations

import re
from math import inf
from typing import NamedTuple

from runner.workload.bitset import Bitset
from runner.workload.history import UNKNOWN, Stream, WorkloadHistory, tally
from runner.workload.losses import missing

MIN_INCLUSION_S = 1.0
"""The least time that a write is given to reach a block, however fast the others were."""
_TIMED_OUT = re.compile(re.escape(bytes([UNKNOWN])) + b"+")


class AbsentWrites(NamedTuple):
    """The numbers of one stream's unacknowledged writes that no node returned, in disjoint sets."""

    accepted: Bitset
    timed_out: Bitset
    """Writes that got neither a refusal nor an error response, and that no node is known to have accepted."""
    in_flight: Bitset
    """Writes of either kind that were sent too late to expect them in a block."""
    unchecked: Bitset
    """Writes of either kind for which no lookup had a definite response."""


def absent_writes(load: WorkloadHistory) -> list[AbsentWrites] | None:
    """Return the absent writes of each stream, or None without a read-back that can be trusted."""
    if not _is_read_back(load):
        return None
    settled_at = _settled_at(load)
    return [_absent(load, stream, settled_at) for stream in load.streams.values()]


def never_included(load: WorkloadHistory, node: str, since: float, until: float) -> tuple[int, int] | None:
    """Count the writes that were due at a node in a period, and those of them that no block included.

    The second count has the writes that were accepted, acknowledged or timed out, and that no node has. It
    also has those that the node dropped in the period, so that the client sent them again. Both counts leave
    out the writes that may have been in flight at ``until``, because the next fault can erase them.

    Returns None if that is unknown, or if no write was due.
    """
    stream = load.streams.get(node)
    if stream is None or not _is_read_back(load):
        return None
    settled_at = _settled_at(load)
    end = min(until - _inclusion_s(load), settled_at)
    due = tally([(stream, since, end)]).codes.total()
    if not due:
        return None
    in_period = Bitset([(stream.from_(since), stream.from_(end) - 1)])
    absent = _absent(load, stream, settled_at)
    if absent.unchecked & in_period:
        return None
    dropped = Bitset((one.number, one.number) for one in stream.dropped or () if one.missed <= until)
    lost = Bitset()
    for by_stream in missing(load).lost.values():
        lost |= by_stream.get(stream.number, Bitset())
    never = absent.accepted | absent.timed_out | dropped | (lost - _found(load, stream))
    return due, len(never & in_period)


def _is_read_back(load: WorkloadHistory) -> bool:
    """Return whether a node completed the final audit, with a lookup that passed its self-tests."""
    controls = load.controls["find"]
    has_passed = controls.finds_written and all(controls.rejects_unsent.values())
    return load.has_final_audit and has_passed and True in (load.read_back or {}).values()


def _absent(load: WorkloadHistory, stream: Stream, settled_at: float) -> AbsentWrites:
    accepted = stream.accepted | stream.pooled
    timed_out = Bitset((run.start(), run.end() - 1) for run in _TIMED_OUT.finditer(stream.outcomes))
    absent = unchecked = (accepted | timed_out) - _found(load, stream)
    if load.scans_blocks:
        unchecked = Bitset()
    for read_back in load.node_read_backs.values():
        unchecked -= read_back.absent.get(stream.number, Bitset())
    absent -= unchecked
    first_in_flight = stream.from_(settled_at)
    in_flight = absent & Bitset([(first_in_flight, max(first_in_flight, stream.sent))])
    absent -= in_flight
    return AbsentWrites(absent & accepted, absent - accepted, in_flight, unchecked)


def _found(load: WorkloadHistory, stream: Stream) -> Bitset:
    """Return the writes that any node has, even with a wrong value or in a block that is not deep yet."""
    found = Bitset()
    for read_back in load.node_read_backs.values():
        found |= read_back.found.get(stream.number, Bitset()) | read_back.wrong.get(stream.number, Bitset())
        if load.scans_blocks:
            found |= read_back.unconfirmed.get(stream.number, Bitset())
    return found


def _inclusion_s(load: WorkloadHistory) -> float:
    """Return the time that a write may need to reach a block: twice the median latency."""
    requests = tally((stream, stream.first, stream.due(stream.sent)) for stream in load.streams.values())
    if requests.median_ms is None:
        return load.timeout
    return max(MIN_INCLUSION_S, 2 * requests.median_ms / 1000)


def _settled_at(load: WorkloadHistory) -> float:
    """Return the time before which a write must have been due, to be expected in the final read-back.

    Such a write has been overtaken by a clearly later one, or has had all the time that the workload allows.
    """
    latest_found = max(
        (stream.due(max(found)) for stream in load.streams.values() if (found := _found(load, stream))),
        default=-inf,
    )
    return max(latest_found - _inclusion_s(load), load.stopped - max(load.timeout, load.within))
