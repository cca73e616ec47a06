"""The same programs get the same signals, and exit alike, whether Seatrial or their platform stops them."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess

import pytest
import yaml

from tests.builders import signal_counter as counter
from tests.builders.agent_lab import wait_for
from tests.builders.signal_counter import BASE, IN_CONTAINERS, KILLED, TERM, TIMEOUT_S
from tests.builders.stopping_nodes import RULES
from tests.cluster import deployments, images
from tests.cluster.test_container_failures import workload
from tests.networks.conftest import needs
from tests.system.conftest import COMMAND, ROOT, docker  # noqa: F401
from tests.system.test_systemd import systemd  # noqa: F401

pytestmark = [
    pytest.mark.system,
    pytest.mark.root,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("tini"), reason="tini is missing (Debian: tini)"),
]
KILLS = [
    {"at": "1s", "for": "14s", "kill": "plain"},
    {"at": "1s", "for": "14s", "kill": {"of": "hook", "signal": "term"}},
]


def call(*argv, **options):
    return subprocess.run(argv, capture_output=True, check=True, **options).stdout.decode()


def run(folder, network, *, prefix=(), **rules):
    network = {**network, "disposable": True}
    (folder / "trial.yaml").write_text(json.dumps({"seatrial": 1, "network": network, **RULES, **rules}))
    argv = [*prefix, *COMMAND, "run", folder / "trial.yaml", "--json", "--out", folder / "runs"]
    env = {**os.environ, "SEATRIAL_STATE": str(folder / "state")}
    ended = subprocess.run(argv, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    assert ended.returncode in (0, 1, 3), ended.stdout + ended.stderr
    return json.loads(ended.stdout)


def verdict_of(folder, network, **options):
    verdict = run(folder, network, **options)
    assert {(fault["effective"], fault["healed"]) for fault in verdict["faults"]} == {(True, True)}, verdict[
        "reasons"
    ]
    return verdict


def codes_of(verdict):
    stops = {stop["node"].partition("-")[0]: stop for stop in verdict["stops"]}
    assert {name: stop["outcome"] for name, stop in stops.items() if stop["outcome"] != "clean"} == {
        "shell": "forced"
    }
    assert not verdict.get("incidents")
    return {name: KILLED if stop["code"] == -9 else stop["code"] for name, stop in stops.items()}


def compose_network(folder, names):
    call("docker", "load", input=counter.archive())
    common = {"stop_grace_period": f"{TIMEOUT_S}s", "restart": "always"}
    services = {
        name: {"image": counter.image(name), "command": counter.command(name), **common} for name in names
    }
    services["hook"]["pre_stop"] = [
        {"command": ["sh", "-c", 'eval "$$HOOK"'], "environment": {"HOOK": counter.hook()[-1]}}
    ]
    if "setting" in services:
        services["setting"]["stop_signal"] = "SIGINT"
    (folder / "compose.yaml").write_text(json.dumps({"services": services}))
    groups = [{"group": name, "find": {"service": name}, "ready": {"log": "ready"}} for name in names]
    return {"driver": "docker", "deploy": {"compose": "compose.yaml"}, "nodes": groups}


@needs("docker-compose")
def test_stops_on_docker(docker, tmp_path):  # noqa: F811
    expected = {**IN_CONTAINERS, "setting": IN_CONTAINERS["sigint"]}
    network, project = compose_network(tmp_path, expected), f"stops{os.getpid()}"
    compose = ["docker-compose", "-p", project, "-f", tmp_path / "compose.yaml"]
    try:
        call(*compose, "up", "--detach")
        assert wait_for(lambda: call(*compose, "logs").count("ready") == len(expected))
        call(*compose, "stop")
        by_platform = {name: int(docker("wait", f"{project}-{name}-1")) for name in expected}
    finally:
        call(*compose, "down", "--timeout=0")
    assert codes_of(verdict_of(tmp_path, network)) == by_platform == expected


@needs("docker-compose")
def test_a_restart_policy_does_not_shorten_a_kill_on_docker(docker, tmp_path):  # noqa: F811
    assert (
        verdict_of(tmp_path, compose_network(tmp_path, ["plain", "hook"]), timeline=KILLS)["verdict"]
        == "held"
    )


def manifests(names, kind="StatefulSet"):
    objects = []
    for name in names:
        container = {"name": "node", "image": counter.image(name), "command": counter.command(name)}
        container["lifecycle"] = {"preStop": {"exec": {"command": counter.hook()}}} if name == "hook" else {}
        objects.append(workload(kind, name, pod := {"containers": [container]}))
        pod["terminationGracePeriodSeconds"] = TIMEOUT_S
    return yaml.safe_dump_all(objects)


@pytest.fixture
def namespace(cluster, monkeypatch):
    if not cluster.own:
        pytest.skip("images are loaded only into the test cluster")
    deployments.load_image(counter.archive())
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    with cluster.namespace("stops", {"seatrial.dev/allow": "true"}) as name:
        yield name


def pod_network(cluster, namespace, folder, names, kind, owner="StatefulSet"):
    groups = [{"group": name, "find": {owner.lower(): name, "container": "node"}} for name in names]
    agent = {"image": images.NODE, "namespace": namespace}
    network = {"driver": "kubernetes", "context": cluster.context, "agent": agent, "nodes": groups}
    if kind == "deployed":
        (folder / "all.yaml").write_text(manifests(names))
        return {**network, "deploy": {"manifests": "all.yaml"}}
    cluster.apply(manifests(names, owner), namespace)
    cluster.ready(namespace, len(names))
    return {**network, "namespace": namespace, "restart": "pod" if kind == "replaced" else "container"}


@pytest.mark.cluster
def test_stops_by_kubectl(cluster, namespace):
    from kubernetes import client, watch

    cluster.apply(manifests(IN_CONTAINERS), namespace)
    cluster.ready(namespace, len(IN_CONTAINERS))
    list_pods, codes = client.CoreV1Api(cluster.api).list_namespaced_pod, {}
    version = list_pods(namespace).metadata.resource_version
    call("kubectl", "-n", namespace, "rollout", "restart", "statefulset")
    for change in watch.Watch().stream(list_pods, namespace, resource_version=version, timeout_seconds=120):
        if change["type"] == "DELETED":
            pod = change["object"]
            codes[pod.metadata.labels["role"]] = pod.status.container_statuses[0].state.terminated.exit_code
        if len(codes) == len(IN_CONTAINERS):
            break
    assert codes == IN_CONTAINERS


@pytest.mark.cluster
@pytest.mark.parametrize("kind", ["deployed", "existing", "replaced"])
def test_stops_on_kubernetes(cluster, namespace, tmp_path, kind):
    network = pod_network(cluster, namespace, tmp_path, IN_CONTAINERS, kind)
    if kind == "existing":  # the API does not show STOPSIGNAL
        network["nodes"][-1]["stop"] = {"signal": "int"}
    assert codes_of(verdict_of(tmp_path, network)) == IN_CONTAINERS


@pytest.mark.cluster
def test_the_successor_of_a_deployment_s_pod_does_not_end_its_stop(cluster, namespace, tmp_path):
    network = pod_network(cluster, namespace, tmp_path, IN_CONTAINERS, "replaced", "Deployment")
    assert codes_of(verdict_of(tmp_path, network)) == IN_CONTAINERS


@pytest.mark.cluster
def test_a_successor_that_runs_during_the_stop_escapes_a_partition(cluster, namespace, tmp_path):
    network = pod_network(cluster, namespace, tmp_path, ["plain", "shell"], "replaced", "Deployment")
    timeline = [
        {"at": "1s", "for": "25s", "isolate": "shell", "name": "cut"},
        {"at": "3s", "restart": {"of": "shell", "signal": "term"}},
    ]
    cut = run(tmp_path, network, timeline=timeline)["faults"][0]
    assert cut["effective"] is not True
    assert [one["agrees"] for one in cut["evidence"] if "reapplied" in one["what"]] == [False]


@pytest.mark.cluster
@pytest.mark.parametrize("kind", ["deployed", "existing"])
def test_a_restart_policy_does_not_shorten_a_kill_on_kubernetes(cluster, namespace, tmp_path, kind):
    network = pod_network(cluster, namespace, tmp_path, ["plain", "hook"], kind)
    assert verdict_of(tmp_path, network, timeline=KILLS)["verdict"] == "held"


def test_stops_under_systemd(systemd, tmp_path):  # noqa: F811
    counter.install(tmp_path)
    settings = {
        "plain": "SuccessExitStatus=DATAERR SIGUSR1",
        "init": "KillMode=mixed",
        "hook": f"ExecStop={shlex.join(counter.hook(tmp_path))}",
        "sigint": "KillSignal=SIGINT",
    }
    for name in IN_CONTAINERS:
        lines = [
            "[Unit]\nDefaultDependencies=no\n[Service]\nRestart=always",
            f"ExecStart={shlex.join(counter.command(name, tmp_path))}",
            f"ExecStopPost=sh -c 'sleep 0.5; echo $$EXIT_STATUS >> {tmp_path}/{name}.codes'",
            settings.get(name, ""),
        ]
        call(*systemd, "tee", f"/run/units/{name}.service", input="\n".join(lines).encode())
    call(*systemd, "systemctl", "daemon-reload")

    def codes_after(stop):
        for file in tmp_path.glob("*.*"):
            file.unlink()
        call(*systemd, "systemctl", "start", *IN_CONTAINERS)
        assert wait_for(lambda: len(list(tmp_path.glob("*.ready"))) == len(IN_CONTAINERS))
        stop()
        return {name: (tmp_path / f"{name}.codes").read_text().split() for name in IN_CONTAINERS}

    def by_seatrial():
        groups = [
            {"group": name, "find": {"unit": name}, "addresses": [f"127.0.0.1{i}"], "ports": {"p2p": 7000}}
            for i, name in enumerate(IN_CONTAINERS)
        ]
        verdict = verdict_of(tmp_path, {"driver": "attach", "nodes": groups}, prefix=systemd)
        assert verdict["verdict"] == "held"
        (journal,) = tmp_path.glob("runs/**/journal.jsonl")
        events = map(json.loads, journal.read_text().splitlines())
        assert [event["success_codes"] for event in events if "success_codes" in event] == [[65, 138]]

    by_platform = codes_after(lambda: call(*systemd, "systemctl", "stop", *IN_CONTAINERS))
    expected = {name: [str(code)] * 2 for name, code in IN_CONTAINERS.items()}
    assert codes_after(by_seatrial) == by_platform == {**expected, "shell": [str(BASE + TERM), "TERM"]}
