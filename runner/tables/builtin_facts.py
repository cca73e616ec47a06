"""The facts that Seatrial measures or derives itself, with the values that expectations see."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from faults.fields import Targets
from runner.evidence.decision.view import View
from runner.evidence.observed.builtin_facts import MEASURED_FACTS
from runner.judge.judge import index_of, view_of
from runner.predicates.connections.graph import adjacency, vertices
from runner.predicates.facts.bounds import GRAPH_FACTS, measure_graph
from runner.predicates.facts.node_bounds import COMPUTED_FACTS, value_of
from runner.records.journal import Event
from runner.scenario.model import Scenario
from runner.scenario.observers.layers import declarations
from runner.state.history import History

BUILTIN_FACTS = (*MEASURED_FACTS, *COMPUTED_FACTS, *GRAPH_FACTS)
_CHAIN_FACTS = ("height", "head", "finalized", "finalized_slot")
_GRAPH = "overlay"


def builtin_rows(
    journal: Iterable[Event],
    scenario: Callable[[], Scenario] | None,
    facts: Sequence[str],
    nodes: Sequence[str],
) -> Iterator[tuple[Any, ...]]:
    """Yield the values of ``facts`` by sample and then by node. The journal is read twice."""
    index, _ = index_of(journal)
    # Only the facts of a chain depend on the scenario, which may no longer load.
    has_chain_facts = not set(facts) <= {*MEASURED_FACTS, *GRAPH_FACTS, "degree", "restarts"}
    groups = declarations(scenario().network) if scenario and has_chain_facts else None
    history = History(index, frozenset([*facts, *_CHAIN_FACTS]), groups=groups)
    for event in journal:
        snapshots = history.feed(event)
        if event["event"] == "sample":
            view = view_of(
                history, snapshots[-1], phase="always", since=index.start, begun=index.start, units={}
            )
            columns = [_values(view, fact, nodes) for fact in facts]
            for node in nodes:
                yield tuple(column.get(node) for column in columns)


def _values(view: View, fact: str, nodes: Sequence[str]) -> Mapping[str, Any]:
    if fact in GRAPH_FACTS:
        measured = (
            measure_graph(view, fact, members, _GRAPH) if (members := vertices(view, Targets())) else None
        )
        return dict.fromkeys(nodes, measured[0] if measured else None)
    if fact == "degree":
        return {node: len(peers) for node, peers in (adjacency(view, _GRAPH) or {}).items()}
    needs_response = fact not in (*MEASURED_FACTS, "restarts")
    known = (
        node
        for node in nodes
        if (answers := view.node(node).answers) or (answers is False and not needs_response)
    )
    values = {node: value_of(view, node, fact) for node in known}
    return {node: round(value, 3) if isinstance(value, float) else value for node, value in values.items()}
