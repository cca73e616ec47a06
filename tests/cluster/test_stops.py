"""Graceful stops of pods."""

from __future__ import annotations

import json

import pytest
import yaml

from tests.builders.stopping_nodes import HANDLERS, RULES, TIMEOUT_S, check, command
from tests.cluster.deployments import FAULTY, GOOD, NETWORK, Project
from tests.cluster.test_container_failures import workload
from tests.cluster.test_deploy import etcd_images, project  # noqa: F401
from tests.cluster.test_deploy import pytestmark as deploy_marks
from tests.system.compose_trials import NODE

pytestmark = deploy_marks


def test_stops_on_kubernetes_use_the_grace_period_of_the_pod(project: Project) -> None:  # noqa: F811
    objects = []
    for name in HANDLERS:
        pod: dict[str, object] = {"containers": [{"name": name, "image": GOOD, "command": command(name)}]}
        objects.append(workload("StatefulSet", name, pod))
        pod["terminationGracePeriodSeconds"] = TIMEOUT_S
    (project.folder / "all.yaml").write_text(yaml.safe_dump_all(objects))
    groups = [{"group": name, "find": {"statefulset": name}} for name in HANDLERS]
    project.edit(NETWORK, deploy={"manifests": "all.yaml"}, nodes=groups, observe=None)
    (project.folder / "trial.yaml").write_text(yaml.safe_dump({"seatrial": 1, **RULES}))
    project.call("run", "trial.yaml", "--network", NETWORK, code=1)
    (verdict,) = project.folder.rglob("verdict.json")
    check(json.loads(verdict.read_text()))


@pytest.mark.parametrize(("migration", "code"), [("true", 0), ("exit 3", 1)], ids=["works", "fails"])
def test_an_upgrade_in_format_2_runs_the_init_containers(project: Project, migration: str, code: int) -> None:  # noqa: F811
    in_new_image = "{ read line; read line; } < /usr/local/bin/etcd; case $line in ETCD*) %s;; esac"
    pod = {
        "initContainers": [
            {"name": "migrate", "image": GOOD, "command": ["sh", "-c", in_new_image % migration]}
        ],
        "containers": [{"name": "node", "image": GOOD, "command": ["sh", "-c", NODE]}],
    }
    (project.folder / "all.yaml").write_text(yaml.safe_dump(workload("StatefulSet", "node", pod)))
    group = {"find": {"statefulset": "node"}, "versions": {"new": {"image": FAULTY}}}
    project.edit(NETWORK, deploy={"manifests": "all.yaml"}, nodes=group, observe=None, workload=None)
    trial = {
        "seatrial": 2,
        "recovery": "20s",
        "timeline": [{"upgrade": {"to": "new"}}],
        "limits": RULES["limits"],
    }
    (project.folder / "trial.yaml").write_text(yaml.safe_dump(trial))
    project.call("run", "trial.yaml", "--network", NETWORK, code=code)
    assert {event["name"] for event in project.events("container")} == ({"migrate"} if code else set())


@pytest.mark.parametrize("replace", [False, True])
def test_only_a_replaced_pod_loses_its_empty_dir(project: Project, replace: bool) -> None:  # noqa: F811
    script = f"[ -e /scratch/mark ] && echo survived; echo > /scratch/mark; {NODE}"
    mounts = [{"name": "scratch", "mountPath": "/scratch"}]
    pod = {
        "containers": [
            {"name": "node", "image": GOOD, "command": ["sh", "-c", script], "volumeMounts": mounts}
        ],
    }
    statefulset = workload("StatefulSet", "node", pod)
    pod["volumes"] = [{"name": "scratch", "emptyDir": {}}]
    (project.folder / "all.yaml").write_text(yaml.safe_dump(statefulset))
    group = {"find": {"statefulset": "node"}}
    project.edit(NETWORK, deploy={"manifests": "all.yaml"}, nodes=group, observe=None, workload=None)
    trial = {"seatrial": 2, "timeline": [{"restart": {"signal": "term", "replace": replace}}]}
    (project.folder / "trial.yaml").write_text(yaml.safe_dump(trial))
    project.call("run", "trial.yaml", "--network", NETWORK, code=0)
    assert any("survived" in log.read_text() for log in project.folder.rglob("node-0*.log")) != replace
