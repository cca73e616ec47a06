"""Replay of a workload's write events, ``workload`` and ``load``, from the journal."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from math import inf

from runner.records.events.workloads import LoadEvent, Outcomes, WorkloadEvent
from runner.state.occurrences import Occurrence
from runner.workload.bitset import parse_ranges
from runner.workload.history import (
    CLIENT_FAILED,
    ERROR,
    REFUSED,
    UNKNOWN,
    Codes,
    Dropped,
    Stream,
    WorkloadHistories,
    WorkloadHistory,
    tally,
)
from runner.workload.lookups import Controls, Reads
from runner.workload.register_history import RegisterHistory

LATE_S = 0.02
"""The minimum send delay of the load generator that is recorded."""
BUSY = 0.5
"""The CPU pressure above which the load generator's host may distort the median latency."""
SLACK_S = 2.0
"""Tolerance for host clock offsets, which are measured only periodically."""
_code_by_latency = Codes()


def begin(loads: WorkloadHistories, event: WorkloadEvent) -> None:
    """Register the workload that a ``workload`` event announces.

    In the event, ``walks`` means that writes are read back by scanning blocks, ``counts`` that the read-back
    can detect duplicates, and ``values`` names the lookups that compare values. ``streams`` has the number
    and the start offset of each node's request stream.
    """
    started_at, interval_s = float(event["at"]), float(event["every"])
    streams = {
        node: Stream(node, int(number), started_at + float(offset_s), interval_s, last_report_at=started_at)
        for node, (number, offset_s) in event["streams"].items()
    }
    scans_blocks, register = bool(event.get("walks")), event.get("register")
    loads[event["load"]] = WorkloadHistory(
        name=event["load"],
        prefix=event["prefix"],
        started_at=started_at,
        every=interval_s,
        timeout=float(event["timeout"]),
        streams=streams,
        readers=tuple(event.get("readers") or ()),
        scans_blocks=scans_blocks,
        detects_duplicates=bool(event.get("counts", scans_blocks)),
        about=str(event.get("about") or ""),
        has_final_audit=bool(event.get("audits")),
        confirms=bool(event.get("confirms")),
        controls={
            name: Controls(compares_values=name in event.get("values", ())) for name in ("find", "read")
        },
        reads=Reads(
            readers=tuple(event.get("read_at") or ()),
            fanout=max(1, int(event.get("fanout", 1))),
            rotation_s=float(event.get("rotation_s", 0.0)),
        ),
        register=RegisterHistory(event["prefix"], bool(register["cas"])) if register else None,
    )


def record_outcomes(loads: WorkloadHistories, event: LoadEvent, *, has_stalls: bool = False) -> None:
    """Record a ``load`` event: the load generator's report on the requests to each node since its last one.

    A node's report has the total of requests ``sent``, the numbers of the ``acked``, ``refused`` and
    ``unknown`` ones, and the latencies of the acknowledged ones (``ms``).

    CPU pressure includes the nodes' own use, so it excuses nothing if the journal records host stalls.
    """
    load = loads[event["load"]]
    t = float(event["t"])
    late_s = float(event.get("late_s") or 0.0)
    if not has_stalls and (cpu_pressure := event.get("busy")) is not None:
        load.busy.append((t, float(cpu_pressure)))
    for node, report in event["nodes"].items():
        stream = load.streams[node]
        # Note the periods since the previous report in which the load generator lagged behind its
        # schedule, or its host was short of CPU.
        if late_s >= LATE_S:
            stream.late.append((stream.last_report_at, t, late_s))
        if float(event.get("busy") or 0.0) > BUSY:
            _record_cpu_shortage(stream, until=t)
        stream.last_report_at = t
        sent_count = int(report["sent"])
        check_due(stream, sent_count - 1, t)  # raises if the last request cannot have been sent by now
        stream.sent = max(stream.sent, sent_count)
        # Reserve one byte for each new request's outcome code.
        stream.outcomes.extend(bytes(max(stream.sent - len(stream.outcomes), 0)))
        _acknowledge(load, stream, report.get("acked") or "", report.get("ms") or ())
        if report.get("refused") or report.get("unknown"):
            _record_failures(load, stream, report)
        if "dropped" in report:
            stream.dropped = stream.dropped or []
            stream.dropped += (Dropped(n, t - start, t - end) for n, start, end in report["dropped"])
        if "rejected" in report:
            load.executions.errors = {**report["rejected"], **load.executions.errors}
        if load.register and "operations" in report:
            load.register.record(node, stream.number, report["operations"], event["clock"])


def _record_cpu_shortage(stream: Stream, until: float) -> None:
    """Record that the load generator's host has been short of CPU since the stream's previous report."""
    since = stream.last_report_at
    if stream.busy:
        _, previous_end = stream.busy[-1]
        if previous_end == since:  # Merge adjacent periods to save memory.
            since, _ = stream.busy.pop()
    stream.busy.append((since, until))


def _record_failures(load: WorkloadHistory, stream: Stream, outcomes: Outcomes) -> None:
    """Record the failed requests in one node's report (``outcomes``), and count them by reason.

    Each request is first stored as refused or unknown. If the report's ``causes`` list it as an error
    response or as a failure of the workload's own client, that more specific code then replaces the first.
    """
    causes = outcomes.get("causes") or {}
    # Old journals, which have no final audit, do not distinguish failures of the client.
    client_failures = list(parse_ranges(causes.get("client_failed", ""))) if load.has_final_audit else []
    client_starts = {first for first, _ in client_failures}
    for code, reasons in ((REFUSED, outcomes.get("refused")), (UNKNOWN, outcomes.get("unknown"))):
        for reason, request_numbers in (reasons or {}).items():
            for first, last in parse_ranges(request_numbers):
                check_due(stream, last, stream.last_report_at)
                stream.failure_reasons[reason] += last - first + 1
                _store_outcomes(stream, first, bytes([code]) * (last - first + 1))
                if first in client_starts:
                    load.client_failure = reason  # keep the reason of the client's latest failure
    _store_code(stream, ERROR, parse_ranges(causes.get("error_response", "")))
    _store_code(stream, CLIENT_FAILED, client_failures)
    for cause, numbers in (("pooled", stream.pooled), ("accepted", stream.accepted)):
        for first, last in parse_ranges(causes.get(cause, "")):
            check_due(stream, last, stream.last_report_at)
            numbers.add(first, last)


def _store_code(stream: Stream, code: int, ranges: Iterable[tuple[int, int]]) -> None:
    """Store one outcome code for all requests in ``ranges``, given as (first, last) request numbers."""
    for first, last in ranges:
        check_due(stream, last, stream.last_report_at)
        _store_outcomes(stream, first, bytes([code]) * (last - first + 1))


def _acknowledge(load: WorkloadHistory, stream: Stream, ranges_text: str, ms: Sequence[float]) -> None:
    """Record acknowledged requests. ``ms`` has their latencies in the order of the ranges."""
    offset = 0
    for first, last in parse_ranges(ranges_text):
        count = last - first + 1
        latencies = ms[offset : offset + count]
        check_due(stream, last, stream.last_report_at)
        if stream.due(first) + max(latencies) / 1000 > stream.last_report_at + SLACK_S:
            raise ValueError(
                f"the acknowledgement of request {first} is later than the event that reports it"
            )
        # An acknowledged request's outcome is one byte that encodes its latency.
        outcome_codes = bytes(map(_code_by_latency.__getitem__, latencies))
        _store_outcomes(stream, first, outcome_codes)
        # Mark the time slots in which the node served requests.
        stream.serve(load.started_at, first, latencies)
        stream.acknowledged.add(first, last)
        offset += count
    if offset != len(ms):
        raise ValueError(f"{len(ms)} latencies were recorded for {offset} acknowledged requests")


def _store_outcomes(stream: Stream, first: int, codes: bytes) -> None:
    """Store the outcome codes of consecutive requests. Raises ValueError if one was never sent."""
    if first + len(codes) > stream.sent:
        raise ValueError(f"request {first + len(codes) - 1} has a response but was never sent")
    stream.outcomes[first : first + len(codes)] = codes


def check_due(stream: Stream, number: int, t: float) -> None:
    """Raise ValueError for a request that is not due yet; a huge number would exhaust the memory."""
    if stream.due(number) > t + SLACK_S:
        raise ValueError(f"request {number} was recorded before its scheduled time")


def finalize(
    loads: WorkloadHistories, occurrences: Collection[Occurrence], begun: float | None, closed: float
) -> None:
    """Derive what needs the whole journal: the extent of the faults, and the requests during each.

    ``begun`` and ``closed`` are the start and end of observation.
    """
    record_baseline_period(loads, occurrences, begun)
    # A fault without an end counts with its start.
    loads.last_fault_end = max(
        (min(occurrence.end or occurrence.start, closed) for occurrence in occurrences),
        default=loads.last_fault_end,
    )
    loads.faults = {
        occurrence.name: (occurrence.start, closed if occurrence.end is None else min(occurrence.end, closed))
        for occurrence in occurrences
    }
    for load in loads.values():
        load.run_has_finished = True
        # Count the outcomes of the requests that were due while each fault was active.
        load.during = {
            fault: tally((stream, start, end) for stream in load.streams.values())
            for fault, (start, end) in loads.faults.items()
        }


def record_baseline_period(
    loads: WorkloadHistories, occurrences: Iterable[Occurrence], begun: float | None
) -> None:
    """Store the fault-free period, from the start of observation (``begun``) to the first fault."""
    loads.fault_free = begun or -inf, min((occurrence.start for occurrence in occurrences), default=inf)
