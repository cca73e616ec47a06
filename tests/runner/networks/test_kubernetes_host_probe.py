"""Detection of a host that the cluster cannot reach, with old and new API server error formats."""

from __future__ import annotations

import json
import os
import socket
import time
from pathlib import Path

import pytest

from runner.networks.agents.reconnecting_link import HostLost
from runner.networks.kubernetes import host_probe
from runner.networks.kubernetes.agent_pods import AgentPods
from runner.networks.kubernetes.api_client import ApiError
from runner.networks.kubernetes.exec_stream import STATUS

POST = 'error sending request: Post "https://192.0.2.7:10250/exec/a/b/agent?command=true"'
DIAL = "dial tcp 192.0.2.7:10250: connect: no route to host"


class Old:
    """Accepts each stream, and reports the command's status when the stream ends."""

    def __init__(self, status: dict) -> None:
        self._end = json.dumps(status).encode()

    def execute(self, *_: object) -> socket.socket:
        near_end, far_end = socket.socketpair()
        far_end.sendall(b"\x82\x7e" + (len(self._end) + 1).to_bytes(2, "big") + bytes([STATUS]) + self._end)
        far_end.sendall(b"\x88\x00")
        far_end.close()
        return near_end


class New:
    """Answers the request itself, once the host is lost."""

    asked = 0

    def execute(self, *_: object) -> socket.socket:
        self.asked += 1
        raise ApiError(f"the cluster refused to create pods/exec a: error dialing backend: {DIAL}", 500)


def agents(cluster: object, tmp_path: Path) -> AgentPods:
    agent_pods = AgentPods(cluster, {}, run="one", state="/run/x", complaints=tmp_path / "log")
    agent_pods._pods["h1"] = "agent"
    return agent_pods


def tried(agent_pods: AgentPods, times: int) -> None:
    """Reconnect repeatedly to an unresponsive host, as a reconnecting link does."""
    for _ in range(times):
        pipe = agent_pods.connect("h1")
        pipe.end()
        os.close(pipe.read_fd)
        os.close(pipe.write_fd)
        time.sleep(0.05)


@pytest.mark.parametrize(
    "cluster",
    [Old({"status": "Failure", "message": f"Internal error occurred: {POST}: {DIAL}", "code": 500}), New()],
)
def test_host_unreachable_from_the_cluster_is_reported_as_lost(cluster: object, tmp_path: Path) -> None:
    agent_pods = agents(cluster, tmp_path)
    with pytest.raises(HostLost) as lost:
        tried(agent_pods, 400)
    assert lost.value.strerror == "the cluster cannot reach the host either (no route to host)"
    agent_pods.remove()


def test_slow_host_probe_runs_only_once_per_connection_attempt(tmp_path: Path) -> None:
    cluster = New()
    agent_pods = agents(cluster, tmp_path)
    for count in (1, 2, 3):
        with pytest.raises(HostLost):
            agent_pods.connect("h1")
        assert cluster.asked == count


def test_expired_probe_result_does_not_mark_the_host_as_lost(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(host_probe, "MAX_AGE_S", 0.0)
    agent_pods = agents(Old({"status": "Failure", "message": f"{POST}: {DIAL}"}), tmp_path)
    tried(agent_pods, 6)
    agent_pods.remove()


@pytest.mark.parametrize(
    "status",
    [
        {"status": "Success"},
        {"status": "Failure", "message": "unable to upgrade connection: container not found"},
    ],
)
def test_host_that_responds_to_the_cluster_is_not_reported_as_lost(status: dict, tmp_path: Path) -> None:
    agent_pods = agents(Old(status), tmp_path)
    tried(agent_pods, 6)
    agent_pods.remove()
