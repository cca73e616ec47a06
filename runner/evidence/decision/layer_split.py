"""Splits a check into one for each layer of its targets, and merges their evidence.

``share`` and custom predicates still cover all their targets together. ``matches_model`` on ``reach`` checks
the links of all layers. Without declared participants, ``connected`` also requires that the targeted layers
are linked. The connections of a node without a layer are checked in the whole graph, and a client with
neither a layer nor a height, such as a validator client, is left out of the graphs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from faults.fields import Targets
from runner.evidence.decision import observations, soundness
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Needs, NodeEvidence, Observed, joined
from runner.evidence.findings.share import parse_share

_WORST_FIRST = (Observed.MISMATCH, Observed.SILENT, Observed.GAP, Observed.PENDING, Observed.MATCH)


class Part(NamedTuple):
    """The view in which some of a check's targets are examined."""

    view: View
    layer: str = ""
    only: frozenset[str] | None = None
    """The targets whose outcomes count. Default: all."""
    but: tuple[str, ...] = ()
    """Nodes that connect the layer's nodes, but are examined in another part."""
    lacks: str = ""
    """A fact that the nodes in ``only`` do not report, so that there is nothing to examine."""


def worst(outcomes: Iterable[NodeEvidence]) -> NodeEvidence:
    """Return the outcome that is farthest from a match."""
    return min(outcomes, key=lambda outcome: _WORST_FIRST.index(outcome[0]))


def exempt_nodes(view: View, needs: Needs) -> frozenset[str]:
    """Return the clients that a check skips, because a partner reports the needed fact or graph for them.

    A partner is another client of the same participant. For example, if only the beacon nodes report a fact,
    their execution clients are exempt from checks of that fact.
    """
    return view.memory.layers.exempt(_subject(view, needs))


def _subject(view: View, needs: Needs) -> str:
    """Return the reported fact that a check is about; empty for an observed graph."""
    return observations.source_of(view, needs.facts[0]) if needs.facts else ""


def split(view: View, targets: Targets, needs: Needs, *, also_whole: bool = False) -> list[Part]:
    """Split a check into one part for each layer of its targets, so that layers are examined separately.

    A layer is a kind of client, such as execution or consensus. Each has its own chain, so values such as
    heights are comparable only within a layer. ``needs`` names the fact that the check reads.

    A client is exempt, and left out, if a partner (another client of its participant) reports that fact for
    it. With ``also_whole``, a check on several layers gets a further part that spans all of them.
    """
    layers = view.memory.layers
    if layers.is_plain:  # the network has no layers
        return [Part(view)]
    fact, exempt = _subject(view, needs), exempt_nodes(view, needs)
    target_nodes = [node for node in view.targets(targets) if node not in exempt]
    if not target_nodes:
        return [Part(view)]
    parts = _layer_parts(view, target_nodes, fact, exempt, also_whole=also_whole)
    # An exempt client that is targeted without its partner cannot be checked, which must show as a gap.
    if unpartnered := _targeted_without_partner(view, targets, exempt):
        parts.append(Part(view, only=unpartnered, lacks=fact))
    return parts


def _layer_parts(
    view: View, target_nodes: Sequence[str], fact: str, exempt: frozenset[str], *, also_whole: bool
) -> list[Part]:
    """Return the parts in which a check examines its targets: normally one part for each layer.

    ``fact`` is the fact that the check reads; it is empty for the peer graph. If the fact is not kept per
    layer, a single part spans all layers. With ``also_whole``, that part is added to those of several layers.
    No part includes the ``exempt`` nodes.
    """
    layers = view.memory.layers
    is_about_peer_graph = not fact
    is_per_layer = fact in layers.facts or is_about_peer_graph
    targeted_layers = {layers.of(node).layer for node in target_nodes}
    layer_names = [name for name in layers.members if name in targeted_layers] if is_per_layer else []
    all_layers = view.within(layer="", without=exempt)
    # A node without a layer, such as a bootnode, is in every layer's peer graph. To examine it only once,
    # exclude it from the targets of each layer (``but``), and add a part for ``only`` such nodes.
    without_layer: tuple[str, ...] = ()
    if is_about_peer_graph:
        without_layer = tuple(node for node in target_nodes if not layers.of(node).layer)
    parts = [Part(view.within(name, without=exempt), name, but=without_layer) for name in layer_names]
    if not parts or (also_whole and len(parts) > 1):
        parts.append(Part(all_layers))
    elif without_layer:
        parts.append(Part(all_layers, only=frozenset(without_layer)))
    return parts


def _targeted_without_partner(view: View, targets: Targets, exempt: frozenset[str]) -> frozenset[str]:
    """Return the targets that cannot be checked, because the check names them but not their partners.

    An ``exempt`` client does not report the checked fact; a partner, another client of its participant,
    reports it instead. For example, a check of a beacon node's fact that names only an execution client would
    otherwise examine nothing for that participant.
    """
    if targets.of is None or not exempt:  # without ``of``, the check names no targets explicitly
        return frozenset()
    # A partner counts as targeted even if the selector's ``but`` excludes it.
    selector_without_but = targets.model_copy(update={"but": None})
    reporting_targets = set(view.targets(selector_without_but)) - exempt
    exempt_targets = exempt.intersection(view.targets(targets))
    return frozenset(
        node for node in exempt_targets if reporting_targets.isdisjoint(view.memory.layers.partners(node))
    )


def examine[Check: Targets](
    parts: Sequence[Part], check: Check, collect: Callable[[View, Check], tuple[Evidence, Needs]]
) -> tuple[Evidence, Needs]:
    """Examine each part of a check that was split by layer, and merge the results.

    ``collect`` examines one part. Like this function, it returns the evidence and the observations that the
    check needs. The evidence is merged before it is judged, because the check's ``share`` (how many targets
    must comply) applies to all parts together.
    """
    if len(parts) == 1 and not parts[0].but:
        return collect(parts[0].view, check)
    evidence_by_layer: list[tuple[str, Evidence]] = []
    needs_of_parts: list[Needs] = []
    for part in parts:
        if part.lacks:  # its targets do not report the fact, so their results are unknown
            evidence_by_layer.append(("", _missing_fact_evidence(part, check)))
            continue
        part_check = check
        if part.but:  # these nodes are examined in another part
            part_check = check.model_copy(update={"but": (*(check.but or ()), *part.but)})
        evidence, needs = collect(part.view, part_check)
        evidence_by_layer.append((part.layer, _restrict(evidence, part, needs)))
        needs_of_parts.append(needs)
    return _merge(evidence_by_layer), _common_needs(needs_of_parts, check)


def _common_needs(needs_of_parts: Sequence[Needs], check: Targets) -> Needs:
    """Return the first part's needs, with only the facts that every part needs.

    If the parts share no fact, the result has the fact that the check itself names.
    """
    first = needs_of_parts[0]
    common_facts = tuple(fact for fact in first.facts if all(fact in needs.facts for needs in needs_of_parts))
    return first._replace(facts=common_facts or _named_facts(check))


def _missing_fact_evidence(part: Part, check: Targets) -> Evidence:
    """Return the evidence for a part whose targets do not report the fact that the check reads.

    Each running target gets a gap, which makes its result unknown.
    """
    missing_fact, target_nodes = part.lacks, sorted(part.only or ())
    gaps = {node: part.view.lacks(node, missing_fact) for node in target_nodes if part.view.is_running(node)}
    # The check has a ``share`` field, although its declared type ``Targets`` does not.
    return Evidence(nodes=gaps, share=vars(check)["share"])


def _restrict(evidence: Evidence, part: Part, needs: Needs) -> Evidence:
    """Prepare one part's evidence for merging with that of the other parts.

    Drop the outcomes of nodes that are not among the part's own targets (``part.only``). If a node lacks the
    observations that the check ``needs``, its outcome may be replaced by a gap.
    """
    if evidence.nodes is None:
        return evidence
    nodes = {
        node: outcome for node, outcome in evidence.nodes.items() if part.only is None or node in part.only
    }
    # ``mismatch`` is the text that explains a failure. It may name dropped nodes, so keep it only if
    # no node was dropped.
    mismatch = evidence.mismatch if len(nodes) == len(evidence.nodes) else ""
    exempt = evidence.exempt if part.only is None else evidence.exempt.intersection(part.only)
    admissible = soundness.admissible(nodes, part.view, needs)
    return replace(evidence, nodes=admissible, exempt=exempt, mismatch=mismatch)


def _named_facts(check: Targets) -> tuple[str, ...]:
    """Return the fact in the check's ``fact`` field, if it has one."""
    return (fact,) if (fact := vars(check).get("fact")) else ()


def _merge(by_layer: Sequence[tuple[str, Evidence]]) -> Evidence:
    """Combine the evidence of several layers, given as (layer name, evidence), into that of one check.

    Lists, such as gaps and caveats, are concatenated, and texts are labelled with their layer. Where only one
    value fits, the worst is kept: a node's worst outcome, and the largest distance from the check's bound.
    """
    parts = [evidence for _, evidence in by_layer]
    nodes = _worst_outcomes(parts)
    farthest_from_bound = max(parts, key=lambda part: part.distance or 0.0)
    # ``share`` is the portion of the targets that must comply. Take it from the first part with nodes.
    share = next((part.share for part in parts if part.nodes), "all")
    # Node → the time up to which its progress is confirmed.
    confirmations = {node: t for part in parts for node, t in (part.confirmations or {}).items()}
    # Empty ``nodes`` mean that faults stopped all targets. None means that no node was examined separately.
    has_node_outcomes = bool(nodes) or _is_idle(parts)
    # A remedy is advice for closing the gaps of nodes, so only a part with such gaps can supply it.
    remedy = next((part.remedy for part in parts if part.remedy and _has_outcome(part, Observed.GAP)), "")
    return Evidence(
        summary=_merged_summary(by_layer),
        counterexample=_join_texts(by_layer, "counterexample"),
        coverage=_total_coverage([item for part in parts for item in part.coverage]),
        gaps=tuple(gap for part in parts for gap in part.gaps),
        nodes=nodes if has_node_outcomes else None,
        share=share,
        exempt=frozenset(node for part in parts for node in part.exempt),
        mismatch=_merged_mismatch(by_layer),
        remedy=remedy,
        pending=next((part.pending for part in parts if part.pending), None),
        caveats=tuple(dict.fromkeys(text for part in parts for text in part.caveats)),
        distance=farthest_from_bound.distance,
        unit=farthest_from_bound.unit,
        confirmed=parse_share(share).latest(confirmations),
        causes=tuple(cause for part in parts for cause in part.causes),
        measured_from=max(_non_null(part.measured_from for part in parts), default=None),
        overdue_at=min(_non_null(part.overdue_at for part in parts), default=None),
        excess=joined(part.excess for part in parts),
        is_leak=any(part.is_leak for part in parts),
    )


def _worst_outcomes(parts: Iterable[Evidence]) -> dict[str, NodeEvidence]:
    """Return each node's worst outcome among the parts that examined it."""
    nodes: dict[str, NodeEvidence] = {}
    for part in parts:
        for node, outcome in (part.nodes or {}).items():
            nodes[node] = worst((nodes.get(node, outcome), outcome))
    return nodes


def _merged_mismatch(by_layer: Sequence[tuple[str, Evidence]]) -> str:
    """Join the failing layers' overall reasons for their mismatch; return "" unless each of them has one."""
    failing = [(layer, part) for layer, part in by_layer if _has_outcome(part, Observed.MISMATCH)]
    return _join_texts(failing, "mismatch") if all(part.mismatch for _, part in failing) else ""


def _merged_summary(by_layer: Sequence[tuple[str, Evidence]]) -> str:
    """Return the summary that all layers share, or else list each layer's."""
    summaries = {evidence.summary for _, evidence in by_layer if evidence.summary}
    if len(summaries) != 1:
        return _join_texts(by_layer, "summary")
    is_single_layer = len({layer for layer, _ in by_layer if layer}) < 2
    return summaries.pop() + ("" if is_single_layer else " in each layer")


def _total_coverage(items: Sequence[Coverage]) -> tuple[Coverage, ...]:
    """Add up how many items the layers examined and had to examine, separately for each unit.

    For example, "3 of 3 blocks" and "5 of 5 blocks" become "8 of 8 blocks". If any layer examined too few
    items, return the counts unchanged: in a sum, another layer's surplus could hide that gap.
    """
    if soundness.coverage_gap(Evidence(coverage=tuple(items))):
        return tuple(items)
    totals: dict[str, Coverage] = {}
    for item in items:
        if total := totals.get(item.unit):
            required = None if item.required is None else item.required + (total.required or 0)
            # Each layer has met its own minimum, so the total needs none.
            totals[item.unit] = Coverage(item.unit, total.examined + item.examined, required, minimum=0)
        else:
            totals[item.unit] = item
    return tuple(totals.values())


def _is_idle(parts: Sequence[Evidence]) -> bool:
    """Return whether no layer's evidence has any coverage, gap or counterexample."""
    return not any(part.coverage or part.gaps or part.counterexample for part in parts)


def _has_outcome(evidence: Evidence, outcome: Observed) -> bool:
    return any(node_outcome is outcome for node_outcome, _ in (evidence.nodes or {}).values())


def _join_texts(by_layer: Sequence[tuple[str, Evidence]], field: str) -> str:
    """Join one text field of each layer's evidence, prefixing each text with its layer."""
    texts = ((layer, getattr(evidence, field)) for layer, evidence in by_layer)
    return "; ".join(f"{layer} layer: {text}" if layer else text for layer, text in texts if text)


def _non_null(values: Iterator[float | None]) -> list[float]:
    return [value for value in values if value is not None]


def in_head_units(view: View, targets: Targets, fact: str) -> str:
    """Return the equivalent of ``fact`` that is numbered like ``head``, such as ``finalized_slot``.

    Return ``fact`` itself unless all targets have the same equivalent and it was reported.
    """
    layers = view.memory.layers
    if layers.is_plain:
        return fact
    equivalents = {layers.of(node).in_head_units(fact) for node in view.targets(targets)}
    if len(equivalents) != 1:
        return fact
    equivalent = equivalents.pop()
    # A journal of an earlier version lacks the facts that its presets have gained since.
    return equivalent if equivalent in view.memory.known else fact
