"""The Kubernetes driver's requests to agents and the API server, without a cluster."""

from __future__ import annotations

from types import SimpleNamespace

from runner.networks.description import Group, Network
from runner.networks.kubernetes.api_client import Cluster
from runner.networks.kubernetes.driver import KubernetesDriver
from runner.networks.kubernetes.healing import _replace_backed_off_pods
from runner.networks.kubernetes.pods import read

ITEM = {
    "metadata": {
        "name": "chain-h1",
        "uid": "the-mirror",
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "annotations": {"kubernetes.io/config.hash": "0a1b"},
        "ownerReferences": [{"kind": "Node", "name": "h1", "controller": True}],
    },
    "spec": {"nodeName": "h1"},
    "status": {"phase": "Running"},
}


def test_static_pod_and_its_log_are_located_by_the_host_side_uid():
    group = Group("g", ("chain-h1",), find={"pod": "chain-*"})
    driver = KubernetesDriver(Network("kubernetes", (group,), place={"namespace": "net"}), folder="")
    driver._pods = {"chain-h1": read(ITEM)}
    assert driver._find_in("chain-h1", read(ITEM)) == {"pod": "0a1b"}
    assert "/var/log/pods/net_chain-h1_0a1b/" in str(driver.log_of("chain-h1"))


class Deleting:
    """An API server with one pod of a StatefulSet that was killed too often; keeps how pods are deleted."""

    renew = Cluster.renew

    def __init__(self) -> None:
        self.graces: list[int] = []

    def list(self, *_: object) -> tuple[list[dict], str]:
        waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
        killed = {"terminated": {"exitCode": 137, "reason": "Error"}}
        meta = {**ITEM["metadata"], "name": "v-0", "ownerReferences": [OWNER]}
        status = {
            "phase": "Running",
            "containerStatuses": [{"name": "v", "state": waiting, "lastState": killed}],
        }
        return [{**ITEM, "metadata": meta, "status": status}], "1"

    def delete(self, kind: object, name: str, namespace: str, *, gracePeriodSeconds: int) -> None:
        self.graces.append(gracePeriodSeconds)


OWNER = {"kind": "StatefulSet", "name": "v", "controller": True}


def test_pods_are_never_force_deleted():
    """Force deletion could leave two pods running, and signing, with the same identity."""
    cluster = Deleting()
    pod = read(cluster.list()[0][0])
    driver = KubernetesDriver(Network("kubernetes", (), place={"namespace": "net"}), folder="")
    driver._cluster, driver._watcher = cluster, SimpleNamespace(pod_of=lambda name: pod)
    driver._replace_restarted_pod("v-0")
    driver._skip_restart_backoff("v-0")
    assert _replace_backed_off_pods(cluster, "net", [Group("g", (), find={"statefulset": "v"})])[0] == [
        "v-0 was kept down: deleted the pod, so that its StatefulSet replaces it"
    ]
    assert len(cluster.graces) == 3
    assert min(cluster.graces) > 0
