"""Event time for checks that compare nodes, whose latest responses may be of different ages."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from runner.predicates.evidence import NodeEvidence, Observed

if TYPE_CHECKING:
    from runner.predicates.instant import Instant


def _stale_poll_times(view: Instant, fact: str, nodes: Collection[str]) -> dict[str, float]:
    """Return the poll time of each node whose value of a fact is from an earlier sample than the newest."""
    polls = view.memory.visibility.polls.get(fact)
    if not polls or not nodes:
        return {}
    # A poll is (request time, arrival time). A node without polls reports the fact with every sample.
    times = {node: polls[node][-1][0] if node in polls else view.now.t for node in nodes}
    newest = max(times.values())
    return {node: t for node, t in times.items() if t < newest - view.sample_s / 2}


def earlier_tops(view: Instant, fact: str, nodes: Collection[str]) -> dict[str, float]:
    """Return, for each node whose response is older than the others, the highest value of a fact back then.

    A node's lag must be measured against that value, because the others have advanced since it was polled.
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
    """Return the nodes whose response predates a change at another node, and so cannot contradict it."""
    older = _stale_poll_times(view, fact, nodes)
    if not older:
        return {}
    number_and_text_series = view.memory.series(fact), view.memory.texts.get(fact, {})
    change_times = (
        series_by_node[node].unchanged_since()
        for series_by_node in number_and_text_series
        for node in nodes
        if node in series_by_node and node not in older
    )
    # Times within half a sampling interval count as the same sample.
    last_change = max(change_times, default=0.0) - view.sample_s / 2
    text = f"has not reported {fact} since it changed at another node"
    return {node: (Observed.GAP, text) for node, t in older.items() if t < last_change}
