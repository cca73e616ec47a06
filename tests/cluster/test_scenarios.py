"""The shipped Kubernetes scenarios, each run on its intended network."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.builders.brief_cli import COMMAND
from tests.cluster.lifecycle import space_of

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.system, pytest.mark.timeout(900)]
SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"
FOLDER = SCENARIOS / "kubernetes"
RESTART = """\
seatrial: 1
network: network.yaml
timeline:
  - {at: 1s, restart: validator-1, name: again}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: again, within: 60s, hold: 2s, that: [connected, {agree: head}]}
"""
OWN = sorted(path for path in FOLDER.glob("*.yaml") if path.name not in ("devnet.yaml", "network.yaml"))


@contextmanager
def network(cluster: Cluster, folder: Path, *, options: str = "", count: int = 9) -> Iterator[Path]:
    """The built-in network in a namespace of its own, and the file that describes it."""
    manifest = (FOLDER / "devnet.yaml").read_text().replace("{0..8}", f"{{0..{count - 1}}}")
    manifest = manifest.replace("replicas: 9", f"replicas: {count}")
    with cluster.namespace("scenarios", {"seatrial.dev/allow": "true"}) as namespace:
        cluster.apply(manifest.replace('--layer, "1"', f'--layer, "1"{options}'), namespace)
        cluster.ready(namespace, count)
        text = (FOLDER / "network.yaml").read_text()
        text = text.replace("namespace: devnet", f"context: {cluster.context}\nnamespace: {namespace}")
        text = text.replace("agent: {", f"agent: {{namespace: {namespace}, ")
        file = folder / "network.yaml"
        file.write_text(text)
        yield file


def begin(cluster: Cluster, network: Path, *files: Path) -> subprocess.Popen[str]:
    arguments = ["run", *map(str, files), "--brief", "--network", str(network)]
    arguments += ["--out", str(network.parent / "runs")]
    return subprocess.Popen(
        [*COMMAND, *arguments],
        env={**os.environ, "KUBECONFIG": str(cluster.kubeconfig)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def run(cluster: Cluster, network: Path, *files: Path) -> tuple[int, str]:
    """Run Seatrial, and return its exit code and output."""
    trial = begin(cluster, network, *files)
    output, _ = trial.communicate()
    return trial.returncode, output


def events(runs: Path, name: str) -> list[dict[str, Any]]:
    """Return the events journalled so far."""
    lines = [line for file in runs.glob("*/journal.jsonl") for line in file.read_text().splitlines(True)]
    return [e for e in map(json.loads, (x for x in lines if x.endswith("\n"))) if e["event"] == name]


def test_shipped_kubernetes_scenarios_hold(cluster: Cluster, tmp_path: Path) -> None:
    assert len(OWN) >= 4
    with network(cluster, tmp_path) as file:
        code, output = run(cluster, file, SCENARIOS / "gossip.yaml", *OWN)
    assert code == 0, output


@pytest.mark.core
def test_network_that_does_not_reconnect_violates_the_halves_scenario(
    cluster: Cluster, tmp_path: Path
) -> None:
    with network(cluster, tmp_path, options=", --bug, forgets-peers") as file:
        code, output = run(cluster, file, SCENARIOS / "halves.yaml")
    assert code == 1, output
    assert "FAIL  full recovery (split): connected" in output


def test_restart_mode_pod_replaces_only_the_target_pod(cluster: Cluster, tmp_path: Path) -> None:
    with network(cluster, tmp_path, count=4) as file:
        namespace = yaml.safe_load(file.read_text())["namespace"]
        before = {pod.metadata.name: pod.metadata.uid for pod in cluster.pods(namespace)}
        file.write_text(f"{file.read_text()}\nrestart: pod\n")
        trial = tmp_path / "restart.yaml"
        trial.write_text(RESTART)
        code, output = run(cluster, file, trial)
        assert code != 0, "the pods keep their data in an emptyDir"
        assert "disposable: true" in output
        assert {pod.metadata.name: pod.metadata.uid for pod in cluster.pods(namespace)} == before
        file.write_text(f"{file.read_text()}disposable: true\n")
        code, output = run(cluster, file, trial)
        after = {pod.metadata.name: pod.metadata.uid for pod in cluster.pods(namespace)}
    assert code == 0, output
    assert {name for name in before if before[name] != after.get(name)} == {"validator-1"}


def test_partition_removed_externally_in_one_pod_makes_the_run_inconclusive(
    cluster: Cluster, tmp_path: Path
) -> None:
    with network(cluster, tmp_path, count=4) as file:
        namespace = yaml.safe_load(file.read_text())["namespace"]
        space = space_of(cluster.pods(namespace)[0].metadata.uid)
        trial = begin(cluster, file, SCENARIOS / "halves.yaml")
        while not [e for e in events(tmp_path / "runs", "model") if e["state"]]:
            assert trial.poll() is None, trial.communicate()[0]
            time.sleep(0.2)
        time.sleep(2)  # the partition is seen
        subprocess.run(
            ["nsenter", f"--net={space}", "nft", "delete", "table", "inet", "seatrial"], check=True
        )
        output, _ = trial.communicate()
    assert trial.returncode == 3, output
    assert "split" in output


def test_heal_does_not_disturb_a_running_trial(cluster: Cluster, tmp_path: Path) -> None:
    with network(cluster, tmp_path, count=4) as file:
        trial = begin(cluster, file, SCENARIOS / "halves.yaml")
        while not events(tmp_path / "runs", "model") and trial.poll() is None:
            time.sleep(0.1)
        healed = subprocess.run(
            [sys.executable, "-m", "runner.cli.main", "heal", "--network", str(file), "--out", str(tmp_path)],
            env={**os.environ, "KUBECONFIG": str(cluster.kubeconfig)},
            capture_output=True,
            text=True,
            check=False,
        )
        went_on, text = trial.poll() is None, file.read_text()
        output, _ = trial.communicate()
    assert went_on, output
    [run] = [path.name for path in (tmp_path / "runs").iterdir()]
    namespace = yaml.safe_load(text)["namespace"]
    assert f"namespace {namespace} is held by run {run}" in healed.stdout, healed
    assert (healed.returncode, trial.returncode) == (0, 0), output


def test_heal_of_one_dead_run_keeps_the_namespace_lock_of_another_run(
    cluster: Cluster, tmp_path: Path
) -> None:
    def heal(folder: Path) -> list[str]:
        argv = [sys.executable, "-m", "runner.cli.main", "heal", str(folder / "runs"), "--json"]
        env = {**os.environ, "KUBECONFIG": str(cluster.kubeconfig)}
        done = subprocess.run(argv, env=env, capture_output=True, text=True, check=True)
        return [
            text
            for folder_report in json.loads(done.stdout)["folders"].values()
            for text in folder_report["undone"]
        ]

    folders = [tmp_path / "first", tmp_path / "second"]
    with ExitStack() as stack:
        for folder in folders:
            folder.mkdir()
            file = stack.enter_context(network(cluster, folder, count=4))
            trial = begin(cluster, file, SCENARIOS / "halves.yaml")
            while not [e for e in events(folder / "runs", "model") if e["state"]]:
                assert trial.poll() is None, trial.communicate()[0]
                time.sleep(0.2)
            trial.kill()
            trial.communicate()
        for folder in folders:  # the second lock is there to remove only if the first call left it
            (run,) = (folder / "runs").iterdir()
            locks = [text for text in heal(folder) if text.startswith("the namespace lock")]
            assert [run.name in text for text in locks] == [True]
