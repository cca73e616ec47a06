"""Conformance bench for the ``kubernetes`` driver: pods of a local cluster, observed through /proc."""

from __future__ import annotations

import fcntl
import functools
import os
import re
import time
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from runner.devnet.image import NAME as NODE
from runner.networks.base import Driver
from runner.networks.description import Group, Network
from runner.networks.kubernetes.discovery import ALLOW
from runner.networks.kubernetes.driver import KubernetesDriver
from tests import kernel_snapshot
from tests.cluster import lifecycle
from tests.conformance import node_program
from tests.conformance.bench import KEPT
from tests.conformance.cuttable_pipes import Cuttable, Pipes
from tests.conformance.packet_probes import Spot, clock_error, reach, state_of
from tests.conformance.tcp_probes import PORTS, Streams

PORT = 7000
COUNT = 4
WITHIN_S = 120.0
_POD = re.compile(r"pod([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})")


@dataclass(frozen=True)
class Sandbox:
    """The process that holds a pod's namespaces, with its host PID."""

    uid: str
    pid: int
    address: str

    @property
    def namespace(self) -> str:
        """Its network namespace."""
        return f"/proc/{self.pid}/ns/net"


def _processes() -> Iterator[tuple[int, str]]:
    """Return all pod processes, with their pod UIDs."""
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(OSError):
            if found := _POD.search(Path(f"/proc/{pid}/cgroup").read_text()):
                yield pid, found[1].replace("_", "-")


def _name(pid: int) -> str:
    with suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text().strip()
    return ""


@dataclass(frozen=True)
class Pods:
    """The pods' locations, shared by all tests of a process. ``cluster`` comes from tests.cluster."""

    cluster: Any
    context: str
    namespace: str
    agents: str
    own: bool = False
    """Whether the cluster's nodes may lose their power in other tests."""
    _known: dict[str, Sandbox] = field(default_factory=dict)

    def sandboxes(self) -> dict[str, Sandbox]:
        """Return node → sandbox. For speed, the sandboxes are rediscovered only when one has exited."""
        until = time.monotonic() + WITHIN_S
        while len(self._known) < COUNT or not all(os.path.exists(s.namespace) for s in self._known.values()):
            assert time.monotonic() < until, f"not all pods have a sandbox: {self._known}"
            pods = self.cluster.pods(self.namespace)
            pids = {uid: pid for pid, uid in _processes() if _name(pid) == "pause"}
            self._known.clear()
            for one in (p for p in pods if p.metadata.uid in pids and p.status.pod_ip):
                uid = one.metadata.uid
                self._known[one.metadata.name] = Sandbox(uid, pids[uid], one.status.pod_ip)
        return dict(self._known)

    def uids(self) -> dict[str, str]:
        """Node → the UID of its pod now."""
        return {p.metadata.name: p.metadata.uid for p in self.cluster.pods(self.namespace)}

    def addresses(self) -> dict[str, str]:
        """Node → its address now."""
        return {p.metadata.name: p.status.pod_ip for p in self.cluster.pods(self.namespace)}


@functools.cache
def _made() -> Pods:
    from tests.cluster.fixture import found

    cluster = KEPT.enter_context(found())
    os.environ["KUBECONFIG"] = str(cluster.kubeconfig)
    namespace = KEPT.enter_context(cluster.namespace("bench", {ALLOW: "true"}))
    agents = KEPT.enter_context(cluster.namespace("bench-agents"))
    cluster.apply(_workload(), namespace)
    cluster.ready(namespace, COUNT)
    return Pods(cluster, cluster.context, namespace, agents, cluster.own)


def _workload() -> str:
    import yaml

    command = ["python3", "-c", Path(node_program.__file__).read_text(), "conformance", str(PORT)]
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "n"}},
    }
    pod = {
        "terminationGracePeriodSeconds": 0,
        "topologySpreadConstraints": [spread],
        "containers": [{"name": "n", "image": NODE, "command": command}],
    }
    about = {"labels": {"app": "n"}}
    spec = {
        "serviceName": "n",
        "replicas": COUNT,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"app": "n"}},
        "template": {"metadata": about, "spec": pod},
    }
    manifest = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "n"}, "spec": spec}
    return yaml.safe_dump(manifest)


class KubernetesBench(Pipes):
    """Four pods of a StatefulSet on two hosts."""

    can = ("pause", "kill", "clock", "ports", "daemon", "held")

    def __init__(self, pods: Pods | None = None) -> None:
        super().__init__()
        if os.geteuid():
            pytest.skip("inspecting pods from outside requires root")
        self.pods = pods or _made()
        self._calm = lifecycle.locked(lifecycle.CALM, fcntl.LOCK_SH) if self.pods.own else nullcontext()
        self._calm.__enter__()
        self.names = tuple(f"n-{i}" for i in range(COUNT))
        group = Group("nodes", self.names, find={"statefulset": "n"}, ports={"http": PORT, **PORTS})
        agent = {"image": NODE, "namespace": self.pods.agents}
        settings = {"context": self.pods.context, "namespace": self.pods.namespace, "agent": agent}
        self._network = Network("kubernetes", (group,), place=settings)

    def driver(self) -> Driver:
        """A new driver, whose pipes can be cut."""
        return _Attached(self, self._network)

    def opened(self, driver: Driver) -> None:
        """Pods are where they were; it takes a while to find out where."""
        if self.pods.cluster:
            self.pods.sandboxes()

    def reach(self) -> set[tuple[str, str]]:
        """Measure reachability with datagrams."""
        return reach(self._spots())

    def streams(self, port: str) -> Streams:
        """Made by us."""
        return Streams(self._spots(), PORTS[port])

    def _spots(self) -> dict[str, Spot]:
        return {n: Spot(one.namespace, one.address) for n, one in self.pods.sandboxes().items()}

    def state(self, node: str) -> Any:
        """Read the process state from /proc."""
        one = self.pods.sandboxes()[node]
        return state_of([pid for pid, uid in _processes() if uid == one.uid and pid != one.pid])

    def clock_error(self, node: str) -> float:
        """Query the node's program for its clock offset."""
        return clock_error(self.pods.sandboxes()[node].namespace, PORT)

    def footprint(self) -> Any:
        """Rules, qdiscs, links, addresses and processes of every pod."""
        seen = kernel_snapshot.snapshot({n: one.namespace for n, one in self.pods.sandboxes().items()})
        return seen.namespaces, seen.processes

    def close(self) -> None:
        """The pods are for the next test too."""
        self._calm.__exit__(None, None, None)


class _Attached(Cuttable, KubernetesDriver):
    """The driver itself."""
