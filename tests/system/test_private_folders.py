"""Other users cannot enter a run's folder, but its own nodes can, under any user ID."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.system.conftest import COMMAND, wait_for

pytestmark = [pytest.mark.system, pytest.mark.core, pytest.mark.root]

NODE, CALLER, STRANGER = 65534, 4321, 4322
NETWORK = f"""
  driver: local
  recovery: 5s
  setup:
    - {{run: [sh, -c, 'echo secret >$run/genesis']}}
    - {{of: nodes, run: [chown, "{NODE}", $data]}}
  nodes:
    count: 1
    run: [setpriv, --reuid={NODE}, --regid={NODE}, --clear-groups,
          sh, -c, 'cp $run/genesis $data/key && echo started && exec sleep 99']
    ready: {{log: started}}
"""


def can_read(user, file):
    return subprocess.run(["cat", file], user=user, group=user, extra_groups=[], check=False).returncode == 0


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("command", "run"), [("run", "*"), ("gate", "*/trials/*")])
def test_only_the_caller_of_sudo_and_the_node_can_read_its_key(command, run):
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter tmp_path anyway
        project = Path(name)
        project.chmod(0o755)
        (project / "run.yaml").write_text(
            f"seatrial: 2\nnetwork:{NETWORK}timeline: [{{for: 1s, pause: n1}}]\n"
        )
        (project / "gate.yaml").write_text("seatrial: 2\ngate: keys\nscenarios: [{file: run.yaml}]\n")
        if command == "gate":  # a campaign's folder is private in any output folder
            (project / "runs").mkdir(0o755)
        env = {**os.environ, "SUDO_UID": str(CALLER), "SUDO_GID": str(CALLER)}
        argv = [*COMMAND, command, project / f"{command}.yaml", "--out", project / "runs"]
        with subprocess.Popen(argv, env=env, umask=0o022) as process:
            (key,) = wait_for(lambda: list(project.glob(f"runs/{run}/data/n1/key")), 60, "the node's key")
            assert not can_read(STRANGER, key)
            assert not can_read(NODE, key), "outside the network, that is any user"
        assert process.returncode == 0
        assert can_read(CALLER, key.parents[2] / "journal.jsonl")
        assert can_read(CALLER, key) if command == "run" else not key.exists()  # a gate removes held data
        assert key.parents[2].stat().st_mode & 0o077 == 0, "it stays private if it is moved"
        (folder,) = (project / "runs").iterdir()
        subprocess.run(["find", folder, "-mindepth", "1", "-delete"], user=CALLER, cwd=project, check=True)
