"""The time for which a quorum has been able to work, although its members may have changed."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from math import ceil, inf, nextafter

from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.quorum_period import QuorumPeriod
from runner.predicates.service.quorum_work import Work


def periods_since(start: float, period: QuorumPeriod, view: View) -> Iterator[tuple[QuorumPeriod, float]]:
    """Yield the periods between ``start`` and the present ``period``, latest first, each with its end."""
    while (end := period.since) > start:
        period = view.memory.quorum_at(nextafter(end, -inf))
        yield period, end


def last_work(work: Work, period: QuorumPeriod, start: float, now: float, view: View) -> float | None:
    """Return when the quorum of the time last did some work, from ``start`` on."""
    last = work.last(period, start, now)
    for earlier, end in periods_since(last or start, period, view):
        seen = work.last(earlier, start, min(end, now))
        if seen is not None and seen >= earlier.since:
            return max(seen, last or seen)
    return last


def able_times(work: Work, period: QuorumPeriod, start: float, view: View) -> Spans:
    """Return when, from ``start`` on, nodes that had started and caught up formed as good a quorum as now."""
    now = view.now.t
    unready = {
        node: spans
        for node in view.roster.names
        if (spans := (duties.owes_no_response(view, node) | duties.may_lag(view, node)).clip(start, now))
    }
    # Without the rounding, hundreds of nodes that start together would each need a search for a quorum.
    edges = {min(now, ceil(20 * t) / 20) for spans in unready.values() for span in spans for t in span}
    edges |= {start, now, *(end for _, end in periods_since(start, period, view))}
    needs_entrance = bool(work.entrances(period))

    def is_able(t: float) -> bool:
        then = view.memory.quorum_at(t, frozenset(node for node, spans in unready.items() if t in spans))
        is_as_good = then.is_slowed <= period.is_slowed and then.is_certain >= period.is_certain
        return bool(then.healthy) and is_as_good and (bool(work.entrances(then)) or not needs_entrance)

    return Spans((a, b) for a, b in pairwise(sorted(edges)) if is_able((a + b) / 2))


def able_since(able: Spans, view: View) -> float:
    """Return the start of the unbroken part of these times that lasts until now."""
    return next((start for start, _ in able.overlapping(view.now.t)), view.now.t)
