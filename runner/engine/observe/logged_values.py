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
        """Compute the derived facts of one log line, and add them to that line's ``values``.

        A derived fact is computed from other facts, such as a block from its height and its hash. All its
        inputs must come from this line, because another line may describe another block. If several queries
        define the same fact, only the one that takes precedence (``_source``) provides it.
        """
        for derived_query in self._derived:
            absent_facts = self._source.keys() - values.keys()
            derived_facts = derived_query.definition.observer.reading(json.dumps(values)).facts
            for name, value in derived_facts.items():
                missing_inputs = inputs_of(derived_query.definition.spec.facts[name], absent_facts)
                if value is not None and self._source[name] is derived_query and not missing_inputs:
                    values[name] = value

    def take(self, sampled: Mapping[str, Any]) -> tuple[list[dict[str, Any]], list[str]]:
        """Return what was logged since the previous sample, and start collecting for the next one.

        The result is (the facts of each log line, the names of the facts for which the agent dropped lines).
        The lines reveal values that a sample misses. For example, if heights 7 and 8 were logged, ``sampled``
        shows only 8.

        If the lines add nothing to ``sampled``, no lines are returned.
        """
        lines, self._lines = self._lines, []
        skipped, self._skipped = sorted(self._skipped), set()
        # A value must be reported if it differs from the sample, or if the fact's last reported value did.
        has_value_to_report = any(
            name in self._differs_from_sample or sampled.get(name) != value
            for line in lines
            for name, value in line.items()
        )
        if not has_value_to_report:
            return [], skipped
        # Remember for the next call which facts end on a value that differs from the sample.
        last_values = {name: value for line in lines for name, value in line.items()}
        now_differing = {name for name, value in last_values.items() if sampled.get(name) != value}
        self._differs_from_sample = (self._differs_from_sample - last_values.keys()) | now_differing
        return lines, skipped
