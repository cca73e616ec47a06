"""When nodes began to serve a workload's requests, which dates a recovery of ``serves``."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise

from runner.workload.history import ACKNOWLEDGED, Stream, latency_ms


def service_start(spans: Iterable[tuple[Stream, float, float]], limit_ms: float) -> float:
    """Return the time since which the serving nodes have acknowledged every request within ``limit_ms``.

    Each span is one node's requests, with the start and end of the period to examine.
    """
    return max(_node_service_start(stream, start, end, limit_ms) for stream, start, end in spans)


def failed_after_serving(spans: Iterable[tuple[Stream, float, float]], limit_ms: float) -> bool:
    """Return whether a node served a request within ``limit_ms``, but failed a later one in its span.

    Each span is one node's requests, with the start and end of the period to examine.
    """
    for stream, start, end in spans:
        outcomes = stream.outcomes[stream.from_(start) : stream.from_(end)]
        served = (_is_served(outcome, limit_ms) for outcome in outcomes)
        if any(earlier and not later for earlier, later in pairwise(served)):
            return True
    return False


def _node_service_start(stream: Stream, start: float, end: float, limit_ms: float) -> float:
    """Return when the request after the node's last failure is due, or ``start`` if there was no failure.

    Also return ``start`` if the node served no request in the period, as a read-only replica does. The
    success rate and the latency decide whether that is acceptable.
    """
    first = stream.from_(start)
    numbers = range(first, min(stream.from_(end), len(stream.outcomes)))
    if not any(_is_served(stream.outcomes[number], limit_ms) for number in numbers):
        return start
    # Include the request before the period: if it failed, service was first seen at the next one.
    for number in reversed(range(max(first - 1, 0), numbers.stop)):
        if not _is_served(stream.outcomes[number], limit_ms):
            return stream.due(number + 1)
    return start


def _is_served(outcome: int, limit_ms: float) -> bool:
    """Return whether a request's outcome code stands for an acknowledgement within ``limit_ms``."""
    return outcome >= ACKNOWLEDGED and latency_ms(outcome) <= limit_ms
