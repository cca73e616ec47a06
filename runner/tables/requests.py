"""The workloads' requests, with one row per request that was sent."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from runner.judge.figures.workload_stats import confirmed_losses
from runner.state.index import JournalIndex
from runner.workload.history import ACKNOWLEDGED, REFUSED, UNRECORDED, WorkloadHistory, latency_ms
from runner.workload.losses import union

COLUMNS = ("time_s", "workload", "node", "key", "outcome", "latency_ms", "lost")


def request_rows(index: JournalIndex) -> list[tuple[Any, ...]]:
    """Return the requests in the order of their scheduled times, which count from the steady state."""
    return sorted(row for load in index.loads.values() for row in _rows(load, index.start))


def _rows(load: WorkloadHistory, zero: float) -> Iterator[tuple[Any, ...]]:
    """Yield a row of ``COLUMNS`` for each request of a workload, with times counted from ``zero``.

    The last cell says whether an acknowledged write was lost. It is None unless that is known.
    """
    missing, is_complete = confirmed_losses(load)
    # Pending writes are those that a reader's chain has not advanced far enough to include.
    lost, pending = union(missing.lost), union(missing.pending)
    for stream in load.streams.values():
        for number in range(stream.sent):
            code = stream.outcomes[number] if number < len(stream.outcomes) else UNRECORDED
            request = (
                round(stream.due(number) - zero, 6),
                load.name,
                stream.node,
                load.key(stream.number, number),
            )
            # Codes from ``ACKNOWLEDGED`` upwards encode the latency; lower ones are other outcomes.
            if code < ACKNOWLEDGED:
                yield *request, "refused" if code == REFUSED else "unknown", None, None
                continue
            is_lost = number in lost.get(stream.number, ())
            is_known = is_lost or (is_complete and number not in pending.get(stream.number, ()))
            yield *request, "acknowledged", round(latency_ms(code), 3), is_lost if is_known else None
