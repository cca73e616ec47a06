"""When nodes began to serve a workload's requests, which dates a recovery of ``serves``."""

from __future__ import annotations

from collections.abc import Iterable

from runner.workload.history import ACKNOWLEDGED, Stream, latency_ms


def service_start(spans: Iterable[tuple[Stream, float, float]], limit_ms: float) -> float:
    """Return the time by which every serving node had begun to acknowledge requests within ``limit_ms``.

    Each span is one node's requests, with the start and end of the period to examine.
    """
    return max(_node_service_start(stream, start, end, limit_ms) for stream, start, end in spans)


def _node_service_start(stream: Stream, start: float, end: float, limit_ms: float) -> float:
    """Return when the period's first request that was served in time was due, if it followed a failure.

    Otherwise return ``start``: either the node was already serving, or it served no request in time, as a
    read-only replica does. The success rate and the latency decide whether that is acceptable.
    """
    numbers = range(stream.from_(start), min(stream.from_(end), len(stream.outcomes)))
    first_served = next((n for n in numbers if _is_served(stream.outcomes[n], limit_ms)), None)
    if first_served is None:
        return start
    was_already_serving = first_served > 0 and _is_served(stream.outcomes[first_served - 1], limit_ms)
    return start if was_already_serving else stream.due(first_served)


def _is_served(outcome: int, limit_ms: float) -> bool:
    """Return whether a request's outcome code stands for an acknowledgement within ``limit_ms``."""
    return outcome >= ACKNOWLEDGED and latency_ms(outcome) <= limit_ms
