"""Faults are verified between containers whose first addresses are on different networks."""

from __future__ import annotations

import json
import os

import pytest

from tests.dockerd import IMAGE, engine
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

NETWORKS = {"a": ("peers", "metrics"), "b": ("metrics", "peers", "private"), "c": ("private",)}


@pytest.mark.full
def test_each_pair_is_probed_on_a_network_that_it_shares(tmp_path, monkeypatch):
    docker, prefix = engine().docker, f"nets{os.getpid()}-"
    monkeypatch.setenv("DOCKER_HOST", engine().host)
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    a, b, c = (prefix + node for node in NETWORKS)
    scenario = {
        "seatrial": 1,
        "network": {"driver": "docker", "nodes": {"find": {"name": f"{prefix}*"}}},
        "limits": {"lose_quorum": True},
        "timeline": [
            {"at": "0.5s", "for": "2s", "cut": {"between": [a, b], "reject": True}},
            {"at": "0.5s", "for": "2s", "link": {"from": c, "to": b, "delay": "100ms"}},
        ],
        "expect": [{"always": "no_crash"}],
    }
    (tmp_path / "faults.yaml").write_text(json.dumps(scenario))
    try:
        for network in NETWORKS["b"]:
            docker("network", "create", prefix + network)
        for node, (first, *others) in NETWORKS.items():
            sleep = ("python3", "-c", "import time; time.sleep(1000)")
            docker("run", "--detach", "--name", prefix + node, "--network", prefix + first, IMAGE, *sleep)
            for network in others:
                docker("network", "connect", prefix + network, prefix + node)
        ended = seatrial("run", str(tmp_path / "faults.yaml"), "--out", str(tmp_path / "runs"))
        assert ended.code == 0, ended
    finally:
        docker("rm", "--force", a, b, c, check=False)
        docker("network", "rm", *(prefix + network for network in NETWORKS["b"]), check=False)
