"""Trials that delegate partitions to Chaos Mesh. Its controller is either absent or replaced by a test
double.

To validate the resources against Chaos Mesh's own schema, set ``SEATRIAL_CHAOS_MESH_CRD`` to the path of its
``chaos-mesh.org_networkchaos.yaml``. The default definition accepts any field.
"""

from __future__ import annotations

import fcntl
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from faults.model import LinkCondition, NetworkModel
from runner.devnet.image import NAME as IMAGE
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes import chaos_mesh_specs, healing
from runner.networks.kubernetes.agent_pods import RUN
from runner.networks.kubernetes.chaos_mesh import NETWORK_CHAOS
from runner.networks.kubernetes.discovery import ALLOW
from runner.scenario import load
from tests.cluster import layout, lifecycle

if TYPE_CHECKING:
    from kubernetes import client

    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.full, pytest.mark.cluster, pytest.mark.root, pytest.mark.timeout(600)]

SCHEMALESS_DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: networkchaos.chaos-mesh.org}
spec:
  group: chaos-mesh.org
  scope: Namespaced
  names: {kind: NetworkChaos, plural: networkchaos}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
DEFINITIONS = api.Kind("customresourcedefinitions", "apiextensions.k8s.io")
FINALIZER = "chaos-mesh/records"
TYPE = {"apiVersion": "chaos-mesh.org/v1alpha1", "kind": "NetworkChaos"}
PODS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: v}}
spec:
  serviceName: v
  replicas: 2
  podManagementPolicy: Parallel
  selector: {{matchLabels: {{app: v}}}}
  template:
    metadata: {{labels: {{app: v}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{{name: v, image: "{image}", command: [python3, -m, http.server, "7000"]}}]
"""
TRIAL = """
seatrial: 1
name: meshed
seed: 5
network:
  driver: kubernetes
  context: {context}
  namespace: {namespace}
  mechanism: chaos-mesh
  agent: {{image: "{image}", namespace: {namespace}}}
  nodes: {{find: {{statefulset: v}}, ports: {{http: 7000}}}}
timeline:
- {{name: split, at: 1s, for: {lasts}, partition: halves}}
expect:
- {{during: split, within: 4s, that: components == 2}}
"""


class Meshed:
    """A namespace that allows trials, in a cluster where no other test uses Chaos Mesh."""

    def __init__(self, cluster: Cluster, namespace: str, folder: Path) -> None:
        self.cluster, self.namespace, self._folder = api.Cluster(cluster.context), namespace, folder

    def run(self, lasts: str = "10s") -> tuple[int, dict[str, Any], str]:
        """Run a trial through the CLI. Return the exit code, the verdict and stderr."""
        file = self._folder / "meshed.yaml"
        settings = {"context": self.cluster.context, "namespace": self.namespace, "image": IMAGE}
        file.write_text(TRIAL.format(lasts=lasts, **settings))
        argv = [sys.executable, "-m", "runner.cli.main", "run", str(file), "--json"]
        done = subprocess.run(
            [*argv, "--out", str(self._folder / "runs")], capture_output=True, text=True, timeout=400
        )
        return done.returncode, json.loads(done.stdout or "{}"), done.stderr

    def ask(self, spec: dict[str, Any], run: str) -> dict[str, Any]:
        """Create a resource as a run does, and return the stored object."""
        manifest = {**TYPE, "metadata": {"generateName": "left-", "labels": {RUN: run}}, "spec": spec}
        understood: dict[str, Any] = self.cluster.create(NETWORK_CHAOS, manifest, self.namespace)["spec"]
        return understood

    def resources(self) -> list[dict[str, Any]]:
        """Return all Chaos Mesh resources."""
        return self.cluster.list(NETWORK_CHAOS, self.namespace)[0]

    def remove_definition(self) -> None:
        """Remove Chaos Mesh's resource definition from the cluster."""
        for one in self.cluster.list(NETWORK_CHAOS)[0] if self._is_defined() else ():
            freed = {**one, "metadata": {**one["metadata"], "finalizers": []}}  # else it would stay for ever
            self.cluster.update(NETWORK_CHAOS, freed, one["metadata"]["namespace"])
        self.cluster.delete(DEFINITIONS, f"{NETWORK_CHAOS.plural}.{NETWORK_CHAOS.group}")
        self.wait_defined(False)

    def wait_defined(self, defined: bool) -> None:
        """Wait until the cluster knows NetworkChaos, or no longer."""
        until = time.monotonic() + 120
        while self._is_defined() != defined:
            assert time.monotonic() < until
            time.sleep(0.1)

    def _is_defined(self) -> bool:
        try:
            self.resources()
        except api.ApiError:
            return False
        return True


@pytest.fixture
def meshed(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Meshed]:
    if not cluster.own:
        pytest.skip("tests do not modify the CRDs of an external cluster")
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    lock = lifecycle.locked(layout.FOLDER / "chaos-mesh.lock", fcntl.LOCK_EX)
    with lock, cluster.namespace("meshed", {ALLOW: "true"}) as namespace:
        instance = Meshed(cluster, namespace, tmp_path)
        instance.remove_definition()
        yield instance


@pytest.fixture
def defined(meshed: Meshed, cluster: Cluster) -> Iterator[Meshed]:
    """The same with two pods, where the cluster knows NetworkChaos."""
    cluster.apply(_definition(), meshed.namespace)
    cluster.apply(PODS.format(image=IMAGE), meshed.namespace)
    cluster.ready(meshed.namespace, 2)
    meshed.wait_defined(True)
    yield meshed
    meshed.remove_definition()


def _definition() -> str:
    path = os.environ.get("SEATRIAL_CHAOS_MESH_CRD")
    return Path(path).read_text() if path else SCHEMALESS_DEFINITION


class StandIn:
    """Partitions pods at both ends and reports its status, like Chaos Mesh's controller and daemon."""

    def __init__(self, meshed: Meshed, pods: Iterable[client.V1Pod]) -> None:
        self._meshed = meshed
        self._pods = {pod.metadata.name: pod for pod in pods}
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> None:
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._done.wait(0.1):
            for one in self._meshed.resources():
                if "deletionTimestamp" in one["metadata"]:
                    self._each(one, "delete table inet stand_in")
                    self._update(one, [], "AllRecovered")
                elif "status" not in one:
                    self._each(one, "")
                    self._update(one, [FINALIZER], "AllInjected")

    def _update(self, one: dict[str, Any], finalizers: list[str], true: str) -> None:
        conditions = [{"type": true, "status": "True"}]
        status = {"conditions": conditions, "experiment": {"desiredPhase": "Run"}}
        changed = {**one, "metadata": {**one["metadata"], "finalizers": finalizers}, "status": status}
        self._meshed.cluster.update(NETWORK_CHAOS, changed, self._meshed.namespace)

    def _each(self, one: dict[str, Any], rules: str) -> None:
        spec = one["spec"]
        assert (spec["action"], spec["direction"]) == ("partition", "both")
        sides = [end["selector"]["pods"][self._meshed.namespace] for end in (spec, spec["target"])]
        for own, others in (sides, sides[::-1]):
            far = ", ".join(self._pods[name].status.pod_ip for name in others)
            cut = (
                "table inet stand_in {"
                f" chain in {{ type filter hook input priority 0; ip saddr {{ {far} }} drop; }};"
                f" chain out {{ type filter hook output priority 0; ip daddr {{ {far} }} drop; }}; }}"
            )
            for name in own:
                argv = [
                    "nsenter",
                    f"--net={lifecycle.space_of(self._pods[name].metadata.uid)}",
                    "nft",
                    "-f",
                    "-",
                ]
                subprocess.run(argv, input=rules or cut, text=True, check=True)


def test_run_is_refused_with_a_fix_if_chaos_mesh_is_not_installed(meshed):
    code, _, output = meshed.run()
    assert code == 4
    assert "has no Chaos Mesh" in output
    assert "remove 'mechanism: chaos-mesh'" in output


def test_unresponsive_chaos_mesh_makes_the_run_inconclusive_without_leftovers(defined):
    bad = LinkCondition(delay_s=0.05, jitter_s=0.01, loss=0.1, duplicate=0.01, corrupt=0.001)
    model = NetworkModel(("v-0", "v-1")).with_link(["v-0"], ["v-1"], bad).with_cut(["v-1"], ["v-0"])
    specs = chaos_mesh_specs.specs(model.describe(), lambda nodes: {"pods": {defined.namespace: list(nodes)}})
    assert len(specs) == 2
    for spec in specs:
        understood = defined.ask(spec, run="a-dead-one")
        assert {key: understood.get(key) for key in spec} == spec
    code, verdict, output = defined.run("6s")
    assert output.count("NetworkChaos (left-") == 2
    assert "healed leftovers of an earlier run: " in output
    (fault,) = verdict["faults"]
    assert (code, fault["effective"]) == (3, False), (verdict, output)
    assert "Chaos Mesh did not report the injection of NetworkChaos" in fault["reason"]
    assert defined.resources() == []


def test_heal_deletes_the_chaos_mesh_resources_of_a_dead_run(defined):
    model = NetworkModel(("v-0", "v-1")).with_cut(["v-1"], ["v-0"])
    [spec] = chaos_mesh_specs.specs(
        model.describe(), lambda nodes: {"pods": {defined.namespace: list(nodes)}}
    )
    defined.ask(spec, run="a-dead-one")
    text = TRIAL.format(
        lasts="10s", context=defined.cluster.context, namespace=defined.namespace, image=IMAGE
    )
    results = dict(healing.heal(load(text).scenario.network))
    assert defined.resources() == []
    assert not any(result.left for result in results.values())


def test_chaos_mesh_partition_is_verified_by_the_monitor_process(defined, cluster):
    with StandIn(defined, cluster.pods(defined.namespace)):
        code, verdict, output = defined.run()
    assert (code, verdict["faults"][0]["effective"]) == (0, True), (verdict, output)
    assert defined.resources() == []
