"""Trials over SSH on hosts behind 1:1 NAT, whose nodes are plain processes that peer by public address."""

import json
import socket
import subprocess
import sys

import pytest

from tests.sshd import Hosts
from tests.system.conftest import ROOT, seatrial
from tests.system.external_devnet import PEERS, STATUS, ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.root, pytest.mark.timeout(300)]

ISOLATE = {"at": "1s", "for": "6s", "isolate": "n3", "name": "hit"}


class NatDevnet(ExternalDevnet):
    """Three nodes whose public addresses exist only in the NAT rules of the switch's namespace."""

    def public(self, name):
        return f"203.0.113.{self.names.index(name) + 1}"

    def route_through_nat(self):
        rules = ["add table ip cloud"]
        for hook in ("prerouting", "output", "postrouting"):
            rules.append(f"add chain ip cloud {hook} {{ type nat hook {hook} priority 0; }}")
        for name in self.names:
            private, public = self.addresses[name][0], self.public(name)
            rules += [
                f"add rule ip cloud {h} ip daddr {public} dnat to {private}" for h in ("prerouting", "output")
            ]
            rules.append(f"add rule ip cloud postrouting ip saddr {private} ct status dnat snat to {public}")
            gateway = f"{private.rpartition('.')[0]}.250"
            self.execute(self.netns[name], "ip", "route", "add", "203.0.113.0/24", "via", gateway)
        self.execute(self.switch, "nft", "\n".join(rules))
        self.execute(self.switch, "ip", "route", "add", "203.0.113.0/24", "dev", "br0")
        self.execute(self.switch, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")

    def execute(self, namespace, *argv):
        subprocess.run(["ip", "netns", "exec", namespace, *argv], check=True)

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
def nodes():
    with NatDevnet(3) as made:
        yield made


@pytest.fixture
def network(nodes):
    """The scenario's network, with public addresses in its inventory."""
    hosts = Hosts(nodes, nodes.names)
    nodes.route_through_nat()
    with hosts.config.open("a") as config:
        config.write(f"    HostKeyAlias {hosts.addresses['n1']}\n")
    yield {
        "driver": "ssh",
        "ssh_config": str(hosts.config),
        "inventory": [{"name": n, "address": nodes.public(n)} for n in nodes.names],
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


def test_a_partition_covers_the_public_addresses(start, nodes):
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


def test_pause_and_kill_of_a_plain_process_are_verified(start, nodes, network):
    command = [sys.executable, "-m", "runner.devnet.node", "--config", f"{nodes.folder}/$name.json"]
    network["nodes"] |= {"run": command, "env": {"PYTHONPATH": str(ROOT)}}
    timeline = [
        {"at": "1s", "for": "3s", "pause": "n1"},
        {"at": "5s", "for": "3s", "kill": "n2", "name": "hit"},
    ]
    ended = start(timeline, {"after": "hit", "within": "30s", "hold": "1s", "that": "up"}).end()
    assert ended.code == 0, ended


def test_doctor_does_not_log_in_to_hosts_without_nodes(network, nodes, tmp_path):
    network["nodes"] |= {"count": 1, "host": "n1"}
    (tmp_path / "network.yaml").write_text(json.dumps(network))
    done = seatrial("doctor", "--driver", "ssh", "--network", str(tmp_path / "network.yaml"), within_s=120)
    assert [f"host {name}" in done.out for name in nodes.names] == [True, False, False], done
