"""Each container of a deployment fails in turn: at deployment, during a fault and after an upgrade."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from itertools import product
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from runner.networks import program_lookup
from runner.networks.deploy.backend import LABEL
from runner.networks.kubernetes import api_client as api
from tests.cluster.deployments import FAULTY, GOOD, NETWORK, Project, wait_until
from tests.cluster.test_deploy import RUN, etcd_images, project, pytestmark  # noqa: F401

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

Json = dict[str, Any]
CONTAINERS = {
    "validator": ("validator", None),
    "exporter": ("validator", "sidecar"),
    "proxy": ("validator", "sidecar"),
    "indexer": ("indexer", "service"),
    "schema": ("indexer", "init"),
    "seed": ("seed", "job"),
}
"""Container → its workload, and its kind in the verdict."""
MIN_FAULT_S = 2.0
"""A shorter fault could not be verified."""
SERVE = "trap 'exit 3' USR1; trap 'exit 0' USR2; trap 'exit 1' TERM; sleep 9999 & wait"
"""Fails on SIGUSR1 and succeeds on SIGUSR2. Like many programs, it exits with an error code on SIGTERM."""
FAIL_ONCE = "[ -f /state/$NAME ] || { : > /state/$NAME; echo broken; exit 3; }"


def group(statefulset: str) -> Json:
    return {"find": {"statefulset": statefulset}, "stop": {"clean_codes": [1]}}


def container(name: str, script: str, **fields: Any) -> Json:
    """Return a container that fails once if the ConfigMap names it."""
    return {
        "name": name,
        "image": GOOD,
        "command": ["sh", "-c", f"NAME={name}; [ $FAILING != $NAME ] || {FAIL_ONCE}; {script}"],
        "envFrom": [{"configMapRef": {"name": "failing"}}],
        "volumeMounts": [{"name": "state", "mountPath": "/state"}],
        **fields,
    }


def workload(kind: str, name: str, pod: Json, **spec: Any) -> Json:
    pod |= {"terminationGracePeriodSeconds": 1, "volumes": [{"name": "state", "emptyDir": {}}]}
    spec["template"] = {"metadata": {"labels": {"role": name}}, "spec": pod}
    if kind != "Job":
        spec["selector"] = {"matchLabels": {"role": name}}
    version = "batch/v1" if kind == "Job" else "apps/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def manifests(failing: str) -> list[Json]:
    """Return a deployment in which the node is not the first container, and two tasks need a retry."""
    validator = {
        "initContainers": [container("keys", FAIL_ONCE), container("proxy", SERVE, restartPolicy="Always")],
        "containers": [container("exporter", SERVE), container("validator", SERVE)],
    }
    indexer = {
        "initContainers": [container("schema", "[ $FAILING != schema ] || exit 3")],
        "containers": [container("indexer", SERVE)],
    }
    seed = {"restartPolicy": "Never", "containers": [container("seed", SERVE)]}
    genesis = {
        "restartPolicy": "OnFailure",
        "initContainers": [container("tunnel", SERVE, restartPolicy="Always")],
        "containers": [container("genesis", FAIL_ONCE)],
    }
    return [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "failing"},
            "data": {"FAILING": failing},
        },
        workload("StatefulSet", "validator", validator, replicas=2, podManagementPolicy="Parallel"),
        workload("Deployment", "indexer", indexer),
        workload("Job", "seed", seed, backoffLimit=0, ttlSecondsAfterFinished=0),
        workload("Job", "genesis", genesis, ttlSecondsAfterFinished=0),
    ]


class Gate:
    """A gate of one trial, which lasts until ``finish``."""

    def __init__(
        self, made: Project, cluster: Cluster, objects: list[Json], fault: Json, **deploy: Any
    ) -> None:
        self._project, self._cluster = made, cluster
        (made.folder / "all.yaml").write_text(yaml.safe_dump_all(objects))
        versions = {"version": "v1", "versions": {"v2": {"image": FAULTY}}} if "upgrade" in fault else {}
        nodes = {"find": {"statefulset": "validator"}, **versions}
        made.edit(NETWORK, deploy={"manifests": "all.yaml", **deploy}, nodes=nodes, observe=None)
        last = {"when": {"log": "finish"}, "within": "10m", "for": "2s", "pause": "nodes"}
        scenario = {"seatrial": 1, "timeline": [{"at": "1s", **fault}], "expect": [{"always": "no_crash"}]}
        scenario |= {"limits": {"hit": "100%", "lose_quorum": True}}
        if "until" not in fault:
            scenario["timeline"].append(last)
        (made.folder / "trial.yaml").write_text(yaml.safe_dump(scenario))
        made.edit(
            "gate.yaml", scenarios=[{"file": "trial.yaml", "times": 1}], **{"pass": {"never": ["no_crash"]}}
        )
        self._process = made.start("gate", "gate.yaml", "--network", NETWORK)

    def __enter__(self) -> Gate:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.terminate()
        self._process.wait()

    def wait(self, name: str, matches: Callable[[Json], object] = bool) -> None:
        """Wait for a journal event, or for the trial's end."""
        events = self._project.events
        wait_until(lambda: any(map(matches, events(name))) or events("end"), self._process)

    def _kubectl(self, *arguments: str) -> bool:
        found = self._project.admin.list(api.NAMESPACES, labels=LABEL)[0]
        options = [f"--kubeconfig={self._cluster.kubeconfig}", f"--context={self._cluster.context}"]
        env = {"PATH": program_lookup.path(), "KUBECACHEDIR": str(self._project.folder / "cache")}
        return any(
            subprocess.run(
                ["kubectl", *options, f"--namespace={one['metadata']['name']}", *arguments],
                capture_output=True,
                env=env,
                check=False,
            ).returncode
            in (0, 137)  # the command dies with a container that it ends
            for one in found
        )

    def _execute(self, name: str, script: str) -> None:
        """Run a script in a container, as soon as the container has set its traps."""
        owner = CONTAINERS[name][0]
        target = {"validator": "validator-0", "indexer": "deployment/indexer", "seed": "job/seed"}[owner]
        script = f"read child < /proc/1/task/1/children; [ $child ] && {script}"
        arguments = "exec", target, f"--container={name}", "--", "sh", "-c", script
        wait_until(lambda: self._project.events("end") or self._kubectl(*arguments), self._process)

    def fail(self, name: str) -> None:
        """Make a container fail. An init container runs again only in a new pod."""
        if CONTAINERS[name][1] == "init":
            assert self._kubectl(
                "patch", "configmap/failing", "--patch", json.dumps({"data": {"FAILING": name}})
            )
            assert self._kubectl("delete", "pod", f"--selector=role={CONTAINERS[name][0]}", "--wait=false")
        else:
            self._execute(name, "kill -USR1 1")

    def finish(self, *, seed: str = "USR2") -> tuple[int, Json]:
        """End the trial, and return the gate's exit code and the trial's verdict.

        The Job ``seed`` gets a signal only after the final heal, so the run must wait for it.
        """
        self.wait("container", lambda event: event["name"] == "genesis" and not event["failed"])
        began = self._project.events("model")[-1]["t"]
        events = self._project.events

        def has_lasted() -> bool:  # a node's crash ends the timeline early
            return bool(events("heal")) or any(one["t"] > began + MIN_FAULT_S for one in events("sample"))

        wait_until(has_lasted, self._process)
        if not events("heal"):
            self._execute("validator", "echo finish > /proc/1/fd/1")
        self.wait("heal")
        if seed and not any(event["name"] == "seed" for event in self._project.events("container")):
            self._execute("seed", f"kill -{seed} 1")
        output, _ = self._process.communicate()
        print(output)
        (verdict,) = self._project.folder.rglob("verdict.json")
        return self._process.returncode, json.loads(verdict.read_text())


def unexcused(verdict: Json) -> set[tuple[str, str, int | None]]:
    return {(one["name"], one["kind"], one["code"]) for one in verdict["containers"] if not one["excuse"]}


FAULTS = {
    "deployment": {"until": {"log": "finish"}, "for": "10m", "pause": "validator-1"},
    "fault": {"until": {"log": "finish"}, "for": "10m", "pause": "validator-1"},
    "upgrade": {"upgrade": {"of": "validator-0", "to": "v2"}},
    "restart": {"restart": "validator-0"},
}


def wait_for_fault(gate: Gate, phase: str) -> None:
    gate.wait("model", lambda event: event["state"] or event["events"])
    if "until" not in FAULTS[phase]:
        gate.wait("started", lambda event: event["why"] != "first")
        gate.wait("replace" if phase == "upgrade" else "started", lambda event: event.get("done", True))


@pytest.mark.parametrize("phase", ["upgrade", "restart"])
def test_gate_passes_if_containers_succeed_on_retry(project: Project, cluster: Cluster, phase: str) -> None:  # noqa: F811
    with Gate(project, cluster, manifests("none"), FAULTS[phase]) as gate:
        wait_for_fault(gate, phase)
        code, verdict = gate.finish()
    assert code == 0, verdict["reasons"]
    assert {one["name"]: one["excuse"] for one in verdict["containers"]} == dict.fromkeys(
        ("keys", "genesis"), "retried"
    )


@pytest.mark.parametrize(
    ("phase", "name"),
    list(product(["deployment", "fault", "upgrade"], CONTAINERS)),
)
def test_any_failed_container_prevents_the_launch(
    project: Project,  # noqa: F811
    cluster: Cluster,
    phase: str,
    name: str,
) -> None:
    with Gate(project, cluster, manifests(name if phase == "deployment" else "none"), FAULTS[phase]) as gate:
        wait_for_fault(gate, phase)
        kind = CONTAINERS[name][1]
        if phase != "deployment":
            gate.fail(name)
        if kind:
            gate.wait("container", lambda event: event["name"] == name)
        code, verdict = gate.finish()
    assert code == (1 if kind is None and phase != "deployment" else 3), verdict["reasons"]
    assert unexcused(verdict) == ({(name, kind, 3)} if kind else set())


@pytest.mark.parametrize(
    ("signal", "cause"), [("USR1", "failed"), ("", "unfinished")], ids=["fails", "hangs"]
)
def test_a_job_that_outlasts_the_run_blocks_the_launch_if_it_then_fails_or_hangs(
    project: Project,  # noqa: F811
    cluster: Cluster,
    signal: str,
    cause: str,
) -> None:
    with Gate(project, cluster, manifests("none"), FAULTS["fault"], within="90s") as gate:
        wait_for_fault(gate, "fault")
        code, verdict = gate.finish(seed=signal)
    assert code == 3, verdict["reasons"]
    assert [(one["name"], one["cause"]) for one in verdict["containers"] if not one["excuse"]] == [
        ("seed", cause)
    ]


def test_an_allowed_sidecar_failure_does_not_count_as_a_node_crash(
    project: Project,  # noqa: F811
    cluster: Cluster,
) -> None:
    with Gate(project, cluster, manifests("none"), FAULTS["fault"], may_fail="validator/proxy") as gate:
        wait_for_fault(gate, "fault")
        gate.fail("proxy")  # the pod's oldest process
        gate.wait("container", lambda event: event["name"] == "proxy")
        code, verdict = gate.finish()
    assert code == 0, verdict["reasons"]


def test_an_ambiguous_node_container_makes_the_run_inconclusive_and_suggests_find_container(
    project: Project,  # noqa: F811
) -> None:
    objects = manifests("none")
    objects[1]["metadata"]["name"] = "peer"
    (project.folder / "all.yaml").write_text(yaml.safe_dump_all(objects[:2]))
    project.edit(NETWORK, deploy={"manifests": "all.yaml"}, nodes=group("peer"), observe=None)
    timeline = [{"at": "1s", "restart": "nodes"}]
    limits = {"hit": "100%", "lose_quorum": True}
    project.edit(
        "leader.yaml", timeline=timeline, expect=[{"always": "no_crash"}], workload=None, limits=limits
    )
    assert "find.container" in project.call(*RUN, code=3)
    assert [event for event in project.events("container") if event["kind"] != "init"] == []


def test_a_pod_that_never_starts_makes_the_run_inconclusive(project: Project) -> None:  # noqa: F811
    settings, validator, indexer, seed, _ = manifests("none")
    indexer["spec"]["template"]["spec"]["volumes"] = [{"name": "state", "secret": {"secretName": "absent"}}]
    seed["spec"]["template"]["spec"]["serviceAccountName"] = "absent"
    (project.folder / "all.yaml").write_text(yaml.safe_dump_all([settings, validator, indexer, seed]))
    nodes = group("validator")
    project.edit(NETWORK, deploy={"manifests": "all.yaml"}, nodes=nodes, observe=None)
    project.edit("leader.yaml", timeline=[], expect=[{"always": "no_crash"}], workload=None)
    project.call(*RUN, code=3)
    (verdict,) = project.folder.rglob("verdict.json")
    assert unexcused(json.loads(verdict.read_text())) == {("indexer", "service", None), ("seed", "job", None)}
