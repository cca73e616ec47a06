"""Distinguishes a height, which a restarted node replays, from a counter that restarts from zero.

The first rule that matches decides:

- A block, or a fact with a declared unit, is a height.
- A name that ends in ``_total`` is a counter.
- A name that contains ``height``, ``block``, ``round``, ``index`` or the like is a height.
- A fact that rises from 0 after a restart, at about its former pace, is a counter, with a caveat.
- Any other fact is a height, but ``stalled`` counts a rise after a fall.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.decision.time_alignment import current_from, precision_s
from runner.evidence.observed.time_series import COUNTER_SUFFIX

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.time_series import Series

PACE_FACTOR = 3.0
"""How much faster or slower than before a restart a counter may rise."""
_POSITION = re.compile(
    "height|head|block|final|justified|slot|epoch|round|layer|level|ledger|checkpoint|tip|index|commit|applied"
    "|seq|revision|version|term|view|offset|lsn|zxid"
)


def is_position(view: View, fact: str) -> bool:
    """Return whether a fact is a height or the like, by its blocks, its unit or its name."""
    if view.memory.ledgers.get(fact) or view.memory.layers.unit(fact, view.roster.names):
        return True
    return not fact.endswith(COUNTER_SUFFIX) and _POSITION.search(fact) is not None


def counters(view: View, fact: str) -> dict[str, Series[float]]:
    """Return the count, across restarts, of each node whose counter has restarted from zero."""
    series, highs = view.memory.series(fact), view.memory.highs(fact)
    if highs is series or is_position(view, fact):
        return {}
    totals = view.memory.totals(fact)
    fallen = (node for node in series if highs[node] is not series[node])
    return {node: totals[node] for node in fallen if _counts_from_zero(view, fact, node, highs[node])}


def hidden_count(view: View, node: str, fact: str) -> float:
    """Return what a ``…_total`` lacks if it was reset at the restarts across which it did not fall."""
    processes = [one for one in view.successors(node) if one.started > view.memory.first_fault]
    series = view.memory.series(fact).get(node) if processes and fact.endswith(COUNTER_SUFFIX) else None
    if series is None:
        return 0.0
    falls = [fall.t for fall in view.memory.decreases.get(fact, ()) if fall.node == node]
    hidden = 0.0
    for process, end in zip(processes, [*(one.started for one in processes[1:]), view.now.t], strict=False):
        seen_at, stopped = view.first_after(node, fact, process.started), process.predecessor_stopped
        is_reported = seen_at <= end and series.at(seen_at) is not None
        if is_reported and not any(view.last_before(node, stopped) < t <= seen_at for t in falls):
            hidden += series.before(process.predecessor_until) or 0.0
    return hidden


def restart_count(view: View, node: str) -> int:
    """Return how often a node has restarted since the timeline began."""
    return sum(process.started >= view.zero for process in view.successors(node))


def new_values(view: View, fact: str) -> Mapping[str, Series[float]]:
    """Return for each node the series whose rises are progress: its running maximum, or its count."""
    highs, counts = view.memory.highs(fact), counters(view, fact)
    return {**highs, **counts} if counts else highs


def reports_of_old_blocks(view: View, fact: str, since: float) -> dict[str, float]:
    """Return the dates of first reports after a stop whose rise may be from before that stop."""
    memory, series, dates = view.memory, view.memory.series(fact), {}
    for node in memory.down.keys() & series.keys():
        for stopped, back in memory.down[node]:
            if back is None or not stopped + precision_s(memory, fact) < since <= back:
                continue
            date = current_from(memory, node, fact, back)
            top = memory.highest((fact,), round(stopped + precision_s(memory, fact), 1))
            if date <= view.now.t and (series[node].at(date) or inf) <= (top or 0.0):
                dates[node] = date
    return dates


def _counts_from_zero(view: View, fact: str, node: str, high: Series[float]) -> bool:
    """Return whether a node's value is what its present process would have counted from 0."""
    if fact.endswith(COUNTER_SUFFIX):
        return True
    now, starts = view.now.t, view.memory.states.starts(node)
    start = next((start for start in reversed(starts) if start.began <= now), None)
    value, first = view.memory.series(fact)[node].last(), high.first(0.0)
    if start is None or value is None or first is None or first[0] >= starts[0].commanded:
        return False
    pace = ((high.before(starts[0].commanded) or 0.0) - first[1]) / (starts[0].commanded - first[0])
    interval = view.memory.interval(fact)
    slack_s = view.sample_s + (interval.rise_s if interval else 0.0)
    least_s, most_s = now - min(now, start.end) - 2 * slack_s, now - start.began + slack_s
    return pace * least_s / PACE_FACTOR <= value <= pace * most_s * PACE_FACTOR
