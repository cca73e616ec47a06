"""Detection of a host that the cluster cannot reach, with old and new API server error formats."""

from __future__ import annotations

import json
import os
import socket
import time
from pathlib import Path

import pytest

from runner.networks.agents.relay import HostLost
from runner.networks.kubernetes import host_probe
from runner.networks.kubernetes.agent_pods import AgentPods
from runner.networks.kubernetes.api_client import ApiError
from runner.networks.kubernetes.exec_stream import STATUS

POST = 'error sending request: Post "https://192.0.2.7:10250/exec/a/b/agent?command=true"'
DIAL = "dial tcp 192.0.2.7:10250: connect: no route to host"


class Old:
    """Takes up each stream, and says at its end how the command ended."""

    def __init__(self, status: dict) -> None:
        self._end = json.dumps(status).encode()

    def execute(self, *_: object) -> socket.socket:
        ours, theirs = socket.socketpair()
        theirs.sendall(b"\x82\x7e" + (len(self._end) + 1).to_bytes(2, "big") + bytes([STATUS]) + self._end)
        theirs.sendall(b"\x88\x00")
        theirs.close()
        return ours


class New:
    """Answers the request itself, once the host is lost."""

    asked = 0

    def execute(self, *_: object) -> socket.socket:
        self.asked += 1
        raise ApiError(f"the cluster refused to create pods/exec a: error dialing backend: {DIAL}", 500)


def agents(cluster: object, tmp_path: Path) -> AgentPods:
    made = AgentPods(cluster, {}, run="one", state="/run/x", complaints=tmp_path / "log")
    made._pods["h1"] = "agent"
    return made


def tried(made: AgentPods, times: int) -> None:
    """Make ways again that nobody answers at, as a relay does."""
    for _ in range(times):
        pipe = made.connect("h1")
        pipe.end()
        os.close(pipe.read_fd)
        os.close(pipe.write_fd)
        time.sleep(0.05)


@pytest.mark.parametrize(
    "cluster",
    [Old({"status": "Failure", "message": f"Internal error occurred: {POST}: {DIAL}", "code": 500}), New()],
)
def test_host_unreachable_from_the_cluster_is_reported_as_lost(cluster: object, tmp_path: Path) -> None:
    made = agents(cluster, tmp_path)
    with pytest.raises(HostLost) as lost:
        tried(made, 400)
    assert lost.value.strerror == "the cluster cannot reach the host either (no route to host)"
    made.remove()


def test_slow_host_probe_runs_only_once_per_connection_attempt(tmp_path: Path) -> None:
    cluster = New()
    made = agents(cluster, tmp_path)
    for asked in (1, 2, 3):
        with pytest.raises(HostLost):
            made.connect("h1")
        assert cluster.asked == asked


def test_expired_probe_result_does_not_mark_the_host_as_lost(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(host_probe, "MAX_AGE_S", 0.0)
    made = agents(Old({"status": "Failure", "message": f"{POST}: {DIAL}"}), tmp_path)
    tried(made, 6)
    made.remove()


@pytest.mark.parametrize(
    "status",
    [
        {"status": "Success"},
        {"status": "Failure", "message": "unable to upgrade connection: container not found"},
    ],
)
def test_host_that_responds_to_the_cluster_is_not_reported_as_lost(status: dict, tmp_path: Path) -> None:
    made = agents(Old(status), tmp_path)
    tried(made, 6)
    made.remove()
