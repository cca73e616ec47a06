"""Real etcd behind NAT and a firewall: an independent client confirms what Seatrial reports as verified."""

import http.client
import json
import subprocess
import time
from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest

from tests import cloud
from tests.external_network import ExternalNetwork, inside
from tests.networks.conftest import needs
from tests.sshd import Hosts

pytestmark = [
    pytest.mark.system,
    pytest.mark.root,
    pytest.mark.thirdparty,
    pytest.mark.timeout(400),
    needs("etcd"),
]
CLIENT, PEER = 2379, 2380


def start_member(stack, name, space, urls, folder):
    options = {
        "name": name,
        "data-dir": folder / name,
        "listen-peer-urls": f"http://0.0.0.0:{PEER}",
        "listen-client-urls": f"http://0.0.0.0:{CLIENT}",
        "advertise-client-urls": f"http://{cloud.public_address(name)}:{CLIENT}",
        "initial-advertise-peer-urls": urls[name],
        "initial-cluster": ",".join(f"{member}={url}" for member, url in urls.items()),
    }
    argv = ["nsenter", f"--net=/run/netns/{space}", "etcd", *(f"--{k}={v}" for k, v in options.items())]
    with (folder / f"{name}.log").open("wb") as log:
        process = stack.enter_context(subprocess.Popen(argv, stdout=log, stderr=log, start_new_session=True))
    stack.callback(process.kill)
    (folder / f"{name}.pid").write_text(str(process.pid))


@pytest.fixture(params=["process", "container", "remapped"])
def cluster(request):
    """The scenario's network, and a function that tries to write through a member.

    ``container`` peers by the hosts' private addresses; ``remapped`` publishes ports under other numbers.
    """
    with ExitStack() as stack:
        external = stack.enter_context(ExternalNetwork(3))
        hosts = stack.enter_context(closing(Hosts(external, external.names)))
        client, peer = (12379, 12380) if request.param == "remapped" else (CLIENT, PEER)
        spaces = external.netns
        cloud.route_through_nat(external)
        cloud.add_firewall(external, [client, peer])
        if request.param != "process":
            spaces = stack.enter_context(cloud.bridged_containers(external, {client: CLIENT, peer: PEER}))
        address = hosts.addresses.get if request.param == "container" else cloud.public_address
        urls = {name: f"http://{address(name)}:{peer}" for name in external.names}
        for name in external.names:
            external.end(name)
            start_member(stack, name, spaces[name], urls, external.folder)
        find = {"pidfile": f"{external.folder}/$name.pid"}
        network = {
            "driver": "ssh",
            "ssh_config": str(hosts.config),
            "inventory": cloud.public_inventory(hosts),
            "observe": "etcd",
            "quorum": "1/2",
            "nodes": {"count": 3, "find": find, "ports": {"peer": PEER, "client": CLIENT}},
        }
        yield network, partial(can_commit, external, client)


def can_commit(external, port, name, within_s):
    """Return whether a member acknowledges a write from outside the cluster within the time."""

    def put():
        with closing(http.client.HTTPConnection(cloud.public_address(name), port, timeout=2)) as client:
            client.request("POST", "/v3/kv/put", json.dumps({"key": "YQ==", "value": "Yg=="}))
            return client.getresponse().status == 200

    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        with suppress(OSError):
            if inside(f"/run/netns/{external.switch}", put):
                return True
        time.sleep(0.1)
    return False


def test_the_isolated_member_cannot_commit(cluster, trial, tmp_path):
    network, commits = cluster
    assert commits("n3", 90)
    scenario = {
        "seatrial": 1,
        "network": network,
        "timeline": [{"at": "1s", "for": "12s", "isolate": "n3", "name": "split"}],
        "expect": [
            {"before": "faults", "that": ["connected", {"agree": "leader_id"}], "hold": "1s"},
            {"during": "split", "within": "8s", "that": "matches_model"},
            {"after": "split", "within": "60s", "hold": "1s", "that": ["connected", {"agree": "leader_id"}]},
        ],
    }
    (tmp_path / "cloud.yaml").write_text(json.dumps(scenario))
    running = trial(tmp_path / "cloud.yaml", "--brief", "--json")
    running.wait_event("model", 120)
    assert not commits("n3", 4)
    assert commits("n1", 60)
    ended = running.end(180)
    assert ended.code == 0, ended
    assert commits("n3", 60)
