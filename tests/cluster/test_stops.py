"""Graceful stops of pods."""

from __future__ import annotations

import json

import yaml

from tests.builders.stopping_nodes import HANDLERS, RULES, TIMEOUT_S, check, command
from tests.cluster.deployments import GOOD, NETWORK, Project
from tests.cluster.test_container_failures import workload
from tests.cluster.test_deploy import etcd_images, project  # noqa: F401
from tests.cluster.test_deploy import pytestmark as deploy_marks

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
