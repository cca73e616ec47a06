"""UDP flows between real network namespaces."""

import os
import signal
import socket
import subprocess
from unittest.mock import MagicMock

import pytest

from faults.agent.monitor.connections.udp_flows import UdpFlows
from tests.builders.monitor_lab import Lab, MonitorClient, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]


@pytest.fixture
def lab():
    instance = Lab(3)
    yield instance
    instance.close()


@pytest.fixture
def monitor(lab):
    client = MonitorClient(lab)
    yield client
    client.close()


def observe(monitor, **udp):
    monitor.ask("observe", every=0.1, sockets=True, sweep=True, udp=udp)
    monitor.event("sample", lambda sample: "unread_s" not in sample)


def send(lab, source, target, port, count=1):
    with lab.inside(source, lambda: socket.socket(type=socket.SOCK_DGRAM)) as sock:
        for _ in range(count):
            sock.sendto(b"x", (address(target), port))


def first_traffic(monitor):
    def has_senders(sample):
        return any(isinstance(senders, list) and senders for senders in sample["udp"].values())

    return monitor.event("sample", has_senders)["udp"]


def tables(lab):
    return lab.inside(0, lambda: subprocess.check_output(["nft", "list", "ruleset"], text=True))


def test_probe_packets_and_undeclared_ports_do_not_count_as_peer_traffic(lab, monitor):
    observe(monitor, ports=[4001, 9, 19])
    monitor.ask("sweep")
    send(lab, 2, 0, 9000)
    send(lab, 0, 1, 4001)
    assert first_traffic(monitor) == {"n0": [], "n1": ["n0"], "n2": []}


def test_only_packets_in_the_direction_of_a_cut_are_counted(lab, monitor):
    observe(monitor, ports=[4001])
    send(lab, 0, 1, 9000, count=3)
    send(lab, 1, 0, 9000)
    rows = monitor.ask("streams", of={"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]})["datagrams"]
    assert [(a, b, packets) for a, b, _, packets in rows] == [("n0", "n1", 3)]


def test_udp_flow_counting_starts_when_a_udp_socket_opens_and_warns_if_tcp_uses_the_same_port(lab, monitor):
    observe(monitor, automatic=True)
    assert tables(lab) == ""
    udp = lab.inside(1, lambda: socket.socket(type=socket.SOCK_DGRAM))
    with udp, lab.inside(1, lambda: socket.create_server(("", 4001))):
        udp.bind(("", 4001))
        monitor.event("sample", lambda sample: sample.get("udp", {}).get("n1") == [])
        send(lab, 0, 1, 4001)
        sample = monitor.event("sample", lambda sample: "TCP port" in sample["udp"]["n1"])
    assert "may be only discovery" in sample["udp"]["n1"]


def test_the_kernel_removes_the_nftables_table_of_a_killed_monitor(lab):
    monitor = MonitorClient(lab)
    observe(monitor)
    assert "udp_flows_seatrial" in tables(lab)
    os.kill(monitor.pid, signal.SIGKILL)
    os.waitpid(monitor.pid, 0)
    assert tables(lab) == ""


def test_udp_traffic_is_detected_over_ipv6(lab, monitor):
    for host in (1, 2):
        command = f"sysctl -qw net.ipv6.conf.lo.disable_ipv6=0 && ip address add fd00::{host} dev lo nodad"
        lab.inside(0, lambda command=command: subprocess.run(command, shell=True, check=True))
    monitor.ask("nodes", nodes=[{**lab.described(0)[0], "others": ["fd00::1"]}], far={"far": ["fd00::2"]})
    observe(monitor)
    with lab.inside(0, lambda: socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)) as sock:
        sock.bind(("fd00::2", 4001))
        sock.sendto(b"x", ("fd00::1", 4001))
    assert first_traffic(monitor)["n0"] == ["far"]


def test_automatic_flow_counting_flags_traffic_on_a_second_udp_port(lab, monitor):
    with lab.inside(1, lambda: socket.socket(type=socket.SOCK_DGRAM)) as udp:
        udp.bind(("", 4001))
        observe(monitor, automatic=True)
        send(lab, 0, 1, 4001)
        send(lab, 2, 1, 4001)
        assert isinstance(first_traffic(monitor)["n1"], list)
        send(lab, 0, 1, 9000)
        monitor.event("sample", lambda sample: "ports 4001 and 9000" in sample["udp"]["n1"])


@pytest.mark.parametrize("shared", [False, True])
def test_flows_with_unknown_addresses_are_reported_except_for_dns_and_ntp(lab, monitor, shared):
    local = lab.described(0)[0] | ({"pids": [os.getpid()]} if shared else {})
    removed = [{"name": name, "ns": None} for name in ("n1", "n2")]
    monitor.ask("nodes", nodes=[local, *removed], far={"far": [address(1)]})
    of = {"blocks": [["n0"], ["far"]], "cut": [[0, 1], [1, 0]]}
    observe(monitor, automatic=True)
    monitor.ask("streams", of=of)
    assert tables(lab) == ""
    with lab.inside(0, lambda: socket.socket(type=socket.SOCK_DGRAM)) as sock:
        sock.bind(("", 4001))
        sock.settimeout(30)
        monitor.ask("streams", of=of)
        for target, port in ((1, 4002), (2, 4003), (2, 53), (2, 123)):
            sock.sendto(b"x", (address(target), port))
        send(lab, 2, 0, 9000)
        for source in (1, 2):
            send(lab, source, 0, 4001)
            sock.recv(1)
        reply = monitor.ask("streams", of=of)
    flows = sorted(row[1:3] for row in reply["udp_unidentified"])
    assert flows == [["across", 4002], ["in", 4001], ["out", 4003]]
    assert (reply["udp_identified"], reply["udp_errors"]) == ([["far", "n0", 4001]], [])


def test_a_node_whose_counters_were_not_read_has_unknown_senders():
    node, nodes = MagicMock(), MagicMock()
    node.name, nodes.__iter__.side_effect = "n0", lambda: iter([node])
    flows = UdpFlows(nodes)
    flows.configure({})
    assert isinstance(flows.report()["n0"], str)
