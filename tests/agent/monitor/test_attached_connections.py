"""The monitor process detects connections between existing nodes, however they communicate."""

import os
import subprocess
import sys
import time

import pytest

from tests.agent.host_agent_client import FoundAgent
from tests.agent.test_tcp_resets import Streams
from tests.external_network import ExternalNetwork

pytestmark = [pytest.mark.root, pytest.mark.skipif(os.geteuid() != 0, reason="needs root")]


@pytest.fixture
def agent():
    started = FoundAgent()
    yield started
    started.close()


PEER = """
import socket, sys, threading, time
me, other = sys.argv[1:]
server = socket.create_server((me, 7077), family=socket.AF_INET6 if ":" in me else socket.AF_INET)
if other:
    kept = None
    while not kept:
        try:
            kept = socket.create_connection((other, 7077), 5)
        except OSError:
            time.sleep(0.1)
    while True:
        kept.sendall(b"x")
        time.sleep(0.05)
kept, _ = server.accept()
while kept.recv(99):
    pass
"""


class Peers:
    """Two programs that bind no source address; the second stays connected to the first.

    ``places`` has the namespace and address of each.
    """

    def __init__(self, folder, *locations):
        self.nodes, self._running = [], []
        for i, (netns, address) in enumerate(locations, 1):
            other = locations[0][1] if i == 2 else ""
            argv = ["ip", "netns", "exec", netns, sys.executable, "-c", PEER, address, other]
            self._running.append(subprocess.Popen(argv))
            pidfile = folder / f"p{i}.pid"
            pidfile.write_text(str(self._running[-1].pid))  # 'ip' becomes the program
            find = {"find": {"pidfile": str(pidfile)}, "addresses": [address], "ports": {"p2p": 7077}}
            self.nodes.append({"name": f"p{i}", **find})
        time.sleep(0.5)

    def close(self):
        for one in self._running:
            one.kill()
            one.wait()


@pytest.mark.parametrize("apart", [False, True], ids=["one namespace", "one on the host's side"])
def test_connections_are_attributed_to_nodes_by_owning_process(agent, tmp_path, apart):
    """Within a namespace a client may use its peer's address as the source, which bypasses address-based
    cuts.
    """
    with ExternalNetwork(3, shared=2) as network:
        a, b, c = (network.addresses[n][0] for n in network.names)
        shared = network.netns["n1"]
        peers = Peers(tmp_path, (network.netns["n3"], c) if apart else (shared, a), (shared, b))
        try:
            if apart:  # a namespace counts as shared only if it contains another node
                agent.attach(network, "n1")
            agent.ask("attach", nodes=peers.nodes)
            until(lambda: edges(agent) == [["p1", "p2"]])
            of = {"blocks": [["p1"], ["p2"]], "cut": [[0, 1], [1, 0]]}
            agent.change(1, {"cuts": of})
            time.sleep(0.5)
            seen = [
                agent.ask("streams", monitor=True, of=of)["streams"] for _ in range(2) if not time.sleep(0.3)
            ]
            sent = [max(acked for *_, acked in streams) for streams in seen]
            assert len(seen[0]) == 2
            assert sent[1] > sent[0]
        finally:
            peers.close()


def until(so):
    end = time.monotonic() + 10
    while not so():
        assert time.monotonic() < end
        time.sleep(0.1)


def edges(agent):
    return [e[:2] for e in agent.ask("sockets", monitor=True)["edges"]]


@pytest.mark.parametrize("declared", [False, True])
def test_ipv6_connections_are_detected_even_on_undeclared_addresses(agent, declared):
    with ExternalNetwork(2, ipv6=True) as network:
        for name in network.names:
            given = {"addresses": network.addresses[name][:1]} if declared else {}
            agent.attach(network, name, **given)
        assert edges(agent) == []
        streams = Streams(network.inside)
        try:
            streams.between("n1", "n2", network.addresses["n2"][1])
            assert edges(agent) == [["n1", "n2"]]
        finally:
            streams.close()


def test_connections_on_an_address_added_after_attach_are_detected(agent):
    with ExternalNetwork(2) as network:
        agent.attach(network)
        for i, name in enumerate(network.names, 1):
            arguments = ["addr", "add", f"10.87.0.{i}/24", "dev", "eth0"]
            subprocess.run(["ip", "-n", network.netns[name], *arguments], check=True)
        streams = Streams(network.inside)
        try:
            streams.between("n1", "n2", "10.87.0.2")
            until(lambda: edges(agent) == [["n1", "n2"]])
        finally:
            streams.close()
