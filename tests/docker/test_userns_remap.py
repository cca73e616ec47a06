"""Docker with ``userns-remap``: container root is unprivileged on the host, except for the agent."""

from __future__ import annotations

import json
import os

import pytest

from runner.networks.agents import deployment
from runner.networks.docker.agent_container import AgentContainer
from runner.networks.docker.engine import DockerEngine
from tests.dockerd import IMAGE, engine

UIDS = ["python3", "-c", "print(open('/proc/self/uid_map').read())"]
"""Prints the mapping from container UIDs to host UIDs."""
pytestmark = [pytest.mark.full, pytest.mark.root, pytest.mark.timeout(300)]


def test_agent_container_runs_as_host_root_despite_userns_remap():
    docker_engine, key = engine(remapped=True), f"remapped{os.getpid()}"
    whose = docker_engine.docker("run", "--rm", IMAGE, *UIDS).split()
    assert whose[:2] == ["0", "300000"], "it is not remapped: the test shows nothing"
    helper = AgentContainer(DockerEngine(docker_engine.host), IMAGE, run=key, key=key)
    try:
        healed = docker_engine.docker(
            "exec", f"seatrial-{key}", *deployment.heal(f"{deployment.STATE}/{key}")
        )
        assert json.loads(healed)["left"] == []
        assert docker_engine.docker("exec", f"seatrial-{key}", *UIDS).split()[:2] == ["0", "0"]
    finally:
        helper.remove()
