"""Removes the facts in ``without`` from a preset's queries. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from runner.networks.description import Observe
from runner.observers.fact_parameters import facts_in
from runner.observers.facts import inputs_of


def without(queries: Sequence[Observe], facts: Collection[str]) -> tuple[Observe, ...]:
    """Return a preset's queries without these facts, and without the facts that depend on them.

    A query that has no fact left is removed, except the first, which shows whether a node responds. The first
    query's ``dropped`` names all removed facts.
    """
    dropped = set(facts)
    for query in sorted(queries, key=lambda query: query.is_derived):
        request = [query.http, query.prometheus, query.sent, query.params, query.command]
        if dropped.intersection(facts_in(request)):
            dropped.update(query.facts)
        elif query.is_derived:
            for name, definition in query.facts.items():
                if inputs_of(definition, dropped):
                    dropped.add(name)
    first, *others = (
        replace(
            query,
            facts={name: path for name, path in query.facts.items() if name not in dropped},
            units={name: unit for name, unit in query.units.items() if name not in dropped},
            random=tuple(name for name in query.random if name not in dropped),
        )
        for query in queries
    )
    return (replace(first, dropped=tuple(sorted(dropped))), *(query for query in others if query.facts))
