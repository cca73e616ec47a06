"""Predicates on the connection graph (overlay, reach, sockets or a reported graph).

They check the graph's structure, or compare it with its baseline or with the model.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar

from faults.fields import SetField, Targets
from runner.evidence.decision import duties, relations
from runner.evidence.decision.baselines import graph_baseline
from runner.evidence.findings import advice
from runner.evidence.findings.evidence import Evidence, Gap, Needs, NodeEvidence, Observed
from runner.evidence.findings.share import PercentField, names, parse_share
from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.snapshot import GraphBaseline
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.predicates.connections.reported import at_both_ends, current_graph, graph_needs, within_coverage
from runner.predicates.node_predicate import NodePredicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

Graph = str

GRAPH_UNOBSERVED = Evidence(
    gaps=(Gap("the graph was not observed", f"run 'seatrial doctor'{advice.OR_ALLOW_GAPS}"),)
)
NO_BASELINE = Gap("the graph had no observed connection before the fault", advice.EXPECT_CONNECTED)


def with_udp_notes(view: View, graph: str, found: Evidence) -> Evidence:
    """Return the evidence ``found`` with the caveats of UDP edges, or a gap if these edges are unknown."""
    udp = view.now.udp
    if udp is None or graph not in ("overlay", "sockets"):
        return found
    if "problem" in udp:
        remedy = "declare the peering ports and a time above the keep-alive interval in the network, such as "
        return Evidence(gaps=(Gap(udp["problem"], remedy + "'udp: {ports: [4001], idle: 20s}'"),))
    caveats = (
        f"a UDP edge lasts {udp['idle_s']:g} s beyond its last packet",
        "any sustained UDP exchange counts as a connection, even QUIC resets or failed handshakes",
    )
    return replace(found, caveats=(*found.caveats, *caveats))


def adjacency(view: View, graph: str) -> Mapping[str, frozenset[str]] | None:
    """Return the neighbors of each running node, or None if the graph was not observed.

    In ``reach``, neighbors must be reachable in both directions.
    """
    running = view.running()
    if graph != "reach":
        edges = edges_of(view, graph)
        return None if edges is None else graph_algorithms.neighbours(edges, running)
    if view.now.reach is None:
        return None
    # Nodes with equal reachability form a block. ``cuts`` has the pairs of blocks that cannot communicate.
    block_of_node = graph_algorithms.block_of(view.now.reach)
    _, cuts = view.now.reach
    return {
        node: frozenset(
            peer
            for peer in running
            if node != peer
            and not _is_cut(block_of_node, cuts, node, peer)
            and not _is_cut(block_of_node, cuts, peer, node)
        )
        for node in running
    }


def components(view: View, graph: str) -> graph_algorithms.Components | None:
    """Return the connected components of the nodes that should be running; None if not observed.

    The ``reach`` graph comes from the reachability scan. It leaves out the nodes that briefly escaped the
    faults during the scan, because they had a new process or address.
    """
    if graph == "reach":
        if view.now.reach is None:
            return None
        return graph_algorithms.reach_components(view.now.reach, _without_escaped(view, view.running()))
    edges = edges_of(view, graph)
    return None if edges is None else graph_algorithms.components(edges, view.running())


def _without_escaped(view: View, nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Exclude the nodes that had escaped the faults during the reachability scan.

    A node escapes briefly when it gets a new process or address, so its reachability is then arbitrary.
    """
    return tuple(n for n in nodes if n not in view.now.escaped) if view.now.escaped else nodes


def edges_of(view: View, graph: str) -> graph_algorithms.Edges | None:
    """Return the graph's edges, or None if it was not observed.

    A reported graph has only its known edges, so results on it must pass through ``within_coverage``.
    """
    if graph == "reach":
        neighbors = adjacency(view, graph)
        return (
            None
            if neighbors is None
            else graph_algorithms.Edges((a, b) for a in neighbors for b in neighbors[a] if a < b)
        )
    if graph not in OBSERVED_GRAPHS:
        return current_graph(view, graph).edges
    return view.now.sockets if graph == "sockets" else view.now.overlay


def _is_cut(block: Mapping[str, int], cut: frozenset[tuple[int, int]], a: str, b: str) -> bool:
    """Return whether the link from ``a`` to ``b`` is cut. A node in no block counts as unreachable.

    ``block`` maps each node to its group of equally reachable nodes, and ``cut`` has the pairs of groups that
    are cut.
    """
    return a not in block or b not in block or (block[a], block[b]) in cut


def sizes(parts: graph_algorithms.Components | list[frozenset[str]]) -> str:
    """Format component sizes, as in ``components of 7 and 2 nodes``."""
    counts = [str(len(part)) for part in parts]
    text = counts[0] if len(counts) == 1 else f"{', '.join(counts[:-1])} and {counts[-1]}"
    if len(counts) > 8:
        text = f"{', '.join(counts[:6])} and {len(counts) - 6} smaller ones"
    return f"{'components' if len(counts) > 1 else 'one component'} of {text} nodes"


def without_departed_peers(
    view: View, graph: str, degrees: Mapping[str, float], baseline: GraphBaseline | None
) -> Mapping[str, float]:
    """Subtract from earlier degrees the peers that have left the membership since the ``baseline``."""
    departed = duties.departed(view)
    peers = (
        adjacency(replace(view, now=baseline.sample), graph)
        if departed and baseline and baseline.sample
        else None
    )
    if not peers:
        return degrees
    return {
        node: max(0, degree - len(departed.intersection(peers.get(node, ()))))
        for node, degree in degrees.items()
    }


def vertices(view: View, targets: Targets) -> tuple[str, ...]:
    """Return the running targets, except helper nodes, which are not part of any graph."""
    judged, helpers = view.judged(targets), view.roster.helpers
    return tuple(n for n in judged if n not in helpers) if helpers else judged


class GraphPredicate(NodePredicate):
    """A predicate on an observed or reported graph. See ``within_coverage`` for the class variables."""

    report_chart = "degree"
    per_layer: ClassVar[bool] = True
    local: ClassVar[bool] = False
    stable: ClassVar[Observed | None] = None
    graph: Graph = "overlay"
    """Graph to check: ``overlay`` (live connections), ``sockets`` (open connections), ``reach``
    (reachability), or the name of a reported graph from ``observe``.
    """

    def examine_graph(self, view: View) -> Evidence:
        """Evaluate the predicate on the known edges of the connection graph."""
        raise NotImplementedError(self.name)

    def examine(self, view: View) -> Evidence:
        """Examine the graph, allowing for missing peer lists and for edges that only one end lists."""
        return at_both_ends(view, self.graph, self._within_coverage)

    def _within_coverage(self, view: View) -> Evidence:
        """Examine the graph, then allow for UDP edges and for missing peer lists."""
        evidence, targets = with_udp_notes(view, self.graph, self.examine_graph(view)), self.judged(view)
        return within_coverage(view, self.graph, targets, evidence, local=self.local, stable=self.stable)

    def needs(self) -> Needs:
        """Require current peer lists for a reported graph."""
        return graph_needs(self.graph)

    def judged(self, view: View) -> tuple[str, ...]:
        """Return the running targets, except helpers."""
        return vertices(view, self)


class Connected(GraphPredicate, name="connected"):
    """Checks connectivity: the targets are in one connected component. Paths may lead through other nodes.

    A single target must be connected to most of the running nodes.
    """

    joins_layers = True
    stable = Observed.MATCH

    def examine_graph(self, view: View) -> Evidence:
        """Check that each target is in the main component of the graph.

        The main component is the one that contains the most targets. A single target would always be in it,
        so a single target is compared with all running nodes instead. Only the target's own outcome is
        reported then.
        """
        targets, all_components = self.judged(view), components(view, self.graph)
        compared_nodes = relations.compared(view, self, targets)
        if self.graph == "reach":
            # A node with a new process or address briefly escapes the faults, so its reachability proves
            # nothing.
            targets, compared_nodes = _without_escaped(view, targets), _without_escaped(view, compared_nodes)
        if all_components is None:
            return GRAPH_UNOBSERVED
        if not targets:
            return Evidence(nodes={})
        compared_set = set(compared_nodes)
        compared_components = _restricted_to(compared_set, all_components)
        main_component = compared_components[0]
        disconnected = [
            node for node in view.roster.names if node in compared_set and node not in main_component
        ]
        outcomes: dict[str, NodeEvidence] = {
            node: (Observed.MATCH, "connected")
            if node in main_component
            else (Observed.MISMATCH, f"has no connection to the other {len(main_component)}")
            for node in compared_nodes
        }
        # If all targets must be connected, a main component without a majority fails too. Otherwise, in a
        # 5:5 split, the order of the nodes would decide which half is blamed.
        if self.share == "all":
            outcomes |= relations.without_majority(
                outcomes, disconnected, f"is in a component of only {len(main_component)}"
            )
        required_count = parse_share(self.share).least(len(compared_nodes))
        evidence = Evidence(
            summary="connected" if disconnected else "all are connected",
            mismatch=_describe_split(disconnected, compared_components),
            nodes=outcomes,
            share=self.share,
            distance=float(max(0, required_count - len(main_component))),
            unit="nodes",
        )
        return relations.about_targets(evidence, targets)


def _restricted_to(nodes: set[str], all_components: graph_algorithms.Components) -> list[frozenset[str]]:
    """Return the part of each component that is in ``nodes``, largest first and without empty parts."""
    parts = (component & nodes for component in all_components)
    return sorted((part for part in parts if part), key=len, reverse=True)


def _describe_split(disconnected: list[str], largest_first: list[frozenset[str]]) -> str:
    """Describe the nodes outside the largest component, and all component sizes; empty if there are none."""
    if not disconnected:
        return ""
    verb = "does" if len(disconnected) == 1 else "do"
    main_size = len(largest_first[0])
    return f"{names(disconnected)} {verb} not connect to the other {main_size}: {sizes(largest_first)}"


class Isolated(GraphPredicate, name="isolated"):
    """Checks that each target has no connection to any running node."""

    describes_fault = True
    local = True
    stable = Observed.MISMATCH

    def examine_graph(self, view: View) -> Evidence:
        """Check that each target has no neighbor."""
        neighbors = adjacency(view, self.graph)
        if neighbors is None:
            return GRAPH_UNOBSERVED

        def examine_node(node: str) -> NodeEvidence:
            peers = sorted(neighbors[node])
            if not peers:
                return Observed.MATCH, "has no connection"
            return Observed.MISMATCH, f"is connected to {names(peers)}"

        nodes = {node: examine_node(node) for node in self.judged(view)}
        max_degree = float(max((len(neighbors[node]) for node in nodes), default=0))
        return Evidence(
            nodes=nodes, share=self.share, summary="no connection", distance=max_degree, unit="connections"
        )


class MatchesModel(GraphPredicate, name="matches_model"):
    """Checks that observed reachability matches the injected partitions: partitioned links are blocked, and
    all other links work.

    With any graph other than ``reach``, no connection may cross a partition, and each side must be
    connected internally.
    """

    graph: Graph = "reach"
    """Graph to check: ``overlay`` (live connections), ``sockets`` (open connections), ``reach``
    (reachability), or the name of a reported graph from ``observe``.
    """

    def is_per_layer(self) -> bool:
        """Return whether each layer of a multi-layer network is checked separately.

        The ``reach`` graph is checked as a whole, because a partition also cuts the links between layers.
        """
        return self.graph != "reach"

    def examine_graph(self, view: View) -> Evidence:
        """Check that each target's links match the model: the connectivity that the active faults imply.

        Several targets are compared with each other, and a single target with the other running nodes. Nodes
        that briefly escaped the faults, because they had a new process or address, are left out.
        """
        targets = _without_escaped(view, self.judged(view))
        model = graph_algorithms.as_reach(view.now.model.get("cuts"), view.roster.names)
        compared_nodes = _without_escaped(view, relations.compared(view, self, targets))
        mismatches = (
            self._by_reach(view, compared_nodes, model)
            if self.graph == "reach"
            else self._by_edges(view, model)
        )
        if mismatches is None:
            return GRAPH_UNOBSERVED
        nodes: dict[str, NodeEvidence] = dict.fromkeys(
            targets, (Observed.MATCH, "connectivity matches the model")
        )
        for node, text in mismatches.items():
            if node in nodes:
                nodes[node] = (Observed.MISMATCH, text)
        alone = relations.NO_COMPARISON if len(view.running()) == 1 else None
        return Evidence(
            nodes=nodes, share=self.share, summary="connectivity matches the model", pending=alone
        )

    def _by_reach(
        self, view: View, targets: tuple[str, ...], model: graph_algorithms.Reach
    ) -> dict[str, str] | None:
        """Return why each target's observed reachability differs from what the active faults should cause.

        ``model`` is the expected reachability. Like the observation, it is a pair (blocks, cuts). A block is
        a group of nodes with equal reachability, and a cut (i, j) means that block i does not reach block j.
        Return None if reachability was not observed.
        """
        if view.now.reach is None:
            return None
        observed_block_of = graph_algorithms.block_of(view.now.reach)
        modeled_block_of = graph_algorithms.block_of(model)
        no_block = -1  # for a node that the observation lacks, which counts as unreachable
        _, modeled_cuts = model
        _, observed_cuts = view.now.reach
        # Group the nodes by (modeled block, observed block). Nodes of one group behave alike, so comparing
        # pairs of groups saves comparing all pairs of nodes.
        nodes_by_blocks: dict[tuple[int, int], list[str]] = {}
        for node in targets:
            blocks = modeled_block_of.get(node, 0), observed_block_of.get(node, no_block)
            nodes_by_blocks.setdefault(blocks, []).append(node)
        mismatches: dict[str, str] = {}
        for (source_modeled, source_observed), sources in nodes_by_blocks.items():
            for (sink_modeled, sink_observed), sinks in nodes_by_blocks.items():
                if sources is sinks and len(sources) == 1:
                    continue  # a node has no link to itself
                expect_cut = (source_modeled, sink_modeled) in modeled_cuts
                observed_blocks = source_observed, sink_observed
                is_cut = no_block in observed_blocks or observed_blocks in observed_cuts
                if expect_cut != is_cut:
                    text = "reaches {} despite the partition" if expect_cut else "does not reach {}"
                    for node in sources:
                        peers = [sink for sink in sinks if sink != node]
                        mismatches.setdefault(node, text.format(names(peers, 3)))
        return mismatches

    def _by_edges(self, view: View, model: graph_algorithms.Reach) -> dict[str, str] | None:
        """Return, by node, why its connections differ from what the active partitions should cause.

        There are two mismatches: a connection across a partition, and a node that is disconnected from the
        others on its own side. ``model`` is the expected reachability, as groups of nodes (blocks) and the
        cuts between them. Return None if the graph was not observed.
        """
        edges, observed_components = edges_of(view, self.graph), components(view, self.graph)
        if edges is None or observed_components is None:
            return None
        running, block_of = set(view.running()), graph_algorithms.block_of(model)
        _, cuts = model
        mismatches: dict[str, str] = {}
        for a, b in sorted(edges):
            if {a, b} <= running and (_is_cut(block_of, cuts, a, b) or _is_cut(block_of, cuts, b, a)):
                mismatches.setdefault(a, f"is connected to {b} despite the partition")
                mismatches.setdefault(b, f"is connected to {a} despite the partition")
        for side in graph_algorithms.reach_components(model, view.running()):
            # The largest connected part of a side counts as correct.
            largest = max((component & side for component in observed_components), key=len)
            for node in side - largest:
                mismatches.setdefault(
                    node, f"has no connection to the other {len(largest)} on its side of the partition"
                )
        return mismatches


class DegreeRecovers(GraphPredicate, name="degree_recovers"):
    """Checks that each target's peer count has recovered, compared with its count just before the fault.

    The result is unknown for a target that had no peer before the fault. Peers that have left the
    membership do not count.

    In ``always``, the count is compared with that of the steady state.
    """

    local = True
    stable = Observed.MATCH
    to: PercentField = 0.75
    """Minimum peer count, as a percentage of the earlier count, rounded up."""

    def examine_graph(self, view: View) -> Evidence:
        """Compare each target's degree with its baseline."""
        neighbors, baseline = adjacency(view, self.graph), graph_baseline(view)
        degrees_before = baseline.degrees.get(self.graph) if baseline else None
        if neighbors is None:
            return GRAPH_UNOBSERVED
        if not degrees_before:
            return Evidence(gaps=(NO_BASELINE,))
        degrees_before = without_departed_peers(view, self.graph, degrees_before, baseline)
        degrees = {
            node: (len(neighbors[node]), degrees_before[node]) if node in degrees_before else None
            for node in self.judged(view)
        }
        outcomes: dict[object, NodeEvidence] = {None: (Observed.GAP, "had no known peer before the fault")}
        shortfall = 0.0
        for degree, before in filter(None, set(degrees.values())):
            required = max(1, math.ceil(self.to * before - 1e-9))  # a float error must not round up
            shortfall = max(shortfall, required - degree)
            text = f"has {degree} connections, {before:g} before"
            is_enough = degree >= required
            outcomes[degree, before] = (
                (Observed.MATCH, text) if is_enough else (Observed.MISMATCH, f"{text} ({required} wanted)")
            )
        return Evidence(
            nodes={node: outcomes[pair] for node, pair in degrees.items()},
            share=self.share,
            summary="the peer counts have recovered",
            remedy=f"{advice.EXPECT_CONNECTED}, or exclude nodes that join later with 'but'",
            distance=shortfall,
            unit="connections",
        )


class NoCutVertex(GraphPredicate, name="no_cut_vertex"):
    """Checks that no target is a single point of failure whose loss would disconnect the running nodes."""

    def examine_graph(self, view: View) -> Evidence:
        """Check that no target is an articulation point."""
        edges = edges_of(view, self.graph)
        if edges is None:
            return GRAPH_UNOBSERVED
        cut_vertices = graph_algorithms.cut_vertices(edges, view.running())
        nodes: dict[str, NodeEvidence] = {
            node: (Observed.MISMATCH, "is a cut vertex: its loss would split the network")
            if node in cut_vertices
            else (Observed.MATCH, "is not a cut vertex")
            for node in self.judged(view)
        }
        return Evidence(
            nodes=nodes,
            share=self.share,
            summary="no cut vertex",
            distance=float(len(cut_vertices & set(nodes))),
            unit="nodes",
        )


class Eclipsed(GraphPredicate, name="eclipsed"):
    """Checks that each target is eclipsed: it is connected only to the nodes in ``peers``.

    A target without any connection is not eclipsed.
    """

    local = True
    peers: SetField
    """Nodes that surround the targets, such as the attackers."""
    above: PercentField | None = None
    """A target is eclipsed if more than this percentage of its connections lead to ``peers``. If unset, all
    of them must.
    """

    def examine_graph(self, view: View) -> Evidence:
        """Check that all of each target's connections lead to ``peers``, or more than the fraction ``above``.

        A target without any connection is not eclipsed.
        """
        neighbors, peers = adjacency(view, self.graph), set(view.chosen(self.peers))
        if neighbors is None:
            return GRAPH_UNOBSERVED

        def examine_node(node: str) -> NodeEvidence:
            node_neighbors = neighbors[node]
            to_peers = len(node_neighbors & peers)
            text = f"has {to_peers} of {len(node_neighbors)} connections to the nodes in 'peers'"
            if not node_neighbors:
                return Observed.MISMATCH, "has no connection at all"
            is_eclipsed = (
                to_peers == len(node_neighbors)
                if self.above is None
                else to_peers / len(node_neighbors) > self.above
            )
            return (Observed.MATCH if is_eclipsed else Observed.MISMATCH), text

        nodes = {n: examine_node(n) for n in self.judged(view)}
        summary = f"the connections of {names(list(nodes))} lead to {names(sorted(peers), 4)}"
        return Evidence(nodes=nodes, share=self.share, summary=summary)
