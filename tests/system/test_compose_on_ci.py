"""Compose gates on a shared CI host: keys, fixed subnets, and healing one run of several."""

import json

from tests.builders.ci_recipes import CANARY, uploaded_gates
from tests.system.compose_trials import MARKS, SERVICE, WITHIN_S, leftovers, write
from tests.system.conftest import seatrial

pytestmark = MARKS

ALL = {"hit": "100%", "lose_quorum": True}


def paused(folder, compose, lasts):
    file = write(folder, compose, [{"at": "0s", "for": lasts, "pause": {"pick": 1}}])
    file.write_text(json.dumps({**json.loads(file.read_text()), "limits": ALL}))
    return file


def test_gate_with_parallel_trials_and_a_fixed_subnet_passes_and_uploads_no_secrets(docker, tmp_path):
    (tmp_path / "bound").mkdir()
    for file in ("bound/node.key", "token"):
        (tmp_path / file).write_text(CANARY)
    (tmp_path / ".env").write_text(f"PASSWORD={CANARY}")
    node = {**SERVICE, "volumes": ["./bound:/bound"], "secrets": ["token"], "environment": ["KEY=$PASSWORD"]}
    keygen = {"image": SERVICE["image"], "command": ["sh", "-c", "echo $PASSWORD"]}
    compose = {
        "services": {"one": node, "keygen": keygen},
        "secrets": {"token": {"file": "token"}},
        "networks": {"default": {"ipam": {"config": [{"subnet": "10.213.57.0/24"}]}}},
    }
    scenarios = [{"file": paused(tmp_path, compose, "2s").name, "times": 2}]
    (gate := tmp_path / "gate.yaml").write_text(
        json.dumps({"seatrial": 1, "gate": "keys", "scenarios": scenarios})
    )
    done = seatrial("gate", str(gate), "--jobs", "2", "--out", str(tmp_path / "runs"), within_s=2 * WITHIN_S)
    assert done.code == 0, done
    assert leftovers(docker, tmp_path) == []
    assert [seatrial("verify", str(copy)).code for copy in uploaded_gates(tmp_path)] == [0, 0]


def test_heal_command_removes_the_deployment_of_the_given_killed_run_and_keeps_that_of_another(
    docker, trial, tmp_path
):
    file = paused(tmp_path, {"services": {"one": SERVICE}}, "20m")
    first, second = runs = [trial(file, "--lease", "10m") for _ in range(2)]
    for run in runs:
        run.wait_event("paused", WITHIN_S)
        run.process.kill()
        run.end()
    before = leftovers(docker, second.directory)
    assert before
    assert seatrial("heal", str(first.directory), within_s=WITHIN_S).code == 0
    assert leftovers(docker, first.directory) == []
    assert len(list(tmp_path.glob("state/*.deployment"))) == 1
    (pid,) = second.events("paused")[0]["pids"][:1]
    assert leftovers(docker, second.directory) == before
    with open(f"/proc/{pid}/stat") as stat:
        assert stat.read().rpartition(")")[2].split()[0] == "T"
