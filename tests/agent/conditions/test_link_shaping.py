"""Traffic shaping between local nodes, as seen by their sockets, with this kernel's mechanism.

A busy machine only delays packets, so lower bounds are tight and upper bounds are loose.
"""

from __future__ import annotations

import math
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest

from faults.agent.conditions.links.classifier import BULK, TABLE
from faults.agent.conditions.links.kernel_support import NFQUEUE, shaping_support
from faults.agent.kernel import nft
from faults.model import LinkCondition, NetworkModel
from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import Lab, answers, host_pid, inside, started_as, wait_for
from tests.builders.udp_stream import Arrivals, ahead_of_other_tests, stream
from tests.kernel_snapshot import Snapshot, difference, snapshot

pytestmark = [pytest.mark.root, pytest.mark.full]

PORT = 7000
LATE_S = 0.05
"""How late a packet may be on a machine that is busy."""


class Wires:
    """A lab, and datagram sockets in its nodes."""

    def __init__(self, agent: Agent, count: int = 3) -> None:
        self.agent = agent
        self.lab = Lab(agent, count)
        agent.ask("renew", lease=600)
        self.sockets = {name: self.lab.socket(name, socket.SOCK_DGRAM, PORT) for name in self.lab.names}
        self._generation = 0
        self.pid = host_pid(agent, agent.ask("hello")["pid"])

    def hold(self, *shaped: tuple[str, str, dict[str, float]], **more: Any) -> list[str]:
        """Conditions on links between single nodes; returns the problems."""
        blocks = [[name] for name in self.lab.names]
        index = self.lab.names.index
        links = {"blocks": blocks, "shaped": [[index(a), index(b), c] for a, b, c in shaped]}
        self._generation += 1
        state = {**({"links": links} if shaped else {}), **more}
        return list(self.agent.change(self._generation, state)["problems"])

    @ahead_of_other_tests()
    def send(self, a: str, b: str, count: int = 100, **how: Any) -> Arrivals:
        """Datagrams from a to b."""
        how = {"patience_s": 0.4, **how}
        return stream(self.sockets[a], self.sockets[b], (self.lab.addresses[b], PORT), count=count, **how)

    def engine(self) -> int:
        """The host's pid of the delay engine: the port of its first socket is its pid."""
        rows = Path(f"/proc/{self.pid}/net/netfilter/nfnetlink_queue").read_text().split("\n")
        own_rows = [row.split() for row in rows if row.split()[:1] == [str(BULK)]]
        return host_pid(self.agent, int(own_rows[0][1]))

    def kernel(self) -> Snapshot:
        """The switch and all nodes."""
        nodes = {name: f"/proc/{pid}/ns/net" for name, pid in self.lab.host_pids.items()}
        spaces = {"switch": f"/proc/{self.pid}/ns/net", **nodes}
        return snapshot(spaces, marked="of other tests that run beside this one")

    def close(self) -> None:
        for one in self.sockets.values():
            one.close()
        self.lab.close()


@pytest.fixture
def wires(agent: Agent) -> Iterator[Wires]:
    instance = Wires(agent)
    yield instance
    instance.close()


needs_engine = pytest.mark.skipif(
    os.geteuid() == 0 and shaping_support().mechanism != NFQUEUE,
    reason="this kernel has netem (or nothing): there is no delay engine",
)


def within_binomial_bounds(share: float, probability: float, count: int) -> bool:
    """Whether a share of ``count`` trials is where the chance puts it, but once in 10 000."""
    return abs(share - probability) <= 3.9 * math.sqrt(probability * (1 - probability) / count)


def test_agent_handshake_reports_the_traffic_shaping_capabilities_of_the_kernel(agent: Agent) -> None:
    can = agent.ask("hello")["capabilities"]
    has = {name for name in ("netem", "htb", "nfqueue") if can[name] is True}
    assert can["links"] == ("netem" if {"netem", "htb"} <= has else "nfqueue" if "nfqueue" in has else "")
    assert all(isinstance(can[name], str) and can[name] for name in {"netem", "htb", "nfqueue"} - has)


def test_delay_affects_only_the_shaped_link_and_direction(wires: Wires) -> None:
    assert wires.hold(("n1", "n2", {"delay_s": 0.04})) == []
    seen = wires.send("n1", "n2")
    assert len(seen.arrived) == seen.sent
    assert seen.overtaken == 0
    assert 0.04 <= seen.delays[0] <= seen.median <= 0.04 + LATE_S
    back = wires.send("n2", "n1")
    assert back.median < 0.02 < wires.send("n1", "n2").delays[0]
    assert wires.send("n1", "n3").median < 0.02


def test_jitter_spreads_delays_and_reorders_packets(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.06, "jitter_s": 0.05}))
    seen = wires.send("n1", "n2", 600)
    assert len(seen.arrived) == seen.sent
    assert 0.01 <= seen.delays[0] < 0.02
    tenth = seen.delays[60]
    assert 0.012 <= tenth <= 0.035
    assert seen.delays[540] >= 0.09
    assert seen.overtaken > 0.1


def test_loss_drops_the_configured_fraction_in_one_direction(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"loss": 0.2}))
    seen = wires.send("n1", "n2", 1000, every_s=0.0005)
    assert within_binomial_bounds(seen.lost, 0.2, seen.sent)
    assert seen.doubled == 0
    assert wires.send("n2", "n1").lost == 0


def test_total_loss_drops_every_packet(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"loss": 1.0}))
    assert not wires.send("n1", "n2").arrived


def test_duplication_copies_the_configured_fraction_of_packets(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"duplicate": 0.2, "delay_s": 0.02}))
    seen = wires.send("n1", "n2", 1000)
    assert seen.lost == 0
    assert within_binomial_bounds(seen.doubled, 0.2, seen.sent)
    assert seen.corrupted == 0
    assert seen.delays[0] >= 0.02


def test_reordering_lets_the_configured_fraction_skip_the_delay(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.1, "reorder": 0.25}))
    seen = wires.send("n1", "n2", 1000)
    assert seen.lost == 0
    assert within_binomial_bounds(sum(d < 0.09 for d in seen.delays) / 1000, 0.25, 1000)
    assert seen.overtaken > 0.3


def test_corruption_damages_the_configured_fraction_of_packets(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"corrupt": 0.2}))
    seen = wires.send("n1", "n2", 1000, every_s=0.0005, size=500)
    # One bit anywhere behind the IP header: some hit that of UDP, and the packet is thrown away.
    assert within_binomial_bounds(seen.corrupted + seen.lost, 0.2, seen.sent)
    assert seen.corrupted > 0.1


def test_udp_checksum_drops_corrupted_packets(wires: Wires) -> None:
    """The receiver's kernel discards corrupted packets, so they are never delivered as valid."""
    wires.hold(("n1", "n2", {"corrupt": 1.0}))
    a, b = wires.lab.socket("n1", socket.SOCK_DGRAM), wires.sockets["n2"]
    with a:
        for _ in range(100):
            a.sendto(bytes(300), (wires.lab.addresses["n2"], PORT))
        time.sleep(0.2)
        b.setblocking(False)
        with pytest.raises(BlockingIOError):
            b.recv(1000)


@pytest.mark.parametrize("rate", [1e6, 1e7])
def test_rate_limit_caps_throughput_and_drops_the_excess(wires: Wires, rate: float) -> None:
    wires.hold(("n1", "n2", {"rate_bit_s": rate}))
    count = int(rate / 8 / 1000 * 1.5)
    seen = wires.send("n1", "n2", count, size=1000 - 28, every_s=0.7 * 8000 / rate)
    assert rate * 0.8 <= seen.rate_bit_s(1000) <= rate * 1.05
    assert 0.15 <= seen.delays[-1] <= 0.25 + 0.1 + LATE_S
    assert seen.lost > 0.1


def test_rate_limit_applies_per_link(wires: Wires) -> None:
    """Two senders with the same impairment do not share bandwidth."""
    blocks = [["n1", "n3"], ["n2"]]
    state = {"links": {"blocks": blocks, "shaped": [[0, 1, {"rate_bit_s": 1e6}]]}}
    assert wires.agent.change(1000, state)["problems"] == []
    other = wires.lab.socket("n3", socket.SOCK_DGRAM)
    stop = threading.Event()

    def busy() -> None:
        while not stop.wait(0.005):
            other.sendto(bytes(972), (wires.lab.addresses["n2"], 9999))

    thread = threading.Thread(target=busy)
    thread.start()
    try:
        seen = wires.send("n1", "n2", 150, size=972, every_s=0.0057)
    finally:
        stop.set()
        thread.join()
        other.close()
    assert seen.rate_bit_s(1000) >= 0.8e6


def test_combined_impairments_apply_together_per_direction(wires: Wires) -> None:
    """The model merges overlapping faults: delays add up, and the lower rate and both losses apply."""
    wires.hold(
        ("n1", "n2", {"delay_s": 0.05, "loss": 0.3, "rate_bit_s": 2e6}), ("n2", "n1", {"delay_s": 0.02})
    )
    seen = wires.send("n1", "n2", 600, every_s=0.002)
    assert seen.delays[0] >= 0.05
    assert within_binomial_bounds(seen.lost, 0.3, seen.sent)
    assert 0.02 <= wires.send("n2", "n1").delays[0] < 0.05


def test_cuts_and_link_impairments_apply_together(wires: Wires) -> None:
    cut = {"cuts": {"blocks": [["n1"], ["n2"]], "cut": [[1, 0]]}}
    wires.hold(("n1", "n2", {"delay_s": 0.03}), ("n2", "n1", {"delay_s": 0.03}), **cut)
    assert wires.send("n1", "n2", 30).delays[0] >= 0.03
    assert not wires.send("n2", "n1", 30).arrived
    wires.hold(("n1", "n2", {"delay_s": 0.03}), ("n2", "n1", {"delay_s": 0.03}))
    assert wires.send("n2", "n1", 30).delays[0] >= 0.03


def test_changing_impairments_neither_drops_nor_reorders_queued_packets(wires: Wires) -> None:
    """Increase the delay in mid-stream, then impair another link."""
    wires.hold(("n1", "n2", {"delay_s": 0.1}))
    seen: list[Arrivals] = []
    thread = threading.Thread(target=lambda: seen.append(wires.send("n1", "n2", 400, patience_s=1.0)))
    thread.start()
    time.sleep(0.1)
    assert wires.hold(("n1", "n2", {"delay_s": 0.3})) == []
    time.sleep(0.1)
    wires.hold(("n1", "n2", {"delay_s": 0.3}), ("n1", "n3", {"loss": 0.5}))
    thread.join()
    assert len(seen[0].arrived) == 400
    assert seen[0].delays[0] >= 0.1
    assert seen[0].delays[-1] >= 0.3
    # A packet that is classified at the instant of the change passes unshaped.
    assert seen[0].overtaken <= 0.01


def test_healing_a_delay_fault_does_not_drop_queued_packets(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.4}))
    a, b = wires.sockets["n1"], wires.sockets["n2"]
    for i in range(50):
        a.sendto(bytes([i]), (wires.lab.addresses["n2"], PORT))
    assert wires.hold() == []
    b.settimeout(2)
    assert [b.recv(10)[0] for _ in range(50)] == list(range(50))


def test_healing_restores_the_kernel_state(wires: Wires) -> None:
    before = wires.kernel()
    kinds = {
        "delay_s": 0.02,
        "jitter_s": 0.01,
        "loss": 0.1,
        "reorder": 0.1,
        "corrupt": 0.1,
        "rate_bit_s": 1e6,
    }
    wires.hold(("n1", "n2", kinds), ("n2", "n3", {"rate_bit_s": 1e6}), ("n3", "n1", {"duplicate": 0.1}))
    assert difference(before, wires.kernel())
    wires.hold(("n1", "n2", {"delay_s": 0.01}))
    wires.hold()
    assert wait_for(lambda: not difference(before, wires.kernel()), 5), difference(before, wires.kernel())


@pytest.mark.parametrize("seed", range(3))
def test_random_impairment_changes_leave_no_kernel_state_behind(wires: Wires, seed: int) -> None:
    """Overlapping impairments of every kind change under traffic and affect only the model's pairs."""
    before = wires.kernel()
    random = Random(seed)
    parts = {
        "delay_s": 0.03, "jitter_s": 0.01, "loss": 0.3, "duplicate": 0.2, "reorder": 0.2, "corrupt": 0.2,
        "rate_bit_s": 1e6,
    }  # fmt: skip
    names = tuple(wires.lab.names)
    for generation in range(1, 13):
        model = NetworkModel(names)
        for _ in range(random.randrange(4)):
            chosen = random.sample(sorted(parts), random.randint(1, 4))
            condition = LinkCondition(**{name: parts[name] for name in chosen})
            ends = [frozenset(random.sample(names, random.randint(1, 3))) for _ in range(2)]
            model = model.with_link(*ends, condition)
        began = wires.agent.change(generation, model.describe())
        assert began["problems"] == []
        for a, b in ((a, b) for a in names for b in names if a != b):
            wires.sockets[a].sendto(bytes(300), (wires.lab.addresses[b], PORT + 1))
        delayed = [
            (a, b) for a in names for b in names if a != b and model.link(a, b) == LinkCondition(delay_s=0.03)
        ]
        for a, b in delayed[:1]:
            assert wires.send(a, b, 10, patience_s=0.1).delays[0] >= 0.03
        untouched = [(a, b) for a in names for b in names if a != b and not model.link(a, b)]
        for a, b in untouched[:1]:
            assert wires.send(a, b, 10, patience_s=0.1).median < 0.03
    wires.agent.change(100)
    wires.agent.listen(0.2)
    assert not [e for e in wires.agent.events if e["event"] in ("lapsed", "problem")]
    assert wait_for(lambda: not difference(before, wires.kernel()), 5), difference(before, wires.kernel())


def test_loopback_and_switch_traffic_is_not_shaped(wires: Wires) -> None:
    all_links = {"blocks": [wires.lab.names], "shaped": [[0, 0, {"loss": 1.0}]]}
    wires.agent.change(1000, {"links": all_links})
    for name, to in (
        ("n1", "127.0.0.1"),
        ("n1", wires.lab.addresses["n1"]),
        ("@switch", wires.lab.addresses["n2"]),
    ):
        assert answers(wires.agent, name, to), (name, to)


def test_impairments_persist_across_a_node_restart(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.05}))
    again = {"do": "restart", "nodes": ["n2"], "signal": "kill"}
    links = {"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, {"delay_s": 0.05}]]}
    wires.agent.change(1000, {"links": links}, events=[again])
    wires.agent.event("started", node="n2", why="restart")
    assert wires.send("n1", "n2", 30).delays[0] >= 0.05


def test_tcp_throughput_stays_high_on_a_delayed_link(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.01}), ("n2", "n1", {"delay_s": 0.01}))
    assert throughput(wires, 20e6) > 20e6


def test_tcp_stream_survives_loss_and_corruption(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"loss": 0.02, "corrupt": 0.02, "duplicate": 0.02, "delay_s": 0.001}))
    assert throughput(wires, 1e6) > 0


def throughput(wires: Wires, total: float) -> float:
    """Measure the bits per second of a TCP stream from n1 to n2, and compare every byte."""
    server = wires.lab.socket("n2", socket.SOCK_STREAM, 7001)
    client = wires.lab.socket("n1", socket.SOCK_STREAM)
    block = bytes(range(256)) * 256
    with server, client:
        server.listen()
        client.settimeout(20)
        client.connect((wires.lab.addresses["n2"], 7001))
        stream_, _ = server.accept()
        with stream_:
            stream_.settimeout(20)
            began = time.monotonic()
            thread = threading.Thread(
                target=lambda: [client.sendall(block) for _ in range(math.ceil(total / len(block)))]
            )
            thread.start()
            got = 0
            while got < total:
                data = stream_.recv(1 << 20)
                assert data
                at = got % 256
                assert data == (bytes(range(256)) * (len(data) // 256 + 2))[at : at + len(data)]
                got += len(data)
            took = time.monotonic() - began
            thread.join()
    return got * 8 / took


# --- what others do, and what ends


def by_hand(wires: Wires, *commands: bytes) -> None:
    """Our own hands in the switch, behind the agent's back."""
    switch = os.open(f"/proc/{wires.pid}/ns/net", os.O_RDONLY)
    try:
        hands = inside(switch, nft.Nft)
        hands.commit(list(commands))
        hands.close()
    finally:
        os.close(switch)


@pytest.mark.parametrize(
    ("damage", "detail"),
    [
        ([nft.delete_table(TABLE, family=nft.NFPROTO_INET)], "table seatrial_links is gone"),
        ([nft.flush(TABLE, "class4", family=nft.NFPROTO_INET)], "set class4"),
        ([nft.flush(TABLE, "alive", family=nft.NFPROTO_INET)], "lease elements for traffic shaping"),
        (
            [nft.rule(TABLE, "shape", nft.verdict(nft.ACCEPT), family=nft.NFPROTO_INET)],
            "rules for traffic shaping",
        ),
    ],
)
def test_externally_removed_rules_are_reported_and_restored_by_the_next_change(
    wires: Wires, damage: list[bytes], detail: str
) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.05}))
    by_hand(wires, *damage)
    lapsed = wires.agent.event("lapsed", what="links")
    assert detail in lapsed["detail"]
    assert lapsed["to"] is None
    wires.hold(("n1", "n2", {"delay_s": 0.06}))
    assert wires.agent.event("lapsed", what="links")["to"] is not None
    assert wires.send("n1", "n2", 30).delays[0] >= 0.06
    wires.agent.listen(0.4)
    assert not [e for e in wires.agent.events if e["event"] in ("lapsed", "problem")]


def test_impairments_expire_with_the_lease_even_if_the_agent_is_stopped(wires: Wires) -> None:
    wires.agent.ask("renew", lease=1)
    wires.hold(("n1", "n2", {"loss": 1.0}))
    os.kill(wires.pid, signal.SIGSTOP)
    try:
        assert not wires.send("n1", "n2", 20).arrived
        assert wait_for(lambda: bool(wires.send("n1", "n2", 20).arrived), 5)
    finally:
        os.kill(wires.pid, signal.SIGCONT)
    assert wires.agent.event("lease")["left"] == []


@needs_engine
def test_traffic_flows_when_the_nfqueue_engine_is_killed(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.05}))
    assert wires.send("n1", "n2", 30).delays[0] >= 0.05
    engine = wires.engine()
    os.kill(engine, signal.SIGKILL)
    lapsed = wires.agent.event("lapsed", what="links")
    assert "engine has exited" in lapsed["detail"]
    passed = wires.send("n1", "n2", 30)
    assert len(passed.arrived) == 30
    assert passed.median < 0.02
    wires.hold(("n1", "n2", {"delay_s": 0.06}))  # a new order, a new engine
    assert wires.engine() != engine
    assert wires.send("n1", "n2", 30).delays[0] >= 0.06


@needs_engine
def test_link_fault_is_reported_as_interrupted_if_the_nfqueue_engine_stops_responding(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.05}))
    engine = wires.engine()
    os.kill(engine, signal.SIGSTOP)
    try:
        assert "does not respond" in wires.agent.event("lapsed", what="links")["detail"]
    finally:
        os.kill(engine, signal.SIGCONT)
    assert wait_for(lambda: bool(wires.send("n1", "n2", 5).arrived), 5)


@needs_engine
def test_nfqueue_engine_exits_with_its_agent(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.05}))
    engine = wires.engine()
    os.kill(wires.pid, signal.SIGKILL)
    assert wait_for(lambda: not Path(f"/proc/{engine}/ns/net").exists(), 5)


def test_shaping_request_with_an_unknown_node_an_unknown_node_set_or_an_invalid_loss_rate_is_rejected(
    wires: Wires,
) -> None:
    for links, message in (
        ({"blocks": [["n9"]], "shaped": [[0, 0, {"loss": 0.1}]]}, "there is no node 'n9'"),
        ({"blocks": [["n1"]], "shaped": [[0, 3, {"loss": 0.1}]]}, "not in 'blocks'"),
        ({"blocks": [["n1"]], "shaped": [[0, 0, {"loss": 2}]]}, "2 is not a valid loss"),
    ):
        with pytest.raises(Refused, match=message):
            wires.agent.ask("reconcile", generation=50, changes=[{"at": 0, "state": {"links": links}}])


@pytest.mark.parametrize("user", ["nobody"])
def test_link_delay_works_in_a_rootless_lab(user: str) -> None:
    with started_as(user) as agent:
        agent.ask("renew", lease=60)
        addresses = agent.ask("create", nodes=[node("n1"), node("n2")])["addresses"]
        agent.ask("start", nodes=["n1", "n2"])
        links = {"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, {"delay_s": 0.2, "duplicate": 0.01}]]}
        assert agent.change(1, {"links": links})["problems"] == []
        before = time.monotonic()
        assert answers(agent, "n1", addresses["n2"])
        assert time.monotonic() - before >= 0.2


def test_thousands_of_links_are_reshaped_within_half_a_second(agent: Agent) -> None:
    """The network has 100 nodes in four zones."""
    names = [f"n{i}" for i in range(100)]
    agent.ask("create", nodes=[node(n) for n in names])
    agent.ask("renew", lease=60)
    zones = [names[i::4] for i in range(4)]
    shaped = [[i, j, {"delay_s": 0.01 * (i + j + 1)}] for i in range(4) for j in range(4) if i != j]
    durations_s = []
    for generation in (1, 3, 5):  # a stall of the host does not prolong all three
        agent.change(generation, {"links": {"blocks": zones, "shaped": shaped[:1]}})
        began = agent.change(generation + 1, {"links": {"blocks": zones, "shaped": shaped}})
        assert began["problems"] == []
        durations_s.append(began["done"] - began["at"])
    assert min(durations_s) < 0.5


def test_link_shaping_table_can_be_listed_with_the_nft_command(wires: Wires) -> None:
    wires.hold(("n1", "n2", {"delay_s": 0.01}))
    result = subprocess.run(
        ["nsenter", f"--net=/proc/{wires.pid}/ns/net", "nft", "list", "table", "inet", TABLE],
        capture_output=True,
        text=True,
        check=True,
    )
    assert wires.lab.addresses["n2"] in result.stdout
