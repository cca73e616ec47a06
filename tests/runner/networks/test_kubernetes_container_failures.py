"""Failures of the containers that are not nodes, from synthetic pod statuses, Jobs and watches."""

import queue
from types import SimpleNamespace

import pytest

from runner.judge.verdict.containers import container_failures
from runner.networks.deploy.config import Deploy
from runner.networks.deploy.kubernetes.container_watch import ContainerWatch
from runner.networks.deploy.kubernetes.delete_hooks import UNINSTALL, DeleteHooks
from runner.networks.deploy.ledger import ContainerLedger
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.description import Group
from runner.networks.kubernetes.api_client import JOBS, ApiError, Unreachable
from runner.networks.kubernetes.container_failures import ContainerFailures
from runner.networks.kubernetes.node_container import DEFAULT_CONTAINER, identify
from runner.networks.kubernetes.pods import read
from runner.networks.kubernetes.teardown_clock import TeardownClock

GROUP = Group("nodes", (), find={"statefulset": "chain"})
DELETED = {"deletionTimestamp": "2025-01-01T00:01:30Z", "deletionGracePeriodSeconds": 30}
EVICTED = [{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]


def ended(number, code, second=70, **fields):
    finished = f"2025-01-01T00:{second // 60:02}:{second % 60:02}Z"
    return {
        "terminated": {"containerID": f"cri://id{number}", "exitCode": code, "finishedAt": finished, **fields}
    }


def exited(code, number=0, **fields):
    return {
        "restartCount": number,
        "containerID": f"cri://id{number}",
        "state": ended(number, code, **fields),
    }


def running(number=0, last=None):
    previous = {} if last is None else {"lastState": ended(number - 1, last)}
    return {"restartCount": number, "containerID": f"cri://id{number}", "state": {"running": {}}, **previous}


def waiting(reason):
    return {"state": {"waiting": {"reason": reason}}}


def pod(owner, status, *, name="p", where="", image="a:1", main=None, meta=None, **pod_status):
    """Return a pod in which container ``c`` has this status. ``where`` is ``init`` or ``native``."""
    kind, _, workload = owner.partition("/")
    spec = {"containers": [], "initContainers": [], "restartPolicy": "Never" if kind == "Job" else "Always"}
    statuses = {"containerStatuses": [], "initContainerStatuses": []}
    if workload == "chain" or where:
        spec["containers"].append({"name": "chain", "image": "node:1"})
        statuses["containerStatuses"].append({"name": "chain", **(main or running())})
    native = {"restartPolicy": "Always"} if where == "native" else {}
    spec["initContainers" if where else "containers"].append({"name": "c", "image": image, **native})
    statuses["initContainerStatuses" if where else "containerStatuses"].append(
        {"name": "c", "image": image, **status}
    )
    owners = [{"kind": kind, "name": workload, "uid": workload, "controller": True}]
    metadata = {"name": name, "uid": name, "creationTimestamp": "", "ownerReferences": owners, **(meta or {})}
    return {
        "metadata": {**metadata, "resourceVersion": "7"},
        "spec": spec,
        "status": {**statuses, **pod_status},
    }


def node(status, **fields):
    return pod("StatefulSet/chain", status, **fields)


def attempt(status, **fields):
    return pod("Job/seed", status, **fields)


def job(condition):
    return {
        "metadata": {"name": "seed", "uid": "seed"},
        "spec": {"template": {"spec": {"containers": [{"name": "c"}]}}},
        "status": {"conditions": [{"type": condition, "status": "True"}]},
    }


def judged(ledger):
    return container_failures([{**event, "t": 0.0} for event in ledger.drain()], None, None)


OLD, NEW = {"image": "a:1", "imageID": "sha256:1"}, {"image": "a:2", "imageID": "sha256:2"}
UPGRADE = [
    node(running() | OLD),
    node(running() | OLD, image="a:2"),
    node(exited(1) | OLD, image="a:2"),
    node(running(1, last=1) | OLD, image="a:2"),
]
"""As recorded from a kubelet, which restarted the killed sidecar before it acted on the new image."""
HISTORIES = {
    "sidecar": ([node(exited(2)), node(running(1, last=2))], [("sidecar", 2, "")]),
    "native sidecar": ([node(running(1, last=137), where="native")], [("sidecar", 137, "")]),
    "clean exit after a failed liveness probe": ([node(running(1, last=0))], [("sidecar", 0, "")]),
    "clean exit of a native sidecar": ([node(exited(0), where="native")], [("sidecar", 0, "")]),
    "clean exit through a fault": (["id0", node(running(1, last=0))], []),
    "clean exit of an init container": ([node(exited(0), where="init")], []),
    "clean exit of a Job's sidecar": ([attempt(exited(0), where="native", main=exited(0))], []),
    "the node's own exit": ([node(running(), main=exited(2))], []),
    "killed by a fault": (["id0", node(exited(1)), node(running(1, last=1))], []),
    "fails after a fault": (
        ["id0", node(running(1, last=137)), node(exited(137, 1))],
        [("sidecar", 137, "")],
    ),
    "skipped status": (["id1", node(running(2, last=0))], [("sidecar", None, "")]),
    "skipped status of a fault": (["id0", "id1", node(running(2, last=137))], []),
    "follows an upgrade": ([node(running()), node(running(), image="a:2"), node(exited(1), image="a:2")], []),
    "fails after an upgrade": (
        [node(running()), node(running(), image="a:2"), node(running(2, last=137), image="a:2")],
        [("sidecar", 137, "")],
    ),
    "restarted just before an upgrade": (
        ["id0", node(exited(137)), node(exited(137), image="a:2"), node(running(2, last=143), image="a:2")],
        [],
    ),
    "restarted with the old image": (
        ["id0", *UPGRADE, node(running(2, last=1) | NEW, image="a:2")],
        [],
    ),
    "fails after a restart with the old image": (
        ["id0", *UPGRADE, node(running(2, last=1) | NEW, image="a:2"), node(exited(1, 2) | NEW, image="a:2")],
        [("sidecar", 1, "")],
    ),
    "killed at its first start with the new image": (
        ["id0", *UPGRADE[:-1], node(exited(137, 1) | NEW, image="a:2")],
        [("sidecar", 137, "")],
    ),
    "deleted pod": ([node(exited(1), meta=DELETED)], []),
    "fails before the deletion": ([node(exited(1, second=59), meta=DELETED)], [("sidecar", 1, "")]),
    "replaced pod": ([node(exited(1), meta=DELETED), node(exited(4), name="q")], [("sidecar", 4, "")]),
    "evicted": (
        [pod("Deployment/db", exited(143), meta=DELETED, conditions=EVICTED)],
        [("service", None, "")],
    ),
    "init": ([node(exited(1), where="init")], [("init", 1, "")]),
    "init retried": (
        [node(exited(1), where="init"), node(exited(0, 1), where="init")],
        [("init", 1, "retried")],
    ),
    "job": ([attempt(exited(1)), job("Failed")], [("job", 1, "")]),
    "job's result first": ([job("Failed"), attempt(exited(1))], [("job", 1, "")]),
    "job retried": ([attempt(exited(1)), job("Complete")], [("job", 1, "retried")]),
    "job's success first": ([job("Complete"), attempt(exited(1))], [("job", 1, "retried")]),
    "one of a job's pods succeeds": ([attempt(exited(1)), attempt(exited(0), name="q")], [("job", 1, "")]),
    "job's deadline": ([attempt(exited(137), meta=DELETED), job("FailureTarget")], [("job", None, "")]),
    "finished job's sidecar": ([attempt(exited(143), where="native", main=exited(0))], []),
    "running job's sidecar": ([attempt(exited(143), where="native")], [("sidecar", 143, "")]),
    "created after a fault": (["id0", node({**running(1, last=0), **waiting("ContainerCreating")})], []),
    "cannot restart": (
        ["id0", node({**exited(137), "lastState": ended(0, 137), **waiting("CreateContainerConfigError")})],
        [("sidecar", None, "")],
    ),
    "back-off after a fault": (
        ["id0", node({**exited(137), "lastState": ended(0, 137), **waiting("CrashLoopBackOff")})],
        [],
    ),
    "no image": ([attempt(waiting("ImagePullBackOff"))], [("job", None, "")]),
    "image arrives": ([attempt(waiting("ErrImagePull")), attempt(running())], []),
    "missing volume": ([attempt(waiting("ContainerCreating"))], [("job", None, "")]),
    "image probe": ([attempt(exited(128), name="seatrial-pull-x")], []),
}


@pytest.mark.parametrize(("history", "expected"), HISTORIES.values(), ids=HISTORIES)
def test_pod_and_job_status_updates_determine_which_containers_failed_and_which_failures_are_excused(
    history, expected
):
    ledger, late = ContainerLedger(), []

    def flush():  # a fault's report arrives only now
        for identity in late:
            failures.signalled("p", "c", identity)

    failures = ContainerFailures(ledger, [GROUP], flush=flush, output=lambda *_: "")
    for step in history:
        if isinstance(step, str):
            late.append(step)
        else:
            (failures.update_job if "template" in step["spec"] else failures.update_pod)(step, False)
    for container, _ in failures.unstarted([]):
        ledger.failed(container, code=None)
    assert [(one.kind, one.code, one.excuse) for one in judged(ledger)] == expected


@pytest.mark.parametrize("probe", ["readinessProbe", "startupProbe"])
@pytest.mark.parametrize("owner", ["StatefulSet/chain", "ReplicaSet/db-5f7"])
@pytest.mark.parametrize(("ready", "names"), [(False, ["c"]), (True, [])])
def test_helper_container_that_is_not_ready_is_reported_as_unstarted(probe, owner, ready, names):
    failures = ContainerFailures(ContainerLedger(), [GROUP], flush=list, output=lambda *_: "")
    item = pod(owner, running() | {"ready": ready})
    for spec in item["spec"]["containers"]:  # the expectations judge the node's own readiness
        spec[probe] = {"tcpSocket": {"port": 80}}
    failures.update_pod(item, False)
    assert [container.name for container, _ in failures.unstarted([])] == names


def test_job_with_the_node_labels_is_not_treated_as_a_node():
    ledger, group = ContainerLedger(), Group("nodes", (), find={"labels": {"app": "chain"}})
    failures = ContainerFailures(ledger, [group], flush=list, output=lambda *_: "")
    failures.update_pod(attempt(exited(1), meta={"labels": {"app": "chain"}}), False)
    assert [one.kind for one in judged(ledger)] == ["job"]


@pytest.mark.parametrize(("created", "names"), [(None, ["db"]), ("00:01", ["db"]), ("00:02", [])])
def test_a_controller_that_cannot_create_its_pod_is_reported_as_unstarted(created, names):
    failures = ContainerFailures(ContainerLedger(), [GROUP], flush=list, output=lambda *_: "")
    if created:
        failures.update_pod(pod("ReplicaSet/db-5f7", running(), meta={"creationTimestamp": created}), False)
    subject = {"kind": "ReplicaSet", "name": "db-5f7", "uid": "db-5f7"}
    event = {"type": "Warning", "reason": "FailedCreate", "lastTimestamp": "00:02", "involvedObject": subject}
    assert [container.name for container, _ in failures.unstarted([event])] == names


def test_failed_cron_job_run_is_not_excused_by_a_later_successful_run():
    ledger = ContainerLedger()
    failures = ContainerFailures(ledger, [GROUP], flush=list, output=lambda *_: "")
    failures.update_pod(pod("Job/backup-29000001", exited(1)), False)
    failures.update_job({**job("Complete"), "metadata": {"name": "backup-29000002", "uid": "next"}}, False)
    assert [(one.owner, one.excuse) for one in judged(ledger)] == [("backup", "")]


UNFINISHED = {
    "job": ([job("Pending")], ["job"]),
    "job between attempts": ([job("Pending"), attempt(exited(1))], ["job"]),
    "complete job": ([job("Pending"), attempt(running()), job("Complete")], []),
    "suspended job": ([job("Suspended") | {"spec": {**job("")["spec"], "suspend": True}}], []),
    "init": ([node(running(), where="init")], ["init"]),
    "finished init": ([node(exited(0), where="init")], []),
    "sidecars": ([node(running()), node(running(), where="native", name="q")], []),
}


@pytest.mark.parametrize(("history", "kinds"), UNFINISHED.values(), ids=UNFINISHED)
def test_tasks_without_a_result_are_reported_as_unfinished(history, kinds):
    failures = ContainerFailures(ContainerLedger(), [GROUP], flush=list, output=lambda *_: "")
    for step in history:
        (failures.update_job if "template" in step["spec"] else failures.update_pod)(step, False)
    assert [one.kind for one in failures.unfinished()] == kinds


def test_a_node_stays_a_node_when_helm_orphans_its_pod():
    ledger = ContainerLedger()
    failures = ContainerFailures(ledger, [GROUP], flush=list, output=lambda *_: "")
    for meta in ({}, {"ownerReferences": []}):
        failures.update_pod(node(running(), main=running(1, last=137), meta=meta), False)
    assert not judged(ledger)


@pytest.mark.parametrize("skew_s", [-40, 0, 40])
@pytest.mark.parametrize(("second", "codes"), [(57, [1]), (60, []), (61, [])])
def test_exit_seen_during_teardown_is_a_failure_only_if_it_happened_before_teardown(skew_s, second, codes):
    """The teardown begins in second 60. The host's clock is ``skew_s`` ahead of the API server's."""
    now, ledger = [10.4], ContainerLedger()
    clock = TeardownClock(lambda: now[0])
    failures = ContainerFailures(ledger, [GROUP], flush=list, output=lambda *_: "", teardown=clock)
    started = ended(0, 0, 100 + 10 + skew_s)["terminated"]["finishedAt"]
    failures.update_pod(node(running(), startTime=started), False)
    now[0] = 60.5
    clock.begin()
    now[0] = 65.0
    failures.update_pod(node(exited(1, second=100 + second + skew_s), conditions=EVICTED), True)
    failures.update_job(job("Failed"), True)
    assert [one.code for one in judged(ledger)] == codes


@pytest.mark.parametrize(
    ("hook", "status", "main", "codes"),
    [
        ("pre-delete", running(1, last=8), None, [8]),
        ("pre-delete", exited(143), exited(0), []),
        ("", running(1, last=8), None, []),
    ],
    ids=["crashes", "stopped with its task", "no hook"],
)
def test_sidecar_crash_in_a_delete_hook_is_a_failure_even_during_teardown(hook, status, main, codes):
    ledger, clock, hooks = ContainerLedger(), TeardownClock(), DeleteHooks()
    failures = ContainerFailures(
        ledger, [GROUP], flush=list, output=lambda *_: "", teardown=clock, is_delete_hook=hooks.has_created
    )
    clock.begin()
    hooks.update({"metadata": {"name": "seed", "uid": "seed", "annotations": {"helm.sh/hook": hook}}})
    failures.update_pod(attempt(status, where="native", main=main), False)
    assert [one.code for one in judged(ledger)] == codes


def test_failure_text_redacts_secrets_but_keeps_the_image_name():
    errors, image = ToolErrors(), "registry.example/chain:1"
    errors.hide({"password": "hunter2hunter2", "repository": "registry.example/chain"})
    errors.hide_secrets([{"kind": "Pod", "spec": {"containers": [{"name": "c", "image": image}]}}])
    ledger = ContainerLedger(errors.masked)
    failures = ContainerFailures(ledger, [GROUP], flush=list, output=lambda *_: "")
    failures.update_pod(attempt(exited(128, message=f'{image}: exec: "cli hunter2hunter2"')), False)
    (failure,) = judged(ledger)
    assert "hunter2" not in failure.text
    assert image in failure.text


def test_uninstall_failure_is_attributed_to_the_delete_hook_that_failed():
    def hook(name, **status):
        metadata = {"name": name, "uid": name, "annotations": {"helm.sh/hook": "pre-delete"}}
        return job("") | {"metadata": metadata, "status": status}

    hooks = DeleteHooks()
    for item in (hook("backup", completionTime="now"), node(exited(143)), job("Failed")):
        hooks.update(item)
    assert hooks.culprit() == (UNINSTALL, None)
    for item in (pod("Job/leave", exited(3), name="q"), hook("leave")):
        hooks.update(item)
    container, code = hooks.culprit()
    assert (container.owner, container.name, code) == ("leave", "c", 3)


class ScriptedCluster:
    """Pod watches in the background get ``early`` once and then hang; the final watch gets ``late``."""

    def __init__(self, early, late, *, sees_jobs=True):
        self.early, self.late, self.sees_jobs = list(early), late, sees_jobs
        self.idle, self.released = queue.SimpleQueue(), queue.SimpleQueue()

    def list(self, kind, namespace):
        if kind == JOBS and not self.sees_jobs:
            raise ApiError("forbidden", 403)
        return [], "1"

    def log(self, *_, **__):
        raise ApiError("the pod is gone", 404)

    def watch(self, kind, namespace, labels, version, within_s):
        is_final = within_s <= 1
        for step in () if kind == JOBS else self.late if is_final else iter(self._next_early, None):
            if isinstance(step, Exception):
                raise step
            is_running = "running" in step["status"]["containerStatuses"][0]["state"]
            yield {"type": "MODIFIED" if is_running else "DELETED", "object": step}
        if not is_final:
            if kind != JOBS:
                self.idle.put(version)
            self.released.get()

    def _next_early(self):
        return self.early.pop(0) if self.early else None


WATCHES = {
    "quiet": ([], [], []),
    "resumed": ([Unreachable("reset"), attempt(exited(1))], [], ["failed"]),
    "expired": ([ApiError("too old", 410)], [], ["unwatched"]),
    "running task": ([pod("/", running()) | {"spec": attempt(running())["spec"]}], [], ["unfinished"]),
    "hanging": ([], [attempt(exited(1))], ["failed"]),
    "unreachable at the end": ([], [Unreachable("refused")], ["unwatched"]),
}


def watched(cluster, *, is_abandoned=False):
    ledger, deploy = ContainerLedger(), Deploy(manifests="a", within="1h" if is_abandoned else "1ms")
    backend = SimpleNamespace(deploy=deploy, is_abandoned=lambda: is_abandoned, report=print)
    watch = ContainerWatch(SimpleNamespace(cluster=cluster, name="trial"), [GROUP], ledger, list)
    cluster.idle.get(timeout=60)
    watch.stop()
    watch.settle(backend, is_deployed=True)
    for _ in range(2):
        cluster.released.put(None)
    return judged(ledger)


@pytest.mark.parametrize(("early", "late", "causes"), WATCHES.values(), ids=WATCHES)
def test_interrupted_kubernetes_watch_either_delivers_every_event_or_records_a_gap(early, late, causes):
    assert [one.cause for one in watched(ScriptedCluster(early, late))] == causes


def test_a_container_that_never_started_fails_the_run_at_its_end(monkeypatch):
    monkeypatch.setattr("runner.networks.deploy.kubernetes.container_watch.START_WITHIN_S", 0)
    unready = pod("ReplicaSet/db-5f7", running() | {"ready": False})
    unready["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 80}}
    assert [(one.cause, one.excuse) for one in watched(ScriptedCluster([unready], []))] == [("failed", "")]


def test_running_task_is_reported_as_unfinished_after_ctrl_c():
    early, late, _ = WATCHES["running task"]
    (found,) = watched(ScriptedCluster(early, late), is_abandoned=True)
    assert (found.cause, found.excuse, found.may_retry) == ("unfinished", "", True)


def test_job_results_are_derived_from_pods_without_permission_to_read_jobs():
    pods = [attempt(exited(1)), attempt(exited(0), name="q", phase="Succeeded")]
    assert [one.excuse for one in watched(ScriptedCluster(pods, [], sees_jobs=False))] == ["retried"]


@pytest.mark.parametrize(
    ("owner", "metadata", "fields", "expected"),
    [
        ("net", {}, {}, None),
        ("net", {}, {"find": {"container": "metrics"}}, "metrics"),
        ("net-metrics", {"annotations": {DEFAULT_CONTAINER: "geth"}}, {}, "geth"),
        ("net", {}, {"images": {"v2": "registry:5000/geth@sha256:ab"}}, "geth"),
        ("my-geth", {}, {}, "geth"),
        ("net", {"labels": {"app.kubernetes.io/name": "geth"}}, {}, "geth"),
        ("net", {"labels": {"app.kubernetes.io/name": "geth", "app": "metrics"}}, {}, None),
    ],
)
def test_node_container_is_identified_by_the_find_setting_or_by_pod_metadata_and_images(
    owner, metadata, fields, expected
):
    item = pod(f"StatefulSet/{owner}", running(), meta=metadata)
    images = {"metrics": "registry:5000/metrics", "geth": "registry:5000/geth:1"}
    item["spec"]["containers"] = [{"name": name, "image": image} for name, image in images.items()]
    assert identify(Group("nodes", (), **fields), read(item)) == expected
