"""Trials over SSH on hosts behind 1:1 NAT, whose nodes are plain processes that peer by public address."""

import json
import socket
import sys
import threading
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path

import pytest

from seatrial import SeatrialError
from seatrial import network as live_network
from tests import cloud
from tests.sshd import Hosts
from tests.system.conftest import ROOT, seatrial
from tests.system.external_devnet import PEERS, STATUS, ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.root, pytest.mark.timeout(300)]

QUIC = 4001
ISOLATE = {"at": "1s", "for": "6s", "isolate": "n3", "name": "hit"}
BLOCK = {"at": "1s", "for": "6s", "cut": {"between": ["n1", "n3"], "ports": ["p2p"]}, "name": "hit"}


class NatDevnet(ExternalDevnet):
    """Devnet nodes that peer by public address."""

    public = staticmethod(cloud.public_address)

    def connects(self, source, target):
        try:
            self.inside(source, lambda: socket.create_connection((self.public(target), PEERS), 1).close())
        except OSError:
            return False
        return True

    def _config(self, name):
        config = super()._config(name)
        config["peers"] = {n: self.public(n) for n in config["peers"]}
        for other in config["peers"]:
            config["nodes"][other]["address"] = self.public(other)
        return config


@pytest.fixture
def nodes(request):
    with getattr(request, "param", NatDevnet)(3) as external:
        yield external


@pytest.fixture
def network(nodes):
    """The scenario's network, with public addresses in its inventory."""
    hosts = Hosts(nodes, nodes.names)
    cloud.route_through_nat(nodes)
    yield {
        "driver": "ssh",
        "ssh_config": str(hosts.config),
        "inventory": cloud.public_inventory(hosts),
        "observe": "devnet",
        "quorum": "1/2",
        "nodes": {
            "count": 3,
            "find": {"pidfile": f"{nodes.folder}/$name.pid"},
            "ports": {"p2p": PEERS, "status": STATUS},
        },
    }
    hosts.close()


@pytest.fixture
def start(network, trial, tmp_path):
    def run(timeline, *expect):
        path = tmp_path / "cloud.yaml"
        steady = {"before": "faults", "that": "peers == 2", "hold": "1s"}
        path.write_text(
            json.dumps({"seatrial": 1, "network": network, "timeline": timeline, "expect": [steady, *expect]})
        )
        return trial(path, "--brief", "--json")

    return run


def test_a_partition_also_blocks_the_hosts_public_addresses(start, nodes, network):
    with Path(network["ssh_config"]).open("a") as config:  # n3 is known only by an alias
        config.write(f"Host n3\n    HostName {network['inventory'][2].pop('address')}\n")
    assert nodes.connects("n1", "n3")
    running = start([ISOLATE], {"after": "hit", "within": "30s", "hold": "1s", "that": "connected"})
    running.wait_event("model", 120)
    assert [nodes.connects(*pair) for pair in [("n1", "n3"), ("n3", "n2"), ("n1", "n2")]] == [
        False,
        False,
        True,
    ]
    ended = running.end()
    assert ended.code == 0, ended


def test_a_partition_that_misses_the_public_addresses_is_not_verified(start, nodes, network):
    for host in network["inventory"]:
        host["address"] = nodes.addresses[host["name"]][0]
    ended = start([ISOLATE], {"always": "up"}).end()
    assert ended.code == 3, ended
    assert "through NAT" in " ".join(ended.verdict["reasons"]), ended


@contextmanager
def udp_traffic(nodes, addresses):
    """Keep sending from each host's port to the same port of the others, at ``addresses[port](name)``."""
    stop, routes = threading.Event(), []

    def send():
        while not stop.wait(0.1):
            for sock, target in routes:
                with suppress(PermissionError):  # dropped by the partition
                    sock.sendto(b"x", target)

    with ExitStack() as stack:
        for name in nodes.names:
            for port, address_of in addresses.items():
                sock = stack.enter_context(nodes.inside(name, lambda: socket.socket(type=socket.SOCK_DGRAM)))
                sock.bind(("", port))
                routes += [(sock, (address_of(other), port)) for other in nodes.names if other != name]
        sender = threading.Thread(target=send)
        sender.start()
        stack.callback(sender.join)
        stack.callback(stop.set)
        yield


@pytest.mark.parametrize("nodes", [ExternalDevnet], indirect=True)
@pytest.mark.parametrize("through_nat", [True, False])
def test_udp_through_an_unknown_address_makes_the_run_inconclusive_only_on_a_peer_port(
    start, nodes, network, through_nat
):
    private, public = {name: nodes.addresses[name][0] for name in nodes.names}, cloud.public_address
    for host in network["inventory"]:
        host["address"] = private[host["name"]]
    network["nodes"]["ports"]["quic"] = QUIC
    other_programs = dict.fromkeys((53, 123, 8301), public)
    with udp_traffic(nodes, {QUIC: public if through_nat else private.get, **other_programs}):
        ended = start([ISOLATE], {"after": "hit", "within": "30s", "hold": "1s", "that": "up"}).end()
    assert ended.code == (3 if through_nat else 0), ended
    assert (f"UDP port {QUIC}" in " ".join(ended.verdict["reasons"])) == through_nat, ended


@contextmanager
def idle_connection(nodes):
    """Connect n1 to n3's public address, from the listening port as libp2p does, and exchange some bytes."""

    def bound(name):
        sock = nodes.inside(name, socket.socket)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        sock.bind(("", QUIC))
        return sock

    with bound("n3") as server, bound("n1") as client:
        server.listen()
        client.connect((cloud.public_address("n3"), QUIC))
        with server.accept()[0] as accepted:
            client.sendall(bytes(300))
            accepted.sendall(bytes(70))
            for name, sock in (("n1", client), ("n3", accepted)):  # only a node's own sockets count
                nodes.end(name)
                nodes.start(name, pass_fds=(sock.fileno(),))
            yield


@pytest.mark.parametrize("nodes", [ExternalDevnet], indirect=True)
@pytest.mark.parametrize(("path", "length"), [("tcp", "6s"), ("tcp", "900ms"), ("udp", "6s")])
def test_a_partition_bypassed_by_a_second_path_through_nat_is_not_verified(
    start, nodes, network, path, length
):
    """The nodes also peer by their known addresses."""
    for host in network["inventory"]:
        host["address"] = nodes.addresses[host["name"]][0]
    with idle_connection(nodes) if path == "tcp" else udp_traffic(nodes, {PEERS: cloud.public_address}):
        ended = start([ISOLATE | {"for": length}], {"always": "up"}).end()
    assert ended.code == 3, ended
    assert "through NAT" in " ".join(ended.verdict["reasons"]), ended


class LoneDevnet(ExternalDevnet):
    """Devnet nodes that keep no connections."""

    def _config(self, name):
        return super()._config(name) | {"peers": {}}


@pytest.mark.parametrize("nodes", [LoneDevnet], indirect=True)
def test_a_partition_bypassed_by_short_connections_through_nat_is_not_verified(
    nodes, network, trial, tmp_path
):
    for host in network["inventory"]:
        host["address"] = nodes.addresses[host["name"]][0]
    nodes.inside("n1", lambda: socket.create_connection((cloud.public_address("n3"), PEERS), 5).close())
    scenario = {"seatrial": 1, "network": network, "timeline": [ISOLATE], "expect": [{"always": "up"}]}
    (tmp_path / "rpc.yaml").write_text(json.dumps(scenario))
    ended = trial(tmp_path / "rpc.yaml", "--brief", "--json").end()
    assert ended.code == 3, ended
    assert f"short connections on TCP port {PEERS}" in " ".join(ended.verdict["reasons"]), ended


def test_pause_and_kill_of_a_plain_process_are_verified(start, nodes, network):
    command = [sys.executable, "-m", "runner.devnet.node", "--config", f"{nodes.folder}/$name.json"]
    network["nodes"] |= {"run": command, "env": {"PYTHONPATH": str(ROOT)}}
    timeline = [
        {"at": "1s", "for": "3s", "pause": "n1"},
        {"at": "5s", "for": "3s", "kill": "n2", "name": "hit"},
    ]
    ended = start(timeline, {"after": "hit", "within": "30s", "hold": "1s", "that": "up"}).end()
    assert ended.code == 0, ended


@pytest.mark.parametrize("nodes", [ExternalDevnet], indirect=True)
@pytest.mark.parametrize("condition", [{"delay": "200ms", "loss": "20%"}, {"rate": "1mbit"}])
def test_a_link_fault_is_verified_with_one_node_per_host(start, nodes, condition):
    step = {"at": "4s", "for": "9s", "link": {"from": "n1", "to": "n2", **condition}, "name": "hit"}
    ended = start([step], {"after": "hit", "within": "30s", "hold": "1s", "that": "up"}).end()
    assert ended.code == 0, ended


def doctor(network, folder):
    (folder / "network.yaml").write_text(json.dumps(network))
    return seatrial("doctor", "--driver", "ssh", "--network", str(folder / "network.yaml"), within_s=120)


def test_a_blocked_port_is_verified_behind_a_firewall(start, nodes):
    cloud.add_firewall(nodes, [PEERS, STATUS])
    ended = start([BLOCK], {"after": "hit", "within": "30s", "hold": "1s", "that": "connected"}).end()
    assert ended.code == 0, ended


def test_a_blocked_port_fault_is_rejected_if_the_firewall_leaves_no_other_port_open(start, nodes):
    cloud.add_firewall(nodes, [PEERS])
    ended = start([BLOCK], {"always": "up"}).end()
    assert ended.code == 2, ended
    assert "one other port must be open" in str(ended)


def test_a_partition_that_no_probe_can_verify_is_reported_in_advance(start, nodes, network, tmp_path):
    cloud.add_firewall(nodes, [])
    report = doctor(network, tmp_path).out
    assert "missing  verification of partitions: no probe passes n1→n2" in report
    assert "missing  verification of link faults" in report
    ended = start([ISOLATE], {"always": "up"}).end()
    assert ended.code == 2, ended
    assert "step 'hit' cannot be verified: no probe passes" in str(ended)


def test_heal_uses_the_recorded_hosts_when_discovery_fails(nodes, network, trial, tmp_path):
    inventory, file, scenario = (tmp_path / name for name in ("hosts.ini", "network.yaml", "split.yaml"))
    inventory.write_text("".join(f"{name} ansible_host={nodes.public(name)}\n" for name in nodes.names))
    file.write_text(json.dumps(network | {"inventory": inventory.name}))
    fields = {"timeline": [ISOLATE | {"for": "200s"}], "expect": [{"always": "up"}]}
    scenario.write_text(json.dumps({"seatrial": 1, "network": file.name, **fields}))
    running = trial(scenario, "--json", "--lease", "200s")
    running.wait_event("model", 120)
    running.process.kill()
    running.process.wait()
    inventory.write_text("".join(inventory.read_text().splitlines(keepends=True)[:2]))
    assert not nodes.connects("n1", "n3")
    heal = ("heal", "--network", str(file), "--out", str(tmp_path / "elsewhere"))
    assert "undone: packet filter rules" in seatrial(*heal, within_s=120).out
    assert nodes.connects("n1", "n3")
    inventory.unlink()
    assert seatrial(*heal, within_s=120).code == 2, "the record is gone, so discovery runs again"


def test_doctor_does_not_log_in_to_hosts_without_nodes(network, nodes, tmp_path):
    network["nodes"] |= {"count": 1, "host": "n1"}
    done = doctor(network, tmp_path)
    assert [f"host {name}" in done.out for name in nodes.names] == [True, False, False], done


@pytest.mark.parametrize("has_public_addresses", [True, False])
def test_live_expectation_does_not_hold_until_a_nat_bypass_is_ruled_out(
    nodes, network, tmp_path, has_public_addresses
):
    for host in () if has_public_addresses else network["inventory"]:
        host["address"] = nodes.addresses[host["name"]][0]
    (path := tmp_path / "network.yaml").write_text(json.dumps(network))
    verdicts = []
    outcome = nullcontext() if has_public_addresses else pytest.raises(SeatrialError, match="through NAT")
    with outcome, live_network(path, out=tmp_path / "runs") as net, net.inject(isolate="n3", lasting="90s"):
        verdicts.append(net.expect("up", hold="1s").verdict)
    assert verdicts == (["held"] if has_public_addresses else [])
