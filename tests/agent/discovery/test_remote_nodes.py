"""Two agents with half of the nodes each: both apply their own end of cross-host faults."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.agent.conditions.test_link_shaping_attached import links, send
from tests.agent.host_agent_client import FoundAgent, halves
from tests.agent.test_tcp_resets import Streams, event, is_broken, passes
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import wait_for
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.root, pytest.mark.full]
Pair = tuple[FoundAgent, FoundAgent]


@pytest.fixture
def network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(4) as external:
        yield external


@pytest.fixture
def hosts(network: ExternalNetwork) -> Iterator[Pair]:
    with FoundAgent() as east, FoundAgent() as west:
        east.attach(network, "n1", "n2")
        west.attach(network, "n3", "n4")
        introduce(network, east, west)
        yield east, west


def introduce(network: ExternalNetwork, east: FoundAgent, west: FoundAgent) -> None:
    """Send each agent the addresses of the other agent's nodes."""
    east.ask("peers", peers={n: network.addresses[n] for n in ("n3", "n4")})
    west.ask("peers", peers={n: network.addresses[n] for n in ("n1", "n2")})


def change(hosts: Pair, generation: int, state: Any = None, **how: Any) -> None:
    for agent in hosts:
        assert agent.change(generation, state, **how)["problems"] == []


def across(network: ExternalNetwork) -> set[tuple[str, str]]:
    left, right = network.names[:2], network.names[2:]
    return {(a, b) for x, y in ((left, right), (right, left)) for a in x for b in y}


def test_cross_host_partition_is_applied_both_ways_and_fully_removed(
    network: ExternalNetwork, hosts: Pair
) -> None:
    before = network.snapshot()
    change(hosts, 1, halves(network.names))
    assert network.reach() == network.everything() - across(network)
    change(hosts, 2)
    assert network.reach() == network.everything()
    for agent in hosts:
        agent.close()
    assert differences(before, network.snapshot()) == []


def test_a_cut_follows_a_peer_to_its_new_address(network: ExternalNetwork, hosts: Pair) -> None:
    change(hosts, 1, {"cuts": {"blocks": [["n3"], ["n1", "n2"]], "cut": [[0, 1]]}})
    out = {("n3", "n1"), ("n3", "n2")}
    assert network.reach() == network.everything() - out
    network.replace_address("n3", network.addresses["n3"][0] + "0")
    assert network.reach() == network.everything(), "the new address is not known to the other host yet"
    introduce(network, *hosts)
    assert network.reach() == network.everything() - out


def test_unknown_peers_invalid_addresses_and_pausing_remote_nodes_are_rejected(hosts: Pair) -> None:
    east, _ = hosts
    with pytest.raises(Refused, match="n9"):
        east.change(1, {"cuts": {"blocks": [["n1"], ["n9"]], "cut": [[0, 1]]}})
    with pytest.raises(Refused, match="n3"):
        east.change(1, {"status": {"n3": {"is": "paused"}}})
    with pytest.raises(Refused, match="not a list of IP addresses"):
        east.ask("peers", peers={"n3": ["nowhere"]})


def test_cross_host_delay_is_directional_and_follows_address_changes(
    network: ExternalNetwork, hosts: Pair
) -> None:
    state = {"links": links(("1", "3", {"delay_s": 0.15}), ("3", "2", {"delay_s": 0.3}), names="123")}
    change(hosts, 1, state)

    def least(a: str, b: str) -> float:
        return min(send(network, a, b, 10).delays)

    assert 0.15 <= least("n1", "n3") < 0.3
    assert least("n3", "n1") < 0.15
    assert least("n3", "n2") >= 0.3
    network.replace_address("n3", network.addresses["n3"][0] + "0")
    introduce(network, *hosts)
    assert wait_for(lambda: least("n1", "n3") >= 0.15 and least("n3", "n2") >= 0.3)


def test_a_connection_between_hosts_is_reset_at_both_ends(network: ExternalNetwork, hosts: Pair) -> None:
    streams = Streams(network.inside)
    try:
        hit = streams.between("n1", "n3", network.addresses["n3"][0])
        spared = streams.between("n2", "n4", network.addresses["n4"][0])
        at = time.monotonic() + 0.3
        happens = event([["n1"], ["n3"]], (0, 1))
        for agent in hosts:
            agent.ask("reconcile", generation=1, changes=[{"at": at, "state": {}, "events": happens}])
        resets = [agent.event("reset") for agent in hosts]
        assert sum(one["destroyed"] for one in resets) >= 1
        assert all(map(is_broken, hit))
        assert passes(spared)
    finally:
        streams.close()


def watch(hosts: Pair, *pairs: tuple[str, str]) -> None:
    for agent in hosts:
        agent.ask("watch", monitor=True, pairs=[list(p) for p in pairs], mark="one")


def test_cross_host_heartbeats_timestamp_a_cut_with_the_senders_clock(
    network: ExternalNetwork, hosts: Pair
) -> None:
    _, west = hosts
    watch(hosts, ("n1", "n3"), ("n4", "n2"))
    west.event("beat", pair=["n1", "n3"], through=True)
    change(hosts, 1, halves(network.names))
    cut = time.monotonic()
    silent = west.event("beat", pair=["n1", "n3"])
    assert not silent["through"]
    assert abs(silent["since"] - cut) < 1.0
    time.sleep(1.0)
    change(hosts, 2)
    healed = time.monotonic()
    again = west.event("beat", pair=["n1", "n3"])
    assert again["through"]
    assert abs(again["since"] - healed) < 1.0
    assert not [e for e in west.events if e["event"] == "beat"]


def test_sending_host_reports_the_period_in_which_it_sent_all_heartbeats(hosts: Pair) -> None:
    east, west = hosts
    watch(hosts, ("n1", "n3"))
    first = east.event("sending")
    assert first["from"] <= east.event("sending")["at"]
    west.listen(1.0)
    assert not [e for e in west.events if e["event"] == "sending"], "it sends nothing to others"


def test_reachability_scan_reports_a_cut_at_the_receiving_host(network: ExternalNetwork, hosts: Pair) -> None:
    change(hosts, 1, {"cuts": {"blocks": [["n1"], ["n3"]], "cut": [[0, 1]]}})
    at = time.monotonic() + 1.0
    request_id = [(agent, agent.send("sweep", monitor=True, at=at, mark=7)) for agent in hosts]
    missing = []
    for agent, number in request_id:
        reach = agent.reply(number)["reach"]
        blocks = reach["blocks"]
        assert sorted(n for b in blocks for n in b) == network.names
        missing.append({(a, b) for i, j in reach["cut"] for a in blocks[i] for b in blocks[j] if a != b})
    assert missing == [set(), {("n1", "n3")}]


def test_cross_host_connection_is_reported_by_both_agents(network: ExternalNetwork, hosts: Pair) -> None:
    streams = Streams(network.inside)
    try:
        client, server = streams.between("n1", "n3", network.addresses["n3"][0])
        ports = client.getsockname()[1], server.getsockname()[1]
        client.sendall(b"x" * 1000)
        east, west = (agent.ask("sockets", monitor=True)["far"] for agent in hosts)
        assert [e[:3] for e in east] == [["n1", "n3", f"{ports[0]}>{ports[1]}"]]
        assert [e[:3] for e in west] == [["n3", "n1", f"{ports[1]}>{ports[0]}"]]
        assert east[0][4] >= 1000
        of = {"blocks": [["n1", "n2"], ["n3"]], "cut": [[0, 1]]}
        seen = [agent.ask("streams", monitor=True, of=of)["streams"] for agent in hosts]
        assert [s[0][:2] for s in seen] == [["n1", "n3"], ["n3", "n1"]]
    finally:
        streams.close()


@pytest.fixture
def stopping(network: ExternalNetwork) -> Iterator[FoundAgent]:
    """An agent whose node n1 ignores SIGTERM, and has just begun a stop with a timeout of 4 s."""
    pidfile = network.pidfiles["n1"]
    pidfile.unlink()
    script = f"trap '' TERM; echo $$ > {pidfile}; exec sleep 60"
    argv = ["nsenter", f"--net=/run/netns/{network.netns['n1']}", "sh", "-c", script]
    with subprocess.Popen(argv, start_new_session=True) as process, FoundAgent() as agent:
        assert wait_for(lambda: pidfile.exists() and pidfile.read_text())
        agent.attach(network, "n1", "n2", stop_s=4)
        agent.change(1, {"status": {"n1": {"is": "down", "signal": "term"}}})
        agent.event("stopping", node="n1")
        yield agent
        process.kill()


def test_a_node_that_leaves_its_host_does_not_shorten_the_stop_of_another(stopping: FoundAgent) -> None:
    stopping.ask("leave", nodes=["n2"])
    stopped = stopping.event("stopped", node="n1")
    assert (stopped["forced"], stopped.get("interrupted")) == (True, None)


def test_a_stop_is_interrupted_if_its_process_is_released_alive(stopping: FoundAgent) -> None:
    stopping.ask("refind", nodes={"n1": None})
    assert stopping.event("stopped", node="n1").get("interrupted")
