"""The Docker driver for a Compose deployment: it performs the starts and hooks that the agent asks for."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from faults.fault import NodeInfo
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.base import Meanwhile, NetworkError
from runner.networks.deploy import ledger
from runner.networks.deploy.compose_exits import start_of, stop_of
from runner.networks.description import Network
from runner.networks.docker.driver import DockerDriver
from runner.networks.docker.engine import COMMAND_TIMEOUT_S, Container

SETTLE_S = 2.0
"""How long the containers of the last start are watched at least, so that a failure at start-up is seen."""


class Starter(Protocol):
    """What the driver needs of the back end."""

    ledger: ledger.ContainerLedger

    def start(self, node: str, meanwhile: Meanwhile) -> None:
        """Start a node's container with Compose. Raises NetworkError."""

    def needs_every_start(self, node: str) -> bool:
        """Return whether Compose must also perform the node's starts after the first."""

    def stop_hooks_s(self, node: str) -> float:
        """Return how long the node's ``pre_stop`` hooks may take; 0 if it has none."""

    def run_stop_hooks(self, node: str, meanwhile: Meanwhile) -> None:
        """Run a node's ``pre_stop`` hooks. Raises NetworkError."""

    def expect_exit(self, sidecar: Container) -> None:
        """Note that a sidecar's next exit is no failure."""


class ComposeDriver(DockerDriver):
    """Containers that Compose starts; see ``Driver`` for the contract."""

    def __init__(self, network: Network, *, folder: str, starter: Starter) -> None:
        super().__init__(network, folder=folder)
        self._starter = starter
        self._progress = threading.Condition()
        self._starts = 0
        """The number of starts in progress."""
        self._last_start = float("-inf")
        """The monotonic time at which the last start ended."""
        self._is_closing = False

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Attach to the containers, and serve the agent's requests (``start_due``) to start a node."""
        super().open(folder, run=run, lease_s=lease_s, on_event=partial(self._handle_agent_event, on_event))

    def finish_starts(self) -> None:
        """Wait until Compose has finished all node starts. Raises NetworkError after a timeout.

        Then wait until the last start is ``SETTLE_S`` old, so that a failure at start-up is seen.
        """
        with self._progress:
            if not self._progress.wait_for(lambda: not self._starts, COMMAND_TIMEOUT_S):
                raise NetworkError("Compose was still starting a node or running its hooks")
        self._sidecars.wait()
        time.sleep(max(0.0, self._last_start + SETTLE_S - time.monotonic()))

    def cancel_starts(self) -> None:
        """Stop Compose, and start nothing more: the agent's undo log restarts the nodes that are down."""
        with self._progress:
            self._is_closing = True
            self._progress.notify_all()
            self._progress.wait_for(lambda: not self._starts)

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for its agent, including which of its starts the runner performs."""
        starts = "all" if self._starter.needs_every_start(node.name) else "first"
        hooks_s = self._starter.stop_hooks_s(node.name)
        return {
            **super()._described(node),
            "runner_starts": starts,
            "runner_stops": hooks_s > 0,
            "stop_hooks_s": hooks_s,
        }

    def _on_sidecar_stop(self, sidecar: Container) -> None:
        self._starter.expect_exit(sidecar)
        self._last_start = time.monotonic()

    def _record_replacement(self, name: str, container_id: str) -> None:
        """Record a node's new container, and wake the starts that wait for it."""
        with self._progress:
            super()._record_replacement(name, container_id)
            self._progress.notify_all()

    def _handle_agent_event(
        self, forward: Callable[[Mapping[str, Any]], None], event: Mapping[str, Any]
    ) -> None:
        """Forward an agent's event, or begin a start. This runs in a link's thread, which must not block."""
        if event["event"] == "stop_due":
            threading.Thread(
                target=self._run_stop_hooks, args=(event["node"], event["pid"]), daemon=True
            ).start()
        if event["event"] != "start_due":
            forward(event)
            return
        with self._progress:
            if not self._is_closing:
                self._starts += 1
                threading.Thread(
                    target=self._serve_start_request, args=(event["node"],), name="start"
                ).start()

    def _run_stop_hooks(self, node: str, pid: int) -> None:
        """Run a node's hooks, and hand its stop back. A hook that ended with the node has not failed."""
        failure = ""
        try:
            self._starter.run_stop_hooks(node, self._raise_if_closing)
        except (NetworkError, OSError) as error:
            failure = str(error)
        with suppress(LinkError):  # the stop then ends at its timeout
            if (
                self.link.request("resume_stop", node=node, pid=pid)["running"]
                and failure
                and not self._is_closing
            ):
                self._starter.ledger.failed(stop_of(self._containers[node]), code=None, text=failure)

    def _serve_start_request(self, node: str) -> None:
        """Start a node for the agent, and emit ``driver_error`` if that fails."""
        try:
            self._start(node)
        except Exception as error:  # the agent would wait forever
            cause = error if isinstance(error, NetworkError | LinkError | OSError) else repr(error)
            if not self._is_closing:
                self._on_event({"event": "driver_error", "text": f"{node} could not be started: {cause}"})
        finally:
            with self._progress:
                self._starts -= 1
                self._last_start = time.monotonic()
                self._progress.notify_all()

    def _start(self, node: str) -> None:
        """Start a node, and record a failure of Compose unless a fault stopped the node in the meantime."""
        container = self._await_tracking(node)
        failure = ""
        try:
            self._starter.start(node, self._raise_if_closing)
        except NetworkError as error:
            self._raise_if_closing()
            failure = str(error)
        reply = self.link.request("start_ended", node=node, error=failure or None)
        if failure and not reply["interrupted"]:
            self._starter.ledger.failed(start_of(container), code=None, text=failure)

    def _await_tracking(self, node: str) -> Container:
        """Return a node's container once the agent tracks it, so that faults follow it from its start."""
        name = self._containers[node].name
        container = next(iter(self._engine.inspect([name])), None)
        if container is None:
            raise NetworkError(f"another process removed the container {name}")
        with self._progress:
            is_tracked = self._progress.wait_for(
                lambda: self._is_closing or self._containers[node].id == container.id, COMMAND_TIMEOUT_S
            )
        self._raise_if_closing()
        if not is_tracked:
            raise NetworkError(f"the agent did not find the new container {name}")
        return container

    def _raise_if_closing(self) -> None:
        if self._is_closing:
            raise NetworkError("the run has ended")
