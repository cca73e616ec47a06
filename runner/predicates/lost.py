"""Classification of the writes that the final read-back did not find: lost or still pending."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from heapq import merge

from runner.predicates.numbers import Numbers
from runner.predicates.read_back import Missing, Which
from runner.predicates.requests import Reading, Requests, Stream

SPARE = 2
"""The blocks allowed for inclusion in addition to twice the median inclusion delay."""


def missing(load: Requests) -> Missing:
    """Return the writes missing after the final read-back. The result is cached per workload."""
    if load.missing is None:
        load.missing = _missing(load)
    return load.missing


def _missing(load: Requests) -> Missing:
    lost, coming, wrong = (dict[str, dict[int, Numbers]]() for _ in range(3))
    unread, none = dict[str, str](), Numbers()
    for reader in load.running_readers:
        why = (load.sought or {}).get(reader, "its host did not report")
        if why is not True:
            unread[reader] = str(why or "not all writes could be read")
        reading = load.read.get(reader, Reading())
        for stream in load.streams.values():
            lacks, late = stream.acknowledged - reading.found.get(stream.number, none), none
            changed = lacks & reading.wrong.get(stream.number, none)
            if reader in unread:
                lacks &= reading.absent.get(stream.number, none)
            elif load.walks and lacks:
                late = _may_still_come(load, reading, stream, lacks - changed)
            for kept, numbers in ((lost, lacks - late), (coming, late), (wrong, lacks & changed)):
                if numbers:
                    kept.setdefault(reader, {})[stream.number] = numbers
    return Missing(lost, coming, unread, wrong)


def _may_still_come(load: Requests, reading: Reading, stream: Stream, lacks: Numbers) -> Numbers:
    """Return the missing writes that a node's chain has not had enough blocks or time to include."""
    late = _too_late(lacks, stream, reading.passed(_usual(load)), load.timeout)
    if not load.audits:
        return late
    late -= reading.before_audit.get(stream.number, Numbers())
    # A block that was confirmed elsewhere when the read-back began had all of 'find.within' to arrive.
    began = load.until - load.within
    came = load.came.get(stream.number, ())
    for other in load.read.values():
        if late and other.heights and other.height(began) > (reading.audited_height or 0):
            there = late & other.found.get(stream.number, Numbers())
            late -= Numbers((n, n) for n in there if n < len(came) and 0 < came[n] < 1000 * (began - load.at))
    return late | lacks & reading.unconfirmed.get(stream.number, Numbers())


def _usual(load: Requests) -> int:
    """Return the number of blocks that suffices for inclusion, based on the included writes."""
    return 2 * next(_in_the_middle(load), 0) + SPARE


def _in_the_middle(load: Requests) -> Iterator[int]:
    seen = 0
    for heights in sorted(load.waits):
        seen += load.waits[heights]
        if 2 * seen >= load.waits.total():
            yield heights


def _too_late(lacks: Numbers, stream: Stream, passed: float, timeout: float) -> Numbers:
    """Return the writes in ``lacks`` acknowledged at ``passed`` or later.

    No acknowledgement takes longer than ``timeout``.
    """
    first, due = (stream.from_(max(t, stream.first)) for t in (passed - timeout, passed))
    close = lacks & Numbers([(first, due)])
    late = Numbers((n, n) for n in close if stream.acknowledged_at(n) >= passed)
    return late | lacks & Numbers([(due, max(due, stream.sent))])


def union(of: Mapping[str, Which]) -> dict[int, Numbers]:
    """Return the union of all readers' request sets, by stream."""
    found: dict[int, Numbers] = {}
    for which in of.values():
        for stream, numbers in which.items():
            found[stream] = found.get(stream, Numbers()) | numbers
    return found


@dataclass(frozen=True)
class Named:
    """One write: its key, the acknowledging node and time, and the affected readers."""

    key: str
    node: str
    at: float
    readers: tuple[str, ...]


def each(load: Requests, of: Mapping[str, Which]) -> Iterator[Named]:
    """Yield the writes in ``of``, merging the streams by acknowledgement time."""
    which = union(of)
    streams = [s for s in load.streams.values() if s.number in which]
    told = merge(*(_acknowledged(stream, which[stream.number]) for stream in streams))
    for at, stream, number in told:
        readers = (reader for reader, has in of.items() if number in has.get(stream, ()))
        yield Named(load.key(stream, number), load.nodes[stream], at, tuple(readers))


def _acknowledged(stream: Stream, numbers: Numbers) -> Iterator[tuple[float, int, int]]:
    return ((stream.acknowledged_at(n), stream.number, n) for n in numbers)


def twice(load: Requests) -> Mapping[str, Which]:
    """Return the acknowledged writes that were found more than once, by reader."""
    found: dict[str, Which] = {}
    for reader, reading in load.read.items():
        if load.walks and load.audits and reading.audited_height is None:
            continue  # the two copies may have been on different forks
        again = {
            s.number: reading.twice.get(s.number, Numbers()) & s.acknowledged for s in load.streams.values()
        }
        if some := {stream: numbers for stream, numbers in again.items() if numbers}:
            found[reader] = some
    return found


def count(of: Mapping[str, Which]) -> int:
    """Count the distinct writes across all readers."""
    return sum(map(len, union(of).values()))
