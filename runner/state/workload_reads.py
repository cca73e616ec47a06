"""Replay of a workload's read events: ``load_control``, ``read``, ``found`` and ``sought``."""

from __future__ import annotations

from array import array
from bisect import insort
from collections.abc import Iterator, Mapping

from runner.records.events.workloads import (
    FoundEvent,
    InterimReadBackEvent,
    LoadControlEvent,
    ReadEvent,
    SoughtEvent,
)
from runner.state.desired_state import ModelTimeline, wiped
from runner.state.workload_writes import check_due
from runner.workload.bitset import Bitset, parse_ranges
from runner.workload.history import ACKNOWLEDGED, NodeReadBack, Stream, WorkloadHistories, WorkloadHistory
from runner.workload.inclusion import SEEN_S
from runner.workload.lookups import ReadTimes, StaleRead
from runner.workload.read_back import InterimReadBack, WritesByStream

_STALE_BUCKET_S = 0.1
_MAX_MISMATCH_LENGTH = 200


def control(loads: WorkloadHistories, event: LoadControlEvent) -> None:
    """Record the result of a workload's self-test. The test of ``send`` ends the warm-up.

    The test of ``find`` or ``read`` checks that it returns a written key and rejects a key that was never
    sent. In the event, ``request`` names the tested request, and ``why`` explains a failure.
    """
    load = loads[event["load"]]
    if event["request"] == "send":
        load.ready = float(event["t"])
        return
    controls, node = load.controls[event["request"]], event["node"]
    controls.finds_written |= bool(event.get("finds_written"))
    controls.failure = str(event.get("why") or controls.failure)
    if (rejects := event.get("rejects_unsent")) is not None:
        # One failed test at a node outweighs any that passed.
        controls.rejects_unsent[node] = bool(rejects) and controls.rejects_unsent.get(node, True)


def read_back(loads: WorkloadHistories, event: ReadEvent) -> None:
    """Record the results of reading newly acknowledged writes back from one node.

    The event sorts the writes into ``there``, ``missing`` and ``wrong`` (another value). The time of every
    read is recorded. A read of a missing or wrong write is also recorded as a stale read.
    """
    load, t, reader = loads[event["load"]], float(event["t"]), event["node"]
    if event.get("why"):  # the reason why a read had no definite response
        load.reads.failures[reader] = str(event["why"])
    # Any write that the node returned is a passed self-test: it shows that ``read`` can find written keys.
    load.controls["read"].finds_written |= bool(event["there"])
    _note_mismatch(load, "read", event)
    results = {"there": event["there"], "missing": event.get("missing"), "wrong": event.get("wrong")}
    for result, ranges in results.items():
        is_stale, is_wrong = result != "there", result == "wrong"
        for stream, first, last in _ranges(load, ranges, t):
            times_by_writer = load.reads.times_by_reader.setdefault(reader, {})
            times = times_by_writer.setdefault(stream.node, ReadTimes())
            # Reads are recorded in batches: ``count`` reads, beginning with that of request ``number``.
            for sent_at, number, count in _read_times(stream, first, last, t):
                # Old journals, which have no final audit, date a read by its event instead.
                at = sent_at if load.has_final_audit else t
                times.add(at, count)
                if is_stale:
                    stale = StaleRead(at, reader, stream.number, number, wrong_value=is_wrong, count=count)
                    insort(load.reads.stale, stale)


def _note_mismatch(load: WorkloadHistory, lookup: str, event: ReadEvent | FoundEvent) -> None:
    """Keep an example of a wrong value that a node returned, if the event reports one.

    ``lookup`` is the kind of request, "read" or "find". Only each node's first example is kept.
    """
    mismatch = event.get("mismatch")
    if not mismatch:
        return
    key = load.key(mismatch["stream"], mismatch["number"])
    one_line = " ".join(str(mismatch["text"]).split())
    example_by_node, node = load.controls[lookup].mismatches, event["node"]
    example_by_node.setdefault(node, f"for {key} at {node}, {one_line[:_MAX_MISMATCH_LENGTH]}")


def _read_times(stream: Stream, first: int, last: int, t: float) -> Iterator[tuple[float, int, int]]:
    """Group the reads of the requests ``first`` to ``last``, and yield (time, first number, size) of each.

    A read is sent when its write is acknowledged, so that is its time. The report's time ``t`` is the upper
    bound and the fallback.
    """
    group_size = max(1, int(_STALE_BUCKET_S / stream.every))
    for number in range(first, last + 1, group_size):
        is_acknowledged = number < len(stream.outcomes) and stream.outcomes[number] >= ACKNOWLEDGED
        sent_at = min(stream.acknowledged_at(number), t) if is_acknowledged else t
        yield sent_at, number, min(group_size, last + 1 - number)


def record_found(loads: WorkloadHistories, event: FoundEvent) -> None:
    """Record which of a workload's writes were found at one node, and when.

    The workload looks for its writes with its ``find`` request, while it runs and again in the final audit.
    The event lists the writes by result, and ``of`` has those that were found. If ``find`` scans blocks,
    ``height`` is how far the node's blocks were read.
    """
    load, t = loads[event["load"]], float(event["t"])
    read_back = load.node_read_backs.setdefault(event["node"], NodeReadBack())
    # Any key that was found is also a passed self-test: it shows that the lookup can find written keys.
    load.controls["find"].finds_written |= bool(event.get("of"))
    _note_mismatch(load, "find", event)
    height = event.get("height")
    if height is not None and (not read_back.heights or height > read_back.heights[-1]):
        read_back.times.append(t)
        read_back.heights.append(int(height))
    if event.get("audit"):
        # The final audit reads everything again, so set the earlier results aside and start afresh.
        read_back.before_audit = read_back.found
        read_back.audited_height, read_back.on_demand = height, bool(event.get("on_demand"))
        read_back.found, read_back.twice, read_back.wrong = {}, {}, {}
    elif load.scans_blocks:
        _note_waits(load, read_back, event)
    # Add the event's keys to the node's set for each result: found, duplicated, wrong value, and so on.
    for ranges, bitsets in (
        (event.get("of"), read_back.found),
        (event.get("twice"), read_back.twice),
        (event.get("wrong"), read_back.wrong),
        (event.get("missing"), read_back.absent),
        (event.get("unconfirmed"), read_back.unconfirmed),
    ):
        for stream, first, last in _ranges(load, ranges, t):
            bitsets.setdefault(stream.number, Bitset()).add(first, last)
    _note_block_times(load, event, t)


def _note_block_times(load: WorkloadHistory, event: FoundEvent, t: float) -> None:
    """Record the interval in which each block of a ``found`` event appeared, for the writes in that block.

    The event gives both bounds as ages, in seconds before its time ``t``: when the block was last known not
    to exist (None if never), and when it was first seen.
    """
    for absent_age, seen_age, keys in event.get("blocks") or ():
        earliest = load.started_at if absent_age is None else t - absent_age
        for stream, first, last in _ranges(load, keys, t):
            _note_inclusion(load, stream, range(first, last + 1), earliest, latest=t - seen_age)


def _note_waits(load: WorkloadHistory, read_back: NodeReadBack, event: FoundEvent) -> None:
    """Record how long the writes that a node has just shown in its blocks waited to be included.

    The wait is counted in blocks. For example, a write that was due at height 10 and is found at height 13
    waited 3 blocks. The time at which each write was seen is recorded too.
    """
    t = float(event["t"])
    # ``of`` has the keys that were found, as ranges of request numbers per stream.
    for stream, first, last in _ranges(load, event.get("of"), t):
        already_found = read_back.found.get(stream.number, ())
        # Several hosts may read the same node's blocks. Count each write only once.
        if first in already_found and last in already_found:
            continue
        if read_back.heights:
            height_when_due = read_back.height(stream.due(last))
            blocks_waited = read_back.heights[-1] - height_when_due
            load.inclusion_delays[blocks_waited] += last - first + 1
        if not load.has_final_audit:
            # An old journal has no block times. Assume that the block appeared in the last ``SEEN_S``.
            _note_inclusion(load, stream, range(first, last + 1), t - SEEN_S, t)
        else:
            _note_sighting(load, stream, range(first, last + 1), t)


def _note_sighting(load: WorkloadHistory, stream: Stream, numbers: range, t: float) -> None:
    """Record ``t`` as the time at which these writes were first seen, unless they were seen before.

    ``numbers`` are the writes' request numbers in ``stream``.
    """
    # One time per request number, in ms since the workload began. 0 means not yet seen.
    first_seen_ms = load.first_seen.setdefault(stream.number, array("I"))
    # Pad the array with zeros, of four bytes each, up to the last of these writes.
    first_seen_ms.frombytes(bytes(4 * max(numbers.stop - len(first_seen_ms), 0)))
    has_unseen_writes = not all(first_seen_ms[numbers.start : numbers.stop])
    if has_unseen_writes:
        seen_ms = max(1, round((t - load.started_at) * 1000))
        for number in numbers:
            first_seen_ms[number] = first_seen_ms[number] or seen_ms


def _allow_for_unaudited_nodes(load: WorkloadHistory) -> None:
    """Correct the earliest time at which each write can have been included in a block.

    That time comes only from the nodes that completed the final audit, but another node may have had the
    block sooner. For example, the audited nodes did not have a write's block at 20 s, but some node showed
    the write at 15 s. The earliest time then moves back to shortly before 15 s.

    Both arrays have one time per write, in ms since the workload began. 0 means never.
    """
    for stream_number, earliest_ms in load.block_absent_ms.items():
        first_seen_ms = load.first_seen.get(stream_number, array("I"))
        for index, seen_ms in enumerate(first_seen_ms[: len(earliest_ms)]):
            if 0 < seen_ms < earliest_ms[index]:
                # The block may have existed for up to ``SEEN_S`` seconds before it was seen.
                earliest_ms[index] = max(1, seen_ms - round(1000 * SEEN_S))


def _note_inclusion(
    load: WorkloadHistory, stream: Stream, numbers: range, earliest: float, latest: float
) -> None:
    """Record that the block with these writes appeared at some node between ``earliest`` and ``latest``.

    ``numbers`` are the writes' request numbers in ``stream``. Several nodes report the same block, and each
    write keeps the interval that ends first. For example, a report of 8 to 9 s replaces one of 7 to 12 s.
    """
    # Each column has one time per write, in ms since the workload began. 0 means not yet seen.
    latest_column = load.block_seen_ms.setdefault(stream.number, array("I"))
    earliest_column = load.block_absent_ms.setdefault(stream.number, array("I"))
    # Pad the columns with zeros, of four bytes each, up to the last of these writes.
    for column in (latest_column, earliest_column):
        column.frombytes(bytes(4 * max(numbers.stop - len(column), 0)))
    latest_ms = max(1, round((latest - load.started_at) * 1000))
    earliest_ms = max(1, round((earliest - load.started_at) * 1000))
    writes = slice(numbers.start, numbers.stop)
    # Fast path: if none of the writes has been seen, or all were seen later, overwrite the whole range.
    if not any(latest_column[writes]) or min(latest_column[writes]) > latest_ms:
        latest_times = array("I", [latest_ms]) * len(numbers)
        earliest_times = array("I", [earliest_ms]) * len(numbers)
        latest_column[writes], earliest_column[writes] = latest_times, earliest_times
    # Otherwise, if only some are unseen or were seen later, update those.
    elif not all(latest_column[writes]) or max(latest_column[writes]) > latest_ms:
        for number in numbers:
            was_seen_earlier = 0 < latest_column[number] <= latest_ms
            if not was_seen_earlier:
                latest_column[number], earliest_column[number] = latest_ms, earliest_ms


def record_interim_read_back(loads: WorkloadHistories, event: InterimReadBackEvent) -> None:
    """Record which writes each node lacked, or had twice, between two steps."""
    load = loads[event["load"]]

    def writes(keys: Mapping[str, str]) -> WritesByStream:
        by_stream: dict[int, Bitset] = {}
        for stream, first, last in _ranges(load, keys, event["t"]):
            by_stream.setdefault(stream.number, Bitset()).add(first, last)
        return by_stream

    results = (
        {node: writes(keys) for node, keys in by_node.items()}
        for by_node in (event["missing"], event["twice"], event["unconfirmed"])
    )
    load.interim_read_backs.append(InterimReadBack(float(event["since"]), writes(event["of"]), *results))


def record_read_back_end(loads: WorkloadHistories, event: SoughtEvent, line: ModelTimeline) -> None:
    """Record the end of the final audit, in which a workload's writes are read back from the nodes.

    ``event["nodes"]`` maps a node to True if its read-back was complete, or to an error message. ``line`` is
    the timeline of the faults, which tells which nodes were stopped or wiped.
    """
    load, t = loads[event["load"]], float(event["t"])
    load.until, load.read_back = t, dict(event["nodes"])
    load.within = float(event.get("within") or 0.0)  # the time that was allowed for missing writes to appear
    _note_disturbed_readers(load, line, t)
    # A node with ``heights`` had its blocks scanned. If it then missed the audit, its block times are
    # lacking, although it may have had some blocks before the other nodes.
    has_unaudited_node = any(
        read_back.heights and load.read_back.get(node) is not True
        for node, read_back in load.node_read_backs.items()
    )
    if has_unaudited_node:
        _allow_for_unaudited_nodes(load)
    # The first error also explains why ``find`` does not work, unless its self-test already gave a reason.
    self_test = load.controls["find"]
    if not self_test.failure:
        errors = (result for result in load.read_back.values() if isinstance(result, str))
        self_test.failure = next(errors, "")


def _note_disturbed_readers(load: WorkloadHistory, timeline: ModelTimeline, t: float) -> None:
    """Record the readers that need not respond at ``t``, and those whose disk a fault has wiped by then."""
    not_yet_joined = {node for node, joined_at in timeline.joins().items() if joined_at > t}
    absent = not_yet_joined | timeline.membership.at(t).away | timeline.byzantine.at(t)
    load.stopped_readers = frozenset(
        reader for reader in load.readers if reader in absent or timeline.status(t, reader) != "running"
    )
    wipe_times = wiped(timeline, load.started_at, t)
    load.wiped = {node: at for node, at in wipe_times.items() if node in load.readers}


def _ranges(
    load: WorkloadHistory, keys: Mapping[str, str] | None, t: float
) -> Iterator[tuple[Stream, int, int]]:
    """Yield (stream, first, last) for each range of request numbers, rejecting any that are not due."""
    for number, text in (keys or {}).items():
        stream = load.streams[load.nodes[int(number)]]
        for first, last in parse_ranges(text):
            check_due(stream, last, t)
            yield stream, first, last
