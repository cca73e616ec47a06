"""The layers and units that a network's queries declare."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from runner.evidence.observed.layers import Declaration
from runner.scenario.model import Network, Observe
from runner.scenario.observers.observe import facts_of, queries_of, rereads_finality


class _FactUnit(NamedTuple):
    """The unit in which a group reports a fact. ``layer`` is the group's layer, or empty."""

    fact: str
    unit: str
    group: str
    layer: str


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
    protocols = [query.protocol for query in queries if query.protocol]
    return Declaration(
        layer_of(queries),
        _facts(queries),
        frozenset(layered),
        units,
        has_volatile_finality=any(one.volatile_finality for one in protocols),
        grows_on_demand=any(one.blocks == "on_demand" for one in protocols),
        rereads_finality=rereads_finality(queries),
    )


def _facts(queries: Sequence[Observe]) -> frozenset[str]:
    """Return the queries' facts, including peer lists."""
    return facts_of(queries).union(*(query.facts for query in queries))


def unit_conflicts(network: Network) -> Iterator[str]:
    """Yield a problem for each fact that groups of one layer report in different units."""
    groups = [(group.name, queries_of(network, group)) for group in network.groups if not group.helper]
    declared = [
        _FactUnit(fact, unit, group, layer_of(queries))
        for group, queries in groups
        for fact, unit in dict.fromkeys(pair for query in queries for pair in query.units.items())
    ]
    for index, later in enumerate(declared):
        for earlier in declared[:index]:
            if _units_conflict(earlier, later):
                yield (
                    f"'{later.fact}' has the unit '{earlier.unit}' in the group '{earlier.group}' and "
                    f"'{later.unit}' in the group '{later.group}': rename one of the facts, or give each "
                    "group its own 'layer'"
                )
                break


def _units_conflict(first: _FactUnit, second: _FactUnit) -> bool:
    """Return whether two groups report one fact in different units, without being in different layers."""
    if first.layer and second.layer and first.layer != second.layer:
        return False
    return first.group != second.group and first.fact == second.fact and first.unit != second.unit
