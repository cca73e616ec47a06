"""Local nodes reach each other, and only through the agent's routing namespace."""

from __future__ import annotations

import socket

import pytest

from faults.agent.lab_network import address
from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import Lab, answers

pytestmark = pytest.mark.lab


def test_node_addresses_never_end_in_0_or_255() -> None:
    assert [address(i) for i in (1, 2, 254, 255, 508, 509)] == [
        "10.77.0.1",
        "10.77.0.2",
        "10.77.0.254",
        "10.77.1.1",
        "10.77.1.254",
        "10.77.2.1",
    ]
    every = {address(i) for i in range(1, 65025)}
    assert len(every) == 65024
    assert not [a for a in every if a.endswith((".0", ".255"))]
    for beyond in (0, 65025):
        with pytest.raises(ValueError, match="65024"):
            address(beyond)


def test_all_nodes_reach_each_other(anyones: Agent) -> None:
    lab = Lab(anyones, 5)
    assert lab.reach(lab.everything()) == lab.everything()
    lab.close()


def test_node_has_only_eth0_and_loopback_and_no_ipv6(lab: Lab) -> None:
    assert lab.inside("n1", socket.if_nameindex) == [(1, "lo"), (2, "eth0")]

    def loopback() -> bool:
        with socket.create_server(("127.0.0.1", 0)) as server:
            socket.create_connection(server.getsockname(), 1).close()
        return True

    def sixth() -> None:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as one:
            one.bind(("::1", 0))

    assert lab.inside("n1", loopback)
    with pytest.raises(OSError, match="assign"):
        lab.inside("n1", sixth)


def test_nodes_can_be_added_to_a_running_lab(agent: Agent) -> None:
    assert agent.ask("create", nodes=[node("a")]) == {"addresses": {"a": "10.77.0.1"}}
    assert agent.ask("create", nodes=[node("b")]) == {"addresses": {"b": "10.77.0.2"}}
    agent.ask("start", nodes=["a", "b"])
    assert answers(agent, "b", "10.77.0.1")


def test_hundreds_of_nodes_created_in_one_request_reach_each_other(agent: Agent) -> None:
    """The nodes exceed one netlink message, one batch and one /24."""
    reply = agent.ask("create", nodes=[node(f"n{i}") for i in range(1, 421)])["addresses"]
    assert reply["n420"] == address(420)
    for one in ("n1", "n255", "n420"):
        for other in ("n1", "n255", "n420"):
            assert answers(agent, one, reply[other]), (one, other)


@pytest.mark.parametrize(
    ("nodes", "message"),
    [
        ([node("a"), node("a")], "two nodes named 'a'"),
        ([node("@switch")], "not a valid node name"),
        ([node("a", restarts="often")], "'never' or 'always'"),
        ([{"run": ["x"]}], "'name' is missing"),
    ],
)
def test_invalid_create_request_is_rejected_with_a_reason(agent: Agent, nodes: list, message: str) -> None:
    with pytest.raises(Refused, match=message) as refused:
        agent.ask("create", nodes=nodes)
    assert refused.value.kind == "refused"
    assert agent.ask("members") == {}


def test_capabilities_are_probed_only_once(agent: Agent) -> None:
    """``hello`` is sent constantly to compare clocks, so it must not start a process."""
    agent.ask("hello")
    agent.ask("create", nodes=[node(name, "sleep", "100") for name in "abc"])
    pids = [agent.ask("start", nodes=[name])["pids"][name] for name in "ab"]
    for _ in range(5):
        agent.ask("hello")
    pids.append(agent.ask("start", nodes=["c"])["pids"]["c"])
    assert pids[2] - pids[1] == pids[1] - pids[0]
