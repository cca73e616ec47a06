"""The layers and units that a network's queries declare."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.predicates.layers import Declaration
from runner.scenario.model import Network, Observe
from runner.scenario.observe import facts_of, queries_of


def layer_of(queries: Sequence[Observe]) -> str:
    """Return the layer of the nodes with these queries; empty if none is declared."""
    return next((query.layer for query in queries if query.layer), "")


def declarations(network: Network) -> dict[str, Declaration]:
    """Return what the queries of each group declare, by the group's name."""
    return {group.name: _declaration(queries_of(network, group)) for group in network.groups}


def _declaration(queries: Sequence[Observe]) -> Declaration:
    """Combine the layer, facts and fact units that one group's queries declare."""
    # Collect the facts of the queries that declare a layer. These are compared only within that layer.
    layered = {fact for query in queries if query.layer for fact in _facts([query])}
    units: dict[str, str] = {}
    for query in reversed(queries):  # reversed, so that the first query's unit for a fact wins
        units |= query.units
    if "head" in layered:  # the height of ``head`` stands in for ``height``
        layered.add("height")
    return Declaration(layer_of(queries), _facts(queries), frozenset(layered), units)


def _facts(queries: Sequence[Observe]) -> frozenset[str]:
    """Return the queries' facts, including peer lists."""
    return facts_of(queries).union(*(query.facts for query in queries))


def unit_conflicts(network: Network) -> Iterator[str]:
    """Yield a problem for each fact that groups of one layer report in different units."""
    groups = [(group.name, queries_of(network, group)) for group in network.groups if not group.helper]
    # One entry for each distinct (fact, unit) of each group. Each entry is compared with the earlier ones.
    units = [
        (fact, unit, name, layer_of(queries))
        for name, queries in groups
        for fact, unit in dict.fromkeys(pair for query in queries for pair in query.units.items())
    ]
    for index, (fact, unit, group, layer) in enumerate(units):
        for other_fact, other_unit, other_group, other_layer in units[:index]:
            layers_differ = layer and other_layer and layer != other_layer
            is_comparable = other_group != group and not layers_differ
            if other_fact == fact and other_unit != unit and is_comparable:
                yield (
                    f"'{fact}' has the unit '{other_unit}' in the group '{other_group}' and '{unit}' in the "
                    f"group '{group}': rename one of the facts, or give each group its own 'layer'"
                )
                break
