"""Benchmark of the time and API requests to discover 2000 pods, plan a trial and detect a replaced pod.

The API server is real. The baselines are the official client's list call, and one request per pod.

Usage: bench_pods.py [COUNT]. Needs root and the test cluster (tests/cluster). kwok simulates the hosts and
pods, and must be on PATH: ``go install sigs.k8s.io/kwok/cmd/kwok@v0.7.0``.
"""

from __future__ import annotations

import json
import os
import queue
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from kubernetes import client

from runner.networks.drivers import nodes_of
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes.discovery import ALLOW, discover
from runner.networks.kubernetes.pods import Pod
from runner.networks.kubernetes.watcher import PodWatcher
from runner.plan.planner import make
from runner.scenario import load
from tests.cluster import layout, lifecycle
from tests.cluster.client import Cluster

OWN = Cluster(layout.KUBECONFIG, own=True)
KWOK = "sigs.k8s.io/kwok"
STAGES = (
    "node/fast/node-initialize",
    "node/heartbeat-with-lease/node-heartbeat-with-lease",
    "pod/fast/pod-ready",
)
"""None for the end of pods: without a time of grace the API server removes them itself, while kwok might take
the next one of the same name for the old one.
"""
HOSTS = 20
TURNS = 5
REPLACED = 10
MARK = {"made-up": "bench-pods"}
WITHIN_S = 600.0


def timed(what: Callable[[], Any]) -> tuple[float, Any]:
    began = time.perf_counter()
    result = what()
    return time.perf_counter() - began, result


def until(true: Callable[[], object], what: str) -> None:
    end = time.monotonic() + WITHIN_S
    while not true():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.5)


@contextmanager
def kwok() -> Iterator[None]:
    """Run kwok, which reports the fake hosts and their pods as running."""
    program = shutil.which("kwok") or sys.exit(f"no kwok on the PATH: go install {KWOK}/cmd/kwok@v0.7.0")
    version = subprocess.run(["go", "version", "-m", program], capture_output=True, text=True, check=True)
    module = next(w[2] for w in map(str.split, version.stdout.splitlines()) if w[:2] == ["mod", KWOK])
    argv = ["go", "mod", "download", "-json", f"{KWOK}@{module}"]
    source = json.loads(subprocess.run(argv, capture_output=True, check=True).stdout)["Dir"]
    with tempfile.TemporaryDirectory() as folder:
        stages = Path(folder) / "stages.yaml"
        stages.write_text(
            "\n---\n".join(Path(source, f"kustomize/stage/{s}.yaml").read_text() for s in STAGES)
        )
        selector = "=".join(*MARK.items())
        options = [f"--kubeconfig={layout.KUBECONFIG}", f"--config={stages}", "--manage-all-nodes=false"]
        options += [f"--manage-nodes-with-label-selector={selector}", "--node-lease-duration-seconds=40"]
        with open(Path(folder) / "log", "wb") as log:
            running = subprocess.Popen([program, *options], stdout=log, stderr=log, cwd=folder)
        try:
            yield
        finally:
            running.terminate()
            running.wait()


@contextmanager
def fake_namespace(count: int) -> Iterator[str]:
    """Create a namespace with a StatefulSet of this many pods, on fake hosts reserved for it."""
    core, apps = client.CoreV1Api(OWN.api), client.AppsV1Api(OWN.api)
    about = {"generateName": "bench-pods-", "annotations": {ALLOW: "true"}}
    name = core.create_namespace({"metadata": about}).metadata.name
    selector = {"matchLabels": {"app": "v"}}
    spread = {
        "topologyKey": "zone",
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    pod = {
        "terminationGracePeriodSeconds": 0,
        "nodeSelector": MARK,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "v", "image": "none"}],
        # The scheduler may otherwise put all pods in one zone, which cannot be partitioned.
        "topologySpreadConstraints": [spread],
    }
    spec = {
        "serviceName": "v",
        "replicas": count,
        "podManagementPolicy": "Parallel",
        "selector": selector,
        "template": {"metadata": {"labels": {"app": "v"}}, "spec": pod},
    }
    try:
        for i in range(HOSTS):
            labels = {**MARK, "zone": f"z{i % 4}"}
            taint = {"key": "made-up", "effect": "NoSchedule"}
            about = {"name": f"made-up-{i}", "labels": labels}
            core.create_node({"metadata": about, "spec": {"taints": [taint]}})
        until(lambda: all(n.status.capacity for n in core.list_node().items), "all hosts have room")
        apps.create_namespaced_stateful_set(name, {"metadata": {"name": "v"}, "spec": spec})
        until(lambda: apps.read_namespaced_stateful_set("v", name).status.ready_replicas == count, "all run")
        yield name
    finally:
        core.delete_namespace(name)
        until(lambda: name not in {n.metadata.name for n in core.list_namespace().items}, "all are gone")
        core.delete_collection_node(label_selector="=".join(*MARK.items()))


def scenario_of(namespace: str) -> dict[str, Any]:
    group = {"group": "all", "find": {"statefulset": "v"}, "zone": {"label": "zone"}}
    network = {"driver": "kubernetes", "context": "seatrial-test", "namespace": namespace, "nodes": [group]}
    split = {"at": "1s", "for": "5s", "partition": "zones", "name": "split"}
    return {"seatrial": 1, "name": "pods", "network": network, "timeline": [split], "expect": []}


def compare(cluster: api.Cluster, namespace: str, count: int) -> None:
    """Time discovery and planning against their baselines, alternately."""
    core = client.CoreV1Api(OWN.api)
    network = load(scenario_of(namespace)).scenario.network

    def plan() -> None:
        loaded = load(
            scenario_of(namespace), survey=lambda network, folder: discover(cluster, network).groups
        )
        assert loaded.scenario, loaded.problems
        make(loaded.scenario, nodes_of(loaded.scenario.network), 1)

    surveys, plans, lists = [], [], []
    requests_before = cluster.requests
    for _ in range(TURNS):
        took_s, found = timed(lambda: discover(cluster, network))
        surveys.append(took_s)
        plans.append(timed(plan)[0])
        lists.append(timed(lambda: core.list_namespaced_pod(namespace))[0])
    requests = (cluster.requests - requests_before) // (2 * TURNS)
    assert len([n for n in found.groups["all"] if n.zone]) == count
    each_s, _ = timed(lambda: [cluster.get(api.PODS, p.name, namespace) for p in found.pods.values()])
    survey_s, plan_s, list_s = map(statistics.median, (surveys, plans, lists))
    print(f"{count} pods: found in {survey_s:.2f} s, with a plan in {plan_s:.2f} s; {requests} requests each")
    print(f"  the official client's list: {list_s:.2f} s; ratio {survey_s / list_s:.2f}")
    print(f"  one request a pod: {each_s:.2f} s; ratio {survey_s / each_s:.3f}")


def watch(cluster: api.Cluster, namespace: str) -> None:
    """Measure how soon the deletion and replacement of pods is reported."""
    network = load(scenario_of(namespace)).scenario.network
    updates: queue.SimpleQueue[tuple[float, str, Pod | None]] = queue.SimpleQueue()
    found = discover(cluster, network)
    requests_before = cluster.requests
    follower = PodWatcher(
        cluster, namespace, found, lambda name, pod: updates.put((time.perf_counter(), name, pod))
    )
    gone_ms, new_ms = [], []
    core = client.CoreV1Api(OWN.api)
    for name in list(found.pods)[:REPLACED]:
        began = time.perf_counter()
        core.delete_namespaced_pod(name, namespace)
        for what in (gone_ms, new_ms):
            at, whose, pod = updates.get(timeout=60)
            assert (whose, pod is None) == (name, what is gone_ms)
            what.append((at - began) * 1000)
    follower.end()
    print(
        f"pod deletion: reported after {statistics.median(gone_ms):.0f} ms, its replacement after "
        f"{statistics.median(new_ms):.0f} ms; {cluster.requests - requests_before} request(s) "
        f"for {REPLACED} of them"
    )


def main(count: int) -> None:
    os.environ["KUBECONFIG"] = str(layout.KUBECONFIG)
    with lifecycle.used(), kwok(), fake_namespace(count) as namespace:
        cluster = api.Cluster("seatrial-test")
        print(f"load {os.getloadavg()[0]:.0f} on {os.cpu_count()} cores")
        compare(cluster, namespace, count)
        watch(cluster, namespace)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 2000)
