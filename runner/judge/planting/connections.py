"""The loss of a node's connections, in the observed graphs and in the nodes' own reports."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Any

from faults.fault import NodeInfo
from runner.judge.planting import samples
from runner.judge.planting.defects import NO_EFFECT, UNOBSERVED, Event, Events, NotPlanted, Planted
from runner.judge.planting.samples import Entry, RecordedNode
from runner.observers.peer_lists import ID_FACT, PREFIX
from runner.state.peer_directory import PeerDirectory


def lose(events: Events, node: str, at: float) -> Planted | NotPlanted:
    """Plant the defect "lost connections": a node has no peers from ``at`` on, but its chain is unchanged.

    If that changes no event, return the reason: ``UNOBSERVED`` if the journal has no peer graph edges at all,
    otherwise ``NO_EFFECT``.
    """
    changed = disconnect(events, node, at, inf)
    began = samples.first_change(events, changed)
    if began is not None:
        return Planted(changed, began)
    has_edges = any(
        any((event.get("graph") or {}).values()) for event in events if event["event"] == "sample"
    )
    return NO_EFFECT if has_edges else UNOBSERVED


def disconnect(events: Events, node: str, start: float, end: float) -> list[Event]:
    """Return a copy of the journal in which ``node`` appears to have no connections in ``[start, end)``.

    Its edges are removed from the observed peer graphs. The nodes' own reports are changed to match: the node
    lists no peers, and each of its peers reports one peer fewer.
    """
    changed, neighbours = _without_edges(events, node, start, end)
    directory = _directory(events)

    def edit(t: float, state: RecordedNode) -> tuple[Mapping[str, Any], Entry]:
        """Return one node's changed peer facts in a sample, and its sample entry, which stays the same."""
        # Learn the nodes' peer IDs from every sample, so that peer lists can be resolved to node names.
        if peer_id := (state.entry.get("facts") or {}).get(ID_FACT):
            directory.add_id(state.name, peer_id)
        if t < start:
            return {}, state.entry
        facts = _peer_lists_without(node, state, directory)
        listed_the_node = bool(facts)
        count = state.facts.get("peers")
        if isinstance(count, int | float) and count > 0:
            if state.name == node:
                facts["peers"] = 0
            elif listed_the_node or state.name in neighbours.get(t, ()):
                facts["peers"] = count - 1
        return facts, state.entry

    return samples.rewrite(changed, samples.node_names(events), edit, end)


def _peer_lists_without(node: str, state: RecordedNode, directory: PeerDirectory) -> dict[str, Any]:
    """Return the peer list facts of ``state`` that change when ``node`` is disconnected, with their new text.

    The disconnected node loses all its peers. Every other node loses only that node. ``directory`` resolves
    the entries of a peer list to node names.
    """
    changed_lists: dict[str, Any] = {}
    for name, text in state.facts.items():
        is_peer_list = name.startswith(PREFIX)
        if not is_peer_list or not text:
            continue
        peers = [] if state.name == node else text.split()
        remaining = " ".join(peer for peer in peers if directory.resolve(peer, ids_complete=True) != {node})
        if remaining != text:
            changed_lists[name] = remaining
    return changed_lists


def _directory(events: Events) -> PeerDirectory:
    """Build a directory of the nodes' names and addresses from the journal."""
    directory = PeerDirectory(NodeInfo(name, "", 0) for name in samples.node_names(events))
    for event in events:
        if event["event"] == "run":
            for node in event.get("nodes", ()):
                directory.add_address(node["name"], node.get("address") or "")
        elif event["event"] == "place":
            for address in event.get("addresses") or ():
                directory.add_address(event["node"], address)
    return directory


def _without_edges(
    events: Events, node: str, start: float, end: float
) -> tuple[list[Event], dict[float, set[str]]]:
    """Remove a node's edges from the peer graphs that were sampled in ``[start, end)``, called the cut.

    A sample lists only the graphs that changed. So graphs are rewritten at three points: where the cut
    begins, where they change during the cut, and where the cut ends and the edges must return.

    Return the new events, and a mapping from each sample time in the cut to the node's original neighbours in
    the overlay graph. A nonempty set of neighbours includes the node itself.
    """
    result = list(events)
    neighbours: dict[float, set[str]] = {}
    recorded_graphs: dict[str, Any] = {}
    peers: set[str] = set()
    was_cut = False  # whether the last rewritten sample lacks the node's edges
    for index, event in enumerate(events):
        if event["event"] != "sample":
            continue
        graph_changes = event.get("graph", {})
        recorded_graphs = _updated_graphs(recorded_graphs, graph_changes)
        is_cut = start <= event["t"] < end
        cut_begins_or_ends = is_cut != was_cut
        graphs_change_during_cut = is_cut and bool(graph_changes)
        if recorded_graphs and (cut_begins_or_ends or graphs_change_during_cut):
            planted_graphs = {
                kind: [edge for edge in edges if not is_cut or node not in edge]
                for kind, edges in recorded_graphs.items()
            }
            overlay_edges = recorded_graphs.get("overlay", ())
            peers = {end_node for edge in overlay_edges if node in edge for end_node in edge}
            loses_edges = any(
                len(edges) != len(recorded_graphs[kind]) for kind, edges in planted_graphs.items()
            )
            # Once a sample has lost edges, later ones must keep them out, or restore them after the cut.
            if was_cut or loses_edges:
                result[index] = {**event, "graph": planted_graphs}
                was_cut = is_cut
        if is_cut:
            neighbours[event["t"]] = peers
    return result, neighbours


def _updated_graphs(graphs: dict[str, Any], changes: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the peer graphs (kind → edges) after a sample, which lists only the graphs that changed.

    ``changes`` is None if the graphs were not observed, in which case none is known afterwards.
    """
    if changes is None:
        return {}
    return graphs | {kind: edges for kind, edges in changes.items() if edges is not None}
