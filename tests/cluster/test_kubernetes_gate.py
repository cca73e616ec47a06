"""Gates with consecutive trials on one network of pods, and the leftovers of a killed run."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.cluster import test_scenarios

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.system, pytest.mark.timeout(1200)]
SEATRIAL = [sys.executable, "-m", "runner.cli.main"]
EXPECTED = """
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: faults, within: 30s, hold: 2s, that: [connected, {agree: head}]}
"""
KILLS = f"""
seatrial: 1
name: kills
timeline:
  - {{at: 1s, for: 8s, kill: validator-0, name: crash}}
{EXPECTED}"""
SPLITS = f"""
seatrial: 1
name: splits
timeline:
  - {{at: 1s, for: 5s, partition: halves, name: split}}
{EXPECTED}"""
ROLLOUT = """#!/bin/sh -e
kubectl --context {context} -n {namespace} rollout restart statefulset/validator
kubectl --context {context} -n {namespace} rollout status statefulset/validator --timeout 10m
"""


@pytest.fixture(autouse=True)
def kubeconfig(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))


def seatrial(*arguments: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*SEATRIAL, *map(str, arguments)], capture_output=True, text=True, check=False)


def gate(network: Path, scenario: str, times: int, **how: Any) -> list[dict[str, Any]]:
    """Run a gate that must launch, and return its trials."""
    folder = network.parent
    (folder / "trial.yaml").write_text(scenario)
    gate_file = {"seatrial": 1, "gate": "pods", "brief": True, "network": network.name, **how}
    gate_file["scenarios"] = [{"file": "trial.yaml", "times": times}]
    (folder / "gate.yaml").write_text(yaml.safe_dump(gate_file))
    done = seatrial("gate", folder / "gate.yaml", "--out", folder / "gates", "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    trials: list[dict[str, Any]] = json.loads(done.stdout)["trials"]
    return trials


def pods(cluster: Cluster, network: Path) -> dict[str, Any]:
    namespace = yaml.safe_load(network.read_text())["namespace"]
    return {pod.metadata.name: pod for pod in cluster.pods(namespace)}


def verdicts(trials: Sequence[dict[str, Any]]) -> list[str]:
    return [trial["verdict"] for trial in trials]


def test_same_pod_can_be_killed_in_consecutive_trials_without_being_replaced(
    cluster: Cluster, tmp_path: Path
) -> None:
    with test_scenarios.network(cluster, tmp_path, count=4) as network:
        before = pods(cluster, network)
        trials = gate(network, KILLS, 2)
        after = pods(cluster, network)
    assert verdicts(trials) == ["held"] * 2
    assert {n: p.metadata.uid for n, p in before.items()} == {n: p.metadata.uid for n, p in after.items()}
    assert after["validator-0"].status.container_statuses[0].restart_count >= 2


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
def test_a_rollout_resets_the_network_between_trials(cluster: Cluster, tmp_path: Path) -> None:
    with test_scenarios.network(cluster, tmp_path, count=4) as network:
        described = yaml.safe_load(network.read_text())
        script = tmp_path / "rollout.sh"
        script.write_text(ROLLOUT.format(**described))
        script.chmod(0o755)
        before = pods(cluster, network)
        trials = gate(network, SPLITS, 2, reset={"run": ["./rollout.sh"]})
        after = pods(cluster, network)
    assert verdicts(trials) == ["held"] * 2
    assert before.keys() == after.keys()
    assert not {p.metadata.uid for p in before.values()} & {p.metadata.uid for p in after.values()}


def test_leftover_faults_of_a_killed_run_are_reported_and_healed(cluster: Cluster, tmp_path: Path) -> None:
    with test_scenarios.network(cluster, tmp_path, count=4) as network:
        trial = tmp_path / "trial.yaml"
        trial.write_text(SPLITS.replace("for: 5s", "for: 300s"))
        arguments = ["run", str(trial), "--network", str(network), "--out", str(tmp_path / "runs")]
        dead = subprocess.Popen([*SEATRIAL, *arguments, "--lease", "120s"], stderr=subprocess.PIPE, text=True)
        while not [e for e in test_scenarios.events(tmp_path / "runs", "model") if e["state"]]:
            assert dead.poll() is None, dead.communicate()[1]
            time.sleep(0.2)
        time.sleep(2)  # the partition is active
        dead.kill()
        dead.communicate()
        (run,) = (tmp_path / "runs").iterdir()

        refused = seatrial(*arguments, "--quiet")
        assert refused.returncode == 4, refused
        assert f"is locked by run {run.name}" in refused.stdout + refused.stderr
        assert "'seatrial heal --network FILE'" in refused.stdout + refused.stderr

        healed = seatrial("heal", "--network", network, "--out", tmp_path / "runs")
        assert healed.returncode == 0, healed
        assert f"run {run.name}" in healed.stdout
        assert "undone: packet filter rules" in healed.stdout

        trial.write_text(SPLITS)
        again = seatrial(*arguments, "--brief")
    assert again.returncode == 0, again.stdout + again.stderr
