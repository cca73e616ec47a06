"""An open driver for the conformance suite: it sends the engine's requests and collects events."""

from __future__ import annotations

import queue
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from faults.model import NetworkModel
from runner.networks.agents.clock_offsets import moved_state
from runner.networks.base import Driver
from tests.conformance.bench import Bench

AHEAD_S = 0.3
"""Lead time for sending changes. Assertions use the timestamps that the agents report."""


class Session:
    """An open network. ``lease_s`` is renewed only by ``renew`` and while something is waited for, unless
    ``silent``.
    """

    def __init__(self, bench: Bench, folder: Path, *, run: str = "conformance", lease_s: float = 3.0) -> None:
        self.bench, self.lease_s = bench, lease_s
        self.driver: Driver = bench.driver()
        self.events: list[Mapping[str, Any]] = []
        self.silent = False
        self._queue: queue.SimpleQueue[Mapping[str, Any]] = queue.SimpleQueue()
        self._generation = 0
        self._renewed = float("-inf")
        folder.mkdir(parents=True, exist_ok=True)
        try:
            self.driver.open(folder, run=run, lease_s=lease_s, on_event=self._queue.put)
            self.healthy = NetworkModel(tuple(n.name for n in self.driver.nodes))
        except BaseException:
            self.driver.close()
            raise

    def start(self) -> None:
        """Bring it up."""
        self.renew()
        self.driver.start(lambda text: None, self.renew_in_time)
        self.bench.opened(self.driver)

    def renew(self) -> None:
        """Renew the lease."""
        self._renewed = time.monotonic()
        self.driver.link.request("renew", lease=self.lease_s)

    def renew_in_time(self) -> None:
        """Renew the lease when a quarter of it is over, as the engine does."""
        if not self.silent and time.monotonic() - self._renewed > self.lease_s / 4:
            self.renew()

    def change(self, model: NetworkModel, *, ahead_s: float = AHEAD_S) -> dict[str, Any]:
        """Schedule a model and wait until it is active.

        Return the event, with the scheduled time as ``wanted``.
        """
        due = time.monotonic() + ahead_s
        self.send(model, due)
        return {**self.event("began", key=f"c{self._generation}"), "wanted": due}

    def send(self, model: NetworkModel, at: float) -> None:
        """Send it ahead."""
        self._generation += 1
        state = moved_state(model.describe(), lambda t: at + t)
        change = {"at": at, "key": f"c{self._generation}", "state": state, "events": []}
        self.driver.link.request("reconcile", generation=self._generation, changes=[change])

    def event(self, name: str, within_s: float = 20.0, **fields: Any) -> Mapping[str, Any]:
        """The first such event that is not taken yet; it is taken."""
        until = time.monotonic() + within_s
        while True:
            for event in self.events:
                if event["event"] == name and all(event.get(k) == v for k, v in fields.items()):
                    self.events.remove(event)
                    return event
            if time.monotonic() > until:
                raise AssertionError(
                    f"no event {name} {fields} within {within_s} s; there were {self.events}"
                )
            self.pump()

    def pump(self, wait_s: float = 0.05) -> None:
        """Process events briefly."""
        try:
            self.events.append(self._queue.get(timeout=wait_s))
        except queue.Empty:
            self.renew_in_time()

    def until(self, met: Callable[[], bool], what: str, within_s: float = 20.0) -> None:
        """Process events until a condition is true."""
        deadline = time.monotonic() + within_s
        while not met():
            if time.monotonic() > deadline:
                raise AssertionError(f"waited {within_s} s in vain until {what}")
            self.pump()

    def close(self) -> list[str]:
        """Close the driver."""
        return self.driver.close()
