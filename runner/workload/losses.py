"""Classification of writes by the final read-back: lost, still pending or duplicated."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from heapq import merge

from runner.workload.bitset import Bitset
from runner.workload.history import NodeReadBack, Stream, WorkloadHistory
from runner.workload.read_back import MissingWrites, WritesByStream

SPARE_BLOCKS = 2
"""The blocks allowed for inclusion in addition to twice the median inclusion delay."""


def missing(load: WorkloadHistory) -> MissingWrites:
    """Return the writes missing after the final read-back. The result is cached per workload."""
    if load.missing is None:
        load.missing = _classify_missing(load)
    return load.missing


def _classify_missing(load: WorkloadHistory) -> MissingWrites:
    """Compare each running reader's read-back with the acknowledged writes, and classify what it lacks.

    A missing write is lost, or pending if a block may still include it. Writes that came back with a wrong
    value are lost, and are also listed separately. These results map reader → stream → request numbers.
    ``unread`` has the reason for each reader whose read-back is incomplete.
    """
    lost: dict[str, dict[int, Bitset]] = {}
    pending: dict[str, dict[int, Bitset]] = {}
    wrong_values: dict[str, dict[int, Bitset]] = {}
    unread: dict[str, str] = {}
    for reader in load.running_readers:
        completed_or_reason = (load.read_back or {}).get(reader, "its host did not report")
        if completed_or_reason is not True:
            unread[reader] = str(completed_or_reason or "not all writes could be read")
        read_back = load.node_read_backs.get(reader, NodeReadBack())
        for stream in load.streams.values():
            lost_writes, pending_writes, wrong_writes = _classify_stream(
                load, read_back, stream, is_complete=reader not in unread
            )
            if lost_writes:
                lost.setdefault(reader, {})[stream.number] = lost_writes
            if pending_writes:
                pending.setdefault(reader, {})[stream.number] = pending_writes
            if wrong_writes:
                wrong_values.setdefault(reader, {})[stream.number] = wrong_writes
    return MissingWrites(lost, pending, unread, wrong_values)


def _classify_stream(
    load: WorkloadHistory, read_back: NodeReadBack, stream: Stream, *, is_complete: bool
) -> tuple[Bitset, Bitset, Bitset]:
    """Classify the acknowledged writes of one stream that a node did not return in its read-back.

    Return three sets of request numbers: the lost writes, the pending writes that a block may still include,
    and the writes that came back with a wrong value. A write with a wrong value also counts as lost.

    ``is_complete`` says whether the node's read-back finished.
    """
    empty = Bitset()
    absent = stream.acknowledged - read_back.found.get(stream.number, empty)
    wrong_value = absent & read_back.wrong.get(stream.number, empty)
    pending = empty
    if not is_complete:
        # Some keys were never looked up, so count only those that the node explicitly reported missing.
        absent &= read_back.absent.get(stream.number, empty)
    elif load.scans_blocks and absent:
        # After a block scan, a missing write may still be waiting for inclusion.
        pending = _pending_writes(load, read_back, stream, absent - wrong_value)
    lost = absent - pending
    return lost, pending, absent & wrong_value


def _pending_writes(
    load: WorkloadHistory, read_back: NodeReadBack, stream: Stream, missing: Bitset
) -> Bitset:
    """Return those of a node's ``missing`` writes that may still appear in its chain, and so are not lost.

    A write is pending if it was acknowledged too recently to expect it in a block, or if its block is not yet
    deep enough to count as confirmed.
    """
    # A write may take a few blocks to be included. Those acknowledged during the last few are pending.
    allowed_blocks = _inclusion_blocks(load)
    last_blocks_began = read_back.passed(allowed_blocks)
    pending = _acknowledged_since(missing, stream, last_blocks_began, load.timeout)
    # Old journals have no final re-read of the chain (the audit).
    if not load.has_final_audit:
        return pending
    # A write that was in this node's chain before the audit has disappeared, so it is not pending.
    pending -= read_back.before_audit.get(stream.number, Bitset())
    origin = load.node_read_backs.get(stream.node)
    if load.confirms and origin is not None and (load.read_back or {}).get(stream.node) is True:
        # So has a write that is missing at the node that acknowledged it in a block.
        pending &= origin.found.get(stream.number, Bitset()) | origin.unconfirmed.get(stream.number, Bitset())
    pending = _without_overdue(pending, load, read_back, stream)
    if read_back.on_demand and pending and (found := read_back.found.get(stream.number)):
        pending -= Bitset([(0, max(found))])  # passed over: if still waiting, it would have caused a block
    unconfirmed = missing & read_back.unconfirmed.get(stream.number, Bitset())
    return pending | unconfirmed


def _without_overdue(
    pending: Bitset, load: WorkloadHistory, read_back: NodeReadBack, stream: Stream
) -> Bitset:
    """Remove from ``pending`` the writes that a node has had enough time to receive from other nodes.

    A missing write is pending while the node may just be waiting for its block. For example, this node
    (``read_back``) ends at height 90. But when the final audit began, another node was already at height 100,
    and the write was in a block. That block had the whole audit to arrive, so the write is overdue.
    """
    audit_start = load.until - load.within  # the audit's deadline minus its length
    # When each write's block was first seen, in ms after the workload's start; 0 if never.
    found_ms = load.block_seen_ms.get(stream.number, ())
    audit_start_ms = 1000 * (audit_start - load.started_at)
    own_height = read_back.audited_height or 0
    for other in load.node_read_backs.values():
        if pending and other.heights and other.height(audit_start) > own_height:
            found_elsewhere = pending & other.found.get(stream.number, Bitset())
            overdue = Bitset(
                (number, number)  # a range of one write
                for number in found_elsewhere
                if number < len(found_ms) and 0 < found_ms[number] < audit_start_ms
            )
            pending -= overdue
    return pending


def _inclusion_blocks(load: WorkloadHistory) -> int:
    """Return how many blocks a write may take to be included: twice the median delay, plus a margin."""
    return 2 * _median_delay_blocks(load) + SPARE_BLOCKS


def _median_delay_blocks(load: WorkloadHistory) -> int:
    """Return the median of the histogram of inclusion delays; 0 if it is empty."""
    cumulative = 0
    for delay_blocks, write_count in sorted(load.inclusion_delays.items()):
        cumulative += write_count
        if 2 * cumulative >= load.inclusion_delays.total():
            return delay_blocks
    return 0


def _acknowledged_since(absent: Bitset, stream: Stream, since: float, timeout: float) -> Bitset:
    """Return those of the ``absent`` writes that were acknowledged at or after the time ``since``.

    Requests are numbered in the order in which they are due, so most can be decided by number alone. A write
    that was due from ``since`` on was certainly acknowledged later. A write that was due more than
    ``timeout`` before ``since`` was certainly acknowledged earlier. Only the writes in between are checked
    one by one.
    """
    # ``stream.from_`` gives the number of the first request that is due at a time or later.
    first_uncertain = stream.from_(max(since - timeout, stream.first))
    first_due_after = stream.from_(max(since, stream.first))
    # A ``Bitset`` is built from inclusive (first, last) ranges.
    borderline = absent & Bitset([(first_uncertain, first_due_after)])
    acknowledged_since = Bitset((n, n) for n in borderline if stream.acknowledged_at(n) >= since)
    due_after = absent & Bitset([(first_due_after, max(first_due_after, stream.sent))])
    return acknowledged_since | due_after


def union(of: Mapping[str, WritesByStream]) -> dict[int, Bitset]:
    """Return the union of all readers' request sets, by stream."""
    merged: dict[int, Bitset] = {}
    for by_stream in of.values():
        for stream, numbers in by_stream.items():
            merged[stream] = merged.get(stream, Bitset()) | numbers
    return merged


@dataclass(frozen=True)
class AffectedWrite:
    """One write: its key, the node that it was sent to, and the affected readers."""

    key: str
    node: str
    at: float
    """The time of the acknowledgement or, without one, the scheduled time of the request."""
    readers: tuple[str, ...]
    is_acknowledged: bool = True


def affected_writes(load: WorkloadHistory, of: Mapping[str, WritesByStream]) -> Iterator[AffectedWrite]:
    """Yield the details of each lost or duplicated write, in the order of their times.

    ``of`` has the writes that each reading node lacks or has twice, as reader → stream → request numbers. A
    write that affects several readers is yielded once, with all of their names.
    """
    affected = union(of)
    streams = [s for s in load.streams.values() if s.number in affected]
    timed_by_stream = [_with_times(stream, affected[stream.number]) for stream in streams]
    for at, stream, number in merge(*timed_by_stream):
        readers = (reader for reader, writes in of.items() if number in writes.get(stream, ()))
        node = load.nodes[stream]
        is_acknowledged = number in load.streams[node].acknowledged
        yield AffectedWrite(load.key(stream, number), node, at, tuple(readers), is_acknowledged)


def _with_times(stream: Stream, numbers: Bitset) -> Iterator[tuple[float, int, int]]:
    """Iterate over a stream's writes as (``AffectedWrite.at``, stream number, request number)."""
    for number in numbers:
        at = stream.acknowledged_at(number) if number in stream.acknowledged else stream.due(number)
        yield at, stream.number, number


def duplicates(load: WorkloadHistory) -> Mapping[str, WritesByStream]:
    """Return the writes that were found more than once, by reader, whatever their response was."""
    by_reader: dict[str, WritesByStream] = {}
    for reader, read_back in load.node_read_backs.items():
        # Skip a block scan whose final re-read of the chain (the audit) did not complete.
        if load.scans_blocks and load.has_final_audit and read_back.audited_height is None:
            continue  # the two copies may have been on different forks
        if read_back.twice:
            by_reader[reader] = read_back.twice
    return by_reader


def failed_lookups(load: WorkloadHistory) -> Mapping[str, WritesByStream]:
    """Return the unacknowledged writes that a lookup by key could not check for duplicates, by reader."""
    if not load.detects_duplicates:
        return {}
    return {
        reader: read_back.unconfirmed
        for reader, read_back in load.node_read_backs.items()
        if not load.scans_blocks and read_back.unconfirmed and reader in load.running_readers
    }


def omits_unacknowledged(load: WorkloadHistory) -> bool:
    """Return whether a completed read-back by key left out unacknowledged writes, as in old journals."""
    if load.scans_blocks:
        return False
    for reader in set(load.running_readers) - missing(load).unread.keys():
        read_back = load.node_read_backs.get(reader, NodeReadBack())
        for stream in load.streams.values():
            omitted = Bitset([(0, stream.sent - 1)]) - stream.acknowledged
            for tried in (read_back.found, read_back.absent, read_back.unconfirmed):
                omitted -= tried.get(stream.number, Bitset())
            if omitted:
                return True
    return False


def may_be_more(losses: MissingWrites) -> bool:
    """Return whether the lost writes are only a minimum, because others are unread or still pending."""
    lost = union(losses.lost)
    return bool(losses.unread) or any(
        numbers - lost.get(stream, Bitset()) for stream, numbers in union(losses.pending).items()
    )


def count(of: Mapping[str, WritesByStream]) -> int:
    """Count the distinct writes across all readers."""
    return sum(map(len, union(of).values()))
