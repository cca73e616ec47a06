"""Classification of the writes that the final read-back did not find: lost or still pending."""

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
        load.missing = _missing(load)
    return load.missing


def _missing(load: WorkloadHistory) -> MissingWrites:
    lost, coming, wrong_values = (dict[str, dict[int, Bitset]]() for _ in range(3))
    unread, none = dict[str, str](), Bitset()
    for reader in load.running_readers:
        why = (load.read_back or {}).get(reader, "its host did not report")
        if why is not True:
            unread[reader] = str(why or "not all writes could be read")
        reading = load.read.get(reader, NodeReadBack())
        for stream in load.streams.values():
            absent, late = stream.acknowledged - reading.found.get(stream.number, none), none
            changed = absent & reading.wrong.get(stream.number, none)
            if reader in unread:
                absent &= reading.absent.get(stream.number, none)
            elif load.walks and absent:
                late = _pending_writes(load, reading, stream, absent - changed)
            for kept, numbers in ((lost, absent - late), (coming, late), (wrong_values, absent & changed)):
                if numbers:
                    kept.setdefault(reader, {})[stream.number] = numbers
    return MissingWrites(lost, coming, unread, wrong_values)


def _pending_writes(load: WorkloadHistory, reading: NodeReadBack, stream: Stream, missing: Bitset) -> Bitset:
    """Return the missing writes that a node's chain has not had enough blocks or time to include."""
    late = _too_late(missing, stream, reading.passed(_inclusion_blocks(load)), load.timeout)
    if not load.audits:
        return late
    late -= reading.before_audit.get(stream.number, Bitset())
    # A block that was confirmed elsewhere when the read-back began had all of 'find.within' to arrive.
    audit_start = load.until - load.within
    found_ms = load.came.get(stream.number, ())
    for other in load.read.values():
        if late and other.heights and other.height(audit_start) > (reading.audited_height or 0):
            found_elsewhere = late & other.found.get(stream.number, Bitset())
            late -= Bitset(
                (n, n)
                for n in found_elsewhere
                if n < len(found_ms) and 0 < found_ms[n] < 1000 * (audit_start - load.at)
            )
    return late | missing & reading.unconfirmed.get(stream.number, Bitset())


def _inclusion_blocks(load: WorkloadHistory) -> int:
    """Return the number of blocks that suffices for inclusion, based on the included writes."""
    return 2 * next(_delays_from_median(load), 0) + SPARE_BLOCKS


def _delays_from_median(load: WorkloadHistory) -> Iterator[int]:
    seen = 0
    for heights in sorted(load.waits):
        seen += load.waits[heights]
        if 2 * seen >= load.waits.total():
            yield heights


def _too_late(absent: Bitset, stream: Stream, passed: float, timeout: float) -> Bitset:
    """Return the missing writes (``absent``) that were acknowledged at or after the time ``passed``.

    No acknowledgement takes longer than ``timeout``.
    """
    first, due = (stream.from_(max(t, stream.first)) for t in (passed - timeout, passed))
    close = absent & Bitset([(first, due)])
    late = Bitset((n, n) for n in close if stream.acknowledged_at(n) >= passed)
    return late | absent & Bitset([(due, max(due, stream.sent))])


def union(of: Mapping[str, WritesByStream]) -> dict[int, Bitset]:
    """Return the union of all readers' request sets, by stream."""
    merged: dict[int, Bitset] = {}
    for by_stream in of.values():
        for stream, numbers in by_stream.items():
            merged[stream] = merged.get(stream, Bitset()) | numbers
    return merged


@dataclass(frozen=True)
class AffectedWrite:
    """One write: its key, the acknowledging node and time, and the affected readers."""

    key: str
    node: str
    at: float
    readers: tuple[str, ...]


def affected_writes(load: WorkloadHistory, of: Mapping[str, WritesByStream]) -> Iterator[AffectedWrite]:
    """Yield the writes in ``of``, merging the streams by acknowledgement time."""
    affected = union(of)
    streams = [s for s in load.streams.values() if s.number in affected]
    merged = merge(*(_acknowledged(stream, affected[stream.number]) for stream in streams))
    for at, stream, number in merged:
        readers = (reader for reader, writes in of.items() if number in writes.get(stream, ()))
        yield AffectedWrite(load.key(stream, number), load.nodes[stream], at, tuple(readers))


def _acknowledged(stream: Stream, numbers: Bitset) -> Iterator[tuple[float, int, int]]:
    return ((stream.acknowledged_at(n), stream.number, n) for n in numbers)


def duplicates(load: WorkloadHistory) -> Mapping[str, WritesByStream]:
    """Return the acknowledged writes that were found more than once, by reader."""
    by_reader: dict[str, WritesByStream] = {}
    for reader, reading in load.read.items():
        if load.walks and load.audits and reading.audited_height is None:
            continue  # the two copies may have been on different forks
        repeated = {
            s.number: reading.twice.get(s.number, Bitset()) & s.acknowledged for s in load.streams.values()
        }
        if some := {stream: numbers for stream, numbers in repeated.items() if numbers}:
            by_reader[reader] = some
    return by_reader


def count(of: Mapping[str, WritesByStream]) -> int:
    """Count the distinct writes across all readers."""
    return sum(map(len, union(of).values()))
