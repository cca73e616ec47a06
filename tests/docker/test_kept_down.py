"""A container that a dead run keeps down: the next run names that run, and ``heal`` brings it back."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.dockerd import IMAGE, engine
from tests.system.conftest import COMMAND, Trial, seatrial

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SLEEP = "import time; time.sleep(1000)"
SCENARIO = """
seatrial: 1
name: kept
network:
  driver: docker
  disposable: true
  nodes: [{{group: all, find: {{name: {name}-*}}}}]
timeline: [{{at: 0s, for: 10m, kill: {name}-1, name: off}}]
limits: {{lose_quorum: true}}
"""


@pytest.mark.full
def test_container_left_down_by_a_killed_run_blocks_the_next_run_until_heal_restarts_it(
    tmp_path: Path, monkeypatch
):
    docker, name = engine(), f"kept{os.getpid()}"
    monkeypatch.setenv("DOCKER_HOST", docker.host)
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    file = tmp_path / "kept.yaml"
    file.write_text(SCENARIO.format(name=name))
    argv = [*COMMAND, "run", str(file), "--out"]
    nodes = [f"{name}-{i}" for i in (1, 2)]
    try:
        for one in nodes:
            docker.docker("run", "--detach", "--name", one, IMAGE, "python3", "-c", SLEEP)
        process = subprocess.Popen([*argv, str(tmp_path / "dead")], text=True, stderr=subprocess.PIPE)
        trial = Trial(process, tmp_path / "dead")
        trial.wait_event("down", node=nodes[0])
        process.send_signal(signal.SIGKILL)
        process.communicate()

        refused = seatrial("run", str(file), "--out", str(tmp_path / "next"))
        assert refused.code == 4, refused
        assert f"{nodes[0]} is kept down by run {trial.directory.name}" in refused.err, refused
        assert "'seatrial heal'" in refused.err

        healed = seatrial("heal", str(trial.directory))
        assert healed.code == 0, healed
        assert f"a node kept down of {nodes[0]}" in healed.out, healed
        assert docker.docker("inspect", "--format", "{{.State.Running}}", nodes[0]) == "true"
    finally:
        docker.docker("rm", "--force", *nodes, check=False)
