"""Lookup of containers by name, with scripts in place of the Docker and Podman CLIs."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from faults.agent.discovery import container_engines

pytestmark = pytest.mark.quick
ID = "ab" * 32
DOCKER = {"Id": ID, "LogPath": f"/var/lib/docker/containers/{ID}/{ID}-json.log", "HostConfig": {}}
PODMAN = {"Id": ID, "HostConfig": {"AutoRemove": True, "LogConfig": {"Type": "k8s-file", "Path": "/ctr.log"}}}


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Create a fake container CLI that knows one container, or fails with a message."""
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    monkeypatch.delenv("DOCKER_HOST", raising=False)

    def make(name: str, response: object) -> None:
        known = isinstance(response, dict)
        script = f"echo '{json.dumps([response])}'" if known else f"echo '{response}' >&2; exit 1"
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    return make


def test_docker_container_is_found_by_name_and_stopped_through_docker_host(
    client: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    client("docker", DOCKER)
    monkeypatch.setenv("DOCKER_HOST", "unix:///run/other.sock")
    found = container_engines.look_up("chain-1")
    assert (found.id, found.log, found.passing) == (ID, DOCKER["LogPath"], False)
    down = container_engines.stop_start_commands(found, "chain-1")["down"]
    (tmp_path / "docker").write_text(f'#!/bin/sh\necho "$@" >> {tmp_path}/calls\n')
    subprocess.run(down, check=True)
    assert (tmp_path / "calls").read_text().splitlines() == [
        "-H unix:///run/other.sock kill chain-1",
        "-H unix:///run/other.sock stop --time 0 chain-1",
    ]


def test_lookup_falls_back_to_podman_if_docker_lacks_the_container(client: Any) -> None:
    client("docker", "Error: No such container: chain-1")
    client("podman", PODMAN)
    found = container_engines.look_up("chain-1")
    assert (found.id, found.log, found.passing) == (ID, "/ctr.log", True)
    assert container_engines.stop_start_commands(found, "chain-1")["back"] == [
        "podman",
        "restart",
        "--time",
        "0",
        "chain-1",
    ]


def test_failed_lookup_reports_the_error_of_each_engine(client: Any) -> None:
    client("docker", "permission denied")
    client("podman", "no such container chain-1")
    with pytest.raises(LookupError, match="no container chain-1: docker: permission denied; podman: no such"):
        container_engines.look_up("chain-1")
