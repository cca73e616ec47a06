"""Per-port partitions block the requested ports in both directions, and no other traffic."""

from __future__ import annotations

import select
import socket
from collections.abc import Iterator
from typing import Any

import pytest

from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import Lab
from tests.external_network import ExternalNetwork, differences

P2P, API = 7000, 7001


def cut(*directions: tuple[str, str], ports: list[Any]) -> dict[str, Any]:
    """A STATE in which packets from the one to the other are dropped at these ports."""
    names = list(dict.fromkeys(name for direction in directions for name in direction))
    pairs = [[names.index(a), names.index(b), ports] for a, b in directions]
    return {"port_cuts": {"blocks": [[name] for name in names], "cut": pairs}}


def declare(lab: Lab, **ports: dict[str, int]) -> None:
    lab.agent.ask("describe", nodes=[{**node(name), "ports": own} for name, own in ports.items()])


def arrives(lab: Lab, a: str, from_port: int, b: str, to_port: int) -> bool:
    """Whether a datagram of these two ports does."""
    with (
        lab.socket(a, socket.SOCK_DGRAM, from_port) as here,
        lab.socket(b, socket.SOCK_DGRAM, to_port) as there,
    ):
        here.sendto(b"x", (lab.addresses[b], to_port))
        return bool(select.select([there], [], [], 0.3)[0])


class Stream:
    """A connection from one node to a port of another."""

    def __init__(self, lab: Lab, a: str, b: str, port: int) -> None:
        with lab.socket(b, socket.SOCK_STREAM, port) as listening:
            listening.listen()
            self.near = lab.socket(a, socket.SOCK_STREAM)
            self.near.settimeout(5)
            self.near.connect((lab.addresses[b], port))
            self.far = listening.accept()[0]

    def passes(self, within_s: float = 0.4) -> bool:
        """Return whether a new or in-flight byte arrives."""
        self.near.send(b"x")
        came = bool(select.select([self.far], [], [], within_s)[0])
        return came and bool(self.far.recv(64))

    def close(self) -> None:
        self.near.close()
        self.far.close()


@pytest.mark.lab
def test_lab_port_cut_blocks_only_the_given_ports_and_direction(lab: Lab) -> None:
    declare(lab, n1={"p2p": 6999}, n2={"p2p": P2P})
    lab.agent.change(1, cut(("n1", "n2"), ports=["p2p"]))
    passing = {
        ("n1", 4000, "n2", P2P): False,  # a port of the receiver
        ("n1", 6999, "n2", 4000): False,  # a port of the sender
        ("n1", 4000, "n2", API): True,
        ("n1", P2P, "n2", 4000): True,  # it is not a valid port of n1
        ("n1", 4000, "n2", 6999): True,  # nor this one of n2
        ("n2", 4000, "n1", 6999): True,
        ("n2", P2P, "n1", 4000): True,
        ("n3", 4000, "n2", P2P): True,
        ("n1", 4000, "n3", P2P): True,
    }
    assert {direction: arrives(lab, *direction) for direction in passing} == passing
    assert lab.reach(lab.everything()) == lab.everything()
    lab.agent.change(2)
    assert all(arrives(lab, *direction) for direction in passing)


@pytest.mark.lab
def test_port_cut_stalls_an_established_connection_but_not_one_on_another_port(lab: Lab) -> None:
    gossip, api = Stream(lab, "n1", "n2", P2P), Stream(lab, "n1", "n2", API)
    assert gossip.passes()
    lab.agent.change(1, cut(("n1", "n2"), ("n2", "n1"), ports=[P2P]))
    assert not gossip.passes()
    assert api.passes()
    lab.agent.change(2)
    assert gossip.passes(5)
    gossip.close()
    api.close()


@pytest.mark.lab
def test_port_cuts_and_full_cuts_apply_together(lab: Lab) -> None:
    whole = {"cuts": {"blocks": [["n1"], ["n3"]], "cut": [[0, 1]]}}
    lab.agent.change(1, {**whole, **cut(("n1", "n2"), ports=[P2P])})
    assert lab.reach(lab.everything() - {("n1", "n3")}) == lab.everything() - {("n1", "n3")}
    assert not arrives(lab, "n1", 4000, "n2", P2P)
    lab.agent.change(2, whole)
    assert arrives(lab, "n1", 4000, "n2", P2P)


@pytest.mark.lab
def test_invalid_port_cuts_are_rejected_with_a_reason(lab: Lab) -> None:
    for ports, message in (
        (["p2p"], "none of n1, n2 has a port 'p2p'"),
        ([], "'ports' must be a list"),
        ([70000], "70000 is not a valid port"),
        ("p2p", "'ports' must be a list"),
    ):
        with pytest.raises(Refused, match=message):
            lab.agent.change(1, cut(("n1", "n2"), ports=ports))
    with pytest.raises(Refused, match="a node group that is not in 'blocks'"):
        lab.agent.change(1, {"port_cuts": {"blocks": [["n1"]], "cut": [[0, 1, [P2P]]]}})


@pytest.mark.lab
def test_invalid_port_is_rejected_when_the_node_is_created(agent: Agent) -> None:
    with pytest.raises(Refused, match="n1: 0 is not a valid port"):
        agent.ask("create", nodes=[{**node("n1"), "ports": {"p2p": 0}}])


# --- nodes that others started


@pytest.fixture(params=[False, True, "only"], ids=["ipv4", "both", "ipv6"])
def network(request: pytest.FixtureRequest) -> Iterator[ExternalNetwork]:
    with ExternalNetwork(3, ipv6=request.param) as external:
        yield external


@pytest.mark.root
def test_port_cut_between_attached_nodes_is_applied_and_fully_removed(network: ExternalNetwork) -> None:
    before = network.snapshot()
    with FoundAgent() as agent:
        agent.attach(network)
        agent.change(1, cut(("n1", "n2"), ("n2", "n1"), ports=["api"]))
        assert network.ask("n1", "n2", 0.4) is None
        assert network.ask("n2", "n1", 0.4) is None
        assert network.ask("n3", "n2")
        assert network.reach() == network.everything()
        assert network.reach(4000) == network.everything()
        agent.change(2, cut(("n1", "n2"), ports=[4000]))
        assert network.ask("n1", "n2")
        assert network.reach(4000) == network.everything() - {("n1", "n2")}
    assert differences(before, network.snapshot()) == []


@pytest.mark.root
def test_port_cut_in_a_shared_namespace_affects_only_the_target_node() -> None:
    with ExternalNetwork(3, shared=2) as mixed, FoundAgent() as agent:
        agent.attach(mixed)
        agent.change(1, cut(("n3", "n1"), ports=["api"]))
        assert mixed.ask("n3", "n1", 0.4) is None
        assert mixed.ask("n3", "n2")
        assert mixed.reach() == mixed.everything()


@pytest.mark.root
def test_port_cut_between_hosts_resolves_the_port_names_of_remote_nodes() -> None:
    with ExternalNetwork(2) as network, FoundAgent() as east, FoundAgent() as west:
        for agent, own, other in ((east, "n1", "n2"), (west, "n2", "n1")):
            agent.attach(network, own)
            remote = {
                "peers": {other: network.addresses[other]},
                "ports": {other: {"p2p": network.ports[other]}},
            }
            agent.ask("peers", **remote)
        # What n1 asks still arrives at n2: only the answers come from the port that is cut.
        assert network.ask("n1", "n2")
        east.change(1, cut(("n2", "n1"), ports=["p2p"]))
        assert network.ask("n1", "n2", 0.4) is None
        assert network.reach() == network.everything()
        with pytest.raises(Refused, match="none of n1, n2 has a port 'gossip'"):
            east.change(2, cut(("n1", "n2"), ports=["gossip"]))
