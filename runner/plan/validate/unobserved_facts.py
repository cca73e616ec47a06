"""Warnings about expectations on facts that no observer collects.

Such expectations are always inconclusive, so the user is warned before the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import combinations
from math import inf
from typing import Any

from faults.fields import Targets, has_selector
from runner.evidence.observed.builtin_facts import MEASURED_FACTS, UNITS
from runner.evidence.observed.layers import Layers
from runner.networks.description import Network, Observe
from runner.observers.expression_checks import problems
from runner.observers.facts import json_paths
from runner.plan.model import Plan
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.scenario.model import All, Expectation, Is, Named, Not, That
from runner.scenario.observers.fact_types import COUNT_FACTS
from runner.scenario.observers.layers import declarations
from runner.scenario.observers.observe import facts_of, points_in, queries_of

HASH_PREDICATES = frozenset({"no_conflict", "prefix_intact"})
"""Predicates that compare hashes at heights."""
REPORTING_NODES_ONLY = frozenset({"no_conflict", "never_back"})
"""Predicates that ignore nodes which do not report the fact."""
DERIVED_FACTS = {
    "lag": frozenset({"height", "head"}),
    "finality_age": frozenset({"finalized"}),
    "finality_lag": frozenset({"finalized"}),
    "reorg_depth": frozenset({"head"}),
    "fork_depth": frozenset({"head"}),
    "height": frozenset({"head"}),
}
"""Facts that are derived from other facts if no node reports them directly."""
BUILTIN_FACTS = frozenset({*GRAPH_FACTS, "degree", "restarts", *MEASURED_FACTS})


@dataclass(frozen=True)
class _GroupFacts:
    """The facts collected from the nodes of a group."""

    group: str
    facts: frozenset[str]
    points: frozenset[str]
    helper: bool = False
    is_client: bool = False
    """Whether the nodes belong to participants, so that a partner may report a fact for them."""
    replaced: frozenset[str] = frozenset()
    """The built-in facts that a query of any group replaces."""

    def reports(self, fact: str) -> bool:
        """Return whether the fact is observed, built in, or derived from an observed fact."""
        is_built_in = fact in BUILTIN_FACTS or bool(DERIVED_FACTS.get(fact, frozenset()) & self.facts)
        return fact in self.facts or (is_built_in and fact not in self.replaced)


def unobserved_fact_warnings(plan: Plan) -> Iterator[str]:
    """Warn about facts that can never have a value, then about expectations that cannot be evaluated."""
    yield from dict.fromkeys(_valueless_facts(plan.scenario.network))
    yield from dict.fromkeys(_mixed_facts(plan.scenario.network))
    group_facts = _group_facts(plan.scenario.network)
    for expectation in plan.scenario.explicit:
        for expression in _leaves(expectation.that):
            reason = _unobserved_reason(expression, group_facts)
            if not reason:
                reason = _impossible_reason(expression, expectation, plan)
            if reason:
                yield f"{expectation.name}: '{_text(expression)}' cannot be evaluated: {reason}"
            elif isinstance(expression, Is) and expression.bound.value in COUNT_FACTS:
                # The right side names a fact, but a comparison reads its right side as plain text.
                yield f"{expectation.name}: {_fact_name_as_text_warning(expression)}"


def _fact_name_as_text_warning(comparison: Is) -> str:
    """Return the warning for a comparison whose right side is the name of a fact, but is read as text."""
    bound = comparison.bound
    return (
        f"'{bound}' compares with the text '{bound.value}', not with that fact: "
        f"to compare two facts, add {{facts: {{NAME: {bound}}}}} to 'observe' and expect NAME"
    )


def _valueless_facts(network: Network) -> Iterator[str]:
    """Warn about facts whose JSON path or derivation can never yield a value.

    A derived fact may use the facts of direct queries and of earlier derivations.
    """
    for group in network.groups:
        queries = queries_of(network, group)
        available = facts_of(query for query in queries if not query.is_derived)
        for query in queries:
            if query.prometheus or query.log:  # their facts are not JSON paths
                continue
            yield from _path_warnings(query, available)
            available |= facts_of([query])


def _path_warnings(query: Observe, available: frozenset[str]) -> Iterator[str]:
    """Warn about each defect in the JSON paths of a query's facts.

    A derived fact may use only the ``available`` facts. That is not checked for a definition with ``each``,
    which is evaluated per item.
    """
    for name, definition in query.facts.items():
        per_item = isinstance(definition, Mapping) and "each" in definition
        # None turns off the check of the fact names that a path reads.
        usable_facts = available if query.is_derived and not per_item else None
        for path in json_paths({name: definition}):
            for problem in problems(path, usable_facts):
                yield f"observe: '{name}' can never have a value: {problem}"


def _mixed_facts(network: Network) -> Iterator[str]:
    """Warn about facts that two presets report for one node, so that either may provide the value."""
    for group in network.groups:
        queries = queries_of(network, group)
        presets = dict.fromkeys(query.preset for query in queries if query.preset)
        facts = {name: facts_of(query for query in queries if query.preset == name) for name in presets}
        for first, second in combinations(presets, 2):
            if shared := ", ".join(sorted(facts[first] & facts[second])):
                yield (
                    f"observe: the presets '{first}' and '{second}' both report {shared}, "
                    "and their values are mixed: give each program its own node group, "
                    "or write queries with other fact names"
                )


def _group_facts(network: Network) -> list[_GroupFacts]:
    """Return the facts that each group's queries collect."""
    by_group = [(group, queries_of(network, group)) for group in network.groups]
    replaced = facts_of(query for _, queries in by_group for query in queries).intersection(UNITS)
    return [
        _GroupFacts(
            group=group.name,
            facts=facts_of(queries),
            points=points_in(queries),
            helper=group.helper,
            is_client=any(group.participants),
            replaced=replaced,
        )
        for group, queries in by_group
    ]


def _leaves(expression: That) -> Iterator[Is | Named]:
    """Yield the comparisons and predicates in a condition, including negated ones."""
    if isinstance(expression, All):
        for part in expression.parts:
            yield from _leaves(part)
    elif isinstance(expression, Not):
        yield from _leaves(expression.inner)
    else:
        yield expression


def _unobserved_reason(condition: Is | Named, groups: list[_GroupFacts]) -> str:
    """Return a message if the nodes are not queried for a fact that a condition needs, or else "".

    The condition is a comparison of a fact (``Is``) or a predicate (``Named``).
    """
    subject: Any = condition if isinstance(condition, Is) else condition.predicate
    fact = condition.bound.fact if isinstance(condition, Is) else getattr(subject, "fact", None)
    if not isinstance(fact, str):
        return ""
    compares_hashes = isinstance(condition, Named) and subject.name in HASH_PREDICATES
    # ``points`` are the facts that are collected as a block's height and hash.
    if compares_hashes and not any(fact in group.points for group in groups):
        return (
            f"no node is queried for the height and hash of '{fact}'; add {fact}: [HEIGHT, HASH] to the"
            " facts in 'observe'"
        )
    needs_all_nodes = _needs_all_nodes(subject)
    # ``per`` names a second fact: the counter at whose values the nodes are compared.
    for name in (fact, getattr(subject, "per", None)):
        if name and (reason := _unqueried_reason(name, groups, needs_all_nodes=needs_all_nodes)):
            return reason
    return ""


def _needs_all_nodes(subject: Any) -> bool:
    """Return whether a comparison or predicate needs its fact from every node.

    It does not if a ``share`` of the nodes suffices, if it selects particular nodes, or if it ignores the
    nodes that do not report the fact.
    """
    return (
        getattr(subject, "share", "all") == "all"
        and not _narrows(subject)
        and getattr(subject, "name", "") not in REPORTING_NODES_ONLY
    )


def _unqueried_reason(fact: str, groups: list[_GroupFacts], *, needs_all_nodes: bool) -> str:
    """Return a warning if the nodes are not queried for a fact, or else "".

    Normally one group that reports the fact is enough. With ``needs_all_nodes``, every group must report it,
    with two exceptions. Helper groups are always exempt. Groups that belong to participants (``is_client``)
    are exempt if any such group reports the fact, because a node can report for its whole participant.
    """
    is_reported_by_client = any(group.is_client and group.reports(fact) for group in groups)
    required_groups = (
        group for group in groups if not (group.helper or (group.is_client and is_reported_by_client))
    )
    missing = [group.group for group in required_groups if not group.reports(fact)]
    if not missing:
        return ""
    if not any(group.reports(fact) for group in groups):
        return f"no node is queried for '{fact}'"
    return f"the nodes of {', '.join(missing)} are not queried for '{fact}'" if needs_all_nodes else ""


def _impossible_reason(expression: Is | Named, expectation: Expectation, plan: Plan) -> str:
    """Return why a condition can never have a result, or "" if it can.

    The condition is a comparison of a fact (``Is``) or a predicate (``Named``). Both are impossible if none
    of the groups that they select is queried for the fact: for example, a check of ``height`` with ``of:
    proxies``, if the proxies report no height. A predicate may also need a longer window, or more block
    proposers.
    """
    subject: Any = expression if isinstance(expression, Is) else expression.predicate
    network = plan.scenario.network
    fact = expression.bound.fact if isinstance(expression, Is) else getattr(subject, "fact", None)
    unqueried_groups = {
        group_facts.group
        for group_facts in _group_facts(network)
        if isinstance(fact, str) and not group_facts.reports(fact)
    }
    selectors = getattr(subject, "of", None)
    if selectors and unqueried_groups.issuperset(selectors):
        return f"the nodes of {', '.join(selectors)} are not queried for '{fact}'"
    if isinstance(expression, Is):
        return ""
    proposers = _count_proposers(plan)
    return expression.predicate.why_undecidable(network.units, _window_s(expectation, plan), proposers)


def _count_proposers(plan: Plan) -> int | None:
    """Return how many participants can propose blocks, or None if the network declares no participants."""
    if not plan.participants.declared:
        return None
    # A participant can propose if one of its nodes provides the ``parent`` fact.
    block_producers = Layers(plan.nodes, declarations(plan.scenario.network)).providers("parent")
    return plan.participants.count(
        node.name for node in plan.nodes if node.name in block_producers and not node.helper
    )


def _window_s(expectation: Expectation, plan: Plan) -> float:
    """Return how long a ``during`` window lasts at most. Other windows stay open as long as necessary."""
    if expectation.phase != "during":
        return inf
    durations_s = (
        inf if occurrence.end_s is None else occurrence.end_s - occurrence.start_s
        for occurrence in plan.occurrences
        if occurrence.step == expectation.of
    )
    return max(durations_s, default=inf)


def _narrows(targets: Any) -> bool:
    """Return whether a condition selects particular nodes instead of all."""
    return isinstance(targets, Targets) and has_selector(targets)


def _text(expression: Is | Named) -> str:
    return (
        str(expression.bound) if isinstance(expression, Is) else expression.text or expression.predicate.name
    )
