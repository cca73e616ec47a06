"""When nodes began or ceased to serve a workload's requests, which dates a recovery of ``serves``."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping
from itertools import pairwise
from math import inf

from runner.evidence.findings.spans import Spans
from runner.workload.history import ACKNOWLEDGED, ERROR, REFUSED, UNKNOWN, Stream, latency_ms

STEADY_REQUESTS = 3
_INSTANT_S = 1e-3
_UNACKNOWLEDGED = bytes(outcome < ACKNOWLEDGED for outcome in range(256))
_UNANSWERED = bytes(outcome < ACKNOWLEDGED and outcome not in (REFUSED, ERROR) for outcome in range(256))


def service_start(spans: Iterable[tuple[Stream, float, float]], limit_ms: float) -> float:
    """Return the time since which the serving nodes have acknowledged every request within ``limit_ms``.

    Each span is one node's requests, with the start and end of the period to examine.
    """
    return max(_node_service_start(stream, start, end, limit_ms) for stream, start, end in spans)


def first_steady_service(stream: Stream, start: float, end: float, limit_ms: float) -> float:
    """Return when a node first served several requests in a row; ``start`` if it never did."""
    served = 0
    for number in range(stream.from_(start), min(stream.from_(end), len(stream.outcomes))):
        served = served + 1 if _is_served(stream.outcomes[number], limit_ms) else 0
        if served == STEADY_REQUESTS:
            return stream.due(number + 1 - served)
    return start


def end_of_outage(stream: Stream, start: float, end: float, limit_ms: float, least_s: float) -> float:
    """Return when a node last ended ``least_s`` or more without serving; ``start`` if it never did."""
    first = stream.from_(start)
    served = stream.outcomes[first : stream.from_(end)].translate(
        bytes(_is_served(outcome, limit_ms) for outcome in range(256))
    )
    outage = bytes(round(least_s / stream.every))
    at = served.rfind(outage)
    return start if at < 0 else stream.due(first + at + len(outage))


def failures(spans: Iterable[tuple[Stream, float, float]], *, may_reject: bool) -> Spans:
    """Return the times at which requests were not acknowledged. With ``may_reject``, a rejection is none."""
    table, periods = _UNANSWERED if may_reject else _UNACKNOWLEDGED, []
    for stream, start, end in spans:
        first, stop = stream.from_(start), stream.from_(end)
        failed = stream.outcomes[first:stop].translate(table).ljust(stop - first, b"\1")
        for run in re.finditer(b"\1+", failed):
            periods.append((stream.due(first + run.start()), stream.due(first + run.end() - 1) + _INSTANT_S))
    return Spans(periods)


def failed_after_serving(spans: Iterable[tuple[Stream, float, float]], limit_ms: float) -> bool:
    """Return whether any node relapsed: it served a request, and then failed a later one.

    A request is served if it is acknowledged within ``limit_ms``. Each span is one node's requests, with the
    start and end of the period to examine.
    """
    for stream, start, end in spans:
        outcomes = stream.outcomes[stream.from_(start) : stream.from_(end)]
        served = (_is_served(outcome, limit_ms) for outcome in outcomes)
        if any(earlier and not later for earlier, later in pairwise(served)):
            return True
    return False


def failing_period(
    spans: Mapping[str, tuple[Stream, float, float]], limit_ms: float, read_only: Container[str]
) -> tuple[float, float] | None:
    """Return the times of the first and last failed request since any node last served one; None if none.

    A request also fails if it takes longer than ``limit_ms``. Failures at ``read_only`` nodes are expected,
    and do not count. ``spans`` has each node's requests, with the start and end of the period to examine.
    """
    last_served_at = -inf
    failure_times = []
    for node, (stream, start, end) in spans.items():
        first = stream.from_(start)
        for number, outcome in enumerate(stream.outcomes[first : stream.from_(end)], first):
            was_sent = outcome >= ACKNOWLEDGED or outcome in (REFUSED, UNKNOWN, ERROR)
            if _is_served(outcome, limit_ms):
                last_served_at = max(last_served_at, stream.due(number))
            elif was_sent and node not in read_only:
                failure_times.append(stream.due(number))
    ongoing = [t for t in failure_times if t > last_served_at]
    return (min(ongoing), max(ongoing)) if ongoing else None


def _node_service_start(stream: Stream, start: float, end: float, limit_ms: float) -> float:
    """Return the time from which one node served all its requests, in the period ``start`` to ``end``.

    ``stream`` has the node's requests. A request is served if it is acknowledged within ``limit_ms``. For
    example, if requests are sent every second and the last failure was sent at 12 s, the result is 13 s.
    One slow response in steady service is no failure, as the limit applies to the median.

    Return ``start`` if no request failed. Also return ``start`` if none was served, as on a read-only
    replica; the checks of success rate and latency judge that case.
    """
    first = stream.from_(start)  # requests are numbered in the order in which they are scheduled
    numbers = range(first, min(stream.from_(end), len(stream.outcomes)))
    if not any(_is_served(stream.outcomes[number], limit_ms) for number in numbers):
        return start
    # Include the request before the period: if it failed, service was first seen at the next one.
    for number in reversed(range(max(first - 1, 0), numbers.stop)):
        if _is_served(stream.outcomes[number], limit_ms):
            continue
        before = stream.outcomes[max(first, number - STEADY_REQUESTS) : number]
        is_outlier = sum(_is_served(outcome, limit_ms) for outcome in before) == STEADY_REQUESTS
        if not _is_served(stream.outcomes[number], inf if is_outlier else limit_ms):
            return stream.due(number + 1)
    return start


def _is_served(outcome: int, limit_ms: float) -> bool:
    """Return whether a request's outcome code stands for an acknowledgement within ``limit_ms``."""
    return outcome >= ACKNOWLEDGED and latency_ms(outcome) <= limit_ms
