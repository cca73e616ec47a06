"""Trials on three SSH hosts, with a runner crash, an sshd restart or a host reboot during a fault."""

from __future__ import annotations

import hashlib
from pathlib import Path

import pytest

from tests.sshd import Hosts
from tests.system.conftest import ROOT, seatrial
from tests.system.external_devnet import LAYER_S, PEERS, STATUS, ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.root, pytest.mark.timeout(400)]

HALVES = ROOT / "scenarios" / "halves.yaml"
NETWORK = """
driver: ssh
ssh_config: {hosts.config}
inventory: [{inventory}]
nodes:
  count: 3
  find: {{pidfile: {nodes.folder}/$name.pid}}
  ports: {{p2p: {p2p}, status: {status}}}
  log: {nodes.folder}/$name.log
observe: devnet
units: {{layer: {layer:g}s}}
"""


@pytest.fixture
def nodes():
    """Three nodes of the built-in network, each on a host of its own."""
    with ExternalDevnet(3) as external:
        yield external


@pytest.fixture
def hosts(nodes):
    """The hosts, by the names of their nodes."""
    instance = Hosts(nodes, nodes.names)
    yield instance
    instance.close()


@pytest.fixture
def network(nodes, hosts, tmp_path):
    """The file that describes them."""
    path = tmp_path / "network.yaml"
    inventory = ", ".join(f"{{name: {n}, address: {a}}}" for n, a in hosts.addresses.items())
    about = {"p2p": PEERS, "status": STATUS, "layer": LAYER_S}
    path.write_text(NETWORK.format(hosts=hosts, nodes=nodes, inventory=inventory, **about))
    return path


def rules(nodes):
    """Return the nftables rules of every namespace. A rebooted host has new interfaces."""
    return {space: held["nft"] for space, held in nodes.snapshot()["namespaces"].items()}


@pytest.fixture
def split(network, nodes, hosts, trial):
    """The trial, in the middle of its fault; afterwards nothing of it is left anywhere."""
    before = rules(nodes)
    going = trial(HALVES, "--network", str(network), "--brief", "--json")
    going.wait_event("model", 90)
    assert nodes.reach(PEERS) < nodes.everything()
    yield going
    healed = seatrial("heal", "--network", str(network), within_s=120)
    assert healed.code == 0, healed
    assert "nothing to heal" in healed.out, healed
    assert rules(nodes) == before
    assert nodes.reach(PEERS) == nodes.everything()
    assert [list(records.rglob("*.jsonl")) for records in hosts.records.values()] == [[], [], []]


@pytest.mark.core
def test_partition_across_ssh_hosts_is_verified_and_healed(split):
    ended = split.end()
    assert ended.code == 0, ended
    (fault,) = ended.verdict["faults"]
    assert (fault["effective"], fault["healed"]) == (True, True)
    program = split.events("programs")[0]["programs"][0]
    assert program["sha256"] == hashlib.sha256(Path(program["program"]).read_bytes()).hexdigest()


def test_heal_restores_connectivity_after_the_runner_is_killed(split, network, nodes):
    split.process.kill()
    split.end()
    healed = seatrial("heal", "--network", str(network), within_s=120)
    assert healed.code == 0, healed
    assert nodes.reach(PEERS) == nodes.everything()
    judged = split.judge()
    assert judged.verdict["verdict"] == "inconclusive", judged


def test_fault_is_verified_despite_an_sshd_restart_that_drops_sessions(split, hosts):
    hosts.stop("n2", sessions=True)
    hosts.start("n2")
    ended = split.end()
    assert ended.verdict["verdict"] in ("held", "inconclusive"), ended
    (fault,) = ended.verdict["faults"]
    assert (fault["effective"], fault["healed"]) == (True, True)


def test_run_holds_if_only_the_sshd_listener_stops(split, hosts):
    """The existing SSH connection suffices for the rest of the run."""
    hosts.stop("n2")
    ended = split.end()
    hosts.start("n2")
    assert ended.code == 0, ended
    assert ended.verdict["verdict"] == "held", ended


def test_runner_reconnects_after_ssh_sessions_are_dropped(split, hosts):
    """The agent survives the disconnect."""
    hosts.end_sessions("n2")
    assert split.wait_event("link", host="n2", back=None)
    ended = split.end()
    assert [e for e in split.events("link") if e["back"] is not None], ended
    assert ended.verdict["verdict"] in ("held", "inconclusive"), ended
    (fault,) = ended.verdict["faults"]
    assert (fault["effective"], fault["healed"]) == (True, True)


def test_host_reboot_makes_the_run_inconclusive(split, hosts):
    hosts.reboot("n2")
    ended = split.end()
    assert ended.verdict["verdict"] == "inconclusive", ended
    assert ended.verdict["gaps"][0] == "host"
    assert ended.verdict["reasons"][0].startswith("host n2 ")
