"""Resolution of the network's genesis time during a run."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime
from statistics import median_low
from typing import Any

from faults.fields import format_value
from runner.engine.clock import RunClock
from runner.networks.base import Driver
from runner.scenario.genesis import MISSING, START, unix_time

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
        if self._source is None:
            at = self._driver.genesis_at
            return None if at is None else self._clock.from_monotonic(at)
        if self._at is None and (
            times := [timestamp for timestamp in map(unix_time, self._values(self._source)) if timestamp]
        ):
            # The nodes may disagree, so take the median. Subtracting the Unix time of the run's start
            # converts it to the run clock.
            self._at = median_low(times) - datetime.fromisoformat(self._clock.wall(0.0)).timestamp()
        return self._at

    def unknown_reason(self) -> str:
        """Explain why the genesis time is unknown."""
        if self._source is None:
            return MISSING
        values = self._values(self._source)
        problem = f"is {format_value(values[0])}, not a timestamp" if values else "has no value at any node"
        return f"network.genesis '{self._source}' {problem}"

    def _values(self, source: str) -> list[Any]:
        """Return the candidate genesis times: a literal timestamp, or each node's variable or fact."""
        if unix_time(source) is not None:
            return [source]
        if source.startswith("$"):
            saved: Any = getattr(self._driver, "saved", lambda _: {})  # only drivers that support set-up
            by_node = [saved(node.name) for node in self._driver.nodes]
        else:
            by_node = list(self._facts().values())
        name = source.removeprefix("$")
        return [values[name] for values in by_node if name in values]
