"""Helm's life cycle in a trial, under a service account that has only the printed permissions."""

from __future__ import annotations

import base64
import io
import json
import shutil
import signal
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from runner.campaigns.cluster import image
from runner.devnet.image import write_image
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes import kubeconfig, rbac, trial_access
from tests.builders import chart_repository
from tests.cluster.deployments import GOOD, NETWORK, Project, load_image, wait_until
from tests.cluster.test_deploy import RUN, etcd_images, project  # noqa: F401 - fixtures
from tests.cluster.test_deploy import pytestmark as deploy_marks
from tests.networks import program_installer
from tests.networks.conftest import needs

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [*deploy_marks, needs("helm")]
CHART = Path(__file__).with_name("hooks_chart")
CANARY = "Zq7vCanary4pX91kLm"


@pytest.fixture
def chart(project: Project) -> Project:  # noqa: F811
    """The project, with a scenario that installs ``CHART``."""
    copied = {"metadata": {"name": "copied"}, "stringData": {"chain": "testnet"}}
    project.admin.create(api.SECRETS, copied, project.agents)
    (project.folder / "values.yaml").write_text(f"password: {CANARY}")
    deploy = {"helm": str(CHART), "values": "values.yaml", "set": {"image": "$image"}}
    nodes = {"find": {"statefulset": "peer"}}
    project.edit(NETWORK, deploy={**deploy, "copy_secrets": ["copied"]}, nodes=nodes, observe=None)
    project.edit(
        "leader.yaml",
        timeline=[{"at": "1s", "for": "2s", "pause": "nodes"}],
        expect=[{"always": "no_crash"}],
        limits={"hit": "100%", "lose_quorum": True},
        workload=None,
    )
    return project


def values(**given: str) -> list[str]:
    return [
        argument
        for key, value in given.items()
        for argument in ("--set", f"network.deploy.set.{key}={value}")
    ]


def log_of(chart: Project, pattern: str) -> str:
    return "".join(file.read_text() for file in chart.folder.glob(f"runs/**/logs/{pattern}"))


def hook_pods(chart: Project, event: str) -> list[dict[str, Any]]:
    return chart.admin.list(api.PODS, labels=f"job-name={event}")[0]


def test_gate_runs_the_install_and_delete_hooks_of_a_helm_chart(chart: Project) -> None:
    _, version = chart.admin.list(api.JOBS)
    gate, succeeded = chart.start(*chart.gate(GOOD, 1)), set()
    while gate.poll() is None:  # the Jobs are deleted with the namespace
        for job in (change["object"] for change in chart.admin.watch(api.JOBS, "", "", version, 2)):
            version = job["metadata"]["resourceVersion"]
            if job["status"].get("succeeded"):
                succeeded.add(job["metadata"]["name"])
    output, _ = gate.communicate()
    assert gate.returncode == 0, output
    assert succeeded >= {"pre-install", "post-install", "pre-delete"}
    assert "chart 1.0.0 on testnet" in log_of(chart, "peer-0.log")
    assert "pre-install ran" in log_of(chart, "pre-install-*.log")
    definitions = api.Kind("customresourcedefinitions", "apiextensions.k8s.io")
    assert chart.admin.find(definitions, "ledgers.hooks.example.org") is None
    stored = b"".join(f.read_bytes() for f in (chart.folder / "runs").rglob("*") if f.is_file())
    assert not any(form in stored for form in (CANARY.encode(), base64.b64encode(CANARY.encode())))


@pytest.mark.parametrize("event", ["pre-install", "post-install"])
def test_a_failed_hook_fails_the_deployment_although_its_job_is_deleted(chart: Project, event: str) -> None:
    assert "exited with code 3" in chart.call(*RUN, *values(failing=event), code=4)


@pytest.mark.parametrize(
    ("options", "code", "excuse"),
    [
        ([], 3, ""),
        (["--keep-failed"], 3, ""),
        (["--set", "network.deploy.may_fail=pre-delete"], 0, "allowed"),
    ],
    ids=["plain", "kept", "allowed"],
)
def test_a_failed_delete_hook_makes_the_run_inconclusive_unless_allowed(
    chart: Project, options: list[str], code: int, excuse: str
) -> None:
    chart.call(*RUN, *values(failing="pre-delete"), *options, code=code)
    (verdict,) = chart.folder.rglob("verdict.json")
    (found,) = json.loads(verdict.read_text())["containers"]
    assert (found["owner"], found["code"], found["excuse"]) == ("pre-delete", 3, excuse)
    chart.call("judge", str(verdict.parent), code=code)


def await_admission_policy(service_account: api.Cluster, namespace: str, agents: str) -> None:
    """Wait until the API server has loaded the account's new policy, which it does in the background."""
    binding = {
        "metadata": {"name": "trial"},
        "roleRef": {"kind": "ClusterRole", "name": trial_access.role(agents)},
    }
    for _ in range(120):
        try:
            service_account.create(trial_access.BINDINGS, binding, namespace, dry=True)
        except api.ApiError as error:
            if "ValidatingAdmissionPolicy" in str(error):
                return
        time.sleep(0.5)
    pytest.fail("the admission policy never refused a binding outside of a trial")


def test_the_service_account_has_no_access_to_other_namespaces(chart: Project, cluster: Cluster) -> None:
    with kubeconfig.preferring(str(chart.folder / "kubeconfig")):
        service_account = api.Cluster(cluster.context)
    with cluster.namespace("other") as other:
        await_admission_policy(service_account, other, chart.agents)
        for request in (
            lambda: service_account.list(api.SECRETS, other),
            lambda: service_account.create(api.PODS, {"metadata": {"name": "p"}}, other, dry=True),
            lambda: trial_access.bind(service_account, other, rbac.ACCOUNT, chart.agents),
            lambda: service_account.delete(api.NAMESPACES, other),
        ):
            with pytest.raises(api.ApiError) as refusal:
                request()
            assert refusal.value.status == 403


def test_a_hook_rendered_only_at_install_time_is_refused_if_it_has_a_fixed_namespace(chart: Project) -> None:
    assert "fixed namespace" in chart.call(*RUN, *values(stray=chart.agents), code=4)
    assert chart.admin.find(api.Kind("configmaps"), "stray", chart.agents) is None


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=["SIGINT", "SIGKILL"])
def test_nothing_remains_after_a_signal_during_the_installation(chart: Project, number: int) -> None:
    run = chart.start(*RUN, *values(hanging="post-install"))
    wait_until(lambda: hook_pods(chart, "post-install"), run)
    name = hook_pods(chart, "post-install")[0]["metadata"]["namespace"]
    assert chart.admin.list(api.SECRETS, name, "owner=helm")[0]
    run.send_signal(number)
    output, _ = run.communicate()
    if number == signal.SIGKILL:
        assert name in chart.call("heal")
    else:
        assert run.returncode == 4, output
    assert not list(Path(tempfile.gettempdir()).glob(f"{name}*"))


def test_a_resumed_gate_installs_the_pinned_chart(
    chart: Project, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    deploy = {"helm": "test/hooks", "set": {"image": "$image"}, "copy_secrets": ["copied"]}
    chart.edit(NETWORK, deploy=deploy)
    with chart_repository.serving(tmp_path_factory.mktemp("repository"), monkeypatch) as publish:
        publish(CHART, "1.4.0")
        gate = chart.start(*chart.gate(GOOD, 1))
        wait_until(lambda: hook_pods(chart, "pre-install"), gate)
        gate.send_signal(signal.SIGINT)
        gate.communicate()
        publish(CHART, "1.5.0")
        (folder,) = (chart.folder / "runs").iterdir()
        chart.call("gate", str(folder))
    assert "chart 1.4.0 on" in log_of(chart, "peer-0.log")
    programs = json.loads((folder / "evidence.json").read_text())["programs"]
    assert [len(one["sha256"]) for one in programs if one["name"] == "hooks-1.4.0.tgz"] == [64]
    chart.call("verify", str(folder))


def test_in_cluster_trials_install_an_uploaded_chart(chart: Project) -> None:
    archive, name = io.BytesIO(), "localhost/seatrial-helm:1"
    tools = ["kubectl", str(program_installer.find("helm"))]
    write_image(archive, name, fill=lambda layer: image.write_layer(layer, tools))
    load_image(archive.getvalue())
    shutil.copytree(CHART, chart.folder / "chart")
    chart.call(*RUN, "--set", "network.deploy.helm=./chart", "--in-cluster", "--image", name)
    deadline = time.monotonic() + 60
    while chart.remaining() and time.monotonic() < deadline:  # the runner's Job deletes itself
        time.sleep(0.5)


@pytest.mark.parametrize(("code", "exit_code"), [(0, 0), (3, 4)])
def test_job_from_a_manifest_is_judged_by_its_exit_code_even_if_kubernetes_deletes_it_on_completion(
    chart: Project, code: int, exit_code: int
) -> None:
    def pod(script: str, **more: str) -> dict[str, Any]:
        return {"containers": [{"name": "c", "image": GOOD, "command": ["sh", "-c", script]}], **more}

    job = {"apiVersion": "batch/v1", "kind": "Job"}
    metadata = {"name": "genesis", "annotations": {"helm.sh/hook": "pre-install"}}
    template = {"spec": pod(f"exit {code}", restartPolicy="Never")}
    spec = {"backoffLimit": 0, "ttlSecondsAfterFinished": 0, "template": template}
    idle = pod("trap 'exit 0' TERM; sleep 3600 & wait")
    node = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "peer"}, "spec": idle}
    items = [{**job, "metadata": metadata, "spec": spec}, node]
    (chart.folder / "all.json").write_text(json.dumps({"items": items}))
    chart.edit(NETWORK, deploy={"manifests": "all.json"}, nodes={"find": {"pod": "peer"}})
    chart.call(*RUN, code=exit_code)
