"""Benchmark of the delay and API requests needed to partition 50 pods on two hosts of a real cluster.

The baseline applies the same partition with one exec per pod, sixteen at a time. Each pod receives 100
datagrams per second from a pod on the other host. The delay runs from the scheduled time to the send time of
the first lost datagram.

Usage: bench_cluster.py [COUNT]. Needs root and the test cluster (tests/cluster). Target: 0.5 s.
"""

from __future__ import annotations

import os
import socket
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import yaml

from runner.devnet.image import NAME
from runner.networks.description import Group, Network
from runner.networks.kubernetes.discovery import ALLOW
from runner.networks.kubernetes.driver import KubernetesDriver
from runner.networks.kubernetes.exec_stream import ExecStream
from tests.cluster.client import Cluster
from tests.cluster.fixture import found
from tests.conformance.driver_session import Session
from tests.external_network import inside

CUTS = 7
AHEAD_S = 1.0
TIMEOUT_S = 900.0
EVERY_S = 0.01
ROUNDS = 10
CLOCKS_S = 0.1
"""Hosts' clocks are compared through streams, which a busy machine slows down: so early it may begin."""
PORT = 5
"""A port with no listener."""

BLACKHOLE = """
import fcntl, socket, struct
put = lambda text: struct.pack("HH4s8x", socket.AF_INET, 0, socket.inet_aton(text))
where = put({net!r}) + put("0.0.0.0") + put("255.255.255.0")
fcntl.ioctl(socket.socket(), 0x890B, struct.pack("L48sHhLPhPLLH", 0, where, 0x201, *[0] * 8))
"""
"""Has a pod refuse to send to a net (SIOCADDRT, RTF_REJECT): the least that a command in it can do."""


def workload(count: int) -> dict[str, Any]:
    """Create sleeping pods, half on each host. They may change their own routes, for the baseline."""
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "v"}},
    }
    container = {
        "name": "v",
        "image": NAME,
        "command": ["python3", "-ISc", "import signal; signal.pause()"],
        "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
    }
    pod = {
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "topologySpreadConstraints": [spread],
        "containers": [container],
    }
    spec = {
        "serviceName": "v",
        "replicas": count,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"app": "v"}},
        "template": {"metadata": {"labels": {"app": "v"}}, "spec": pod},
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "v"}, "spec": spec}


def spaces(uids: Mapping[str, str]) -> dict[str, str]:
    """Node → the path of its network namespace, from the UIDs of the pods."""
    out = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text() == "pause\n":
                groups = Path(f"/proc/{pid}/cgroup").read_text().replace("_", "-")
                out |= {name: f"/proc/{pid}/ns/net" for name, uid in uids.items() if uid in groups}
    return out


class Talk:
    """Each pod sends continuously to its partner on the other host. Arrivals are analysed afterwards."""

    def __init__(self, pods: list[Any]) -> None:
        hosts = sorted({p.spec.node_name for p in pods})
        halves = [[p for p in pods if p.spec.node_name == host] for host in hosts]
        assert len(halves) == 2
        assert len(halves[0]) == len(halves[1]), "the pods are not spread evenly"
        self.halves = [tuple(p.metadata.name for p in half) for half in halves]
        self.nets = [f"{half[0].status.pod_ip.rpartition('.')[0]}.0" for half in halves]
        pairs = [(a, b) for pair in zip(*halves, strict=True) for a, b in (pair, pair[::-1])]
        self._partner = {a.metadata.name: b.status.pod_ip for a, b in pairs}
        self._sender = {b.metadata.name: a.metadata.name for a, b in pairs}
        found = spaces({p.metadata.name: p.metadata.uid for p in pods})
        self._socks = {
            name: inside(found[name], lambda: socket.socket(type=socket.SOCK_DGRAM)) for name in self._partner
        }
        for sock in self._socks.values():
            sock.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)  # SO_RCVBUFFORCE: the socket is read only later
            sock.setblocking(False)
            sock.bind(("0.0.0.0", PORT))
        self._sent: dict[str, list[float]] = {}

    @contextmanager
    def going_on(self) -> Iterator[None]:
        """Send from before this begins until all has been tried some times after it."""
        self._sent = {name: [] for name in self._socks}
        done = threading.Event()

        def send() -> None:
            while not done.wait(EVERY_S):
                for name, sock in self._socks.items():
                    self._sent[name].append(time.monotonic())
                    with suppress(OSError):
                        number = len(self._sent[name]).to_bytes(4, "big")
                        sock.sendto(number, (self._partner[name], PORT))

        thread = threading.Thread(target=send)
        thread.start()
        try:
            self._more()
            yield
            self._more()
        finally:
            done.set()
            thread.join()

    def _more(self) -> None:
        last = list(self._sent.values())[-1]
        enough = len(last) + ROUNDS
        while len(last) < enough:
            time.sleep(EVERY_S)

    def missed(self, since: float) -> dict[str, float]:
        """Return, for each pod, the seconds from a given time to the sending of its first lost datagram."""
        out = {}
        for name, sock in self._socks.items():
            received = set()
            with suppress(BlockingIOError):
                while True:
                    received.add(int.from_bytes(sock.recv(64), "big"))
            sent = self._sent[self._sender[name]]
            lost = [at for i, at in enumerate(sent, 1) if i not in received]
            assert lost, f"{name} was never cut"
            assert lost[0] > since - CLOCKS_S, f"{name} missed one {since - lost[0]:.3f} s before the cut"
            out[name] = lost[0] - since
        return out


class Ground:
    """The part of a bench that a session needs."""

    def __init__(self, network: Network) -> None:
        self._network = network

    def driver(self) -> KubernetesDriver:
        return KubernetesDriver(self._network, folder="/")

    def opened(self, driver: KubernetesDriver) -> None:
        """Nothing is to be noted."""


def scheduled(session: Session, talk: Talk) -> list[float]:
    """Partition the halves repeatedly through the agents; return each activation time at the last pod."""
    one, other = talk.halves
    parted = session.healthy.with_cut(one, other).with_cut(other, one)
    took = []
    for _ in range(CUTS):
        with talk.going_on():
            began = session.change(parted, ahead_s=AHEAD_S)
        took.append(max(talk.missed(began["wanted"]).values()))
        session.change(session.healthy)
    return took


def by_exec(session: Session, talk: Talk, namespace: str) -> float:
    """The same by a command in each pod."""
    api = session.driver._cluster
    pairs = [(name, talk.nets[1 - i]) for i, half in enumerate(talk.halves) for name in half]

    def cut(name: str, net: str) -> None:
        stream = ExecStream(api.execute(namespace, name, ["python3", "-ISc", BLACKHOLE.format(net=net)]))
        os.close(stream.write_fd)
        with open(stream.read_fd, "rb") as file:
            file.read()
        assert stream.wait(60)
        assert stream.status == {"metadata": {}, "status": "Success"}, (stream.status, stream.stderr_tail)

    with talk.going_on():
        since = time.monotonic()
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(cut, *zip(*pairs, strict=True)))
    return max(talk.missed(since).values())


def main(count: int) -> None:
    with ExitStack() as stack:
        cluster: Cluster = stack.enter_context(found())
        os.environ["KUBECONFIG"] = str(cluster.kubeconfig)
        namespace = stack.enter_context(cluster.namespace("bench", {ALLOW: "true"}))
        cluster.apply(yaml.safe_dump(workload(count)), namespace)
        talk = Talk(cluster.ready(namespace, count, within_s=TIMEOUT_S))
        group = Group("nodes", tuple(f"v-{i}" for i in range(count)), find={"statefulset": "v"})
        agent = {"image": NAME, "namespace": namespace}
        settings = {"context": cluster.context, "namespace": namespace, "agent": agent}
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        session = Session(Ground(Network("kubernetes", (group,), place=settings)), Path(folder), lease_s=45)
        stack.callback(session.close)
        session.start()
        api = session.driver._cluster
        print(f"{count} pods on two hosts, load {os.getloadavg()[0]:.0f} on {os.cpu_count()} cores")
        requests_before, began = api.requests, time.monotonic()
        took = scheduled(session, talk)
        requests, lasted = api.requests - requests_before, time.monotonic() - began
        seatrial_result = statistics.median(took)
        print(
            f"cut at all of them {seatrial_result * 1000:.0f} ms after its moment (worst of {CUTS}: "
            f"{max(took) * 1000:.0f}); {requests} API requests in {lasted:.0f} s, {CUTS} cuts and heals"
        )
        baseline = by_exec(session, talk, namespace)
        print(
            f"  by one exec a pod: {baseline * 1000:.0f} ms, {count} requests; ratio "
            f"{seatrial_result / baseline:.3f}"
        )


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 50)
