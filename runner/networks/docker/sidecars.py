"""Moves sidecars into their node's new network namespace: Docker leaves them in the old one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.docker.engine import Container, DockerEngine


class Sidecars:
    """Restarts the ``others`` that share a node's network namespace, after each restart of that node.

    ``stopping`` is called with a sidecar before it is restarted.
    """

    def __init__(
        self,
        engine: DockerEngine,
        nodes: Mapping[str, Container],
        others: Iterable[Container],
        stopping: Callable[[Container], None],
    ) -> None:
        self._engine, self._stopping = engine, stopping
        self._worker = ThreadPoolExecutor(1, thread_name_prefix="sidecars")
        sharing = [container for container in others if container.shares]
        self._members: dict[str, list[str]] = {}
        """Node → the names of its container and of its sidecars. Names outlast a replacement."""
        for node, container in nodes.items():
            members = [container]
            for member in members:  # the list grows: a sidecar may join another sidecar
                owner = (f"container:{member.id}", f"container:{member.name}")
                members += [other for other in sharing if other.shares in owner]
            if len(members) > 1:
                self._members[node] = [member.name for member in members]

    def record(self, event: Mapping[str, Any]) -> None:
        """React to an agent's event, without blocking."""
        if event["event"] == "started" and event["node"] in self._members:
            with suppress(RuntimeError):  # the run has ended
                self._worker.submit(self._follow, self._members[event["node"]])

    def wait(self) -> None:
        """Wait for the pending restarts."""
        self._worker.submit(bool).result()

    def close(self) -> None:
        """Finish the pending restarts."""
        self._worker.shutdown()

    def _follow(self, names: list[str]) -> None:
        with suppress(NetworkError):  # a fault has stopped the node again, so another start follows
            containers = self._engine.inspect(names)
            node = next((container for container in containers if container.name == names[0]), None)
            for sidecar in containers:
                if node and node.state == sidecar.state == "running" and sidecar.started_ns < node.started_ns:
                    self._stopping(sidecar)
                    self._engine.run("restart", "-t", "0", sidecar.id)
