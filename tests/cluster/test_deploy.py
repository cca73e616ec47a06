"""A namespace per trial, from manifests and from a Helm chart."""

from __future__ import annotations

import fcntl
import io
import json
import os
import re
import shutil
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from runner.campaigns.cluster import image
from runner.devnet.image import write_image
from runner.networks.base import NetworkError
from runner.networks.deploy.kubernetes import removal
from runner.networks.kubernetes import api_client as api
from tests.builders import etcd_image
from tests.builders.ci_recipes import CANARY, uploaded_gates
from tests.cluster import deployments, layout, lifecycle
from tests.cluster.deployments import FAULTY, GOOD, NETWORK, Project, wait_until
from tests.networks.conftest import needs

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.system,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(
        not all(map(shutil.which, ("kubectl", "etcd"))), reason="kubectl or etcd is not installed"
    ),
]
RUN = ["run", "leader.yaml", "--network", NETWORK, "--param", f"image={GOOD}"]
RUNNER = "localhost/seatrial-deployer:1"


@pytest.fixture(scope="module")
def etcd_images(running_cluster: Cluster) -> None:
    if not running_cluster.own:
        pytest.skip("images are loaded only into the test cluster")
    for name in (GOOD, FAULTY):
        deployments.load_image(etcd_image.archive(name, faulty=name == FAULTY))


@pytest.fixture
def project(etcd_images: None, cluster: Cluster, tmp_path: Path) -> Iterator[Project]:
    """A project that must leave nothing behind. The tests take turns, so that leftovers have one owner."""
    with (
        lifecycle.locked(lifecycle.CALM.with_name("deploy.lock"), fcntl.LOCK_EX),
        deployments.project(cluster, tmp_path) as made,
    ):
        yield made
        assert made.remaining() == []


def test_one_trial_records_the_deployed_program_and_its_logs(project: Project) -> None:
    timeline = [{"at": "1s", "for": "4s", "isolate": "etcd-0"}]
    expect = [{"after": "faults", "within": "60s", "that": "connected"}]
    project.edit("leader.yaml", timeline=timeline, expect=expect, workload=None)
    project.call(*RUN, "--brief")
    (event,) = project.events("programs")
    assert [(one["program"], len(one["sha256"])) for one in event["programs"]] == [(GOOD, 64)]
    assert "raft" in next(project.folder.glob("runs/*/logs/etcd-2.log")).read_text()


@pytest.mark.parametrize(("field", "code"), [("stringData", 0), ("data", 3)], ids=["valid", "rejected"])
def test_no_secret_is_uploaded(project: Project, field: str, code: int) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, field: {"key": CANARY}}
    with (project.folder / "statefulset.yaml").open("a") as manifest:
        manifest.write(f"---\n{json.dumps(secret)}\n")
    timeline = [{"at": "1s", "for": "2s", "pause": "etcd-0"}]
    project.edit("leader.yaml", timeline=timeline, expect=[{"always": "no_crash"}], workload=None)
    project.call(*project.gate(GOOD, 1), code=code)
    for copy in uploaded_gates(project.folder):
        project.call("verify", str(copy))


@pytest.mark.core
def test_removal_refuses_an_unlabelled_namespace_or_a_different_cluster(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    admin = api.Cluster(cluster.context)
    with cluster.namespace("seatrial") as name:
        record = removal.undo_record(admin, name, 5)
        with pytest.raises(NetworkError, match="lacks the label"):
            removal.remove(name, record)
        with pytest.raises(NetworkError, match="now points to"):
            removal.remove(name, {**record, "server": "another"})
        assert admin.get(api.NAMESPACES, name)["status"]["phase"] == "Active"


def test_gate_launches_after_running_six_trials_three_at_a_time(project: Project) -> None:
    project.call(*project.gate(GOOD, 6))
    assert len(list(project.folder.rglob("verdict.json"))) == 6


def test_gate_fails_if_the_deployed_image_is_faulty(project: Project) -> None:
    assert "headless" in project.call(*project.gate(FAULTY, 1), code=1)


def test_gate_removes_its_namespaces_on_sigint(project: Project) -> None:
    gate = project.start(*project.gate(GOOD, 3))
    wait_until(lambda: project.admin.list(api.PODS, labels="app=etcd")[0], gate)
    gate.send_signal(signal.SIGINT)
    output, _ = gate.communicate()
    assert gate.returncode == 4, output


def test_heal_removes_the_namespace_of_a_run_killed_with_sigkill(project: Project) -> None:
    run = project.start(*RUN)
    wait_until(lambda: any(event["state"] for event in project.events("model")), run)
    run.kill()
    run.communicate()
    assert project.remaining()[0] in project.call("heal", "runs")


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        (
            "${IMAGE}",
            "localhost/absent:1\n          imagePullPolicy: Never",
            "image pull failed for localhost/absent",
        ),
        ("[etcd]", "[sh, -c, 'echo bad genesis; exit 3']", "crash loop: .* code 3 .* bad genesis"),
        ("enableServiceLinks: false", "nodeSelector: {pool: none}", "scheduling failed: 0/2 nodes"),
        ("v1\nkind: Service", "storage.k8s.io/v1\nkind: CSIDriver", "CSIDriver/etcd is cluster-scoped"),
    ],
    ids=["pull", "crash", "scheduling", "scope"],
)
def test_failure_to_deploy_exits_4_and_reports_its_cause(
    project: Project, old: str, new: str, cause: str
) -> None:
    file = project.folder / "statefulset.yaml"
    file.write_text(file.read_text().replace(old, new))
    within = ["--set", "network.deploy.within=30s"] if "scheduling" in cause else []
    assert re.search(cause, project.call(*RUN, *within, code=4))


def test_a_restarted_container_does_not_hide_a_crash(project: Project) -> None:
    count = "echo >> /data/starts; n=0; while read line; do n=$$((n+1)); done < /data/starts"
    file = project.folder / "statefulset.yaml"
    script = f"{count}; [ $n = 2 ] && exit 7; exec etcd"
    file.write_text(file.read_text().replace("[etcd]", f"[sh, -c, '{script}']"))
    timeline = [{"at": "1s", "restart": "etcd-0"}]
    project.edit("leader.yaml", timeline=timeline, expect=[{"always": "no_crash"}], workload=None)
    assert "etcd-0 exited unexpectedly" in project.call(*RUN, code=1)


def test_a_crash_during_the_deployment_makes_the_run_inconclusive(project: Project) -> None:
    file = project.folder / "statefulset.yaml"
    script = "[ -f /data/failed ] || { : > /data/failed; exit 7; }; exec etcd"
    file.write_text(file.read_text().replace("[etcd]", f"[sh, -c, '{script}']"))
    timeline = [{"at": "1s", "for": "2s", "pause": "etcd-0"}]
    project.edit("leader.yaml", timeline=timeline, expect=[{"always": "no_crash"}], workload=None)
    assert "exited during the deployment" in " ".join(project.call(*RUN, code=3).split())


def add_volume(project: Project, number: int, host: str) -> None:
    """Add a volume on a host. Claims take the smallest free volume, which has the lowest number."""
    name = f"{project.agents}-{number}"
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [host]}]}
    spec = {
        "storageClassName": project.agents,
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": f"{number}Mi"},
        "hostPath": {"path": f"/run/{name}", "type": "DirectoryOrCreate"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    project.admin.create(api.Kind("persistentvolumes"), {"metadata": {"name": name}, "spec": spec})


@needs("helm")
@pytest.mark.parametrize("last_host", [0, 1], ids=["same-host", "other-host"])
def test_helm_deployment_supports_late_start_upgrade_wipe_and_setup(project: Project, last_host: int) -> None:
    for number, host in enumerate((0, 0, last_host), 1):
        add_volume(project, number, layout.MACHINES[host].name)
    project.admin.create(api.SECRETS, {"metadata": {"name": "copied"}}, project.agents)
    (project.folder / "values.yaml").write_text(f"replicas: 2\nstorage: {project.agents}")
    deploy = {"helm": str(Path(__file__).with_name("chart")), "release": "my", "values": "values.yaml"}
    nodes = [
        {
            "group": "first",
            "find": {"statefulset": "my-node"},
            "version": "v1",
            "versions": {"v2": {"image": FAULTY}},
        },
        {"group": "late", "find": {"deployment": "late"}, "waits": True},
    ]
    project.edit(
        NETWORK,
        deploy={**deploy, "set": {"image": "$image", "text": "a,b"}, "copy_secrets": ["copied"]},
        nodes=nodes,
        observe=None,
        setup=[{"after": "start", "of": "nodes", "run": ["sh", "-c", "echo set up > /proc/1/fd/1"]}],
    )
    timeline = [
        {"at": "1s", "start": "late"},
        {"at": "2s", "upgrade": {"of": "my-node-0", "to": "v2"}},
        {"at": "45s", "for": "2s", "kill": {"of": ["my-node-0", "late-1"], "wipe": True}},
    ]
    expect = [{"after": "faults", "within": "120s", "hold": "10s", "that": "up"}, {"always": "no_crash"}]
    project.edit("leader.yaml", timeline=timeline, expect=expect, workload=None, limits={"lose_quorum": True})
    project.call(*RUN, "--brief")
    (logs,) = project.folder.glob("runs/*/logs")
    lines = {
        f.stem: re.findall(r"^(started.*|set up)$", f.read_text(), re.MULTILINE) for f in logs.glob("*.log")
    }
    fresh = ["started v1 empty", "set up"]  # a node may start once more after the final stop
    assert (lines["late-1"][:4], lines["my-node-1"][:2]) == (2 * fresh, fresh)
    assert lines["my-node-0"][:5] == [*fresh, "started v2 kept", "started v2 empty", "set up"]
    assert "a,b" in next(logs.glob("genesis-*.log")).read_text()
    assert len({one["sha256"] for one in project.events("programs")[0]["programs"]}) == 2


def test_in_cluster_trials_deploy_uploaded_manifests(project: Project) -> None:
    archive = io.BytesIO()
    write_image(archive, RUNNER, fill=lambda layer: image.write_layer(layer, ["kubectl"]))
    deployments.load_image(archive.getvalue())
    (project.folder / "pod.yaml").write_text("metadata: {labels: {team: chain}}")
    options = ["--in-cluster", "--image", RUNNER, "--pod-template", "pod.yaml"]
    project.call(*RUN, *options)
    project.call(*project.gate(GOOD, 2), *options)

    gate = project.start(*project.gate(GOOD, 1), *options)
    wait_until(lambda: project.admin.list(api.PODS, labels="app=etcd")[0], gate)
    (worker,), _ = project.admin.list(api.PODS, project.agents, "team=chain")
    assert "securityContext" not in worker["spec"]["containers"][0]
    gate.send_signal(signal.SIGSTOP)
    for pid in lifecycle.processes_of(worker["metadata"]["uid"]):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    gate.kill()
    gate.communicate()
    assert project.remaining()[0].startswith("seatrial-")
    project.call("heal", "runs")
