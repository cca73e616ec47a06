"""Dates the facts of a query that is polled more often than its ``$fact.NAME`` parameters. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.queries import sources_of


class DependentQuery:
    """Facts that only change with their parameter, such as the header of a hash, are as old as its poll.

    Those that change by themselves, such as the votes of an epoch, are as old as their own response.
    """

    def __init__(self, query: QueryState, queries: Sequence[QueryState]) -> None:
        keys = sources_of(query.definition, [other.definition for other in queries])
        self._query, self._names = query, query.definition.parameters
        self._sources = [other for other in queries if other.definition.key in keys]
        # Its response can only follow theirs.
        query.max_missed_samples += max((source.max_missed_samples for source in self._sources), default=0)
        self._only_follows: bool | None = None
        self._response: tuple[list[Any], object] | None = None
        """The parameters and the stated values of the previous response."""
        self._dated: tuple[float, dict[str, Any]] | None = None

    def backdate(self, facts: Mapping[str, Any]) -> None:
        """Date a new response, given the node's ``facts`` with the values of its parameters."""
        query = self._query
        if not query.has_new_response or query.failed:
            return
        response = parameters, values = [facts.get(name) for name in self._names], query.stated_values
        if self._response and values != self._response[1]:
            self._only_follows = self._only_follows is not False and parameters != self._response[0]
        self._response = response
        polls = [source.sent for source in self._sources if source.predates_sample]
        if self._only_follows and polls:
            query.sent, query.predates_sample = min(query.sent, *polls), True
            if self._dated and self._dated[0] == query.sent and self._dated[1].keys() == query.facts.keys():
                query.facts |= {name: self._dated[1][name] for name in query.ages}  # as of that poll
            self._dated = query.sent, query.facts
