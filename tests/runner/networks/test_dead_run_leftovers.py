"""The next run and ``heal`` name the dead run that left faults behind. Needs no Docker or cluster."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.networks.agents import state_directories
from runner.networks.base import Held, NetworkError
from runner.networks.description import Group, Network
from runner.networks.docker import discovery as containers
from runner.networks.docker.engine import Container
from runner.networks.kubernetes import chaos_mesh, discovery, healing
from runner.networks.kubernetes.agent_pods import RUN, state_of
from runner.networks.kubernetes.api_client import JOBS, LEASES, NAMESPACES, PODS, ApiError, Cluster
from runner.networks.kubernetes.chaos_mesh import NETWORK_CHAOS
from runner.networks.kubernetes.driver import KubernetesDriver
from runner.networks.kubernetes.pods import read

DEAD = {
    "run": "20260101-000000-crash.abcdef",
    "owner": "root (pid 7 on east)",
    "since": "2026-01-01T00:00:00Z",
}
NAMED = "run 20260101-000000-crash.abcdef of root (pid 7 on east) since 2026-01-01T00:00:00Z"


def test_leftover_summary_names_the_dead_run_and_counts_its_faults():
    cut = {"what": "table", "of": DEAD}
    rows = [{**cut, "n": n} for n in range(9)] + [{"n": 10, "what": "stopped", "node": "a"}]
    assert list(state_directories.summarize_undone(rows)) == [
        f"healed leftovers of {NAMED}, which is dead: packet filter rules (9 times)",
        "healed leftovers of an earlier run: a stopped process of a",
    ]
    many = [{"n": n, "what": "stopped", "node": f"n{n}"} for n in range(20)]
    assert next(state_directories.summarize_undone(many)).endswith("a stopped process of n7 and 12 more")


def test_container_kept_down_by_a_dead_run_is_attributed_to_that_run(tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path))
    folder = tmp_path / "0123456789abcdef"
    folder.mkdir()
    record = {"n": 1, "what": "down", "node": "boot", "find": ["container", "abc"], "of": DEAD}
    (folder / "undo.jsonl").write_text(json.dumps(record) + "\n")
    ended = Container("abc", "boot", {}, "exited", code=137)
    network = Network("docker", (Group("g", (), find={"name": "boot"}),))
    engine = SimpleNamespace(containers=lambda labels: [ended])
    with pytest.raises(Held) as error:
        containers.discover(engine, network)
    assert f"boot is kept down by {NAMED}" in str(error.value)
    assert "'seatrial heal' to restart the container" in str(error.value)


def pod(name: str, *, ended_with: int = 0, why: str = "Error", emptydir: bool = False) -> dict:
    """A pod of a StatefulSet; put off by the cluster where it had ended."""
    owner = {"kind": "StatefulSet", "name": "n", "controller": True}
    about = {
        "name": name,
        "uid": name,
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "ownerReferences": [owner],
    }
    state = {"waiting": {"reason": "CrashLoopBackOff"}} if ended_with else {"running": {}}
    last = {"terminated": {"exitCode": ended_with, "reason": why}} if ended_with else {}
    container = {"name": "c", "containerID": f"containerd://{name}", "state": state, "lastState": last}
    return {
        "metadata": about,
        "spec": {"nodeName": "h1", "volumes": [{"emptyDir": {}}] if emptydir else []},
        "status": {"phase": "Running", "containerStatuses": [container]},
    }


class FakeCluster:
    """A fake cluster that stores objects and records deletions. Its clock is fixed at midnight."""

    context = "test"
    about, renew, find = Cluster.about, Cluster.renew, Cluster.find

    def __init__(self, *pods: dict, renewed: str | None = None) -> None:
        self.pods, self.agents, self.deleted = list(pods), [], []
        self.chaos, self.chaos_error, self.finalizes = {}, None, True  # ``chaos`` maps names to labels
        held = {"holderIdentity": "run one of me", "leaseDurationSeconds": 45, "renewTime": renewed}
        self.lease = {"metadata": {"resourceVersion": "7"}, "spec": held} if renewed else None

    def _send(self, *_, **__):
        return SimpleNamespace(data=b"{}", headers={"Date": "Thu, 01 Jan 2026 00:00:00 GMT"})

    def get(self, kind, name, namespace):
        if kind is NAMESPACES:
            return {"metadata": {"annotations": {discovery.ALLOW: "true"}}}
        if self.lease is None:
            raise ApiError("available: none", 404)
        return self.lease

    def list(self, kind, namespace, labels=""):
        if kind is NETWORK_CHAOS:
            if self.chaos_error:
                raise self.chaos_error
            names = [name for name, own in self.chaos.items() if not labels or labels in own]
            return [{"metadata": {"name": name}} for name in names], "1"
        return (self.agents if labels else self.pods), "1"

    def delete(self, kind, name, namespace, **_):
        self.deleted.append((kind, name))
        if kind is NETWORK_CHAOS and self.finalizes:
            del self.chaos[name]


NETWORK = Network("kubernetes", (Group("g", (), find={"statefulset": "n"}),), place={"namespace": "net"})
MESHED = replace(NETWORK, place={**NETWORK.place, "mechanism": "chaos-mesh"})


def test_killed_pods_in_a_locked_namespace_are_attributed_to_the_lock_holder():
    with pytest.raises(Held, match=r"locked by run one; .*'seatrial heal --network FILE'.* by me at 2025"):
        discovery.discover(
            FakeCluster(pod("n-0", ended_with=137), renewed="2025-12-31T23:59:50.000000Z"), NETWORK
        )


@pytest.mark.parametrize("ended", [{"ended_with": 1}, {"ended_with": 137, "why": "OOMKilled"}])
def test_pods_that_crash_on_their_own_are_not_attributed_to_an_earlier_run(ended):
    with pytest.raises(NetworkError, match=r"not running: n-0 \(CrashLoopBackOff\)") as error:
        discovery.discover(FakeCluster(pod("n-0", **ended), renewed="2025-12-31T23:00:00.000000Z"), NETWORK)
    assert not isinstance(error.value, Held)


def test_killed_pods_in_crash_loop_backoff_are_discovered_and_awaited(monkeypatch):
    found = discovery.discover(FakeCluster(pod("n-0", ended_with=137), pod("n-1")), NETWORK)
    assert set(found.pods) == {"n-0", "n-1"}
    driver = KubernetesDriver(NETWORK, folder=".")
    driver._pods = dict(found.pods)
    driver.link = SimpleNamespace(undone=[])
    checks, messages = [], []

    def meanwhile():
        checks.append(1)
        if len(checks) == 3:
            driver._pods["n-0"] = read(pod("n-0"))

    monkeypatch.setattr("runner.networks.existing_base.wait_ready", lambda *_: None)
    driver.start(messages.append, meanwhile)
    assert len(checks) == 3
    assert messages[0].startswith("waiting for n-0: in CrashLoopBackOff after being killed")


def agent(host: str, namespace: str) -> dict:
    spec = {"nodeName": host, "containers": [{"command": ["python3", "-c", "…", state_of(namespace), "30"]}]}
    about = {"name": f"agent-{host}-pod", "ownerReferences": [{"name": f"agent-{host}"}]}
    return {"metadata": about, "spec": spec, "status": {"phase": "Running"}}


@pytest.fixture
def cluster(monkeypatch):
    """Two hosts with agents, one of them for another namespace. Both respond with ``heal_report``."""
    instance = FakeCluster(
        pod("n-0", ended_with=137), pod("n-1", ended_with=137, emptydir=True), pod("n-2", ended_with=1),
        renewed="2025-12-31T23:59:50.000000Z",
    )  # fmt: skip
    instance.lease["spec"]["leaseDurationSeconds"] = 1
    instance.agents = [agent("h1", "net"), agent("h2", "other")]
    instance.heal_report = {"undone": [{"n": 1, "what": "table", "of": DEAD}], "left": [], "holder": None}
    monkeypatch.setattr(healing, "Cluster", lambda context: instance)
    monkeypatch.setattr("runner.networks.kubernetes.namespace_lock.LATE_S", 0.0)
    monkeypatch.setattr("runner.networks.kubernetes.namespace_lock.POLL_S", 0.01)
    monkeypatch.setattr(
        "runner.networks.kubernetes.agent_pods.AgentPods._exec",
        lambda *_: json.dumps(instance.heal_report).encode(),
    )
    return instance


def test_heal_reverts_and_lists_the_leftovers_of_a_dead_run_in_a_cluster(cluster):
    reports = dict(healing.heal(NETWORK))
    assert reports["h1"] == state_directories.HealResult(("packet filter rules",), former=(NAMED,))
    assert list(reports) == ["h1", "namespace net"]
    assert reports["namespace net"].undone == (
        "the namespace lock of run one of me",
        "n-0 was kept down: deleted the pod, so that its StatefulSet replaces it",
    )
    assert [text.split()[0] for text in reports["namespace net"].left] == ["n-1", "n-2"]
    assert cluster.deleted == [(JOBS, "agent-h1"), (LEASES, "seatrial"), (PODS, "n-0")]


def test_heal_skips_a_run_that_renews_its_lock_but_has_no_agents_yet(cluster, monkeypatch):
    cluster.agents.clear()
    renewals = iter(range(9))
    monkeypatch.setattr(
        cluster,
        "get",
        lambda *_: {**cluster.lease, "spec": {**cluster.lease["spec"], "renewTime": next(renewals)}},
    )
    (reports,) = dict(healing.heal(NETWORK)).values()
    assert reports.holder["run"] == "one"
    assert cluster.deleted == []


def test_heal_skips_a_run_whose_client_is_connected(cluster):
    cluster.chaos = {"cut": {RUN: "one"}}
    cluster.heal_report["holder"] = {**DEAD, "pid": 9, "client": True}
    reports = dict(healing.heal(NETWORK))
    assert reports["h1"].holder["run"] == DEAD["run"]
    assert (list(reports), cluster.deleted) == (["h1"], [])


def test_heal_touches_only_the_pods_that_a_group_selects(cluster):
    cluster.pods = [pod(name, ended_with=137) for name in ("a-0", "b-0", "database-0")]
    cluster.pods.append(pod("cache-0", ended_with=137, emptydir=True))
    groups = tuple(Group(name, (), find={"pod": f"{name}-*"}) for name in "ab")
    report = dict(healing.heal(replace(NETWORK, groups=groups)))["namespace net"]
    assert [name for kind, name in cluster.deleted if kind is PODS] == ["a-0", "b-0"]
    assert "cache-0" not in str(report)


@pytest.mark.parametrize("network", [MESHED, NETWORK], ids=["with mechanism", "without"])
def test_heal_deletes_only_seatrials_network_chaos_before_it_releases_the_lock(cluster, network):
    cluster.chaos = {"cut": {RUN: "one"}, "foreign": {}}
    reports = dict(healing.heal(network))
    assert list(cluster.chaos) == ["foreign"]
    assert reports["Chaos Mesh in namespace net"] == state_directories.HealResult(("NetworkChaos cut",))
    assert cluster.deleted.index((NETWORK_CHAOS, "cut")) < cluster.deleted.index((LEASES, "seatrial"))


def test_heal_keeps_the_lock_while_network_chaos_remains(cluster, monkeypatch):
    monkeypatch.setattr(chaos_mesh, "LEFT_AFTER_S", 0.0)
    cluster.chaos, cluster.finalizes = {"cut": {RUN: "one"}}, False
    (left,) = dict(healing.heal(MESHED))["Chaos Mesh in namespace net"].left
    assert "did not finish deleting NetworkChaos cut" in left
    assert (LEASES, "seatrial") not in cluster.deleted


def test_heal_deletes_network_chaos_even_if_a_host_cannot_be_healed(cluster):
    cluster.chaos, cluster.heal_report = {"cut": {RUN: "one"}}, None
    assert dict(healing.heal(MESHED))["h1"].left
    assert cluster.deleted == [(NETWORK_CHAOS, "cut")]


def test_heal_keeps_the_network_chaos_of_a_run_that_takes_the_lock_meanwhile(cluster):
    steps = healing.heal(MESHED)
    next(steps)
    cluster.lease = {"metadata": {"resourceVersion": "8"}, "spec": {"holderIdentity": "run two of you"}}
    cluster.chaos = {"cut": {RUN: "two"}}
    assert dict(steps)["Chaos Mesh in namespace net"].left
    assert cluster.deleted == []


@pytest.mark.parametrize(
    ("network", "status", "is_healed"),
    [
        (NETWORK, 404, True),
        (NETWORK, 403, True),
        (MESHED, 404, True),
        (MESHED, 403, False),
        (MESHED, 500, False),
    ],
)
def test_heal_needs_access_to_chaos_mesh_only_if_it_is_used_and_installed(
    cluster, network, status, is_healed
):
    cluster.chaos_error = ApiError("refused", status)
    reports = dict(healing.heal(network))
    assert ("namespace net" in reports) == is_healed
    assert ((LEASES, "seatrial") in cluster.deleted) == is_healed
