"""Resolution of the network's genesis time during a run."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime
from statistics import median_low
from typing import Any

from faults.fields import format_value
from runner.engine.clock import RunClock
from runner.networks.base import Driver
from runner.scenario.networks.genesis import MISSING, START, unix_time

WAIT_S = 10.0
"""How long after the steady state a step waits for the nodes to report the genesis time."""


class Genesis:
    """The genesis time from the scenario, a saved variable, the nodes' facts or the driver."""

    def __init__(
        self, driver: Driver, clock: RunClock, facts: Callable[[], Mapping[str, Mapping[str, Any]]]
    ) -> None:
        """Prepare to resolve the ``genesis`` setting. ``facts`` returns each node's latest facts."""
        self._driver, self._clock, self._facts = driver, clock, facts
        self._source = driver.network.genesis
        self._at = 0.0 if self._source == START else None
        """The genesis time on the run clock, once known. ``START`` stands for that clock's zero."""

    def at(self) -> float | None:
        """Return the genesis time on the run clock, or None while it is unknown. It is resolved only once."""
        if self._source is None:  # the scenario sets no ``network.genesis``
            at = self._driver.genesis_at
            return None if at is None else self._clock.from_monotonic(at)
        if self._at is not None:
            return self._at
        unix_times = [timestamp for timestamp in map(unix_time, self._values(self._source)) if timestamp]
        if unix_times:
            genesis_unix_time = median_low(unix_times)  # the nodes may disagree
            run_start_unix_time = datetime.fromisoformat(self._clock.wall(0.0)).timestamp()
            self._at = genesis_unix_time - run_start_unix_time
        return self._at

    def unknown_reason(self) -> str:
        """Explain why the genesis time is unknown."""
        if self._source is None:
            return MISSING
        values = self._values(self._source)
        problem = f"is {format_value(values[0])}, not a timestamp" if values else "has no value at any node"
        return f"network.genesis '{self._source}' {problem}"

    def _values(self, source: str) -> list[Any]:
        """Return the candidate genesis times for the ``network.genesis`` setting ``source``.

        The setting is a timestamp, a ``$variable`` that a set-up step saved, or the name of a fact. A
        variable or a fact gives one candidate for each node that has it.
        """
        if unix_time(source) is not None:
            return [source]
        if source.startswith("$"):
            # A driver that runs no set-up steps has no ``saved`` method, and so no variables.
            saved_variables: Any = getattr(self._driver, "saved", lambda _node_name: {})
            values_of_nodes = [saved_variables(node.name) for node in self._driver.nodes]
        else:
            values_of_nodes = list(self._facts().values())
        name = source.removeprefix("$")
        return [values[name] for values in values_of_nodes if name in values]
