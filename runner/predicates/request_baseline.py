"""The outcomes of a workload's requests before the first fault, with which ``serves`` compares later ones."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from runner.predicates.workload import MIN_REQUESTS, recent_s
from runner.workload.history import Baseline, Tally, WorkloadHistory, tally

BASELINE_LATE_S = 0.05
"""The baseline leaves out the intervals in which the load generator was later than this."""
_WEIGHT_SCALE = 10**18
"""Keeps weighted counts integers, with a negligible rounding error."""


def measure_baseline(load: WorkloadHistory, recipients: list[str], start: float, end: float) -> Baseline:
    """Return the outcomes of the requests between two times, for use as a baseline.

    Periods in which the load generator was late or short of CPU are left out. If too few requests remain, all
    are used, and the baseline is marked ``busy`` if that adds any.
    """
    median_ms = tally((load.streams[node], start, end) for node in recipients).quantile_ms(0.5) or 0.0
    # Drop the last requests, which were still in flight when the first fault began, but keep enough others.
    in_flight_from = end - 2 * median_ms / 1000
    earliest_end = start + recent_s(load, len(recipients))
    end = min(end, max(in_flight_from, earliest_end))

    on_time_by_node = {
        node: tally(load.streams[node].on_time(start, end, BASELINE_LATE_S)) for node in recipients
    }
    on_time = _total([(requests, 1) for requests in on_time_by_node.values()])
    if on_time.due >= MIN_REQUESTS and on_time.acknowledged:
        return Baseline(on_time, by_node=on_time_by_node)

    by_node = {node: tally([(load.streams[node], start, end)]) for node in recipients}
    all_requests = _total([(requests, 1) for requests in by_node.values()])
    late_s = load.late_s(recipients, start, end)
    return Baseline(all_requests, busy=all_requests.due > on_time.due, late_s=late_s, by_node=by_node)


def with_node_mix(baseline: Baseline, recent_by_node: Mapping[str, Tally]) -> Baseline:
    """Return the baseline with each node's outcomes weighted by that node's number of recent requests.

    Nodes can differ: a replica refuses all writes, and a distant node is slow. One more request to such a
    node must not look like a decline. Only the ratios of the returned counts have a meaning.
    """
    if not baseline.by_node:
        return baseline
    recent = {node: requests for node, requests in recent_by_node.items() if requests.due}
    measured = {node: requests for node, requests in baseline.by_node.items() if requests.codes}
    # A node without a baseline of its own, such as a late joiner, is compared with the average node.
    before = {node: measured.get(node, baseline.requests) for node in recent}
    # The primary's role can move to another node, so the best node now is paired with the best node before.
    ranking_before = sorted(recent, key=lambda node: before[node].success_rate)
    ranking_now = sorted(ranking_before, key=lambda node: recent[node].success_rate)
    weighted = [
        (before[node_before], _WEIGHT_SCALE * recent[node_now].due // before[node_before].due)
        for node_before, node_now in zip(ranking_before, ranking_now, strict=True)
    ]
    return replace(baseline, requests=_total(weighted))


def _total(weighted: list[tuple[Tally, int]]) -> Tally:
    """Add up tallies, each multiplied by its weight."""
    codes = Counter[int]()
    for requests, weight in weighted:
        for code, count in requests.codes.items():
            codes[code] += weight * count
    return Tally(codes, missed=sum(weight * requests.missed for requests, weight in weighted))
