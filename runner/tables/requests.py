"""The workloads' requests, with their latencies as the journal has them."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator
from itertools import chain
from typing import Any

from runner.judge.figures.workload_stats import confirmed_losses, phase_periods
from runner.judge.judge import index_of
from runner.records.journal import Reader
from runner.state.index import JournalIndex
from runner.workload.bitset import parse_ranges
from runner.workload.history import REFUSED, UNKNOWN, UNRECORDED, WorkloadHistory
from runner.workload.losses import union

COLUMNS = ("time_s", "workload", "node", "key", "outcome", "latency_ms", "lost", "phase")
THROUGHPUT_COLUMNS = ("time_s", "workload", "sent_per_s", "acknowledged_per_s")
_Latencies = dict[tuple[str, str], dict[int, float]]
"""(Workload, node) → request number → latency in ms."""


def request_rows(journal: Reader) -> list[tuple[Any, ...]]:
    """Return the requests in the order of their scheduled times, which count from the steady state."""
    index, latencies = _read(journal)
    return sorted(row for load in index.loads.values() for row in _rows(load, index, latencies))


def throughput_rows(journal: Reader, every_s: float) -> list[tuple[Any, ...]]:
    """Return a row for each interval that lies wholly within a workload's time, even an idle one."""
    index, latencies = _read(journal)

    def interval(t: float) -> int:
        return math.floor(round((t - index.start) / every_s, 6))

    rows = []
    for load in index.loads.values():
        sent, acknowledged = Counter[int](), Counter[int]()
        for stream in load.streams.values():
            sent.update(interval(stream.due(number)) for number in range(stream.sent))
            times = (stream.due(n) + ms / 1000 for n, ms in latencies[load.name, stream.node].items())
            acknowledged.update(map(interval, times))
        first = math.ceil((load.started_at - index.start) / every_s)
        rows += [
            (round(n * every_s, 6), load.name, sent[n] / every_s, acknowledged[n] / every_s)
            for n in range(first, interval(load.stopped))
        ]
    return sorted(rows)


def latencies_by_phase(journal: Reader) -> dict[tuple[str, str], list[float]]:
    """Return the latencies in ms by workload and phase, apart from rejected requests.

    The latency of a request that got no response is infinite.
    """
    index, latencies = _read(journal)
    found: dict[tuple[str, str], list[float]] = {}
    for load in index.loads.values():
        for phase, node, number in _phased_requests(load, index):
            ms = latencies[load.name, node].get(number)
            if ms is not None or load.streams[node].outcomes[number] in (UNKNOWN, UNRECORDED):
                found.setdefault((load.name, phase), []).append(math.inf if ms is None else ms)
    return found


def _read(journal: Reader) -> tuple[JournalIndex, _Latencies]:
    """Return the index, and the exact latencies, which the index rounds to a byte."""
    index, _ = index_of(journal)
    latencies: _Latencies = {(name, node): {} for name, load in index.loads.items() for node in load.streams}
    for event in journal.events(brief=lambda: True):
        if event["event"] == "load" and event["load"] in index.loads:
            for node, report in event["nodes"].items():
                ranges = (range(first, last + 1) for first, last in parse_ranges(report.get("acked") or ""))
                counted = index.loads[event["load"]].streams[node].acknowledged  # none by a Byzantine node
                reported = zip(chain(*ranges), report.get("ms") or (), strict=True)
                latencies[event["load"], node].update((n, ms) for n, ms in reported if n in counted)
    return index, latencies


def _phased_requests(load: WorkloadHistory, index: JournalIndex) -> Iterator[tuple[str, str, int]]:
    """Yield the phase, node and number of each request after the warm-up."""
    for phase, periods in phase_periods(load, index).items():
        for stream, start, end in periods:
            for number in range(stream.from_(start), min(stream.from_(end), stream.sent)):
                yield phase, stream.node, number


def _rows(load: WorkloadHistory, index: JournalIndex, latencies: _Latencies) -> Iterator[tuple[Any, ...]]:
    """Yield a row of ``COLUMNS`` for each request of a workload. ``lost`` is None unless that is known."""
    missing, is_complete = confirmed_losses(load)
    # Pending writes are those that a reader's chain has not advanced far enough to include.
    lost, pending = union(missing.lost), union(missing.pending)
    phases = {(node, number): phase for phase, node, number in _phased_requests(load, index)}
    for stream in load.streams.values():
        for number in range(stream.sent):
            request = (
                round(stream.due(number) - index.start, 6),
                load.name,
                stream.node,
                load.key(stream.number, number),
            )
            phase = phases.get((stream.node, number))
            if (ms := latencies[load.name, stream.node].get(number)) is None:
                yield (
                    *request,
                    "refused" if stream.outcomes[number] == REFUSED else "unknown",
                    None,
                    None,
                    phase,
                )
                continue
            is_lost = number in lost.get(stream.number, ())
            is_known = is_lost or (is_complete and number not in pending.get(stream.number, ()))
            yield *request, "acknowledged", ms, is_lost if is_known else None, phase
