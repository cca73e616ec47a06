"""Conformance bench for the ``docker`` driver: containers of a real engine, with Compose-style names."""

from __future__ import annotations

import os
from functools import cache
from pathlib import Path
from typing import Any

from runner.networks.base import Driver
from runner.networks.description import Group, Network
from runner.networks.docker.driver import DockerDriver
from tests.conformance import node_program
from tests.conformance.bench import KEPT
from tests.conformance.cuttable_pipes import Cuttable, Pipes
from tests.conformance.packet_probes import Spot, clock_error, reach, state_of
from tests.conformance.tcp_probes import PORTS, Streams
from tests.dockerd import IMAGE, engine
from tests.external_network import of_process
from tests.kernel_snapshot import snapshot

NAMES = ("node-1", "node-2", "node-3", "node-4")
PORT = 7000


@cache
def project() -> str:
    """Return the containers that all tests of this process share, since creating them takes seconds."""
    docker, name = engine().docker, f"bench{os.getpid()}"
    KEPT.callback(docker, "network", "rm", name)
    docker("network", "create", name)
    for node in NAMES:
        KEPT.callback(docker, "rm", "--force", f"{name}-{node}")
        start(name, node)
    return name


def start(name: str, node: str) -> None:
    """Create and start a node's container in the named project."""
    labels = [f"com.docker.compose.{key}" for key in (f"project={name}", "service=node")]
    about = ["--name", f"{name}-{node}", "--network", name, *(f"--label={label}" for label in labels)]
    code = f"--volume={Path(node_program.__file__)}:/program.py:ro"
    program = ["python3", "/program.py", node, str(PORT)]
    engine().docker("run", "--detach", *about, code, "--volume=/data", IMAGE, *program)


class DockerBench(Pipes):
    """Four containers, found by their service."""

    can = ("pause", "kill", "clock", "ports", "daemon", "held")
    names = NAMES

    def __init__(self) -> None:
        super().__init__()
        self._project, self._engine = project(), engine()
        settings = {"project": self._project, "engine": self._engine.host}
        group = Group("nodes", NAMES, find={"service": "node"}, ports={"http": PORT, **PORTS})
        self._network = Network("docker", (group,), place=settings)

    def driver(self) -> Driver:
        """A new docker driver, whose pipes can be cut."""
        return _Attached(self, self._network)

    def opened(self, driver: Driver) -> None:
        """Do nothing: the containers' locations are queried on each use."""

    def _spots(self) -> dict[str, Spot]:
        return self._engine.spots({n: f"{self._project}-{n}" for n in NAMES})

    def reach(self) -> set[tuple[str, str]]:
        """Measure reachability with datagrams."""
        return reach(self._spots())

    def streams(self, port: str) -> Streams:
        """Made by us."""
        return Streams(self._spots(), PORTS[port])

    def _pids(self, node: str) -> list[int]:
        """The container's first process, while there is one."""
        pid = int(self._spots()[node].namespace.split("/")[2])
        return [pid] if pid else []

    def state(self, node: str) -> Any:
        """Read the process state from /proc."""
        return state_of(self._pids(node))

    def clock_error(self, node: str) -> float:
        """Query the node's program for its clock offset."""
        return clock_error(self._spots()[node].namespace, PORT)

    def footprint(self) -> Any:
        """Return the kernel state of the containers' namespaces and processes."""
        seen = snapshot({n: spot.namespace for n, spot in self._spots().items()}, marked=self._project)
        return seen, [of_process(pid) for n in NAMES for pid in self._pids(n)]

    def close(self) -> None:
        """The containers are kept for the next test."""


class _Attached(Cuttable, DockerDriver):
    """The driver itself."""
