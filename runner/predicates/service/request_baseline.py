"""The outcomes of a workload's requests before the first fault, with which ``serves`` compares later ones.

The baseline is at most the last minute before the fault, without the requests then in flight, and without
periods in which CPU pressure was above 50%. If too little remains, ``serves`` must hold against a
conservative latency. That is the highest of three values: the median minus ``CPU_WAIT_MS`` and the load
generator's lateness, the latency of the fastest 1% of requests, and the median wait for a block.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import islice
from math import floor

from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.service import slow_spells
from runner.predicates.service.workload import MIN_REQUESTS, recent_s
from runner.workload.history import (
    ACKNOWLEDGED,
    CLIENT_FAILED,
    UNKNOWN,
    UNRECORDED,
    Baseline,
    Stream,
    Tally,
    WorkloadHistory,
    tally,
)

BASELINE_LATE_S = 0.05
"""The baseline leaves out the intervals in which the load generator was later than this."""
CPU_WAIT_MS = 400.0
"""The most that a busy host is assumed to add to the median, besides the load generator's lateness."""
MIN_NODE_REQUESTS = 3
"""The fewest requests that describe a single node."""
ROLE_FACTOR = 1.5
"""Nodes whose median latencies differ by more than this factor have different roles."""
_WEIGHT_SCALE = 10**18
"""Keeps weighted counts integers, with a negligible rounding error."""


def measure_baseline(load: WorkloadHistory, recipients: list[str], start: float, end: float) -> Baseline:
    """Measure how the ``recipients`` served requests from ``start`` until the first fault at ``end``.

    Periods in which the load generator was late or short of CPU would distort this baseline, so they are left
    out. If that leaves too few requests, or no acknowledged one, all requests are used instead. The baseline
    is then marked ``busy`` if it includes requests from such periods.
    """
    if load.confirms:
        # Confirmations take long, so the requests that were due in the period may all have met the fault.
        # Begin one timeout earlier, but only once the senders were funded.
        streams = [load.streams[node] for node in recipients]
        funded_at = [stream.due(min(islice(stream.acknowledged, 1), default=0)) for stream in streams]
        start = min(start, max(start - load.timeout, *funded_at))
    median_ms = tally((load.streams[node], start, end) for node in recipients).median_ms or 0.0
    # The fault may have hit the requests that were still in flight. So end two median latencies earlier, but
    # not so early that too few requests remain.
    in_flight_from = end - 2 * median_ms / 1000
    earliest_end = start + recent_s(load, len(recipients))
    end = min(end, max(in_flight_from, earliest_end))

    on_time_by_node = {
        node: tally(load.streams[node].on_time(start, end, BASELINE_LATE_S)) for node in recipients
    }
    on_time = total(on_time_by_node.values())
    late_s, whole = load.late_s(recipients, start, end), [(load.streams[n], start, end) for n in recipients]
    by_node = {span[0].node: tally([span]) for span in whole}
    all_requests = total(by_node.values())
    was_busy = all_requests.due > on_time.due
    if on_time.due >= MIN_REQUESTS and on_time.acknowledged:
        baseline = Baseline(on_time, by_node=on_time_by_node)
    else:
        baseline = Baseline(all_requests, busy=was_busy, late_s=late_s, by_node=by_node)

    slow_ms = 2 * (baseline.requests.median_ms or 0.0)
    earliest = start if load.ready is None else min(start, max(load.ready, start - RESOLUTION_S))
    earlier = slow_spells.acknowledged((stream, earliest, start) for stream, _, _ in whole)
    requests = slow_spells.with_whole_first_spell(slow_spells.acknowledged(whole), earlier, slow_ms)
    spells = slow_spells.spells(requests, slow_ms)
    return replace(
        baseline,
        peak_ms=slow_spells.highest_median_ms(requests, min(recent_s(load, len(recipients)), RESOLUTION_S))
        - 1000 * late_s,
        peak_s=max(map(slow_spells.length_s, spells), default=0.0),
        batch_wait_ms=slow_spells.batch_wait_ms(requests),
        cpu_wait_ms=CPU_WAIT_MS if was_busy else 0.0,
    )


def node_baselines(baseline: Baseline, recent_by_node: Mapping[str, Tally]) -> Iterator[dict[str, Baseline]]:
    """Yield the ways to give each node a baseline: its own, or else that of the node whose role it has now.

    A leader may be faster than its followers, or the only node that accepts writes. So the second way pairs
    the best node now with the best node before. A node that was not measured gets the median node's baseline.
    """
    measured = {node: own for node, own in baseline.by_node.items() if own.codes.total() >= MIN_NODE_REQUESTS}
    if not baseline.by_node:  # before the faults
        yield dict.fromkeys(recent_by_node, baseline)
        return
    if not any(own.acknowledged for own in measured.values()):
        measured = dict.fromkeys(recent_by_node, baseline.requests)

    median = sorted(measured.values(), key=_rank)[len(measured) // 2]
    own = {node: measured.get(node, median) for node in recent_by_node}

    def alone(node: str, usual: Tally) -> Baseline:
        requests = usual if usual.acknowledged else baseline.requests
        return replace(baseline, requests=requests, by_node={node: usual})

    yield {node: alone(node, usual) for node, usual in own.items()}
    best_now = sorted(own, key=lambda node: _rank(recent_by_node[node]))
    swapped = zip(best_now, sorted(own.values(), key=_rank), strict=True)
    yield {node: alone(node, usual) for node, usual in swapped}


def _rank(requests: Tally) -> tuple[bool, float]:
    return requests.success_rate < 0.5, requests.median_ms or 0.0


def have_roles(baseline: Baseline) -> bool:
    """Return whether only some nodes accepted requests, or some were clearly faster than others."""
    ranks = sorted(map(_rank, baseline.by_node.values()))
    return bool(ranks) and (ranks[0][0] != ranks[-1][0] or ranks[-1][1] > ROLE_FACTOR * ranks[0][1])


def by_role(
    spans: Mapping[str, tuple[Stream, float, float]], baselines: Mapping[str, Baseline]
) -> dict[str, Stream]:
    """Return the streams as if no role had moved: in each round, the best baseline gets the best outcome."""
    nodes = sorted(spans, key=lambda node: _rank(baselines[node].by_node[node]))
    streams = {
        node: replace(stream, outcomes=stream.outcomes.copy()) for node, (stream, _, _) in spans.items()
    }
    origin = min(stream.first for stream in streams.values())
    rounds: dict[int, list[tuple[bytearray, int]]] = {}
    for node in nodes:
        stream, (_, start, end) = streams[node], spans[node]
        for number in range(stream.from_(start), min(stream.from_(end), len(stream.outcomes))):
            if stream.outcomes[number] not in (UNRECORDED, CLIENT_FAILED):
                index = floor((stream.due(number) - origin) / stream.every + 1e-6)
                rounds.setdefault(index, []).append((stream.outcomes, number))
    for places in rounds.values():
        # A timeout precedes a refusal, so that a leader's timeouts are not passed to a replica.
        codes = sorted(
            (outcomes[number] for outcomes, number in places),
            key=lambda code: (code < ACKNOWLEDGED, code != UNKNOWN, code),
        )
        for (outcomes, number), code in zip(places, codes, strict=True):
            outcomes[number] = code
    return streams


@dataclass(frozen=True)
class ExpectedService:
    """The baseline, weighted to have the same mix of nodes as the requests that are compared with it.

    Nodes can differ: a replica refuses all writes, and a distant node is slow. One more request to such a
    node must not look like a decline. Only the ratios of weighted counts have a meaning.
    """

    outcomes: Tally = field(default_factory=Tally)
    """Weighted by each node's recent requests, for the success rate."""
    latencies: Tally = field(default_factory=Tally)
    """Weighted by each node's recent acknowledgements, for the latency."""
    unweighted: Tally = field(default_factory=Tally)
    """The baseline as it was measured, for messages."""


def expected_service(baseline: Baseline, recent_by_node: Mapping[str, Tally]) -> ExpectedService | None:
    """Return how well the recent requests would have been served before the first fault.

    Nodes may differ, as a leader does from its followers. So each node's baseline is weighted by its number
    of recent requests. For example, if requests now go only to slow followers, slow responses are expected.

    Return None if the recent requests cannot be compared with the baseline yet.
    """
    if not baseline.by_node:
        return ExpectedService()
    # Before the fault: the nodes with recorded outcomes, and those of them that acknowledged a request.
    measured = {node: requests for node, requests in baseline.by_node.items() if requests.codes}
    serving = {node: requests for node, requests in measured.items() if requests.acknowledged}
    # Recently: the nodes for which a request was due.
    requested = {node: requests for node, requests in recent_by_node.items() if requests.due}
    # If only some nodes serve, as when only the leader accepts writes, wait until every node has had a
    # request. Otherwise the one node that serves now may not have been asked.
    only_some_nodes_serve = len(serving) < len(measured)
    some_node_had_no_request = len(requested) < len(recent_by_node)
    if only_some_nodes_serve and some_node_had_no_request:
        return None
    responding = {node: requests for node, requests in requested.items() if requests.acknowledged}
    # A node without a baseline of its own, such as a late joiner, is compared with the average node.
    outcomes = _paired_total(
        [(measured.get(node, baseline.requests), recent) for node, recent in requested.items()],
        rank=lambda requests: requests.success_rate,
        size=lambda requests: requests.due,
    )
    latencies = _paired_total(
        [(serving.get(node, baseline.requests), recent) for node, recent in responding.items()],
        rank=lambda requests: requests.median_ms or 0.0,
        size=lambda requests: requests.acknowledged,
    )
    return ExpectedService(
        outcomes, latencies if responding else baseline.requests, unweighted=baseline.requests
    )


def _paired_total(
    nodes: list[tuple[Tally, Tally]], *, rank: Callable[[Tally], float], size: Callable[[Tally], int]
) -> Tally:
    """Add up the nodes' baselines, weighted so that the total is comparable with the recent requests.

    ``nodes`` holds (baseline, recent requests) for each node. Each baseline is scaled to the ``size`` of the
    recent requests that it is paired with.

    A baseline is not always paired with its own node, because roles can move. For example, if the fast leader
    was n1 and is now n2, then n2 must be compared with the baseline of n1. So both lists are sorted by
    ``rank``, which pairs the best node before with the best node now.
    """
    if len(nodes) == 1:
        [(baseline, recent)] = nodes
        return baseline.scaled(_WEIGHT_SCALE * size(recent) // size(baseline))
    nodes = sorted(nodes, key=lambda node: rank(node[0]))
    baselines = [baseline for baseline, _ in nodes]
    recents = sorted((recent for _, recent in nodes), key=rank)  # a tie keeps a node with its own baseline
    weighted_baselines = [
        (baseline, _WEIGHT_SCALE * size(recent) // size(baseline))
        for baseline, recent in zip(baselines, recents, strict=True)
    ]
    return _weighted_total(weighted_baselines)


def total(tallies: Iterable[Tally]) -> Tally:
    """Add up tallies."""
    weighted = [(requests, 1) for requests in tallies]
    return weighted[0][0] if len(weighted) == 1 else _weighted_total(weighted)


def _weighted_total(weighted: list[tuple[Tally, int]]) -> Tally:
    """Add up tallies, each multiplied by its weight."""
    codes = Counter[int]()
    for requests, weight in weighted:
        for code, count in requests.codes.items():
            codes[code] += weight * count
    return Tally(codes, missed=sum(weight * requests.missed for requests, weight in weighted))
