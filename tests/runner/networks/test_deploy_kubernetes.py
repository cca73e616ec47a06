"""Rendering, confinement and diagnosis of Kubernetes deployments; tests/cluster covers a real cluster."""

import shutil
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
import yaml

from runner.networks import drivers
from runner.networks.base import Missing, NetworkError, nothing
from runner.networks.deploy.kubernetes import objects, storage
from runner.networks.deploy.kubernetes.rollout import Rollout
from runner.networks.description import Group
from runner.networks.kubernetes.pod_status import obstacle
from runner.scenario import load
from runner.scenario.files.referenced_files import references

WORKLOAD = """
apiVersion: apps/v1
kind: {kind}
metadata: {{name: {name}, annotations: }}
spec:
  replicas: ${{COUNT}}
  template: {{metadata: {{labels: {{app: x}}}}, spec: {{containers: [{{name: c, image: i}}]}}}}
---
"""
NODES = WORKLOAD.format(kind="StatefulSet", name="a")


def one(kind, name="x", **metadata):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}}


@pytest.fixture
def loaded(tmp_path):
    def call(text, **deploy):
        (tmp_path / "all.yaml").write_text(text)
        deploy = {"manifests": "all.yaml", "env": {"COUNT": "$size"}, **deploy}
        network = {"driver": "kubernetes", "deploy": deploy, "nodes": {"find": {"labels": {"app": "x"}}}}
        scenario = {"seatrial": 2, "parameters": {"size": 2}, "network": network}
        scenario["timeline"] = [{"at": "1s", "for": "1s", "partition": "halves"}]
        (tmp_path / "trial.yaml").write_text(yaml.safe_dump(scenario))
        return load(tmp_path / "trial.yaml", survey=drivers.survey)

    return call


def test_node_names_are_predicted_from_manifests_without_a_cluster(loaded):
    result = loaded(NODES + WORKLOAD.format(kind="Deployment", name="b"))
    assert result.scenario, result.problems
    assert list(result.scenario.network.groups[0].members) == ["a-0", "a-1", "b-1", "b-2"]


@pytest.mark.parametrize(
    ("extra", "message", "remedy"),
    [
        (one("ClusterRole"), "ClusterRole/x is cluster-scoped", {"skip": ["ClusterRole"]}),
        ({"items": [one("PersistentVolume")]}, "cluster-scoped", {"skip": ["PersistentVolume/x"]}),
        (one("Service", namespace="prod"), "fixed namespace 'prod'", {"replace_namespace": "prod"}),
        (one("Namespace", "prod"), "fixed namespace 'prod'", {"replace_namespace": "prod"}),
    ],
)
def test_objects_outside_the_namespace_are_rejected(loaded, extra, message, remedy):
    text = NODES + yaml.safe_dump(extra)
    assert message in str(loaded(text).problems)
    assert loaded(text, **remedy).scenario


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "invalid YAML"),
        ("name: x", "document 1 is not a Kubernetes object"),
        (NODES.replace("COUNT", "OTHER"), "replicas: expected a number"),
        (NODES.replace("image: i", "image: $IMAGE"), "has the image"),
        (NODES.replace("image: i", "image: 1"), "is malformed"),
        (NODES.replace("template", "other"), "is malformed"),
        (NODES.replace("app: x", "app: z"), "matches no pod of StatefulSet/a"),
    ],
)
def test_invalid_manifests_are_explained(loaded, text, message):
    assert message in str(loaded(text).problems)


def test_a_custom_kind_is_accepted_only_if_the_cluster_reports_it_as_namespaced():
    issuer = {**one("Issuer"), "apiVersion": "example.org/v1beta1"}
    objects.require_namespaced([issuer], {("example.org", "Issuer"): True})
    with pytest.raises(Missing, match="cluster-scoped"):
        objects.require_namespaced([issuer], {("example.org", "Issuer"): False})
    with pytest.raises(Missing, match="no such kind"):
        objects.require_namespaced([issuer], {("other.org", "Issuer"): True})


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
def test_kustomize_overlay_is_rendered_and_its_base_folder_counts_as_a_trial_input(
    loaded, tmp_path, monkeypatch
):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    for name, text in (("base", "resources: [a.yaml]"), ("test", "bases: [../base]\nnamePrefix: t-")):
        (tmp_path / name).mkdir()
        (tmp_path / name / "kustomization.yaml").write_text(text)
    (tmp_path / "base/a.yaml").write_text(NODES.replace("${COUNT}", "2").replace(", annotations: ", ""))
    scenario = loaded("", manifests="test").scenario
    assert list(scenario.network.groups[0].members) == ["t-a-0", "t-a-1"]
    assert [one.path for one in references(scenario)] == [str(tmp_path / "base"), str(tmp_path / "test")]


def test_fixed_node_port_numbers_are_removed_from_service_manifests():
    service = {**one("Service"), "spec": {"ports": [{"port": 80, "nodePort": 30080}]}}
    objects.free_node_ports(service)
    assert service["spec"]["ports"] == [{"port": 80}]


@pytest.mark.parametrize(("peer", "is_dialled"), [("10.0.0.1:30080", True), ("a:80 130080", False)])
def test_a_fixed_node_port_counts_as_dialled_if_another_object_has_its_number(peer, is_dialled):
    service = {**one("Service"), "spec": {"ports": [{"port": 80, "nodePort": 30080}]}}
    assert objects.mentions_node_port([service, {**one("ConfigMap"), "data": {"peer": peer}}]) is is_dialled


def test_rendering_a_manifest_replaces_only_known_variables_and_namespace_references():
    data = "data: {day: 2024-01-01, time: 12:30, run: 'echo ${HOME} ${TAG} db.prod.svc prod'}"
    (parsed,) = objects.parse(objects.substitute(yaml.safe_dump(one("ConfigMap")) + data, {"TAG": "1"}), "")
    expected = {"day": "2024-01-01", "time": "12:30", "run": "echo ${HOME} 1 db.new.svc prod"}
    assert objects.with_namespace(parsed, "prod", "new")["data"] == expected


def test_hooks_run_in_order_of_weight():
    def hook(name, events, weight="0"):
        return one("Job", name, annotations={objects.HOOK: events, objects.HOOK_WEIGHT: weight})

    given = [
        hook("z", "post-install"),
        hook("a", "pre-install", "10"),
        hook("b", "pre-upgrade,pre-install", "9"),
    ]
    given += [hook("test", "test"), one("Pod", "pod"), one("Secret", "secret")]
    names = [[o["metadata"]["name"] for o in stage] for stage in objects.stages(given)]
    assert names == [["b"], ["a"], ["secret", "pod"], ["z"]]


@pytest.mark.parametrize(
    ("volume", "read_only", "claims", "wiped"),
    [
        ({"emptyDir": {}}, False, [], True),
        ({"persistentVolumeClaim": {"claimName": "own"}}, False, ["own"], True),
        ({"persistentVolumeClaim": {"claimName": "shared"}}, False, [], None),
        ({"persistentVolumeClaim": {"claimName": "external"}}, False, [], None),
        ({"hostPath": {}}, False, [], None),
        ({"hostPath": {}}, True, [], True),
    ],
)
def test_a_wipe_is_verified_only_if_no_writable_volume_survives(volume, read_only, claims, wiped):
    def pod(name, source):
        containers = [{"volumeMounts": [{"name": "v", "readOnly": read_only}]}]
        spec = {"containers": containers, "volumes": [{"name": "v", **source}]}
        return {**one("Pod", name), "spec": spec, "status": {}}

    pods = [pod("a", volume), pod("b", {"persistentVolumeClaim": {"claimName": "shared"}})]
    deleted, result = storage.plan_wipe(pods[0], pods, ["own", "shared"])
    assert (deleted, result.wiped) == (claims, wiped)


@pytest.mark.parametrize(
    ("reason", "restarts", "text", "final"),
    [
        ("ErrImagePull", 0, "image pull failed for i", False),
        ("ImagePullBackOff", 0, "image pull failed for i", True),
        ("CrashLoopBackOff", 1, "crash loop", False),
        ("CrashLoopBackOff", 3, "crash loop", True),
        ("CreateContainerConfigError", 0, "cannot start", False),
    ],
)
def test_only_persistent_pod_errors_abort_a_deployment(reason, restarts, text, final):
    container = {
        "name": "c",
        "image": "i",
        "restartCount": restarts,
        "state": {"waiting": {"reason": reason}},
    }
    found = obstacle({"status": {"initContainerStatuses": [container]}})
    assert (text in found.text, found.final) == (True, final)


@pytest.mark.parametrize(
    ("status", "cause"),
    [
        ({"state": {"terminated": {"exitCode": 3}}, "restartCount": 3}, "node_exited"),
        ({"state": {"terminated": {"exitCode": 3}}, "restartCount": 1}, "node_exited"),
        ({"state": {"waiting": {"reason": "ImagePullBackOff"}}}, ""),
    ],
    ids=["crash loop", "crash and timeout", "image pull"],
)
def test_failed_rollout_is_attributed_to_a_node_exit_only_if_a_node_crashed(status, cause):
    def wait(pending, meanwhile):
        raise NetworkError(pending())

    pod = {
        "metadata": {
            "name": "a-0",
            "namespace": "n",
            "uid": "u",
            "creationTimestamp": "2026-01-01T00:00:00Z",
        },
        "spec": {"containers": [{"name": "c", "image": "i"}]},
        "status": {"containerStatuses": [{"name": "c", "image": "i", **status}]},
    }
    cluster = SimpleNamespace(log=lambda *_, lines: [], find=lambda *_: pod)
    namespace = SimpleNamespace(name="n", cluster=cluster, pods=lambda: [pod], wait=wait)
    pod["metadata"]["labels"] = {"role": "node"}
    for role, expected in (("node", cause), ("other", "")):  # only a node's crash is typed as one
        groups = [Group("nodes", (), find={"labels": {"role": role}})]
        with pytest.raises(NetworkError) as raised:
            Rollout(namespace, groups, print, nothing).wait_for_completion("Pod", "a-0")
        assert raised.value.cause == expected


@pytest.mark.parametrize(("last", "completed"), [("Complete", True), ("Failed", False), (None, False)])
def test_deleted_job_counts_as_complete_only_if_its_last_recorded_status_is_complete(last, completed):
    job = {**one("Job"), "status": {"conditions": [{"type": last, "status": "True"}]}}
    namespace = SimpleNamespace(
        name="n",
        cluster=SimpleNamespace(find=lambda *_: None),
        pods=list,
        changed_since=lambda kind, version: [job] if last else [],
        wait=lambda pending, meanwhile: pending(),
    )
    with nullcontext() if completed else pytest.raises(NetworkError):
        Rollout(namespace, [], print, nothing).wait_for_completion("Job", "x", since="1")
