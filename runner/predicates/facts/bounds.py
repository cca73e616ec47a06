"""Bounds (``fact op value``) on a node's reported or computed facts, or on the whole graph.

Sizes, rates and hexadecimal numbers are compared as numbers, and text is ordered like versions. A value of
another type or unit than its bound is unknown, or an error in ``seatrial check`` if the scenario shows it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from faults.bounds import format_amount, threshold
from faults.fields import Bound, Relative, Targets
from runner.evidence.decision import relations
from runner.evidence.decision.baselines import belongs_to_baseline, graph_baseline
from runner.evidence.decision.counters import is_position
from runner.evidence.findings.evidence import (
    Coverage,
    Evidence,
    Excess,
    Gap,
    Needs,
    NodeEvidence,
    Observed,
    joined,
)
from runner.evidence.findings.share import names, parse_share
from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.builtin_facts import COUNTER_FACTS, RESOURCE_FACTS
from runner.evidence.observed.time_series import COUNTER_SUFFIX
from runner.predicates.connections.graph import (
    GRAPH_UNOBSERVED,
    adjacency,
    components,
    edges_of,
    sizes,
    vertices,
    with_udp_notes,
    without_departed_peers,
)
from runner.predicates.connections.reported import at_both_ends, graph_needs, within_coverage
from runner.predicates.facts import relative_bounds
from runner.predicates.facts.node_bounds import (
    COMPUTED_FACTS,
    DEPTHS,
    baseline_of,
    examine_fact,
    examine_relative,
    examine_value,
    unit_of,
)
from runner.predicates.facts.own_connections import PER_CONNECTION, extra_connections

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

BY = {"reach": "by reachability", "overlay": "by live connections", "sockets": "by open connections"}
"""The description of each graph in messages about components."""
DEPTH_REMEDY = "query head by $height in 'observe', and poll at least once per block ('every')"
TYPE_REMEDY = "compare the fact with a value of its own type; 'seatrial probe' shows what the nodes report"
BASELINE_REMEDY = "exclude nodes that start late with 'but', and check that the others report a number"
BEFORE_IS_TEXT = "after '==' or '!=', 'before' is a text: write '100% of before', or use 'unchanged'"
OLD_DEPTH = "depths are lower bounds: the journal is from an earlier version"
GRAPH_FACTS = ("components", "diameter", "edge_connectivity")


def needs_of(bound: Bound, graph: str | None = None) -> Needs:
    """Return the observations that a bound depends on."""
    return graph_needs(graph) if bound.fact in (*GRAPH_FACTS, "degree") else Needs((bound.fact,))


def examine_bound(
    view: View, bound: Bound, targets: Targets, share: str, graph: str | None = None
) -> Evidence:
    """Check a bound, such as ``height > 5`` or ``diameter <= 3``, for the targets.

    Most facts are checked at each target, and ``share`` says how many targets must pass, such as ``all``.
    ``degree`` and the ``GRAPH_FACTS`` are computed from the graph that ``graph`` names.
    """
    graph = graph or _default_graph(view, bound.fact)
    if bound.fact not in (*GRAPH_FACTS, "degree"):
        return _examine_each_node(view, bound, view.judged(targets), share, graph)
    # If only one end of an edge lists it, try the graph with and without it. The worse result counts.
    return at_both_ends(view, graph, lambda graph_view: _on_graph(graph_view, bound, targets, share, graph))


def _on_graph(view: View, bound: Bound, targets: Targets, share: str, graph: str) -> Evidence:
    """Compare a bound on a graph: ``degree`` at each target, and any other fact for the whole subgraph."""
    target_nodes = vertices(view, targets)
    is_per_node = bound.fact == "degree"
    evidence = (
        _examine_each_node(view, bound, target_nodes, share, graph)
        if is_per_node
        else _examine_whole_graph(view, bound, targets, graph)
    )
    evidence = with_udp_notes(view, graph, evidence)
    # A result becomes unknown if a peer list that a node did not report could change it.
    return within_coverage(view, graph, target_nodes, evidence, local=is_per_node)


def _examine_each_node(view: View, bound: Bound, nodes: tuple[str, ...], share: str, graph: str) -> Evidence:
    """Compare a fact, or the degree in the graph, with the bound at each of the nodes."""
    is_relative = isinstance(bound.value, Relative)
    before: Mapping[str, float | None] = {}
    if bound.fact == "degree":
        neighbors = adjacency(view, graph)
        if neighbors is None:
            return GRAPH_UNOBSERVED
        if is_relative:
            before = degrees = relative_bounds.baselines(
                view, bound, partial(_degrees, graph=graph), (graph, view.roster.names)
            )
            if bound.op not in ("<", "<="):
                before = without_departed_peers(view, graph, degrees, graph_baseline(view))
        results = {
            node: _examine_number(view, bound, len(neighbors[node]), before.get(node)) for node in nodes
        }
    else:
        before = {node: baseline_of(view, node, bound) for node in nodes if is_relative}
        results = {node: examine_fact(view, node, bound) for node in nodes}
        results |= {
            node: ((Observed.PENDING, "was last polled before the first fault"), 0.0)
            for node in before
            if results[node][0][0] is Observed.MISMATCH and belongs_to_baseline(view, node, bound.fact)
        }
        # Facts from log lines can also show a violation between two samples. That does not work for a share
        # such as 'exactly 1', which counts the nodes at one instant.
        if view.memory.logged and not parse_share(share).is_capped:
            results |= _between_samples(view, bound, nodes, before)
    number = threshold(bound, view.units)
    is_mistyped = any(
        outcome is Observed.GAP and view.fact(node, bound.fact) is not None
        for node, ((outcome, _), _) in results.items()
    )
    outcomes = {outcome for (outcome, _), _ in results.values()}
    failure = Observed.MATCH if view.negated else Observed.MISMATCH
    is_only_silent = failure not in outcomes and any(node.name in results for node in view.now.unresponsive)
    evidence = Evidence(
        summary=str(bound),
        nodes={node: outcome for node, (outcome, _) in results.items()},
        share=share,
        remedy=TYPE_REMEDY if is_mistyped else DEPTH_REMEDY if bound.fact in DEPTHS else "",
        caveats=(OLD_DEPTH,) if bound.fact in DEPTHS and not view.memory.has_final_audit else (),
        distance=max((distance for _, distance in results.values()), default=0.0),
        unit=number.unit if number else "",
        is_leak=_limits_an_amount(view, bound) and not is_only_silent,
    )
    if evidence.is_leak and bound.fact in PER_CONNECTION and view.memory.is_built_in(bound.fact):
        evidence = _without_own_connections(view, bound, evidence, before)
    if is_relative and share == "all":
        failing = [n for n, (outcome, _) in (evidence.nodes or {}).items() if outcome is Observed.MISMATCH]
        peaks = (relative_bounds.peak_in_progress(view.of_layer(n), bound, n) for n in failing or nodes)
        evidence = replace(evidence, excess=joined([evidence.excess, *peaks]))
    reported = view.memory.texts.get(bound.fact, {}).values() if bound.value == "before" else None
    if reported is not None and not any("before" in series.values for series in reported):
        text = f"has never reported the text 'before' as its {bound.fact}"
        evidence = replace(evidence, nodes=dict.fromkeys(nodes, (Observed.GAP, text)), remedy=BEFORE_IS_TEXT)
    return (
        _with_baselines(view, bound, evidence, {n: before.get(n) for n in nodes}) if is_relative else evidence
    )


def _without_own_connections(
    view: View, bound: Bound, evidence: Evidence, before: Mapping[str, float | None]
) -> Evidence:
    """Let the nodes pass whose excess the workloads' connections explain, provided that it ends."""
    nodes, excess = dict(evidence.nodes or {}), None
    failure = Observed.MATCH if view.negated else Observed.MISMATCH
    for node, (outcome, text) in nodes.items():
        if outcome is failure and (extra := extra_connections(view, node)):
            (own, _), _ = _examine_number(view, bound, view.fact(node, bound.fact) - extra, before.get(node))
            if own is not failure:
                text += f", but the workload had up to {extra} more connections to it"
                nodes[node] = Observed.GAP if view.negated else own, text
                excess = Excess(
                    inf, Gap(f"{node} {text}", "lengthen the window, or lower the workload's 'rate'")
                )
    return replace(evidence, nodes=nodes, excess=excess)


def _limits_an_amount(view: View, bound: Bound) -> bool:
    """Return whether a bound caps something that a node holds and releases, unlike a count or a lag."""
    fact = bound.fact
    if bound.op not in ((">", ">=") if view.negated else ("<", "<=")):
        return False
    if fact in COUNTER_FACTS and view.memory.is_built_in(fact):
        return False
    if not isinstance(bound.value, Relative):
        return fact in RESOURCE_FACTS or (fact == "disk_usage" and view.memory.is_built_in(fact))
    return not (fact in COMPUTED_FACTS or fact.endswith(COUNTER_SUFFIX) or is_position(view, fact))


def _examine_number(view: View, bound: Bound, value: Any, before: float | None) -> tuple[NodeEvidence, float]:
    return examine_relative(view, bound, before, lambda limit: examine_value(view, limit, value))


def _degrees(view: View, graph: str) -> dict[str, int]:
    return {node: len(peers) for node, peers in (adjacency(view, graph) or {}).items()}


def _with_baselines(
    view: View, bound: Bound, evidence: Evidence, before: Mapping[str, float | None]
) -> Evidence:
    """Add the baselines, and name the nodes that are still approaching an upper limit."""
    known = {node: value for node, value in before.items() if value is not None}
    unit = unit_of(view, bound.fact)
    evidence = replace(
        evidence, unit=unit, remedy=BASELINE_REMEDY if len(known) < len(before) else evidence.remedy
    )
    if not known:
        return evidence
    extremes = dict.fromkeys(format_amount(pick(known.values()), unit) for pick in (min, max))
    caveats = [f"{bound.fact} was {' to '.join(extremes)} before the first fault"]
    if bound.op in (("<", "<=") if not view.negated else (">", ">=")):
        times = [view.now.t - view.lately_s * part for part in (1, 0.5, 0)]
        series = view.memory.series(bound.fact)
        recent = {node: [series[node].at(t) or 0 for t in times] for node in known.keys() & series.keys()}
        if rising := sorted(n for n, (a, b, c) in recent.items() if known[n] <= a < b < c):
            caveats.append(f"{bound.fact} was still rising at {names(rising)}, and may pass its limit later")
    return replace(evidence, caveats=(*evidence.caveats, *caveats))


def _between_samples(
    view: View, bound: Bound, nodes: tuple[str, ...], before: Mapping[str, float | None]
) -> dict[str, tuple[NodeEvidence, float]]:
    """Return each node's first failure of the bound in the lines that it logged since the previous sample.

    ``memory.logged`` has the facts of those lines by node. They count only in ``during`` and ``always``, and
    only if the previous sample was already inside the window.
    """
    previous_sample_t, _ = view.memory.last_two_sample_times
    if view.phase not in ("during", "always") or previous_sample_t < view.span_start:
        return {}
    # Under ``not``, the expectation fails when the bound is met.
    failing_outcome = Observed.MATCH if view.negated else Observed.MISMATCH
    results = {}
    for node in nodes:
        for line_facts in view.memory.logged.get(node, ()):
            if bound.fact not in line_facts:
                continue
            value = line_facts[bound.fact]
            # A bound without an operator, such as ``synced``, applies only to booleans.
            if bound.op is None and not isinstance(value, bool):
                continue
            (outcome, text), distance = _examine_number(view, bound, value, before.get(node))
            if outcome is failing_outcome:
                results[node] = (outcome, text), distance
                break
    return results


def _default_graph(view: View, fact: str) -> str:
    """Return ``reach`` for ``components`` during a fault, and otherwise ``overlay``."""
    return "reach" if fact == "components" and view.phase == "during" else "overlay"


def _examine_whole_graph(view: View, bound: Bound, selector: Targets, graph: str) -> Evidence:
    """Check a bound on the graph that the targets form, such as ``diameter <= 3``."""
    if not (targets := vertices(view, selector)):
        return Evidence(nodes={})  # there is nothing to check
    measured = measure_graph(view, bound.fact, targets, graph)
    if measured is None:
        return GRAPH_UNOBSERVED
    value, detail = measured
    if value is None:  # a disconnected graph has no diameter, which fails any bound
        return Evidence(counterexample=detail)
    before = None
    if isinstance(bound.value, Relative):

        def read(past: View) -> dict[str, int | None]:
            then = vertices(past, selector)
            return {"": (measure_graph(past, bound.fact, then, graph) or (None,))[0] if then else None}

        before = relative_bounds.baselines(view, bound, read, (graph, view.targets(selector))).get("")
    (outcome, text), distance = _examine_number(view, bound, value, before)
    if outcome is Observed.PENDING:
        return Evidence(pending=Gap(f"the graph {text}", "lengthen the window"))
    if outcome is Observed.GAP:
        return Evidence(gaps=(Gap(f"the graph {text}", f"compare {bound.fact} with a number"),))
    if outcome is Observed.MISMATCH:
        detail += f", {bound} wanted"
    if before is not None:
        detail += f" (before: {before})"
    if bound.fact == "components":
        detail += f" ({BY.get(graph, 'in the graph ' + graph)})"
    return Evidence(
        summary=detail,
        counterexample=detail if outcome is Observed.MISMATCH else "",
        coverage=(Coverage("nodes", len(targets), len(targets)),),
        pending=relations.NO_COMPARISON if len(targets) == 1 else None,
        distance=float(distance),
        unit=bound.fact,
    )


def measure_graph(
    view: View, fact: str, targets: tuple[str, ...], graph: str
) -> tuple[int | None, str] | None:
    """Compute one of the ``GRAPH_FACTS`` for the targets, and return its value and a description.

    The value is None for the diameter of a disconnected graph. Return None if the graph was not observed.
    """
    if fact == "components":
        if (all_components := components(view, graph)) is None:
            return None
        target_set = set(targets)
        target_components = [component & target_set for component in all_components if component & target_set]
        target_components.sort(key=len, reverse=True)
        return len(target_components), sizes(target_components) if target_components else ""
    if (edges := edges_of(view, graph)) is None:
        return None
    if fact == "diameter":
        diameter = graph_algorithms.diameter(edges, targets)
        if diameter is None:
            return None, "the graph is disconnected and has no diameter"
        return diameter, f"the diameter is {diameter}"
    connectivity = graph_algorithms.edge_connectivity(edges, targets)
    return connectivity, f"the loss of {connectivity} connections can split the graph"
