"""Spells of slow requests: those that a healthy network shows too, and those that an average hides.

At a low rate, a slowdown may not move the median. Three or more slow requests in a row, at most targets and
over more than 2 s, therefore violate ``during`` and ``always``, unless the baseline gives that a probability
of 1 in 1000. A window that ends with too many slow requests for its ``percentile``, but too few for a
violation, is unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import dropwhile, groupby, takewhile
from statistics import median_low
from typing import NamedTuple

from runner.evidence.observed.visibility import RESOLUTION_S
from runner.workload.history import ACKNOWLEDGED, Stream, latency_ms

MAX_REQUESTS_PER_S = 50
"""Faster workloads are thinned out to about this rate."""
MIN_SPELL = 3
BY_CHANCE = 1e-3


class Request(NamedTuple):
    """An acknowledged request."""

    due: float
    ms: float
    node: str


def acknowledged(spans: Iterable[tuple[Stream, float, float]]) -> list[Request]:
    """Return the acknowledged requests that were due in these periods, in order."""
    spans = list(spans)
    step = max(1, int(sum({one.node: 1 / one.every for one, _, _ in spans}.values()) / MAX_REQUESTS_PER_S))
    return sorted(
        Request(stream.due(number), latency_ms(stream.outcomes[number]), stream.node)
        for stream, start, end in spans
        for number in range(stream.from_(start) + stream.number % step, stream.from_(end), step)
        if number < len(stream.outcomes) and stream.outcomes[number] >= ACKNOWLEDGED
    )


def highest_median_ms(requests: Sequence[Request], averaged_s: float) -> float:
    """Return the highest median latency of any period of ``averaged_s``."""
    if not length_s(requests):
        return 0.0
    size = min(len(requests), max(MIN_SPELL, round(len(requests) * averaged_s / length_s(requests))))
    starts = range(0, len(requests) - size + 1, max(1, size // 10))
    return max(median_low(one.ms for one in requests[start : start + size]) for start in starts)


def batch_wait_ms(requests: Sequence[Request]) -> float:
    """Return the median time for which a request waited for later ones that were acknowledged with it."""
    waits, last = [], None
    for request in reversed(requests):
        # Latencies are stored with a precision of 4%.
        if (
            last is None
            or abs(1000 * (request.due - last.due) + request.ms - last.ms) > 30 + 0.08 * request.ms
        ):
            last = request
        waits.append(1000 * (last.due - request.due))
    return median_low(waits) if waits else 0.0


def length_s(requests: Sequence[Request]) -> float:
    """Return the time from the first of some requests to the last."""
    return requests[-1].due - requests[0].due if requests else 0.0


def spells(requests: Iterable[Request], limit_ms: float) -> list[list[Request]]:
    """Return each series of consecutive requests that took longer than the limit."""
    return [list(run) for is_slow, run in groupby(requests, lambda one: one.ms > limit_ms) if is_slow]


def _trailing_spell(requests: Sequence[Request], limit_ms: float) -> list[Request]:
    return list(takewhile(lambda one: one.ms > limit_ms, reversed(requests)))[::-1]


def with_whole_first_spell(requests: list[Request], earlier: list[Request], limit_ms: float) -> list[Request]:
    """Complete a spell that began among the ``earlier`` requests. One that fills them may be the start-up."""
    head = _trailing_spell(earlier, limit_ms)
    is_cut = requests and requests[0].ms > limit_ms and len(head) < len(earlier)
    return head + requests if is_cut else requests


def after_first_spell(requests: Sequence[Request], limit_ms: float) -> Sequence[Request]:
    """Drop the slow requests at the start, unless there are no others."""
    return list(dropwhile(lambda one: one.ms > limit_ms, requests)) or requests


def hidden_slowdown(requests: Sequence[Request], limit_ms: float, usually_slow: float) -> list[Request]:
    """Return the last requests if they were all slow, at most nodes, for too long to be chance.

    ``usually_slow`` is the fraction of the requests that were as slow before the faults.
    """
    spell = _trailing_spell(requests, limit_ms)
    is_general = 2 * len({one.node for one in spell}) > len({one.node for one in requests})
    is_long = len(spell) >= MIN_SPELL and length_s(spell) > RESOLUTION_S + 1e-6
    return spell if is_general and is_long and usually_slow ** len(spell) < BY_CHANCE else []
