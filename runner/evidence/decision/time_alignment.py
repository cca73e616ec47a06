"""Event time for checks that compare nodes, whose latest responses may be of different ages."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.visibility import resolution_s

if TYPE_CHECKING:
    from runner.evidence.decision.instant import Instant
    from runner.evidence.observed.fact_history import FactHistory


def polled_at(memory: FactHistory, node: str, fact: str, t: float) -> float:
    """Return when the value of a fact that was known at ``t`` had been requested from the node."""
    polls = memory.visibility.polls.get(fact, {}).get(node, ())  # none if it comes with every sample
    arrived = bisect_right(polls, t, key=lambda poll: poll[1])
    return polls[arrived - 1][0] if arrived else t


def max_age_s(memory: FactHistory, fact: str) -> float:
    """Return by how much a value of a fact can normally be older than its sample."""
    return memory.visibility.poll_interval_s(fact)


def precision_s(memory: FactHistory, fact: str) -> float:
    """Return how long a change of a fact can take to show."""
    return max(memory.sample_s, max_age_s(memory, fact))


def pause_error_s(view: Instant, fact: str, nodes: Iterable[str], first_seen: float) -> float:
    """Return by how much a value may have stood still for less than the time since it was first seen."""
    memory, now = view.memory, view.now.t
    age_s = now - min((polled_at(memory, node, fact, now) for node in nodes), default=now)
    response_s = memory.placement.answered("", first_seen) - first_seen
    return min(age_s, max_age_s(memory, fact) + memory.sample_s) + response_s


def next_poll_timed_from(memory: FactHistory, node: str, fact: str, date: float) -> float:
    """Return the date of a report, or of an extra poll soon after it, which postpones the next one."""
    if node not in memory.visibility.polls.get(fact, ()):
        return date
    return max(date, polled_at(memory, node, fact, date + max_age_s(memory, fact) / 2))


def settling_s(memory: FactHistory, fact: str) -> float:
    """Return the time after a change in which reports of a fact may differ because of polling alone."""
    return resolution_s(memory.sample_s) + max_age_s(memory, fact)


def current_from(memory: FactHistory, node: str, fact: str, t: float) -> float:
    """Return the date from which a node's value is not left over from before ``t``; inf if not yet."""
    return memory.visibility.first_current(node, fact, t)


def changed_after(memory: FactHistory, node: str, fact: str, date: float) -> float:
    """Return how early a value may have been reached, if the report at ``date`` ended a gap."""
    gaps = memory.visibility.interruptions(node, fact)
    return next((start for start, end in gaps if start < date <= end), date)


def polls_before(memory: FactHistory, node: str, fact: str, t: float) -> Iterator[tuple[float, object]]:
    """Yield the times and values of a rarely polled fact before ``t``, the latest first."""
    for requested, arrived in reversed(memory.visibility.polls.get(fact, {}).get(node, ())):
        if requested < t and (values := memory.values(fact, node, arrived)):
            t = requested
            yield requested, values[0][1]


def _stale_poll_times(view: Instant, fact: str, nodes: Collection[str]) -> dict[str, float]:
    """Find the nodes whose value of ``fact`` is out of date, and return when each was last polled.

    A value is out of date if another of the ``nodes`` was polled more than half a sampling interval later.
    """
    if not view.memory.visibility.polls.get(fact) or not nodes:
        return {}
    times = {node: polled_at(view.memory, node, fact, view.now.t) for node in nodes}
    newest = max(times.values())
    return {node: t for node, t in times.items() if t < newest - view.sample_s / 2}


def earlier_tops(view: Instant, fact: str, nodes: Collection[str]) -> dict[str, float]:
    """Return, for each node with an old response, the highest value of ``fact`` at the time of its poll.

    This keeps an old response from looking like lag. For example, n1 reported height 100 two seconds ago,
    when the highest was 101. The others are now at 105. The result for n1 is 101, so its lag is 1 rather than
    5.
    """
    # Round the poll times, so that few maxima need to be computed.
    older = {node: round(t, 1) for node, t in _stale_poll_times(view, fact, nodes).items()}
    # Times within half a sampling interval count as the same sample.
    top_by_time = {
        t: max((view.memory.number(fact, node, t + view.sample_s / 2) or 0.0) for node in nodes)
        for t in set(older.values())
    }
    return {node: top_by_time[t] for node, t in older.items()}


def superseded(view: Instant, fact: str, nodes: Collection[str]) -> dict[str, NodeEvidence]:
    """Return a gap for each node whose value of ``fact`` is too old to compare with the other nodes'.

    For example, n1 was last polled at 10 s and named itself the leader. At 12 s, n2 began to name another
    leader. That is no disagreement, because n1 may have changed its answer too.
    """
    older = _stale_poll_times(view, fact, nodes)
    if not older:
        return {}
    change_times = (
        series[node].unchanged_since()
        for series in (view.memory.series(fact), view.memory.texts.get(fact, {}))
        for node in nodes
        if node in series and node not in older
    )
    last_change = max(change_times, default=0.0) - view.sample_s / 2
    text = f"has not reported {fact} since it changed at another node"
    return {node: (Observed.GAP, text) for node, t in older.items() if t < last_change}


def certainly_behind(view: Instant, fact: str, values: Mapping[str, float]) -> dict[str, float]:
    """Return by how much nodes are below what a node that never fell had reported before their polls."""
    memory = view.memory
    rising = values.keys() - {one.node for one in memory.decreases.get(fact, ())}
    if not rising or memory.interval(fact) is None:
        return {}
    top = max(sorted(rising), key=values.__getitem__)
    earlier = {
        node: memory.number(fact, top, polled_at(memory, node, fact, view.now.t) - view.sample_s)
        for node in values
    }
    return {node: high - values[node] for node, high in earlier.items() if high and high > values[node]}
