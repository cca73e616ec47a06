"""Measures the nodes' degrees in the steady state, and again just before each fault."""

from __future__ import annotations

import statistics
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import replace
from itertools import chain

from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.snapshot import GraphBaseline, Snapshot
from runner.evidence.observed.visibility import resolution_s
from runner.observers.peer_lists import OBSERVED_GRAPHS

FAULT_SAMPLES = 3
"""Samples before a fault whose median is its baseline: the fewest that are robust to one outlier."""


class GraphBaselines:
    """Keeps the graphs of the latest samples, and adds baselines to the ``memory``."""

    def __init__(self, memory: FactHistory) -> None:
        self._memory = memory
        self._recent: deque[Snapshot] = deque(maxlen=64)

    def add_sample(self, seen: Snapshot, nodes: tuple[str, ...]) -> None:
        """Remember a sample (``seen``), and first add a baseline for each fault that has just begun.

        A baseline records how many peers each node had before a fault, for comparison with later samples. It
        is measured from the last few samples before the fault's start.
        """
        baselines = self._memory.graph_baselines
        # Faults get baselines only once the steady state has one.
        faults = self._memory.faults if baselines else ()
        for start, _ in faults:
            if baselines[-1].t < start < seen.t:  # the fault has begun, and has no baseline yet
                # Skip old samples. After a gap in the observations, they could still show an earlier fault.
                oldest = start - resolution_s(self._memory.sample_s)
                before = [snapshot for snapshot in self._recent if oldest <= snapshot.t <= start]
                self._measure(start, before[-FAULT_SAMPLES:], nodes)
        self._recent.append(replace(seen, nodes={}))  # baselines need only the graphs

    def add_steady_state(self, t: float, hold_s: float, nodes: tuple[str, ...]) -> None:
        """Add a baseline with the number of peers that each node has in the steady state.

        The steady state was confirmed at ``t``, after it had lasted for ``hold_s`` seconds. The baseline is
        measured from the samples of those seconds, or from the latest sample if there are none.
        """
        oldest = t - hold_s - 1e-6  # with a margin for rounding errors
        steady = [snapshot for snapshot in self._recent if snapshot.t >= oldest]
        self._measure(t, steady or list(self._recent)[-1:], nodes)
        # From now on, only the few samples before each fault are needed.
        self._recent = deque(self._recent, maxlen=2 * FAULT_SAMPLES)

    def _measure(self, t: float, samples: Sequence[Snapshot], nodes: tuple[str, ...]) -> None:
        """Add a baseline for time ``t``: each node's median degree (number of peers) in each graph.

        The new baseline starts as a copy of the previous one. A node whose median in ``samples`` is 0, for
        example because it is down, keeps its previous degree.
        """
        baselines = self._memory.graph_baselines
        degrees = dict(baselines[-1].degrees) if baselines else {}
        mutual = baselines[-1].mutual if baselines else frozenset[str]()
        # Seatrial observes some graphs itself. Others come from the peer lists that the nodes report.
        reported_graphs = (name for snapshot in samples for name in snapshot.reported)
        for kind in {*OBSERVED_GRAPHS, *reported_graphs}:
            sampled_degrees = [
                by_node for snapshot in samples if (by_node := _degrees(snapshot, kind, nodes)) is not None
            ]
            if sampled_degrees:
                medians = _median_degrees(sampled_degrees)
                nonzero_medians = {node: degree for node, degree in medians.items() if degree}
                degrees[kind] = {**degrees.get(kind, {}), **nonzero_medians}
        # Also remember the reported graphs in which, in some sample, all peers listed each other.
        mutual |= {
            name for snapshot in samples for name, graph in snapshot.reported.items() if graph.is_mutual
        }
        last = samples[-1] if samples else baselines[-1].sample if baselines else None
        baselines.append(GraphBaseline(t, degrees, mutual, last))


def _median_degrees(samples: Sequence[dict[str, int]]) -> dict[str, int]:
    """Return each node's median degree over the samples that include the node."""
    if all(sample == samples[0] for sample in samples):  # fast path
        return samples[0]
    return {
        node: statistics.median_low(sample[node] for sample in samples if node in sample)
        for node in set().union(*samples)
    }


def _degrees(snapshot: Snapshot, kind: str, nodes: tuple[str, ...]) -> dict[str, int] | None:
    """Return each node's degree (number of peers) in one graph of a sample; None if it lacks that graph.

    ``kind`` names the graph. Seatrial observes ``reach``, ``overlay`` and ``sockets`` itself. Any other graph
    consists of the peer lists that the nodes report. Only edges between ``nodes`` count.
    """
    if kind not in OBSERVED_GRAPHS:
        return _reported_degrees(snapshot, kind, nodes)
    if kind == "reach":
        return _reach_degrees(snapshot, nodes)
    edges = snapshot.overlay if kind == "overlay" else snapshot.sockets
    if edges is None:
        return None
    edge_counts = Counter(chain.from_iterable(edges))  # node → the number of edges that end at it
    if outside_nodes := edge_counts.keys() - nodes:
        # Count again, without the edges to nodes outside ``nodes``.
        inside_edges = filter(outside_nodes.isdisjoint, edges)
        edge_counts = Counter(chain.from_iterable(inside_edges))
    return {node: edge_counts[node] for node in nodes}


def _reported_degrees(snapshot: Snapshot, name: str, nodes: tuple[str, ...]) -> dict[str, int] | None:
    """Return each node's degree in a graph built from the nodes' own peer lists; None if that is unknown."""
    graph = snapshot.reported.get(name)
    # ``unknown`` has the nodes whose list is missing. The other nodes' degrees are then known only if peers
    # always list each other (``is_mutual``).
    if graph is None or (graph.unknown and not graph.is_mutual):
        return None
    peers = graph_algorithms.neighbours(graph.edges, nodes)
    return {node: len(peers[node]) for node in nodes if node not in graph.unknown}


def _reach_degrees(snapshot: Snapshot, nodes: tuple[str, ...]) -> dict[str, int] | None:
    """Return how many of the other ``nodes`` each node reaches in both directions; None if not measured.

    The reachability scan groups nodes with the same reachability into blocks. A pair (i, j) in its cuts means
    that the nodes of block i cannot reach those of block j.
    """
    if snapshot.reach is None:
        return None
    members = frozenset(nodes)
    all_blocks, cut = snapshot.reach
    blocks = [block & members for block in all_blocks]
    degrees = dict.fromkeys(nodes, 0)
    for i, block in enumerate(blocks):
        degree = 0
        for j, other_block in enumerate(blocks):
            if (i, j) not in cut and (j, i) not in cut:
                # In its own block, a node does not count itself.
                degree += len(block) - 1 if j == i else len(other_block)
        degrees |= dict.fromkeys(block, degree)
    return degrees
