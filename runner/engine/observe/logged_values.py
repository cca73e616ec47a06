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
        self._derived = [one for one in queries if one.question.ask.is_derived]
        self._source = {
            f: one for one in reversed(by_precedence(queries)) for f in one.question.observer.facts
        }
        """Fact → the query whose value takes precedence."""
        self._lines: list[dict[str, Any]] = []
        self._skipped: set[str] = set()
        self._ahead: set[str] = set()
        """Facts whose last logged value is not the one in the node's sampled facts."""

    def add(self, query: QueryState, found: Mapping[str, Any], *, skipped: bool) -> None:
        """Take the facts of one line. ``skipped``: the agent dropped earlier lines of this query."""
        values = {name: value for name, value in found.items() if self._source.get(name) is query}
        for one in self._derived if values else ():
            # Inputs from different lines may belong to different blocks, so only whole lines are used.
            absent = self._source.keys() - values.keys()
            for name, value in one.question.observer.reading(json.dumps(values)).facts.items():
                inputs = inputs_of(one.question.ask.facts[name], absent)
                if value is not None and self._source[name] is one and not inputs:
                    values[name] = value
        if skipped:
            self._skipped.update(values)
        if values and self._lines[-1:] != [values]:
            self._lines.append(values)

    def take(self, sampled: Mapping[str, Any]) -> tuple[list[dict[str, Any]], list[str]]:
        """Return the lines' values, unless the ``sampled`` facts show them all, and the incomplete facts."""
        lines, skipped, self._lines, self._skipped = self._lines, sorted(self._skipped), [], set()
        if not any(n in self._ahead or sampled.get(n) != v for line in lines for n, v in line.items()):
            return [], skipped
        last = {name: value for line in lines for name, value in line.items()}
        self._ahead = (self._ahead - last.keys()) | {n for n, v in last.items() if sampled.get(n) != v}
        return lines, skipped
