"""Detection of replaced pods, and a run's namespace lock, without a cluster."""

from __future__ import annotations

from copy import deepcopy
from pathlib import Path
from threading import Event
from types import SimpleNamespace

import pytest

from runner.networks.base import NetworkError
from runner.networks.description import Network
from runner.networks.kubernetes.agent_pods import AgentPods
from runner.networks.kubernetes.api_client import ApiError, Cluster, Unreachable
from runner.networks.kubernetes.chaos_mesh import ChaosMesh
from runner.networks.kubernetes.driver import KubernetesDriver
from runner.networks.kubernetes.namespace_lock import NamespaceLock
from runner.networks.kubernetes.pods import nodes_of, read
from runner.networks.kubernetes.watcher import PodWatcher


def item(name: str, version: int, **meta: str) -> dict:
    owner = {"kind": "ReplicaSet", "name": "web-abc", "controller": True}
    about = {
        "name": name,
        "uid": name,
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "ownerReferences": [owner],
    }
    about |= {"labels": {"pod-template-hash": "abc"}, "resourceVersion": str(version), **meta}
    return {"metadata": about, "spec": {"nodeName": "h1"}, "status": {"phase": "Running"}}


@pytest.mark.parametrize(("stopping", "statuses"), [((), ["new"]), (["web-1"], ["old", "new"])])
def test_replacement_is_detected_if_the_new_pod_starts_before_the_old_one_ends(stopping, statuses):
    gone = {"deletionTimestamp": "2026-01-01T00:01:00Z"}
    events, updated, over = [], [], Event()

    class Rollout:
        def watch(self, *_):
            if over.is_set():
                return
            yield {"type": "ADDED", "object": item("new", 2)}
            yield {"type": "MODIFIED", "object": item("old", 3, **gone)}
            yield {"type": "DELETED", "object": item("old", 4, **gone)}
            over.set()

    found = SimpleNamespace(pods=nodes_of([read(item("old", 1))]), version="1")
    follower = PodWatcher(
        Rollout(),
        "net",
        found,
        lambda node, pod: events.append((node, pod and pod.name)),
        lambda node, pod: updated.append(pod.name),
        stopping,
    )
    assert over.wait(10)
    follower.end()
    assert (events, follower.pod_of("web-1").name) == ([("web-1", "new")], "new")
    assert updated == statuses


class Leases:
    """One Lease, stored as by an API server. The response to the next update can be lost."""

    def __init__(self) -> None:
        self.there: dict | None = None
        self.version = 0
        self.loses, self.lost, self.renewed = False, Event(), Event()

    about = Cluster.about

    def _send(self, *_, **__):
        return SimpleNamespace(data=b"{}", headers={"Date": "Thu, 01 Jan 2026 00:00:00 GMT"})

    def _put(self, body: dict) -> dict:
        self.version += 1
        self.there = deepcopy(body)
        self.there["metadata"]["resourceVersion"] = str(self.version)
        return deepcopy(self.there)

    def create(self, kind, body, namespace):
        if self.there is not None:
            raise ApiError("there is one", 409)
        return self._put(body)

    def get(self, *_):
        if self.there is None:
            raise ApiError("available: none", 404)
        return deepcopy(self.there)

    def update(self, kind, body, namespace):
        if (
            self.there is None
            or body["metadata"]["resourceVersion"] != self.there["metadata"]["resourceVersion"]
        ):
            raise ApiError("it is another by now", 409)
        stored = self._put(body)
        if self.loses:
            self.loses = False
            self.lost.set()
            raise Unreachable("no answer")
        if self.lost.is_set():
            self.renewed.set()
        return stored

    def delete(self, kind, name, namespace, preconditions):
        if self.there and preconditions["resourceVersion"] != self.there["metadata"]["resourceVersion"]:
            raise ApiError("it is another by now", 409)
        self.there = None


def test_namespace_lock_survives_a_lost_renewal_response():
    cluster = Leases()
    hold = NamespaceLock(cluster, "net", run="one", owner="me", lease_s=1)
    cluster.loses = True
    assert cluster.renewed.wait(10)
    hold.release()
    assert cluster.there is None


def test_namespace_lock_is_released_even_if_the_last_renewal_response_was_lost():
    cluster = Leases()
    hold = NamespaceLock(cluster, "net", run="one", owner="me", lease_s=1)
    cluster._put(cluster.there)
    hold.release()
    assert cluster.there is None


def test_releasing_a_lock_does_not_delete_it_if_another_run_has_taken_it_over():
    cluster = Leases()
    hold = NamespaceLock(cluster, "net", run="one", owner="me", lease_s=60)
    cluster._put({"metadata": {"name": "seatrial"}, "spec": {"holderIdentity": "another"}})
    hold.release()
    assert cluster.there["spec"]["holderIdentity"] == "another"


def test_agent_job_created_during_teardown_is_also_deleted(tmp_path: Path):
    jobs: set[str] = set()

    class Slow:
        def create(self, kind, body, namespace):
            jobs.add("agent-1")
            agents.remove()  # the run ends before the answer is there
            return {"metadata": {"name": "agent-1"}}

        def delete(self, kind, name, namespace, **_):
            jobs.discard(name)

    agents = AgentPods(Slow(), {}, run="one", state="/run/x", complaints=tmp_path / "log")
    with pytest.raises(NetworkError, match="the run ended"):
        agents.start(["h1"])
    assert not jobs


def test_retried_agent_start_waits_for_the_existing_job(tmp_path: Path):
    created = []

    class Full:
        def create(self, kind, body, namespace):
            created.append("agent-1")
            return {"metadata": {"name": "agent-1"}}

        def list(self, *_):
            raise Unreachable("no answer")

    agents = AgentPods(Full(), {}, run="one", state="/run/x", complaints=tmp_path / "log")
    for _ in range(2):
        with pytest.raises(Unreachable):
            agents.start(["h1"])
    assert created == ["agent-1"]


def test_chaos_mesh_labels_fit_63_characters_for_any_scenario_name():
    created, requests, began = [], [], Event()

    class Strict:
        def create(self, kind, body, namespace):
            created.append(body["metadata"]["labels"]["seatrial.dev/run"])
            return {"metadata": {"name": "one"}}

        def list(self, kind, namespace, labels):
            requests.append(labels.partition("=")[2])
            return [], ""

        def delete(self, *_):
            pass

    mesh = ChaosMesh(Strict(), "net", run=f"20260101-000000-{'x' * 80}.abcdef", lasts_s=1.0, pod_of=str)
    mesh.on_begun = lambda event: began.set()
    cuts = {"blocks": [["a"], ["b"]], "cut": [[0, 1]]}
    mesh.take([{"key": "k", "at": 0.0, "state": {"cuts": cuts}}, {"key": "l", "at": 0.0, "state": {}}])
    assert began.wait(10)
    mesh.end()
    assert created
    assert max(map(len, created + requests)) <= 63
    assert created[0] == requests[-1]


def test_lease_object_without_a_holder_is_acquired():
    cluster = Leases()
    cluster._put({"metadata": {"name": "seatrial"}})
    hold = NamespaceLock(cluster, "net", run="one", owner="me", lease_s=60)
    assert cluster.there["spec"]["holderIdentity"] == "run one of me"
    hold.release()
    assert cluster.there is None


@pytest.mark.parametrize("failing", ["mesh", "agents", None])
def test_closing_run_keeps_its_lock_for_heal_if_a_deletion_failed(failing):
    def deletion(what):
        def delete():
            if what == failing:
                raise ApiError(what, 500)

        return delete

    cluster = Leases()
    driver = KubernetesDriver(Network("kubernetes", (), place={"namespace": "net"}), folder=".")
    driver._mesh = SimpleNamespace(end=deletion("mesh"))
    driver._agents = SimpleNamespace(remove=deletion("agents"))
    driver._namespace_lock = lock = NamespaceLock(cluster, "net", run="one", owner="me", lease_s=60)
    assert driver.close() == ([failing] if failing else [])
    assert (cluster.there is not None) == bool(failing)
    assert not lock._thread.is_alive()
