"""A copy of the ``deploy`` example that runs on the test cluster, with only the printed permissions."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from runner.networks import program_lookup
from runner.networks.deploy.backend import LABEL
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes import kubeconfig, rbac
from runner.scenario.files import bundled_examples
from tests.builders.brief_cli import COMMAND
from tests.cluster import images, lifecycle

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

GOOD, FAULTY = "localhost/etcd:good", "localhost/etcd:faulty"
NETWORK = "kubernetes-network.yaml"


def load_image(content: bytes) -> None:
    """Load an image archive on all nodes."""
    with lifecycle.image_for_running_nodes() as file:
        file.write(content)


@dataclass(frozen=True)
class Project:
    """The example's folder, the agents' namespace, and an administrator's client."""

    folder: Path
    agents: str
    admin: api.Cluster

    def edit(self, file: str, **changes: Any) -> None:
        """Set top-level keys of a YAML file; None removes a key."""
        path = self.folder / file
        content = {**yaml.safe_load(path.read_text()), **changes}
        path.write_text(yaml.safe_dump({key: value for key, value in content.items() if value is not None}))

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Start Seatrial as the service account."""
        own = {"KUBECONFIG": "kubeconfig", "SEATRIAL_STATE": "state", "KUBECACHEDIR": "cache"}
        env = {**os.environ, **{name: str(self.folder / path) for name, path in own.items()}}
        env["PATH"] = program_lookup.path()
        argv = [*COMMAND, *arguments]
        return subprocess.Popen(
            argv, cwd=self.folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def call(self, *arguments: str, code: int = 0) -> str:
        """Run Seatrial, check its exit code, and return its output on one line."""
        process = self.start(*arguments)
        output, _ = process.communicate()
        assert process.returncode == code, output
        return " ".join(output.split())

    def gate(self, image: str, times: int) -> list[str]:
        """Configure the example's gate, and return the arguments that run it."""
        scenarios = [{"file": "leader.yaml", "times": times, "set": {"image": image}}]
        self.edit("gate.yaml", scenarios=scenarios, **{"pass": {"held": f"{times} of {times}"}})
        return ["gate", "gate.yaml", "--network", NETWORK, "--jobs", "3"]

    def events(self, name: str) -> list[dict[str, Any]]:
        """Return the complete journal events of this type from all runs."""
        lines = [line for f in self.folder.rglob("journal.jsonl") for line in f.read_text().split("\n")[:-1]]
        return [event for event in map(json.loads, lines) if event["event"] == name]

    def remaining(self) -> list[str]:
        """List deployed namespaces, the agents' Jobs and pods, and undo records."""
        found = self.admin.list(api.NAMESPACES, labels=LABEL)[0]
        found += [one for kind in (api.JOBS, api.PODS) for one in self.admin.list(kind, self.agents)[0]]
        return [one["metadata"]["name"] for one in found] + [
            f.name for f in self.folder.glob("state/*.deployment")
        ]


def wait_until(condition: Callable[[], object], process: subprocess.Popen[str]) -> None:
    """Wait for a condition while a process runs."""
    while not condition():
        assert process.poll() is None, process.communicate()[0]
        time.sleep(0.5)


@contextmanager
def project(cluster: Cluster, folder: Path) -> Iterator[Project]:
    """Copy the example, and log in as the account that ``plan-rights --deploy`` describes."""
    from kubernetes import client

    shutil.copytree(bundled_examples.root() / "deploy", folder, dirs_exist_ok=True)
    with kubeconfig.preferring(str(cluster.kubeconfig)):
        admin = api.Cluster(cluster.context)
    with cluster.namespace("deploy-agents") as agents:
        for one in yaml.safe_load_all(rbac.as_yaml([], agents, deploy=True)):
            if agents in str(one["metadata"]):  # not the ClusterRole that all tests share
                cluster.apply(yaml.safe_dump(one), agents)
        request = {"spec": {"audiences": []}}
        token = client.CoreV1Api(cluster.api).create_namespaced_service_account_token(
            rbac.ACCOUNT, agents, request
        )
        config = yaml.safe_load(cluster.kubeconfig.read_text())
        config["users"][0]["user"] = {"token": token.status.token}
        (folder / "kubeconfig").write_text(yaml.safe_dump(config))
        instance = Project(folder, agents, admin)
        instance.edit(NETWORK, context=cluster.context, agent={"image": images.NODE, "namespace": agents})
        try:
            yield instance
        finally:
            for left in admin.list(api.NAMESPACES, labels=LABEL)[0]:
                admin.delete(api.NAMESPACES, left["metadata"]["name"])
