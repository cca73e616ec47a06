"""Coverage of reported graphs: a missing peer list is unknown, never empty.

If all known lists are mutual, a missing list is assumed to be mutual too, so that one unresponsive node does
not hide a split.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from runner.evidence.decision import observations, time_alignment
from runner.evidence.decision.baselines import graph_baseline
from runner.evidence.decision.duties import when_connections_were_read
from runner.evidence.findings.evidence import Evidence, Gap, Needs, NodeEvidence, Observed
from runner.evidence.findings.share import names
from runner.evidence.observed.graph_algorithms import Edges
from runner.evidence.observed.snapshot import ReportedGraph
from runner.observers.peer_lists import OBSERVED_GRAPHS, list_fact

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

REMEDY = "check 'graphs' and 'id' in 'observe' for every node, or mark non-peers with 'helper: true'"
UNATTRIBUTED = (
    "let the nodes dial each other without a proxy, list their 'addresses', or use a reported graph"
)
_NO_REPORTS = ReportedGraph({}, {})


def graph_needs(graph: str | None) -> Needs:
    """Return the observations that a graph depends on. Observed graphs need no response from a node."""
    return Needs() if graph is None or graph in OBSERVED_GRAPHS else Needs((list_fact(graph),))


def missing_lists(view: View, graph: str) -> Mapping[str, NodeEvidence]:
    """Return the running nodes that have no current peer list for ``graph``, each as (outcome, reason).

    A node lacks one if it was not observed recently, or if its response had no usable list.
    """
    reported = view.now.reported.get(graph, _NO_REPORTS)
    unobserved = observations.unobserved(view, (list_fact(graph),))
    absent = f"reports no peer list for the graph '{graph}'"
    return {
        node: unobserved.get(node) or (Observed.GAP, reported.unknown.get(node, absent))
        for node in view.running()
        if node in unobserved or node not in reported.lists
    }


def current_graph(view: View, graph: str) -> ReportedGraph:
    """Return a reported graph without the lists that are too old to count."""
    reported = view.now.reported.get(graph, _NO_REPORTS)
    outdated = observations.outdated(view, (list_fact(graph),))
    if outdated.keys().isdisjoint(reported.lists):
        return reported
    current_lists = {node: peers for node, peers in reported.lists.items() if node not in outdated}
    return replace(reported, lists=current_lists)


def at_both_ends(view: View, graph: str, examine: Callable[[View], Evidence]) -> Evidence:
    """Run the check ``examine`` on a graph, allowing for connections that only one of their ends reports.

    For example, n1 lists n2 as a peer, but n2 does not list n1. This proves neither that they are connected
    nor that they have parted. So the check runs once with such edges and once without, and the worse result
    counts.

    This applies only if the graph comes from peer lists, and the peers listed each other before the faults.
    An observed graph is examined again only if it has unattributed connections.
    """
    if graph in ("overlay", "sockets") and (earlier := when_connections_were_read(view)) is not view.now:
        view = replace(view, now=earlier)
    evidence = examine(view)
    if view.now.unattributed and graph in ("overlay", "sockets"):
        return _despite_unattributed(view, graph, evidence, examine)
    baseline = graph_baseline(view) if graph in view.now.reported else None
    if baseline is None or graph not in baseline.mutual:
        return evidence
    one_sided = _one_sided(view, graph)
    if not one_sided:
        return evidence
    # Examine a copy of the snapshot from which the one-sided edges are removed.
    reported = view.now.reported[graph]
    lists = {node: peers.difference(one_sided.get(node, ())) for node, peers in reported.lists.items()}
    mutual_snapshot = replace(
        view.now, reported={**view.now.reported, graph: ReportedGraph(lists, reported.unknown)}
    )
    mutual_evidence = examine(replace(view, now=mutual_snapshot))
    # Under 'not', the result with fewer failures is the worse one.
    if view.negated:
        return min(evidence, mutual_evidence, key=_failures)
    return max(evidence, mutual_evidence, key=_failures)


def _despite_unattributed(
    view: View, graph: str, evidence: Evidence, examine: Callable[[View], Evidence]
) -> Evidence:
    """Make each outcome unknown that the unattributed connections would change if they were edges."""
    edges, pairs = getattr(view.now, graph), view.now.unattributed
    if edges is None:
        return evidence
    possible: dict[str, Any] = {graph: Edges((*edges, *pairs))}
    other = examine(replace(view, now=replace(view.now, **possible)))
    nodes_with_doubt = names(sorted({node for pair in pairs for node in pair}))
    text = (
        f"connections of {nodes_with_doubt} with unknown addresses, which may be a proxy or NAT between them"
    )
    if evidence.nodes is None or other.nodes is None:
        is_same = bool(evidence.counterexample) == bool(other.counterexample) and evidence.gaps == other.gaps
        return evidence if is_same else Evidence(gaps=(Gap(f"the graph lacks the {text}", UNATTRIBUTED),))
    gaps = {
        node: (Observed.GAP, f"may depend on the {text}")
        for node, (outcome, _) in evidence.nodes.items()
        if node in other.nodes and other.nodes[node][0] is not outcome
    }
    if not gaps:
        return evidence
    return replace(
        evidence, nodes={**evidence.nodes, **gaps}, remedy=UNATTRIBUTED, distance=None, mismatch=""
    )


def _one_sided(view: View, graph: str) -> dict[str, list[str]]:
    """Return, for each node, the peers that it lists although they do not list it in return.

    Two nodes are polled at different times, so their lists can disagree briefly without any fault. A pair
    therefore counts only once it has disagreed for longer than a polling interval plus the time resolution.
    In an ``after`` window, it counts at once.
    """
    current = current_graph(view, graph)
    one_sided: dict[str, list[str]] = {}
    settling_s = time_alignment.settling_s(view.memory, list_fact(graph))
    for (node, peer), since in current.one_sided.items():
        is_lasting = view.phase == "after" or view.now.t - since > settling_s + view.sample_s / 2
        if is_lasting and peer in current.lists:
            one_sided.setdefault(node, []).append(peer)
    return one_sided


def _failures(evidence: Evidence) -> int:
    """Count the mismatching nodes and the counterexample, to rank two pieces of evidence."""
    mismatches = sum(outcome is Observed.MISMATCH for outcome, _ in (evidence.nodes or {}).values())
    return mismatches + bool(evidence.counterexample)


def within_coverage(
    view: View,
    graph: str,
    targets: Sequence[str],
    evidence: Evidence,
    *,
    local: bool = False,
    stable: Observed | None = None,
) -> Evidence:
    """Return the result of a graph check, with every outcome that a missing peer list could change unknown.

    ``evidence`` is the check's result for the ``targets``. It was computed from the peer lists that are
    available. A node without a list may have edges that the check did not see, so the result may be wrong.

    Two arguments let more outcomes stand. Set ``local`` if a node's outcome depends only on its own edges.
    Set ``stable`` to an outcome that additional edges cannot change. For example, "has at least 3 peers"
    stays true with more edges.
    """
    # A graph that Seatrial observes itself does not depend on peer lists.
    missing = {} if graph in OBSERVED_GRAPHS or not targets else missing_lists(view, graph)
    if not missing:
        return evidence
    # If peers list each other (``is_mutual``), an edge is hidden only if both of its ends lack a list. So
    # with just one missing list, no edge is hidden. And no edge of a node that has a list is ever hidden.
    known_edges_suffice = (local or len(missing) == 1) and current_graph(view, graph).is_mutual
    pending = all(outcome is Observed.PENDING for outcome, _ in missing.values())
    unknown_outcome = Observed.PENDING if pending else Observed.GAP
    gap = (unknown_outcome, f"depends on the peer list of {names(list(missing))}")
    # Without ``nodes``, the evidence is about the whole graph: it stands or becomes a gap at every target.
    if evidence.nodes is None:
        if known_edges_suffice and missing.keys().isdisjoint(targets):
            return evidence
        return Evidence(nodes={node: missing.get(node, gap) for node in targets}, remedy=REMEDY)
    nodes: dict[str, NodeEvidence] = {}
    for node, (outcome, text) in evidence.nodes.items():
        if node in missing:
            nodes[node] = missing[node]
        elif known_edges_suffice or outcome is stable:
            nodes[node] = outcome, text
        else:
            nodes[node] = gap
    return replace(evidence, nodes=nodes, remedy=REMEDY, distance=None, mismatch="")
