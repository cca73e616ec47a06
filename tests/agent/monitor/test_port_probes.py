"""Port probes test each direction separately, with or without a listener, unnoticed by programs."""

from __future__ import annotations

import select
import socket

import pytest

from faults.agent.kernel import nft
from faults.agent.monitor.connections.socket_table import at_ports, ports_between
from faults.agent.monitor.probes.port_packets import TCP, UDP, Path, probe_payload
from tests.builders.monitor_lab import Lab, MonitorClient, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
P2P = 7000
PROBE_KINDS = ["tcp to", "tcp from", "udp to", "udp from"]


@pytest.fixture
def lab():
    instance = Lab(4)
    yield instance
    instance.close()


def drop(lab: Lab, protocol: int, offset: int, port: int, *, undo: bool = False) -> None:
    """Add an external rule to the switch that drops segments with this port at this header offset."""

    def act() -> None:
        table = nft.Nft()
        if undo:
            table.commit([nft.delete_table("others")])
        else:
            head = [nft.load_meta(nft.META_L4PROTO, 8), nft.same(8, bytes([protocol]))]
            at_port = [nft.load_transport(offset, 2, 8), nft.same(8, port.to_bytes(2, "big"))]
            rule = nft.rule("others", "forward", *head, *at_port, nft.verdict(nft.DROP))
            table.commit([nft.table("others"), nft.forward_chain("others", "forward"), rule])
        table.close()

    lab.inside(-1, act)


def watch(lab: Lab, monitor: MonitorClient) -> None:
    monitor.ask("nodes", nodes=lab.described(), ports={"n0": {"p2p": 6999}, "n1": {"p2p": P2P}})
    assert monitor.ask("watch", pairs=[["n0", "n1"]], ports=[["n0", "n1", "p2p"]]) == {"pairs": 2}
    came = {(e.get("way"), *e["pair"], e["through"]) for e in heartbeat_events(monitor)}
    assert came == {(probe_kind, "n0", "n1", True) for probe_kind in (None, *PROBE_KINDS)}


def heartbeat_events(monitor: MonitorClient) -> list[dict]:
    return [e for e in monitor.listen(1.0) if e["event"] in ("beat", "port_beat")]


@pytest.mark.parametrize(
    ("probe_kind", "protocol", "offset", "port"),
    [
        ("tcp to", TCP, 2, P2P),
        ("tcp from", TCP, 0, 6999),
        ("udp to", UDP, 2, P2P),
        ("udp from", UDP, 0, 6999),
    ],
)
def test_each_protocol_and_direction_is_probed_independently(
    lab, monitor, probe_kind, protocol, offset, port
):
    watch(lab, monitor)
    drop(lab, protocol, offset, port)
    assert [(e["event"], e["way"], e["through"]) for e in heartbeat_events(monitor)] == [
        ("port_beat", probe_kind, False)
    ]
    drop(lab, protocol, offset, port, undo=True)
    assert [(e["event"], e["way"], e["through"]) for e in heartbeat_events(monitor)] == [
        ("port_beat", probe_kind, True)
    ]


def test_cross_host_port_probes_are_reported_by_the_receiving_host(lab):
    ports = {"n0": {"p2p": 6999}, "n1": {"p2p": P2P}}
    here, there = MonitorClient(), MonitorClient()
    here.ask("nodes", nodes=lab.described(0), far={"n1": [address(1)]}, ports=ports)
    there.ask("nodes", nodes=lab.described(1), far={"n0": [address(0)]}, ports=ports)
    for monitor in (here, there):
        monitor.ask("watch", pairs=[], ports=[["n0", "n1", "p2p"]], mark=7)
    assert {(e["way"], e["through"]) for e in heartbeat_events(there) if e["through"]} == {
        (probe_kind, True) for probe_kind in PROBE_KINDS
    }
    drop(lab, TCP, 2, P2P)
    assert [(e["way"], e["through"]) for e in heartbeat_events(there)] == [("tcp to", False)]
    assert heartbeat_events(here) == []
    assert (here.close(), there.close()) == (0, 0)


def test_program_listening_on_the_port_receives_no_probes(lab, monitor):
    stream = lab.inside(1, lambda: socket.create_server((address(1), P2P)))
    packets = lab.inside(1, lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    lab.inside(1, lambda: packets.bind((address(1), P2P)))
    watch(lab, monitor)
    monitor.listen(0.5)
    assert select.select([stream, packets], [], [], 0)[0] == []
    stream.close()
    packets.close()


def test_port_that_neither_node_declares_is_rejected(lab, monitor):
    assert (
        "neither n0 nor n1 has a port"
        in monitor.refused("watch", pairs=[], ports=[["n0", "n1", "p2p"]])["error"]
    )


@pytest.mark.parametrize("ends", [("10.0.0.1", "10.0.0.2"), ("fd00::1", "fd00::2")])
@pytest.mark.parametrize("protocol", [TCP, UDP])
def test_probe_payload_round_trips_through_encapsulation(ends, protocol):
    family = socket.AF_INET6 if ":" in ends[0] else socket.AF_INET
    packet = Path(protocol, ends[0], 9, ends[1], P2P).encapsulate(b"a beat")
    came = packet if family == socket.AF_INET6 else bytes([0x45]) + bytes(19) + packet
    assert probe_payload(protocol, family, came) == b"a beat"
    assert probe_payload(protocol, family, bytes(len(came))) == b""


def test_only_connections_on_the_cut_ports_count_as_crossing_a_port_cut():
    blocks, cut = [["a"], ["b", "c"]], [[0, 1, ["p2p", 9000]]]
    declared = {"a": {"p2p": 6999}, "b": {"p2p": P2P}}
    hit = [["a", "b", f"4000>{P2P}", 1], ["b", "a", "4000.1>6999", 1], ["a", "c", "9000>4000 passed on", 1]]
    others = [["a", "b", "4000>6999", 1], ["a", "c", f"4000>{P2P}", 1], ["b", "c", "4000>9000", 1]]
    assert at_ports([*hit, *others], ports_between(blocks, cut), declared) == hit
    assert ports_between(blocks, [[0, 1]]) == {}
