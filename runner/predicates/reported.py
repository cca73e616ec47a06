"""Coverage of reported graphs: a missing peer list is unknown, never empty."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from runner.observers.peer_lists import OBSERVED_GRAPHS, list_fact
from runner.predicates import observations
from runner.predicates.baselines import graph_baseline
from runner.predicates.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.predicates.share import names
from runner.predicates.snapshot import ReportedGraph
from runner.predicates.visibility import exceeds_resolution

if TYPE_CHECKING:
    from runner.predicates.view import View

REMEDY = "check 'graphs' and 'id' in 'observe' for every node, or mark non-peers with 'helper: true'"
_NO_REPORTS = ReportedGraph({}, {})


def graph_needs(graph: str | None) -> Needs:
    """Return the observations that a graph depends on. Observed graphs need no response from a node."""
    return Needs() if graph is None or graph in OBSERVED_GRAPHS else Needs((list_fact(graph),))


def missing_lists(view: View, graph: str) -> Mapping[str, NodeEvidence]:
    """Return the running nodes without a current peer list, and why."""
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
    """Examine a graph with and without the edges that only one end lists, and return the worse result.

    Such an edge neither connects the two nodes nor shows that they have parted. This applies only to a
    reported graph whose peers listed each other in the baseline; any other is examined once.
    """
    evidence = examine(view)
    baseline = graph_baseline(view) if graph in view.now.reported else None
    if baseline is None or graph not in baseline.mutual:
        return evidence
    one_sided = _one_sided(view, graph)
    if not one_sided:
        return evidence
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


def _one_sided(view: View, graph: str) -> dict[str, list[str]]:
    """Return, by node, the peers that it lists although their own current lists omit it.

    Two lists are polled at different times, so such a pair counts only once it has lasted longer than a
    polling interval plus the time resolution. In ``after``, it counts at once.
    """
    current, one_sided = current_graph(view, graph), dict[str, list[str]]()
    poll_s = view.memory.visibility.poll_interval_s(list_fact(graph))
    for (node, peer), since in current.one_sided.items():
        is_lasting = view.phase == "after" or exceeds_resolution(view.now.t - since - poll_s, view.sample_s)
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
    """Mark node results as unknown if a missing peer list could change them.

    ``evidence`` was derived for the ``targets`` from the peer lists that make up ``graph``. Set ``local`` if
    a node's outcome depends only on its own edges. ``stable`` is an outcome that more edges cannot change, so
    it stands whatever is missing.
    """
    # A graph that Seatrial observes itself does not depend on peer lists.
    missing = {} if graph in OBSERVED_GRAPHS or not targets else missing_lists(view, graph)
    if not missing:
        return evidence
    # If peers list each other (``is_mutual``), only an edge between two nodes without a list can be hidden.
    # No such edge exists if just one list is missing, and none touches a node that has its own list.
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
