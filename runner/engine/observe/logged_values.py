"""The values of log facts that a later line, or the node's exit, replaces before the next sample. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from runner.engine.observe.node_facts import QueryState, by_precedence
from runner.observers.facts import inputs_of


class LoggedValues:
    """One node's log facts since the previous sample, line by line."""

    def __init__(self, queries: Sequence[QueryState]) -> None:
        self._derived = [query for query in queries if query.definition.spec.is_derived]
        self._source = {
            fact: query
            for query in reversed(by_precedence(queries))
            for fact in query.definition.observer.facts
        }
        """Fact → the query whose value takes precedence."""
        self._lines: list[dict[str, Any]] = []
        """The facts of each log line since the previous sample."""
        self._skipped: set[str] = set()
        """Facts for which the agent dropped log lines."""
        self._differs_from_sample: set[str] = set()
        """Facts whose last logged value is not the one in the node's sampled facts."""

    def add(self, query: QueryState, found: Mapping[str, Any], *, skipped: bool) -> None:
        """Record the facts ``found`` in one log line, and the facts derived from them.

        ``skipped`` means that the agent dropped earlier lines of this query.
        """
        values = {name: value for name, value in found.items() if self._source.get(name) is query}
        if not values:
            return
        self._add_derived_facts(values)
        if skipped:
            self._skipped.update(values)
        is_repeat = bool(self._lines) and self._lines[-1] == values
        if not is_repeat:
            self._lines.append(values)

    def _add_derived_facts(self, values: dict[str, Any]) -> None:
        """Add to one line's ``values`` the facts that can be derived from that line alone.

        Inputs from different lines may belong to different blocks, so a fact is skipped if the line lacks one
        of its inputs. It is also skipped if another query takes precedence for it (``_source``).
        """
        for derived_query in self._derived:
            absent_facts = self._source.keys() - values.keys()
            derived_facts = derived_query.definition.observer.reading(json.dumps(values)).facts
            for name, value in derived_facts.items():
                missing_inputs = inputs_of(derived_query.definition.spec.facts[name], absent_facts)
                if value is not None and self._source[name] is derived_query and not missing_inputs:
                    values[name] = value

    def take(self, sampled: Mapping[str, Any]) -> tuple[list[dict[str, Any]], list[str]]:
        """Return and reset the facts of each line, and the names of facts for which lines were dropped.

        No lines are returned if the ``sampled`` facts already show all their values.
        """
        lines, self._lines = self._lines, []
        skipped, self._skipped = sorted(self._skipped), set()
        # A fact whose last reported line differed from the sample is reported again, even if they now agree.
        has_value_to_report = any(
            name in self._differs_from_sample or sampled.get(name) != value
            for line in lines
            for name, value in line.items()
        )
        if not has_value_to_report:
            return [], skipped
        last_values = {name: value for line in lines for name, value in line.items()}
        now_differing = {name for name, value in last_values.items() if sampled.get(name) != value}
        self._differs_from_sample = (self._differs_from_sample - last_values.keys()) | now_differing
        return lines, skipped
