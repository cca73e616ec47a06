"""Warnings about ``not`` around a condition on each node, which means "not all" rather than "none"."""

from __future__ import annotations

from collections.abc import Iterator

from runner.plan.model import Plan
from runner.scenario.model import All, Is, Named, Not, That

PER_NODE_PREDICATES = frozenset({"isolated", "up", "progress", "stalled", "fresh_final", "degree_recovers"})
GRAPH_FACTS = frozenset({"components", "diameter", "edge_connectivity"})


def negation_warnings(plan: Plan) -> Iterator[str]:
    """Warn where ``not`` is applied to a condition on each node, because that is easily misread.

    For example, ``not: isolated`` looks like "no node is isolated", but means "not all nodes are isolated".
    There is no warning if the condition has only one target, or says with ``share`` how many nodes must meet
    it.
    """
    nodes = {node.name for node in plan.nodes}
    if len(nodes) <= 1:
        return
    for expectation in plan.scenario.explicit:
        for leaf in _negated(expectation.that):
            # A leaf is a comparison (``Is``) or a named predicate. Its field ``of``, if any, has the targets.
            subject = leaf if isinstance(leaf, Is) else leaf.predicate
            selectors: tuple[str, ...] = vars(subject).get("of") or ()
            is_single = len(selectors) == 1 and (selectors[0] in nodes or _has_one_target(plan, selectors[0]))
            if is_single or "share" in subject.model_fields_set:
                continue
            if name := _per_node_name(leaf):
                yield (
                    f"{expectation.name}: 'not: {name}' holds as soon as one node fails '{name}': for "
                    "every node, replace 'not' by 'share: none'; to keep the meaning, add 'share: all'"
                )


def _negated(expression: That, *, negated: bool = False) -> Iterator[Is | Named]:
    """Yield the leaf conditions that are under an odd number of ``not``."""
    if isinstance(expression, All):
        for part in expression.parts:
            yield from _negated(part, negated=negated)
    elif isinstance(expression, Not):
        yield from _negated(expression.inner, negated=not negated)
    elif negated:
        yield expression


def _per_node_name(leaf: Is | Named) -> str:
    """Return the condition's name if it is evaluated per node, otherwise an empty string."""
    if isinstance(leaf, Is):
        return "" if leaf.bound.fact in GRAPH_FACTS else str(leaf.bound)
    return leaf.predicate.name if leaf.predicate.name in PER_NODE_PREDICATES else ""


def _has_one_target(plan: Plan, step: str) -> bool:
    occurrences = plan.index.by_name(step)
    return bool(occurrences) and all(len(occurrence.chosen.targets) == 1 for occurrence in occurrences)
