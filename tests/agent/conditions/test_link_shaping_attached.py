"""Traffic shaping in the namespaces of existing nodes, and its complete removal."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from faults.agent.conditions.links.classifier import TABLE
from faults.agent.conditions.links.interfaces import AttachedInterfaces
from faults.agent.conditions.links.kernel_support import ShapingSupport
from faults.agent.conditions.links.reconciler import LinksReconciler
from faults.agent.conditions.links.undo import undo_shape
from faults.agent.discovery.location import in_namespace
from faults.agent.event_loop import Loop
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import wait_for
from tests.builders.udp_stream import Arrivals, ahead_of_other_tests, stream
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.root, pytest.mark.full]
PORT = 7100
ONLY_RATES = ShapingSupport(netem="", htb="", nfqueue="", queue="", mixes=True)
"""As if this kernel had netem: conditions that are nothing but a low rate need none."""


@pytest.fixture
def network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(3) as external:
        yield external


@pytest.fixture
def agent() -> Iterator[FoundAgent]:
    with FoundAgent() as started:
        yield started


def links(*shaped: tuple[str, str, dict[str, float]], names: str = "123") -> dict[str, Any]:
    """The part of a STATE for links between single nodes (by their digits)."""
    blocks = [[f"n{i}"] for i in names]
    return {"blocks": blocks, "shaped": [[names.index(a), names.index(b), c] for a, b, c in shaped]}


@ahead_of_other_tests()
def send(
    network: ExternalNetwork, a: str, b: str, count: int = 60, to: str | None = None, **how: Any
) -> Arrivals:
    address = to or network.addresses[b][0]
    family = socket.AF_INET6 if ":" in address else socket.AF_INET

    def bound() -> socket.socket:
        one = socket.socket(family, socket.SOCK_DGRAM)
        one.bind((address, PORT))
        return one

    with ExitStack() as stack:
        receiver = stack.enter_context(network.inside(b, bound))
        sender = stack.enter_context(network.inside(a, lambda: socket.socket(family, socket.SOCK_DGRAM)))
        return stream(sender, receiver, (address, PORT), count=count, **{"patience_s": 0.5, **how})


def test_delay_between_attached_nodes_is_applied_and_fully_removed(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = network.snapshot()
    agent.attach(network)
    assert agent.change(1, {"links": links(("1", "2", {"delay_s": 0.05}))})["problems"] == []
    assert send(network, "n1", "n2").delays[0] >= 0.05
    assert send(network, "n3", "n2").median < 0.03
    assert send(network, "n2", "n1").median < 0.03
    assert differences(before, network.snapshot())
    assert agent.change(2)["problems"] == []
    assert send(network, "n1", "n2").median < 0.03
    assert wait_for(lambda: not differences(before, network.snapshot()), 5), differences(
        before, network.snapshot()
    )


@pytest.mark.parametrize("kind", [False, True, "only"], ids=["ipv4", "both", "ipv6"])
def test_impairments_apply_to_every_ipv4_and_ipv6_address(kind: bool | str) -> None:
    with ExternalNetwork(2, ipv6=kind) as network, FoundAgent() as agent:
        agent.attach(network)
        shaped = {"delay_s": 0.04, "loss": 0.2, "duplicate": 0.3, "corrupt": 0.3}
        agent.change(1, {"links": links(("1", "2", shaped), names="12")})
        for address in network.addresses["n2"]:
            seen = send(network, "n1", "n2", 300, to=address)
            assert seen.delays[5] >= 0.04
            assert 0.05 < seen.lost < 0.5
            assert seen.doubled > 0.03  # of IPv6 only copies that both arrived whole
            # UDP checksums are mandatory in IPv6, so corrupted datagrams are dropped.
            assert ":" in address or seen.corrupted > 0.1


def test_full_duplication_delivers_every_packet_exactly_twice(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    """The copy arrives over loopback and is not duplicated again."""
    agent.attach(network)
    agent.change(1, {"links": links(("1", "2", {"duplicate": 1.0, "delay_s": 0.02}))})
    seen = send(network, "n1", "n2", 50)
    assert sorted(n for n, _, _ in seen.arrived) == sorted([*range(50), *range(50)])


def test_loopback_traffic_is_not_shaped(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network)
    all_links = {"blocks": [["n1", "n2", "n3"]], "shaped": [[0, 0, {"loss": 1.0}]]}
    agent.change(1, {"links": all_links})
    assert network.ask("n1", "n1")
    assert network.ask("n1", "n2", 0.3) is None


def test_cuts_and_link_impairments_apply_together(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network)
    cut = {"blocks": [["n1"], ["n2"]], "cut": [[0, 1]]}
    both = links(("1", "2", {"delay_s": 0.03}), ("2", "1", {"delay_s": 0.03}))
    agent.change(1, {"cuts": cut, "links": both})
    assert not send(network, "n1", "n2", 20).arrived
    assert send(network, "n2", "n1", 20).delays[0] >= 0.03
    agent.change(2, {"links": both})
    assert send(network, "n1", "n2", 20).delays[0] >= 0.03


def test_impairments_are_reapplied_in_a_replaced_namespace(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, {"links": links(("1", "2", {"delay_s": 0.05}), ("2", "3", {"delay_s": 0.05}))})
    network.replace_namespace("n2")
    agent.event("place", node="n2", within=10)
    assert wait_for(lambda: send(network, "n1", "n2", 20).delays[0] >= 0.05, 5)
    assert send(network, "n2", "n3", 20).delays[0] >= 0.05


def test_impairments_follow_a_nodes_address_change(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network)
    agent.change(1, {"links": links(("1", "2", {"delay_s": 0.05}))})
    new = network.addresses["n2"][0].rpartition(".")[0] + ".222"
    network.replace_address("n2", new)
    assert wait_for(lambda: send(network, "n1", "n2", 20, to=new).delays[0] >= 0.05, 10)


def test_foreign_nftables_table_is_refused_and_left_in_place(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    make = f'add table inet {TABLE} {{ comment "somebody" ; }}'
    network.inside("n2", lambda: subprocess.run(["nft", make], check=True))
    with pytest.raises(Refused, match="does not belong to this run"):
        agent.change(1, {"links": links(("1", "2", {"delay_s": 0.05}))})
    listed = network.inside(
        "n2", lambda: subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True)
    )
    assert TABLE in listed.stdout


def test_nodes_that_share_a_namespace_are_refused() -> None:
    with ExternalNetwork(3, shared=2) as network, FoundAgent() as agent:
        agent.attach(network)
        with pytest.raises(Refused, match="n1 and n2 share a network namespace"):
            agent.change(1, {"links": links(("1", "2", {"delay_s": 0.05}))})


def test_shaping_is_fully_removed_after_the_agent_is_killed(network: ExternalNetwork) -> None:
    before = network.snapshot()
    with FoundAgent() as agent:
        agent.attach(network)
        agent.change(1, {"links": links(("1", "2", {"loss": 1.0}), ("2", "3", {"delay_s": 0.1}))})
        assert not send(network, "n1", "n2", 20).arrived
        os.kill(agent.pid, signal.SIGKILL)
        assert wait_for(lambda: len(send(network, "n1", "n2", 20).arrived) == 20, 10)
        agent.heal()
        assert differences(before, network.snapshot()) == []


# --- htb, as where the kernel has netem; low rates alone need none


class Notes:
    """Undo records in a list."""

    def __init__(self) -> None:
        self.open: dict[int, dict[str, Any]] = {}

    def record_undo(self, what: str, **fields: Any) -> int:
        number = len(self.open) + 1
        self.open[number] = {"what": what, **fields}
        return number

    def done(self, number: int) -> None:
        del self.open[number]


class Trees:
    """The holder with trees at the senders' interfaces, without an agent."""

    def __init__(self, network: ExternalNetwork) -> None:
        self.loop = Loop()
        self.notes = Notes()
        self.nodes = {
            name: SimpleNamespace(
                name=name,
                location=SimpleNamespace(
                    aliases=(),
                    others=(),
                    is_discovered=True,
                    addresses=tuple(network.addresses[name]),
                    namespace=(fd := os.open(f"/run/netns/{network.netns[name]}", os.O_RDONLY)),
                    inode=os.fstat(fd).st_ino,
                ),
            )
            for name in network.names
        }
        nodes: Any = self.nodes
        self.shape = LinksReconciler(
            self.loop, nodes, AttachedInterfaces(), undo=self.notes, note="run trees", means=ONLY_RATES
        )
        self.shape.renew(60, time.monotonic())

    def hold(self, desired: dict[str, Any] | None) -> list[str]:
        problems: list[list[str]] = []
        self.shape.hold(desired, self.shape.prepare(desired), 0.0, problems.append)
        while not problems:
            self.loop.step(0.1)
        return problems[0]

    def turn(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self.loop.step(0.05)

    def close(self) -> None:
        self.shape.close()
        for node in self.nodes.values():
            os.close(node.location.namespace)


@pytest.fixture
def trees(network: ExternalNetwork) -> Iterator[Trees]:
    instance = Trees(network)
    yield instance
    instance.close()


def test_each_link_of_a_sender_has_its_own_rate_limit(network: ExternalNetwork, trees: Trees) -> None:
    before = network.snapshot()
    both = {"blocks": [["n1"], ["n2", "n3"]], "shaped": [[0, 1, {"rate_bit_s": 1e6}]]}
    assert trees.hold(both) == []
    stop = threading.Event()
    other = network.inside("n1", lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))

    def busy() -> None:
        while not stop.wait(0.005):
            other.sendto(bytes(958), (network.addresses["n3"][0], 9999))

    thread = threading.Thread(target=busy)
    thread.start()
    try:
        seen = send(network, "n1", "n2", 200, size=958, every_s=0.005)
    finally:
        stop.set()
        thread.join()
        other.close()
    assert seen.rate_bit_s(958 + 42) == pytest.approx(1e6, rel=0.15)
    assert seen.delays[-1] < 0.4
    assert send(network, "n2", "n1", 200, size=958, every_s=0.002).rate_bit_s(958 + 42) > 2e6
    assert trees.hold({"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, {"rate_bit_s": 2e6}]]}) == []
    seen = send(network, "n1", "n2", 400, size=958, every_s=0.0025)
    assert seen.rate_bit_s(958 + 42) == pytest.approx(2e6, rel=0.15)
    assert trees.hold(None) == []
    trees.turn(0.6)
    assert differences(before, network.snapshot()) == []
    assert not trees.notes.open


def test_a_rate_limit_passes_gso_packets_that_exceed_its_queue(
    network: ExternalNetwork, trees: Trees
) -> None:
    """TCP sends such packets. They used to be dropped whole, which left it 5% of the rate."""
    assert trees.hold(links(("1", "2", {"rate_bit_s": 1e5}))) == []
    datagrams = partial(socket.socket, socket.AF_INET, socket.SOCK_DGRAM)
    with network.inside("n1", datagrams) as sender, network.inside("n2", datagrams) as receiver:
        receiver.bind(("", PORT))
        receiver.settimeout(10)
        sender.setsockopt(socket.SOL_UDP, 103, 1000)  # UDP_SEGMENT
        sender.sendto(bytes(40_000), (network.addresses["n2"][0], PORT))
        assert len(receiver.recv(40_000)) == 1000


def test_only_one_of_stacked_interfaces_is_shaped(network: ExternalNetwork, trees: Trees) -> None:
    """Otherwise a packet would be delayed at the bridge, and again at its port."""
    script = f"link add top type bridge\nlink set {network.link_of('n1')} master top"
    network.inside("n1", lambda: subprocess.run(["ip", "-batch", "-"], input=script, text=True, check=True))
    top = network.inside("n1", lambda: socket.if_nametoindex("top"))
    assert trees.hold(links(("1", "2", {"rate_bit_s": 1e6}))) == []
    assert [record["links"] for record in trees.notes.open.values()] == [[top]]


def test_the_only_sender_is_shaped_again_after_it_had_no_namespace(trees: Trees) -> None:
    node = trees.nodes["n1"]
    trees.hold(links(("1", "2", {"rate_bit_s": 1e6})))
    present = node.location
    for location in (SimpleNamespace(**{**vars(present), "namespace": -1, "inode": 0}), present):
        node.location = location
        trees.shape.follow(node)
        trees.turn(0.2)
        assert bool(trees.notes.open) == (location is present)


def test_foreign_root_qdisc_is_refused_and_left_in_place(network: ExternalNetwork, trees: Trees) -> None:
    link = network.link_of("n1")
    argv = ["tc", "qdisc", "add", "dev", link, "root", "handle", "7:", "tbf", "rate", "1gbit"]
    network.inside("n1", lambda: subprocess.run([*argv, "burst", "100kb", "latency", "50ms"], check=True))
    before = network.snapshot()
    with pytest.raises(ValueError, match=r"n1: interface \d+ already has a qdisc \(tbf 7:\)"):
        trees.hold(links(("1", "2", {"rate_bit_s": 1e6})))
    assert differences(before, network.snapshot()) == []


def test_externally_deleted_qdisc_is_detected_as_drift(network: ExternalNetwork, trees: Trees) -> None:
    trees.hold(links(("1", "2", {"rate_bit_s": 1e6})))
    assert trees.shape.find_drift(time.monotonic()) == {}
    link = network.link_of("n1")
    network.inside("n1", lambda: subprocess.run(["tc", "qdisc", "del", "dev", link, "root"], check=True))
    assert "is gone" in trees.shape.find_drift(time.monotonic())["n1"]
    trees.hold(links(("1", "2", {"rate_bit_s": 2e6})))
    assert trees.shape.find_drift(time.monotonic()) == {}


def test_link_shaping_can_be_removed_from_the_undo_records_and_removing_it_twice_is_harmless(
    network: ExternalNetwork, trees: Trees
) -> None:
    before = network.snapshot()
    trees.hold(links(("1", "2", {"rate_bit_s": 1e6}), ("2", "3", {"rate_bit_s": 1e6})))
    assert differences(before, network.snapshot())
    records = list(trees.notes.open.values())
    assert [undo_shape(r) for r in records] == [None] * len(records)
    assert differences(before, network.snapshot()) == []
    assert [undo_shape(r) for r in records] == [None] * len(records)
    assert undo_shape({**records[0], "netns": 1}) is None


def test_undo_does_not_remove_the_shaping_of_another_run(network: ExternalNetwork, trees: Trees) -> None:
    trees.hold(links(("1", "2", {"rate_bit_s": 1e6})))
    record = next(iter(trees.notes.open.values()))
    assert record["links"]
    before = network.snapshot()
    assert undo_shape({**record, "note": "run another"}) is None
    assert differences(before, network.snapshot()) == []
    with in_namespace(trees.nodes["n1"].location.namespace):
        tables = subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True).stdout
    assert TABLE in tables


def test_packets_pass_unshaped_after_the_lease_expires(network: ExternalNetwork, trees: Trees) -> None:
    trees.shape.renew(0.8, time.monotonic())
    trees.hold(links(("1", "2", {"rate_bit_s": 1e5})))
    limited = send(network, "n1", "n2", 20, size=958, every_s=0.001)
    assert (len(limited.arrived) - 1) * 8000 / limited.within_s < 4e5  # too few arrive for a median
    time.sleep(1.0)
    assert send(network, "n1", "n2", 50, size=958, every_s=0.001).rate_bit_s(958 + 42) > 2e6
    trees.shape.renew(5, time.monotonic())
    assert "in time" in trees.shape.find_drift(time.monotonic())["n1"]
