"""A run's peer graphs at one time, as networkx graphs."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import combinations, product

import networkx as nx

from runner.evidence.observed.snapshot import Snapshot
from runner.judge.judge import index_of
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.records.journal import Event
from runner.state.history import GAP, MIN_GAP_S, History
from runner.state.index import JournalIndex
from runner.tables.selection import SelectionError, require_known, run_time


def graph_at(journal: Iterable[Event], at: str | float | None, kind: str) -> nx.Graph[str]:
    """Return a graph as of the last sample up to ``at``; without ``at``, as last observed.

    ``kind`` names a graph that Seatrial observes, such as ``reach``, or one that the nodes report. The
    journal is read twice. Raises SelectionError instead of returning an unobserved graph as empty.
    """
    index, _ = index_of(journal)
    # ``closed`` is the end of observation.
    until = index.closed if at is None else run_time(index, at)
    last_observed = _last_observation(journal, index, kind, until)
    not_observed = f"the graph '{kind}' was not observed at {until - index.start:.1f}s"
    if last_observed is None:
        raise SelectionError(f"{not_observed} or before")
    observed_at_s = last_observed.t - index.start
    # For an explicit time, the last observation must be at most a few sampling intervals old.
    if at is not None and until - last_observed.t > max(GAP * index.every(), MIN_GAP_S):
        raise SelectionError(f"{not_observed}; it was last observed at {observed_at_s:.1f}s")
    graph: nx.Graph[str] = nx.Graph(name=kind, time_s=round(observed_at_s, 3))
    for node in index.nodes:
        view = last_observed.nodes[node.name]
        graph.add_node(
            node.name,
            group=node.group,
            zone=node.zone,
            stake=node.stake,
            helper=node.helper,
            status=view.status,
        )
    graph.add_edges_from(_edges(last_observed, kind) or ())
    return graph


def _last_observation(
    journal: Iterable[Event], index: JournalIndex, kind: str, until: float
) -> Snapshot | None:
    """Replay the journal up to the time ``until``, and return the last snapshot that has the graph ``kind``.

    Raises SelectionError if neither Seatrial nor any node provides a graph of that name.
    """
    history = History(index, frozenset())  # keep the history of no facts
    known_kinds = set(OBSERVED_GRAPHS)
    last_observed = None
    for event in journal:
        if event["event"] == "sample" and event["t"] > until:
            break
        for snapshot in history.feed(event):
            known_kinds.update(snapshot.reported)
            if _edges(snapshot, kind) is not None:
                last_observed = snapshot
    require_known("graph", [kind], sorted(known_kinds))
    return last_observed


def _edges(snapshot: Snapshot, kind: str) -> Iterable[tuple[str, str]] | None:
    """Return the edges of the graph ``kind`` in a snapshot, or None if any may be missing.

    Seatrial itself observes ``reach``, ``overlay`` and ``sockets``. The nodes report other graphs.
    """
    if kind == "reach":
        return None if snapshot.reach is None else _mutually_reachable(snapshot)
    if kind in OBSERVED_GRAPHS:
        # These graphs include UDP peers, so they may be incomplete if observing UDP traffic failed.
        if snapshot.udp and snapshot.udp.get("problem"):
            return None
        return snapshot.overlay if kind == "overlay" else snapshot.sockets
    reported = snapshot.reported.get(kind)
    return None if reported is None or reported.unknown else reported.edges


def _mutually_reachable(snapshot: Snapshot) -> Iterable[tuple[str, str]]:
    """Yield the pairs of nodes that reach each other in both directions."""
    # A block is a set of nodes with equal reachability. (i, j) in ``cut``: block i does not reach j.
    blocks, cut = snapshot.reach or ((), ())
    for i, block in enumerate(blocks):
        for j in range(i, len(blocks)):
            if (i, j) not in cut and (j, i) not in cut:
                yield from (
                    combinations(sorted(block), 2) if i == j else product(sorted(block), sorted(blocks[j]))
                )
