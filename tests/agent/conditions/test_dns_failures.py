"""DNS failures as seen by DNS clients, over UDP and TCP, IPv4 and IPv6."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from faults.agent.conditions.dns.reconciler import encode_name
from tests.agent.dns_server import NameServer, question, resolves
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import Lab, host_pid, wait_for
from tests.external_network import ExternalNetwork, differences
from tests.kernel_snapshot import difference, snapshot

pytestmark = [pytest.mark.lab, pytest.mark.root]

HOSTS = ["peers.example", "deep.down.below.test"]
STATE = {"dns": {"n1": HOSTS}}


def test_host_names_are_validated_and_encoded_in_dns_wire_format() -> None:
    assert encode_name("ab-9.Zz.")[0] == b"\4AB-9\2ZZ\0"
    assert encode_name("a")[1] == b"\xff\xdf\xff"
    assert encode_name("bücher.example")[0] == b"\x0dXN--BCHER-KVA\7EXAMPLE\0"
    for wrong in ("", ".", "a..b", "x" * 64, "a b", ".".join(["x" * 60] * 5)):
        with pytest.raises(ValueError, match="is not a valid host name"):
            encode_name(wrong)


@pytest.fixture
def server(lab: Lab) -> Iterator[str]:
    """Start a name server on n2 and return its address."""
    lab.agent.ask("renew", lease=60)
    with NameServer(lab.addresses["n2"], partial(lab.inside, "n2")):
        yield lab.addresses["n2"]


def spaces(lab: Lab) -> dict[str, str]:
    return {name: f"/proc/{pid}/ns/net" for name, pid in lab.host_pids.items()}


def test_blocked_domain_and_its_subdomains_fail_while_other_names_resolve(lab: Lab, server: str) -> None:
    before = snapshot(spaces(lab))
    can_resolve: Callable[..., bool] = partial(resolves, partial(lab.inside, "n1"), server)
    assert can_resolve("peers.example")
    assert lab.agent.change(1, STATE)["problems"] == []
    for tcp in (False, True):
        for host in (
            "peers.example",
            "PeErS.eXaMpLe",
            "a.peers.example",
            f"{'x' * 60}.b.peers.example",
            HOSTS[1],
        ):
            assert not can_resolve(host, tcp=tcp), host
        for host in (
            "example",
            "xpeers.example",
            "peers.example.org",
            "other.test",
            "below.test",
            "peersxexample",
        ):
            assert can_resolve(host, tcp=tcp), host
    assert resolves(partial(lab.inside, "n3"), server, "peers.example")
    assert lab.agent.change(2)["problems"] == []
    for tcp in (False, True):
        assert can_resolve("peers.example", tcp=tcp)
    assert difference(before, snapshot(spaces(lab))) == []


def test_subdomains_of_maximum_length_are_blocked(lab: Lab, server: str) -> None:
    lab.agent.change(1, {"dns": {"n1": ["t"]}})
    longest = ".".join(["x" * 62] * 3 + ["y" * 62, "t"])
    assert len(question(longest)) == 12 + 255 + 4
    for host in (longest, "a.t", "t"):
        for tcp in (False, True):
            assert not resolves(partial(lab.inside, "n1"), server, host, tcp=tcp), host


def test_dns_fault_applies_to_a_resolver_on_the_nodes_loopback(lab: Lab) -> None:
    inside: Callable[[Callable[[], Any]], Any] = partial(lab.inside, "n1")
    lab.agent.ask("renew", lease=60)
    with NameServer("127.0.0.1", inside):
        assert resolves(inside, "127.0.0.1", "peers.example")
        lab.agent.change(1, STATE)
        assert not resolves(inside, "127.0.0.1", "peers.example")
        assert resolves(inside, "127.0.0.1", "other.test")


def test_dns_response_is_not_dropped_if_the_blocked_name_appears_only_as_an_alias(lab: Lab) -> None:
    lab.agent.ask("renew", lease=60)
    alias = question("peers.example")[12:-4]
    with NameServer(lab.addresses["n2"], partial(lab.inside, "n2"), alias=alias):
        lab.agent.change(1, STATE)
        can_resolve = partial(resolves, partial(lab.inside, "n1"), lab.addresses["n2"])
        assert can_resolve("a.test")
        assert not can_resolve("peers.example")


def test_dns_fault_expires_with_the_lease_even_if_the_agent_is_stopped(lab: Lab, server: str) -> None:
    pid = host_pid(lab.agent, lab.agent.ask("hello")["pid"])
    lab.agent.ask("renew", lease=1)
    lab.agent.change(1, STATE)
    os.kill(pid, signal.SIGSTOP)
    try:
        can_resolve = partial(resolves, partial(lab.inside, "n1"), server, "peers.example", within=0.2)
        assert not can_resolve()
        assert wait_for(can_resolve, 5)
    finally:
        os.kill(pid, signal.SIGCONT)


def test_externally_deleted_dns_table_is_reported_and_not_repaired(lab: Lab, server: str) -> None:
    lab.agent.change(1, STATE)
    pid = lab.host_pids["n1"]
    nft = ["nsenter", f"--net=/proc/{pid}/ns/net", "nft"]
    subprocess.run([*nft, "delete", "table", "inet", "seatrial_dns"], check=True)
    lapsed = lab.agent.event("lapsed", what="dns", node="n1")
    assert "seatrial_dns is gone" in lapsed["detail"]
    lab.agent.listen(0.4)
    assert resolves(partial(lab.inside, "n1"), server, "peers.example")
    lab.agent.change(2, {"dns": {"n1": ["other.test"]}})
    assert not resolves(partial(lab.inside, "n1"), server, "other.test")
    assert lab.agent.change(3)["problems"] == []


def test_invalid_host_name_and_unknown_node_are_rejected(lab: Lab) -> None:
    with pytest.raises(Refused, match="is not a valid host name"):
        lab.agent.change(1, {"dns": {"n1": ["a..b"]}})
    with pytest.raises(Refused, match="no node 'n9'"):
        lab.agent.change(1, {"dns": {"n9": ["a"]}})


@pytest.fixture
def attached() -> Iterator[tuple[ExternalNetwork, FoundAgent]]:
    with ExternalNetwork(2, ipv6=True) as network:
        agent = FoundAgent()
        try:
            agent.attach(network)
            yield network, agent
        finally:
            agent.close()


def test_dns_fault_applies_to_attached_nodes_over_ipv4_and_ipv6(
    attached: tuple[ExternalNetwork, FoundAgent],
) -> None:
    network, agent = attached
    before = network.snapshot()
    for address in network.addresses["n2"]:
        with NameServer(address, partial(network.inside, "n2")):
            can_resolve = partial(resolves, partial(network.inside, "n1"), address)
            assert can_resolve("peers.example", within=2)
            assert agent.change(agent_generation(), STATE)["problems"] == []
            assert not can_resolve("peers.example")
            assert not can_resolve("peers.example", tcp=True)
            assert can_resolve("other.test")
            assert agent.change(agent_generation())["problems"] == []
            assert can_resolve("peers.example")
    assert differences(before, network.snapshot()) == []


_generations = iter(range(1, 1000))


def agent_generation() -> int:
    return next(_generations)


def test_dns_fault_is_reapplied_when_a_nodes_namespace_is_replaced(
    attached: tuple[ExternalNetwork, FoundAgent],
) -> None:
    network, agent = attached
    agent.change(1, STATE)
    network.replace_namespace("n1")
    with NameServer(network.addresses["n2"][0], partial(network.inside, "n2")):
        can_resolve = partial(resolves, partial(network.inside, "n1"), network.addresses["n2"][0])
        assert wait_for(lambda: not can_resolve("peers.example", within=0.2), 5)
        assert can_resolve("other.test")
        assert agent.change(2)["problems"] == []
        assert can_resolve("peers.example")


def test_killed_agent_leaves_no_nftables_table(attached: tuple[ExternalNetwork, FoundAgent]) -> None:
    network, agent = attached
    before = network.snapshot()
    agent.change(1, STATE)
    assert differences(before, network.snapshot())
    os.kill(agent.pid, signal.SIGKILL)
    assert wait_for(lambda: not differences(before, network.snapshot()), 10)
    assert agent.heal()["left"] == []


def test_foreign_nftables_table_is_reported_and_left_unchanged(
    attached: tuple[ExternalNetwork, FoundAgent],
) -> None:
    network, agent = attached
    nft = ["ip", "netns", "exec", network.netns["n1"], "nft"]
    subprocess.run([*nft, "add", "table", "inet", "seatrial_dns"], check=True)
    before = network.snapshot()
    began = agent.change(1, STATE)
    assert "already has an nftables table seatrial_dns (unknown owner)" in began["problems"][0]
    agent.change(2)
    assert differences(before, network.snapshot()) == []


def test_dns_fault_is_refused_for_nodes_that_share_a_namespace() -> None:
    with ExternalNetwork(2, shared=True) as network:
        agent = FoundAgent()
        try:
            agent.attach(network)
            with pytest.raises(Refused, match="its network namespace is shared"):
                agent.change(1, STATE)
        finally:
            agent.close()
    assert not Path("/run/netns", network.netns["n1"]).exists()
