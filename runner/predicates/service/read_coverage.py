"""Coverage of ``no_stale_read``: which writer-reader pairs had to be read, and when."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import pairwise
from math import ceil, inf
from typing import TYPE_CHECKING

from runner.evidence.decision import after_fault, read_duty
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, NodeEvidence
from runner.evidence.findings.spans import Span
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.service.workload_coverage import STOPPED_S, faults_within, per_fault, sending_remedy
from runner.workload.history import RELAY_S

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.workload.history import WorkloadHistory
    from runner.workload.lookups import StaleRead

_EDGE_S = 0.25
"""Writes acknowledged this close to the edge of an interval may have been read outside it."""
_MIN_UNREAD_WRITES = 10


def read_coverage(load: WorkloadHistory, view: View) -> Evidence:
    """Report whether enough writes were read back in the window for ``no_stale_read`` to be meaningful.

    The result counts the reads: in total, per fault, and per writer-reader pair. It has a gap if nothing was
    read, or if a reader that should have served reads was silent for long. Its caveats name what was excused.
    """
    reads, window = load.reads, (view.since, view.now.t)
    pairs_with_reads = {
        (writer, reader)
        for reader, writers in reads.times_by_reader.items()
        for writer, times in writers.items()
        if times.count(*window)
    }
    no_reads = Gap("no acknowledged write was read in the window", sending_remedy(load))
    total = Coverage("reads", reads.count(*window), gap=no_reads)
    faults = faults_within(view, window)
    by_fault = per_fault("reads", {fault: reads.count(*span) for fault, span in faults.items()})
    if not load.has_final_audit:  # an old journal, which does not name its readers
        return Evidence(coverage=(total, *by_fault), gaps=tuple(_ended_early(load, view)))
    possible_pairs = sum(_readers_of(load, writer) for writer in load.streams)
    pair_coverage = Coverage("writer-reader pairs", len(pairs_with_reads), required=possible_pairs, minimum=0)
    # Look for unread pairs only after the run, because until then the latest reads are still in flight.
    recovering: dict[str, list[Span]] = {}  # reader → the periods in which it need not serve reads
    gaps: tuple[Gap, ...] = ()
    if load.run_has_finished:
        recovering = {reader: _recoveries(load, view, reader) for reader in reads.readers}
        gaps = tuple(_unread_pairs(load, view, recovering))
    caveats = read_duty.recovery_caveats(recovering)
    if len(pairs_with_reads) < possible_pairs and not gaps:
        caveats.append("pairs with a stopped node, without a quorum or with too few writes were not read")
    if reads.rotation_s:  # the runner relayed keys to readers on other hosts, which takes time
        caveats.append("reads on another host than the writer's were sent up to 2 s after the write")
    return Evidence(coverage=(total, pair_coverage, *by_fault), gaps=gaps, caveats=tuple(caveats))


def stale_reads(load: WorkloadHistory, view: View) -> list[StaleRead]:
    """Return the stale reads in the window, except at nodes that had left the network."""
    return [read for read in load.reads.stale if view.claimed(read.reader).has_read(read.t)]


def unread_since_fault(load: WorkloadHistory, view: View) -> dict[str, NodeEvidence]:
    """Return the readers that have served no current read since the fault; in ``always``, the last fault."""
    if view.phase not in ("always", "after"):
        return {}
    reads, outcomes = load.reads, {}
    turn_s = load.every * len(reads.readers) / max(1, reads.fanout * len(load.streams)) + reads.rotation_s
    # A node does not read its own writes, unless it is the only reader.
    readers = [node for node in reads.readers if load.streams.keys() - {node} or len(reads.readers) == 1]
    for reader, last_fault in after_fault.owing(view, readers, after_fault.NOT_SERVING).items():
        since = last_fault if view.phase == "always" else view.since
        pairs = reads.times_by_reader.get(reader, {}).values()
        first = min((t for times in pairs for t in times.times(since, inf)[:1]), default=inf)
        # If the window closed before that read, nothing else has checked that it was not stale.
        if first == inf or (
            first > view.until and any(r.reader == reader and r.t >= since for r in reads.stale)
        ):
            outcomes[reader] = after_fault.awaited(view, reader, since, "has served no current read", turn_s)
    return outcomes


def _readers_of(load: WorkloadHistory, writer: str) -> int:
    """Count the nodes that read a writer's keys: all others, or the writer if it is the only reader."""
    return max(1, len(load.reads.readers) - (writer in load.reads.readers))


def _recoveries(load: WorkloadHistory, view: View, reader: str) -> list[Span]:
    """Return the periods of the window in which a reader was still recovering from a fault."""
    pairs = load.reads.times_by_reader.get(reader, {}).values()
    read_times = (t for pair_reads in pairs for t in pair_reads.times(-inf, inf))
    return [
        (start, end)
        for start, end in read_duty.recoveries(view.memory.loads, reader, read_times)
        if start < view.now.t and end > view.since
    ]


def _unread_pairs(load: WorkloadHistory, view: View, recovering: Mapping[str, list[Span]]) -> Iterator[Gap]:
    """Yield a gap for each period in which a reader should have read a writer's keys, but read none.

    The readers take turns, so a short silence is normal. A silence is a gap only if so many writes were
    acknowledged in it that the reader had two turns. ``recovering`` has the intervals in which each reader
    was still recovering from a fault, and so did not have to serve.
    """
    reads = load.reads
    one_turn_s = RELAY_S if reads.rotation_s else 0.0  # another host gets only the newest key of each relay
    for writer, stream in load.streams.items():
        min_writes = 2 * ceil(_readers_of(load, writer) / reads.fanout)
        if len(stream.acknowledged) < min_writes:
            continue
        for reader in reads.readers:
            # A node reads its own writes only if it is the only reader.
            if reader == writer and len(reads.readers) > 1:
                continue
            for start, end in _silences(load, view, writer, reader, recovering[reader]):
                # Leave out the writes near the edges, whose reads may fall outside the silent period. A key
                # can take ``rotation_s`` longer to reach a reader on another host.
                inner_span = start + _EDGE_S, end - _EDGE_S - reads.rotation_s
                times = stream.acknowledgement_times(*inner_span)
                if len(times) >= min_writes and max(times) - min(times) >= one_turn_s:
                    yield _unread_gap(load, view, writer, reader, (start, end))


def _unread_gap(load: WorkloadHistory, view: View, writer: str, reader: str, period: Span) -> Gap:
    """Describe a period in which a reader served no read of a writer's keys, with its error if known."""
    start, end = period
    failures = load.reads.failures
    detail = f" ({failures[reader]})" if reader in failures else ""
    return Gap(
        f"{reader} served no read of the writes to {writer} from {view.at(start)} to {view.at(end)}{detail}",
        f"find out why 'read' fails at {reader}; if by design, omit it from 'read.at'",
        period,
    )


def _silences(
    load: WorkloadHistory, view: View, writer: str, reader: str, recovering: list[Span]
) -> Iterator[Span]:
    """Yield the long intervals in which an available reader read none of a writer's keys.

    A reader is unavailable while it is stopped, starting or without a quorum (``excused``), and while it is
    still ``recovering`` from a fault. An interval is long if it exceeds the time resolution plus the time
    that keys need to reach readers on other hosts (``rotation_s``).
    """
    pair_reads = load.reads.times_by_reader.get(reader, {}).get(writer)
    for start, end in read_duty.owed(view, reader, (view.since, view.now.t), recovering):
        read_times = pair_reads.times(start, end) if pair_reads else ()
        for silent_from, silent_to in pairwise([start, *read_times, end]):
            if silent_to - silent_from > RESOLUTION_S + load.reads.rotation_s:
                yield silent_from, silent_to


def _ended_early(load: WorkloadHistory, view: View) -> Iterator[Gap]:
    """Yield a gap if all reading stopped long before the writing did.

    This is a coarse check for old journals. They do not name their readers, so the readers cannot be checked
    one by one.
    """
    until = min(view.now.t, load.stopped)
    pairs = (pair for by_writer in load.reads.times_by_reader.values() for pair in by_writer.values())
    last_read = max((t for pair in pairs for t in pair.times(view.since, view.now.t)[-1:]), default=until)
    unread = sum(stream.acknowledged_between(last_read, until) for stream in load.streams.values())
    # Require both a long silence and many writes that were acknowledged during it.
    if until - last_read > load.timeout + STOPPED_S and unread >= _MIN_UNREAD_WRITES:
        text = f"nothing was read back since {view.at(last_read)}, although {unread} writes were acknowledged"
        yield Gap(text, "check the workload's 'read' request")
