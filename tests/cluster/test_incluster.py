"""``--in-cluster``: trials outlive their client, gates use many pods, and the printed RBAC rules suffice."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from runner.campaigns.cluster import image
from runner.devnet.image import write_image
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes import rbac
from tests.cluster import lifecycle, test_scenarios

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.system, pytest.mark.timeout(600)]
TRIAL = """
seatrial: 1
name: away
timeline:
  - {at: 1s, for: 8s, partition: halves, name: split}
expect:
  - {after: split, within: 20s, hold: 2s, that: [connected]}
"""
SEATRIAL = [sys.executable, "-m", "runner.cli.main"]


@pytest.fixture(scope="module")
def runner_image(running_cluster: Cluster) -> None:
    """The nodes have Seatrial's own image."""
    if not running_cluster.own:
        pytest.skip("tests do not load images into an external cluster")
    with lifecycle.image_for_running_nodes() as file:
        write_image(file, image.NAME, fill=image.write_layer)


@contextmanager
def allowed(cluster: Cluster, folder: Path) -> Iterator[tuple[Path, str]]:
    """A network with the rights that are printed for it, and the namespace of its agents."""
    with (
        test_scenarios.network(cluster, folder, count=4) as network,
        cluster.namespace("away-agents") as agents,
    ):
        described = yaml.safe_load(network.read_text())
        described["agent"]["namespace"] = agents
        network.write_text(yaml.safe_dump(described))
        for one in yaml.safe_load_all(rbac.as_yaml([described["namespace"]], agents)):
            if "namespace" in one["metadata"]:
                cluster.apply(yaml.safe_dump(one), one["metadata"]["namespace"])
        yield network, agents


def nothing_is_left(cluster: Cluster, agents: str) -> None:
    client = api.Cluster(cluster.context)
    until = time.monotonic() + 60
    while client.list(api.JOBS, agents)[0]:
        assert time.monotonic() < until, "something of the trial is left"
        time.sleep(0.2)


@pytest.mark.usefixtures("runner_image")
def test_in_cluster_trial_continues_after_its_client_exits(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    with allowed(cluster, tmp_path) as (network, agents):
        (tmp_path / "trial.yaml").write_text(TRIAL)
        arguments = [
            str(tmp_path / "trial.yaml"),
            "--network",
            str(network),
            "--in-cluster",
            "--brief",
            "--image",
            image.NAME,
        ]
        here = subprocess.Popen(
            [*SEATRIAL, "run", *arguments], cwd=tmp_path, stderr=subprocess.PIPE, text=True
        )
        assert here.stderr is not None
        output = ""
        while "split: partition" not in output:
            line = here.stderr.readline()
            assert line, output
            output += line
        here.kill()
        here.communicate()
        found = re.search(r"seatrial (kube follow .*)", output)
        assert found, output
        out = ["--out", str(tmp_path / "runs"), "--json"]
        back = subprocess.run(
            [*SEATRIAL, *found[1].split(), *out], capture_output=True, text=True, check=False
        )
        assert back.returncode == 0, back.stderr
        assert json.loads(back.stdout)["verdict"] == "held"
        assert len(list(tmp_path.glob("runs/*/journal.jsonl"))) == 1
        nothing_is_left(cluster, agents)


@pytest.mark.usefixtures("runner_image")
def test_gate_runs_in_several_pods_and_resumes_after_an_interruption(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    with allowed(cluster, tmp_path) as (network, agents):
        (tmp_path / "there.yaml").write_text(TRIAL.replace("away", "there") + f"network: {network}\n")
        own = "network: {driver: local, nodes: {count: 4, use: devnet}}\n"
        (tmp_path / "own.yaml").write_text(TRIAL.replace("away", "own") + own)
        gate_file = {"seatrial": 1, "gate": "many", "brief": True}
        gate_file["scenarios"] = [{"file": "there.yaml", "times": 2}, {"file": "own.yaml", "times": 2}]
        (tmp_path / "gate.yaml").write_text(yaml.safe_dump(gate_file))
        how = ["--in-cluster", "--jobs", "2", "--image", image.NAME]
        process = subprocess.Popen(
            [*SEATRIAL, "gate", "gate.yaml", *how], cwd=tmp_path, stderr=subprocess.PIPE, text=True
        )
        assert process.stderr is not None
        output = ""
        while ": held" not in output:
            line = process.stderr.readline()
            assert line, output
            output += line
        process.send_signal(signal.SIGINT)
        _, rest = process.communicate()
        assert process.returncode == 4, output + rest
        nothing_is_left(cluster, agents)
        (folder,) = (tmp_path / "runs").iterdir()
        done = subprocess.run(
            [*SEATRIAL, "gate", str(folder), *how, "--json"], capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        trials = json.loads(done.stdout)["trials"]
        found = sorted((t["series"], t["verdict"]) for t in trials)
        assert found == [("own", "held")] * 2 + [("there", "held")] * 2
        assert all((folder / "trials" / t["run"] / "journal.jsonl").exists() for t in trials)
        nothing_is_left(cluster, agents)


@pytest.mark.usefixtures("runner_image")
def test_trial_of_a_lost_pod_is_repeated_and_a_violation_fails_the_gate(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    with allowed(cluster, tmp_path) as (network, agents):
        (tmp_path / "there.yaml").write_text(TRIAL.replace("away", "there") + f"network: {network}\n")
        own = "network: {driver: local, nodes: {count: 4, use: devnet, bugs: [forgets-peers]}}\n"
        (tmp_path / "forgets.yaml").write_text(TRIAL.replace("away", "forgets") + own)
        gate_file = {"seatrial": 1, "gate": "lost", "brief": True, "pass": {"inconclusive": 1}}
        gate_file["scenarios"] = [{"file": "there.yaml", "times": 1}, {"file": "forgets.yaml", "times": 1}]
        (tmp_path / "gate.yaml").write_text(yaml.safe_dump(gate_file))
        arguments = ["gate.yaml", "--all", "--json", "--in-cluster", "--jobs", "2", "--image", image.NAME]
        process = subprocess.Popen(
            [*SEATRIAL, "gate", *arguments], cwd=tmp_path, stdout=subprocess.PIPE, text=True
        )
        namespace = yaml.safe_load(network.read_text())["namespace"]
        cut = ["nsenter", f"--net={lifecycle.space_of(cluster.pods(namespace)[0].metadata.uid)}"]
        cut += ["nft", "list", "table", "inet", "seatrial"]
        while subprocess.run(cut, capture_output=True, check=False).returncode:
            assert process.poll() is None, "no trial cut the running network"
            time.sleep(0.2)
        kill_trial_on(cluster, namespace, agents)
        output, _ = process.communicate()
        nothing_is_left(cluster, agents)
    found = json.loads(output)
    assert (process.returncode, found["answer"]) == (1, "do not launch"), found["reasons"]
    trials = sorted((t["series"], t["verdict"]) for t in found["trials"])
    assert trials == [("forgets", "violated"), ("there", "held"), ("there", "inconclusive")]
    (folder,) = (tmp_path / "runs").iterdir()
    checked = subprocess.run([*SEATRIAL, "verify", folder], capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout


def kill_trial_on(cluster: Cluster, namespace: str, agents: str) -> None:
    """End the pod that holds a running network as a lack of memory would: nothing there can heal."""
    ((lease,), _) = api.Cluster(cluster.context).list(api.LEASES, namespace)
    holder = lease["spec"]["holderIdentity"]
    (pod,) = (pod for pod in cluster.pods(agents) if f" on {pod.spec.hostname}," in holder)
    first = next(p for p in lifecycle.processes_of(pod.metadata.uid) if command_of(p).endswith(" serve"))
    os.kill(first, signal.SIGKILL)


def command_of(pid: int) -> str:
    return Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0").replace("\0", " ")
