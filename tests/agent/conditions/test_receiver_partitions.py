"""Partitions enforced in existing nodes' namespaces: which packets pass, and clean-up."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

from faults.agent.conditions.cuts.receiver_tables import ssh_connection
from faults.agent.kernel import nft
from tests.agent.host_agent_client import FoundAgent, halves
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import cuts, wait_for
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.root, pytest.mark.full]

FAMILY = nft.NFPROTO_INET
BEATS = 9
"""The port of heartbeats, which is cut with a node's declared ports."""


@pytest.fixture(params=[False, True, "only"], ids=["ipv4", "both", "ipv6"])
def network(request: pytest.FixtureRequest) -> Iterator[ExternalNetwork]:
    with ExternalNetwork(4, ipv6=request.param) as external:
        yield external


@pytest.fixture
def ipv4_network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(4) as external:
        yield external


@pytest.fixture
def agent() -> Iterator[FoundAgent]:
    with FoundAgent() as started:
        yield started


def across(network: ExternalNetwork) -> set[tuple[str, str]]:
    left, right = network.names[:2], network.names[2:]
    return {(a, b) for x, y in ((left, right), (right, left)) for a in x for b in y}


def nft_inside(network: ExternalNetwork, name: str, *commands: bytes) -> None:
    """Our own hands in a node's namespace, behind the agent's back."""

    def act() -> None:
        by_hand = nft.Nft()
        by_hand.commit(list(commands))
        by_hand.close()

    network.inside(name, act)


def has_table(network: ExternalNetwork, name: str) -> bool:
    def check() -> bool:
        with contextlib.closing(nft.Nft()) as table:
            return table.has_table("seatrial", family=FAMILY)

    return bool(network.inside(name, check))


def test_partition_into_halves_is_applied_and_fully_removed(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = network.snapshot()
    agent.attach(network)
    began = agent.change(1, halves(network.names))
    assert began["problems"] == []
    assert network.reach() == network.everything() - across(network)
    assert network.ask("n1", "n2")
    assert network.ask("n1", "n3", 0.3) is None
    agent.change(2)
    assert network.reach() == network.everything()
    assert wait_for(lambda: not has_table(network, "n1"), 2)
    assert differences(before, network.snapshot()) == []
    agent.ask("bye")
    assert differences(before, network.snapshot()) == []


def test_agent_removes_an_active_partition_immediately_on_a_bye_request(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = ipv4_network.snapshot()
    agent.attach(ipv4_network)
    agent.change(1, halves(ipv4_network.names))
    assert differences(before, ipv4_network.snapshot())
    assert agent.ask("bye") == {"left": []}
    assert differences(before, ipv4_network.snapshot()) == []


def test_one_way_cut_installs_rules_only_at_the_receiver(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
    assert network.reach() == network.everything() - {("n1", "n2")}
    assert [n for n in network.names if has_table(network, n)] == ["n2"]


def test_new_partition_replaces_the_previous_one(ipv4_network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(ipv4_network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)))
    agent.change(2, cuts([ipv4_network.names], (0, 0)))
    assert ipv4_network.reach() == set()
    agent.change(3, cuts([["n3"], ["n2"]], (0, 1), (1, 0)))
    assert ipv4_network.reach() == ipv4_network.everything() - {("n2", "n3"), ("n3", "n2")}


def test_changes_sent_in_advance_take_effect_at_their_scheduled_time(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(ipv4_network)
    at = agent.ask("hello")["now"] + 0.4
    changes = [
        {"at": at, "key": "a", "state": halves(ipv4_network.names), "events": []},
        {"at": at + 1.0, "key": "b", "state": {}, "events": []},
    ]
    agent.ask("reconcile", generation=1, changes=changes)
    assert has_table(ipv4_network, "n1")
    assert ipv4_network.reach(timeout_s=0.1) == ipv4_network.everything()
    began = agent.event("began", key="a")
    assert began["done"] - at < 0.2
    assert ipv4_network.reach(timeout_s=0.2) == ipv4_network.everything() - across(ipv4_network)
    agent.event("began", key="b")
    assert ipv4_network.reach() == ipv4_network.everything()


def test_loopback_traffic_is_never_cut(ipv4_network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(ipv4_network)
    agent.change(1, cuts([ipv4_network.names], (0, 0)))
    assert ipv4_network.ask("n1", "n1")
    gets = [{"key": n, "node": n, "port": ipv4_network.ports[n], "path": "/"} for n in ipv4_network.names]
    responses = agent.ask("fetch", monitor=True, gets=gets)
    assert {k: v["status"] for k, v in responses.items()} == dict.fromkeys(ipv4_network.names, 200)


def test_established_connection_stalls_during_a_partition_and_resumes_after_heal(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(ipv4_network)
    server = ipv4_network.inside("n4", lambda: socket.create_server((ipv4_network.addresses["n4"][0], 7777)))
    client = ipv4_network.inside(
        "n1", lambda: socket.create_connection((ipv4_network.addresses["n4"][0], 7777), 2)
    )
    with server, client, server.accept()[0] as stream:
        stream.settimeout(0.4)
        client.send(b"before")
        assert stream.recv(64) == b"before"
        agent.change(1, halves(ipv4_network.names))
        client.send(b"during")
        with pytest.raises(TimeoutError):
            stream.recv(64)
        agent.change(2)
        stream.settimeout(5)
        assert stream.recv(64) == b"during"


# --- nodes that share a namespace


@pytest.fixture
def mixed() -> Iterator[ExternalNetwork]:
    """n1 and n2 share a namespace, n3 and n4 have their own."""
    with ExternalNetwork(4, shared=2) as external:
        yield external


def test_only_declared_ports_are_cut_in_a_shared_namespace(mixed: ExternalNetwork, agent: FoundAgent) -> None:
    before = mixed.snapshot()
    found = agent.attach(mixed)
    assert [found[n]["shared"] for n in mixed.names] == [True, True, False, False]
    agent.change(1, cuts([["n1"], ["n3"]], (0, 1), (1, 0)))
    both = {("n1", "n3"), ("n3", "n1")}
    assert mixed.reach(BEATS) == mixed.everything() - both
    assert mixed.reach() == mixed.everything() - {("n1", "n3")}  # another port of n1 is another program's
    assert mixed.ask("n3", "n1", 0.3) is None
    assert mixed.ask("n3", "n2")
    assert mixed.ask("n4", "n1")
    agent.ask("bye")
    assert differences(before, mixed.snapshot()) == []


def test_one_way_cut_makes_a_request_in_the_opposite_direction_time_out(
    mixed: ExternalNetwork, agent: FoundAgent
) -> None:
    """With a cut from n3 to n1, the packets of n1 reach n3, but the responses are dropped."""
    agent.attach(mixed)

    def query() -> bytes:
        to, source = (mixed.addresses["n3"][0], 7000), (mixed.addresses["n1"][0], 0)
        with socket.create_connection(to, 0.5, source_address=source) as stream:
            stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return stream.recv(64)

    assert mixed.inside("n1", query).startswith(b"HTTP")
    agent.change(1, cuts([["n3"], ["n1"]], (0, 1)))
    with pytest.raises(TimeoutError):
        mixed.inside("n1", query)


def test_two_nodes_in_one_namespace_are_partitioned_by_address(
    mixed: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(mixed)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)))
    assert mixed.reach(BEATS) == mixed.everything() - {("n1", "n2"), ("n2", "n1")}
    assert mixed.ask("n3", "n2")


def test_cut_that_separates_nodes_with_the_same_address_is_refused(
    mixed: ExternalNetwork, agent: FoundAgent
) -> None:
    same = mixed.addresses["n1"]
    agent.attach(mixed, "n1", "n2", addresses=same)
    agent.attach(mixed, "n3", "n4")
    before = mixed.snapshot()
    for state, text in (
        (cuts([["n1"], ["n2"]], (0, 1)), "n1 and n2 have the same address"),
        (cuts([["n3"], ["n2"]], (0, 1)), "n3 cannot be partitioned from only one of them"),
        (cuts([["n1"], ["n4"]], (0, 1)), "n4 cannot be partitioned from only one of them"),
    ):
        with pytest.raises(Refused, match=text) as refused:
            agent.change(1, state)
        assert refused.value.kind == "refused"
    assert differences(before, mixed.snapshot()) == []
    agent.change(1, cuts([["n1", "n2"], ["n3"]], (0, 1), (1, 0)))
    assert mixed.ask("n3", "n1", 0.3) is None
    assert mixed.ask("n4", "n1")


def test_cut_is_refused_for_a_node_without_ports_in_a_shared_namespace(
    mixed: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(mixed, "n1", ports={})
    agent.attach(mixed, "n2", "n3")
    with pytest.raises(
        Refused, match="n1 cannot be partitioned: it shares its network namespace and declares no ports"
    ):
        agent.change(1, cuts([["n3"], ["n1"]], (0, 1)))


@pytest.mark.parametrize("is_sshd", [True, False])
def test_ssh_connection_to_the_agent_is_never_cut(mixed: ExternalNetwork, is_sshd: bool) -> None:
    """SSH_CONNECTION identifies the path: n3 is the runner's host and n1 runs sshd. Reconnects use a new
    port.
    """
    client, here = mixed.addresses["n3"][0], mixed.addresses["n1"][0]

    def query() -> bytes:
        with socket.create_connection((here, mixed.ports["n1"]), 0.5) as stream:
            stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return stream.recv(64)

    server = mixed.ports["n1"] if is_sshd else 22
    with FoundAgent(env={"SSH_CONNECTION": f"{client} 40001 {here} {server}"}) as agent:
        agent.attach(mixed)
        agent.change(1, cuts([["n3"], ["n1"]], (0, 1)))
        if is_sshd:
            assert mixed.inside("n3", query).startswith(b"HTTP")
        else:
            with pytest.raises(TimeoutError):
                mixed.inside("n3", query)


def test_ssh_connection_variable_is_parsed_into_client_address_and_server_port(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("SSH_CONNECTION", "2001:db8::1 4000 2001:db8::2 22")
    assert ssh_connection() == ("2001:db8::1", 22)
    monkeypatch.setenv("SSH_CONNECTION", "nonsense")
    assert ssh_connection() is None


# --- others' hands


def test_nftables_table_of_another_run_is_reported_and_left_unchanged(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    mine = nft.table("seatrial", family=FAMILY, note="run of-somebody-else")
    nft_inside(ipv4_network, "n2", mine)
    before = ipv4_network.snapshot()
    agent.attach(ipv4_network)
    with pytest.raises(
        Refused, match=r"namespace of n2 already has an nftables table 'seatrial' \(run of-somebody-else"
    ):
        agent.change(1, halves(ipv4_network.names))
    agent.ask("bye")
    assert differences(before, ipv4_network.snapshot()) == []


@pytest.mark.parametrize(
    ("damage", "detail"),
    [
        (
            [nft.delete_table("seatrial", family=FAMILY)],
            "table seatrial is gone from the network namespace of n3",
        ),
        ([nft.flush("seatrial", "any4", family=FAMILY)], "set of partitions"),
        ([nft.flush("seatrial", "alive", family=FAMILY)], "lease element for the partitions"),
        ([nft.rule("seatrial", "ingress", nft.verdict(nft.ACCEPT), family=FAMILY)], "rules for partitions"),
    ],
)
def test_externally_removed_rules_are_reported_and_not_repaired(
    ipv4_network: ExternalNetwork, agent: FoundAgent, damage: list[bytes], detail: str
) -> None:
    agent.attach(ipv4_network)
    agent.change(1, halves(ipv4_network.names))
    nft_inside(ipv4_network, "n3", *damage)
    lapsed = agent.event("lapsed", what="cuts")
    assert detail in lapsed["detail"]
    assert lapsed["to"] is None
    agent.listen(0.3)
    if "rules" not in detail:
        open_again = {("n1", "n3"), ("n2", "n3")}
        assert ipv4_network.reach() == (ipv4_network.everything() - across(ipv4_network)) | open_again
    agent.change(2, cuts([["n1"], ["n3"]], (0, 1)))  # a new order is carried out in full
    assert ipv4_network.reach() == ipv4_network.everything() - {("n1", "n3")}


def test_unrelated_nftables_table_is_ignored_and_preserved(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(ipv4_network)
    agent.change(1, halves(ipv4_network.names))
    nft_inside(ipv4_network, "n1", nft.table("theirs"), nft.chain("theirs", "c", nft.HOOK_FORWARD, 0))
    agent.listen(0.4)
    agent.change(2)
    agent.ask("bye")
    assert not [e for e in agent.events if e["event"] == "lapsed"]
    assert "table ip theirs" in ipv4_network.snapshot()["namespaces"][ipv4_network.netns["n1"]]["nft"]


# --- when no Seatrial process is running


def test_partition_expires_with_the_lease_even_if_the_agent_is_stopped(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(ipv4_network)
    agent.ask("renew", lease=1)
    agent.change(1, halves(ipv4_network.names))
    os.kill(agent.pid, signal.SIGSTOP)
    try:
        assert ipv4_network.reach(timeout_s=0.2) != ipv4_network.everything()
        assert wait_for(lambda: ipv4_network.reach(timeout_s=0.2) == ipv4_network.everything(), 5)
    finally:
        os.kill(agent.pid, signal.SIGCONT)
    assert agent.event("lease")["left"] == []


def test_tables_of_a_killed_agent_are_removed_using_its_undo_records(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = ipv4_network.snapshot()
    agent.attach(ipv4_network)
    agent.change(1, halves(ipv4_network.names))
    assert differences(before, ipv4_network.snapshot())
    os.kill(agent.pid, signal.SIGKILL)
    assert wait_for(lambda: not any(has_table(ipv4_network, n) for n in ipv4_network.names), 10)
    healed = agent.heal()
    assert healed["left"] == []
    assert differences(before, ipv4_network.snapshot()) == []


def test_undo_record_never_removes_the_table_of_another_run(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(ipv4_network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
    other = nft.table("seatrial", family=FAMILY, note="run other")
    os.kill(agent.pid, signal.SIGSTOP)
    nft_inside(ipv4_network, "n2", nft.delete_table("seatrial", family=FAMILY), other)
    os.kill(agent.pid, signal.SIGKILL)
    time.sleep(0.5)
    assert agent.heal()["left"] == []
    assert has_table(ipv4_network, "n2")


def test_partitioning_fifty_namespaces_takes_under_half_a_second(agent: FoundAgent) -> None:
    """The bound is generous; the measured time is printed."""
    home = os.stat("/proc/self/ns/net").st_ino
    spaces: list[Any] = []
    try:
        nodes = []
        for _ in range(50):
            process = subprocess.Popen(["unshare", "--net", "sleep", "100"], start_new_session=True)
            spaces.append(process)
        for i, process in enumerate(spaces):
            space = f"/proc/{process.pid}/ns/net"
            assert wait_for(lambda where=space: os.stat(where).st_ino != home)
            address = [f"10.99.0.{i + 1}"]
            pidfile = agent.folder / f"{i}.pid"
            pidfile.write_text(str(process.pid))
            nodes.append({"name": f"m{i}", "find": {"pidfile": str(pidfile)}, "addresses": address})
        agent.ask("attach", nodes=nodes)
        names = [n["name"] for n in nodes]
        agent.change(1, halves(names))
        began = agent.change(2, {})
        print(f"healed {len(names)} ends in {(began['done'] - began['at']) * 1000:.1f} ms")
        at = agent.ask("hello")["now"] + 0.5
        change = {"at": at, "key": "", "state": halves(names), "events": []}
        agent.ask("reconcile", generation=3, changes=[change])
        began = agent.event("began", generation=3)
        print(f"cut {len(names)} ends in {(began['done'] - began['at']) * 1000:.1f} ms")
        assert began["done"] - began["at"] < 0.5
    finally:
        for process in spaces:
            process.kill()
            process.wait()


def test_ipv6_link_local_addresses_do_not_bypass_a_partition(
    ipv4_network: ExternalNetwork, agent: FoundAgent
) -> None:
    """Every link carries IPv6 as well as IPv4, with addresses that the scenario does not declare."""
    addresses = {"n1": "fe80::1:1", "n2": "fe80::1:2"}
    for name, address in addresses.items():
        more = ("addr", "add", f"{address}/64", "dev", "eth0", "nodad")
        subprocess.run(["ip", "-n", ipv4_network.netns[name], *more], check=True)

    def bound(address: str) -> socket.socket:
        sock = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        sock.settimeout(0.3)
        sock.bind((address, 6, 0, socket.if_nametoindex("eth0")))
        return sock

    def passes() -> bool:
        link = ipv4_network.inside("n1", lambda: socket.if_nametoindex("eth0"))
        one, other = (ipv4_network.inside(n, lambda n=n: bound(addresses[n])) for n in ("n1", "n2"))
        with one, other, contextlib.suppress(TimeoutError):
            one.sendto(b"x", (addresses["n2"], 6, 0, link))
            return other.recv(8) == b"x"
        return False

    assert wait_for(passes, 3)
    agent.attach(ipv4_network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
    assert not passes()
    agent.change(2)
    assert passes()
