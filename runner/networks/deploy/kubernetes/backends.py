"""The ``manifests`` and ``helm`` back ends: render, check, and create exactly the checked objects."""

from __future__ import annotations

import abc
import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.base import Meanwhile, Missing, Report, group_of, nothing
from runner.networks.deploy.backend import LABEL, Backend, Replacement
from runner.networks.deploy.kubernetes import kustomization, objects, removal, workloads
from runner.networks.deploy.kubernetes.driver import DeployedPods, Installation
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.kubernetes.rollout import Rollout
from runner.networks.deploy.tools import run_tool
from runner.networks.description import Network
from runner.networks.existing_base import FoundDriver
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.agent_pods import agent_namespace
from runner.networks.kubernetes.api_client import PODS, Cluster, Json
from runner.networks.kubernetes.pod_template import merged
from runner.networks.kubernetes.pods import HELD
from runner.redaction import redact

SUFFIXES = (".yaml", ".yml", ".json")

ApiResources = Mapping[tuple[str, str], bool]
"""The cluster's resource types: (API version, kind) → whether the type is namespaced."""


class NamespaceBackend(Backend):
    """A deployment in a namespace of its own; see ``Backend`` for the contract."""

    remove = staticmethod(removal.remove)

    @abc.abstractmethod
    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Yield the deployment's objects. ``resources`` is empty during planning, which needs no cluster."""

    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Predict the nodes from the rendered StatefulSets, Deployments and Pods."""
        return workloads.predict(self.network.groups, workloads.workloads_of(self._objects({}, nothing)))

    def settings(self) -> Mapping[str, Any]:
        """Select the trial's namespace."""
        return {"namespace": self.name}

    def driver(self, network: Network, default: Callable[..., FoundDriver]) -> FoundDriver:
        """Construct the driver, which also replaces nodes, because it tracks their pods."""
        self._driver = DeployedPods(network, folder=str(self.folder))
        return self._driver

    def undo_record(self) -> Mapping[str, Any]:
        """Identify the cluster, after checking that the namespace could be both created and removed."""
        cluster, agents = self._namespace.cluster, agent_namespace(self.network.place)
        rbac.require_for_deployment(cluster, agents)
        return removal.undo_record(cluster, agents, self.deploy.within.seconds())

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Create the namespace and the objects, and wait for the nodes and for Helm's hooks."""
        resources = self._api_resources(meanwhile)
        rendered = self._objects(resources, meanwhile)
        own = [one for one in rendered if one["kind"] != "Namespace"]
        objects.require_namespaced(
            own, {objects.group_and_kind(*key): is_namespaced for key, is_namespaced in resources.items()}
        )
        workloads.hold(self.network.groups, workloads.workloads_of(own))
        self._namespace.create(
            next((o["metadata"] for o in rendered if o["kind"] == "Namespace"), {}), meanwhile
        )
        for secret in self.deploy.copy_secrets or ():
            self._namespace.copy_secret(secret, agent_namespace(self.network.place))
        rollout = Rollout(self._namespace, self.network.groups, report, meanwhile)
        for stage in filter(None, objects.stages(own)):
            listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": stage}, default=str)
            argv = self._kubectl("create", "--filename=-", "--output=name")
            created = self._output(argv, meanwhile, stdin=listed, log=run / "logs" / "deploy.log")
            if objects.hooks_of(stage[0]) and stage[0]["kind"] in ("Job", "Pod"):
                rollout.wait_for_completion(stage[0]["kind"], created.strip().rpartition("/")[2])
        # A readiness probe may need the set-up steps or the late nodes.
        rollout.wait_for_nodes(ready=not self.network.setup and not any(g.waits for g in self.network.groups))
        self._driver.installation = Installation(self._namespace, own, self._pull(own, rollout), run / "logs")

    def version_digests(self) -> Mapping[str, str]:
        """Return the digests that ``create`` obtained by pulling the images."""
        return self._driver.installation.digests

    def collect_logs(self, logs: Path) -> None:
        """Store the output of all pods, and the namespace's events."""
        nodes = {pod: node for node, pod in self._driver.pod_names().items()}
        with (logs / "deploy.log").open("a", encoding="utf-8") as file:
            file.writelines(f"{event}\n" for event in self._namespace.events())
        for pod in self._namespace.pods():
            name = pod["metadata"]["name"]
            self._namespace.save_logs(pod, logs / f"{nodes.get(name, name)}.log")

    def execute(
        self, node: str, argv: Sequence[str], within_s: float, meanwhile: Meanwhile
    ) -> tuple[int, str, str]:
        """Run a command with ``kubectl exec``."""
        name = self._driver.pod_names()[node]
        pod = self._namespace.cluster.get(PODS, name, self.name)
        container = workloads.node_container(group_of(self.network, node), pod)["name"]
        command = self._kubectl("exec", name, f"--container={container}", "--", *argv)
        code, out, err = run_tool(command, within_s=within_s, meanwhile=meanwhile)
        return code, out, err.removesuffix(f"command terminated with exit code {code}\n")

    def replace(self, node: str, *, image: str | None, wipe: bool) -> Replacement:
        """Change the pod's image in place, or delete the pod and its claims for a wipe."""
        return self._driver.replace(node, image, wipe=wipe)

    def cancel_replacements(self) -> None:
        """Stop waiting for pods."""
        self._driver.is_ending = True

    @cached_property
    def _namespace(self) -> Namespace:
        cluster = Cluster(str(self.network.place.get("context", "")))
        return Namespace(cluster, self.name, self.deploy.within.seconds())

    def _kubectl(self, *arguments: str) -> list[str]:
        context = self.network.place.get("context")
        return [
            "kubectl",
            arguments[0],
            *([f"--context={context}"] if context else []),
            f"--namespace={self.name}",
            *arguments[1:],
        ]

    def _output(
        self, argv: Sequence[str], meanwhile: Meanwhile, *, stdin: str = "", log: Path | None = None
    ) -> str:
        """Run kubectl or Helm, without ``deploy.env``, which could select another cluster. Raises Missing."""
        code, out, err = run_tool(
            argv, within_s=self.deploy.within.seconds(), stdin=stdin, log=log, meanwhile=meanwhile
        )
        if code:
            lines = [
                line.strip() for line in err.splitlines() if not line.startswith(("Warning", "Use --debug"))
            ]
            raise Missing(f"{' '.join(argv[:2])} failed: {redact(' '.join(filter(None, lines)))[:500]}")
        return out

    def _api_resources(self, meanwhile: Meanwhile) -> ApiResources:
        argv = self._kubectl("api-resources", "--no-headers")
        result = run_tool(argv, within_s=self.deploy.within.seconds(), meanwhile=meanwhile)
        table = result.out or result.checked("kubectl api-resources")  # one broken API group is harmless
        rows = [line.split()[-3:] for line in table.splitlines()]
        return {(row[0], row[2]): row[1] == "true" for row in rows if len(row) == 3}

    def _objects(self, resources: ApiResources, meanwhile: Meanwhile) -> list[Json]:
        """Return the labelled objects that an installation creates. Raises Missing."""
        skipped, old = set(self.deploy.skip or ()), self.deploy.replace_namespace
        own = [
            merged(
                objects.with_namespace(one, old, self.name) if old else one,
                {"metadata": {"labels": {LABEL: self.name}}},
            )
            for one in self.render(resources, meanwhile)
            if skipped.isdisjoint((one["kind"], objects.title(one))) and objects.is_installed(one)
        ]
        objects.require_confined(own, self.name)
        for one in own:
            objects.free_node_ports(one)
        return own

    def _pull(self, own: Sequence[Json], rollout: Rollout) -> dict[str, str]:
        """Pull the images that nodes start later, so that a missing one fails before the first fault."""
        digests: dict[str, str] = {}
        for group in (group for group in self.network.groups if group.waits or group.images):
            for workload in workloads.of_group(group, workloads.workloads_of(own)):
                container = workloads.node_container(group, workload.template)
                for image in (
                    container["image"].removesuffix(HELD),
                    *map(self.expand, group.images.values()),
                ):
                    digests[image] = digests.get(image) or rollout.pull(image, workload.template, container)
        return digests


class ManifestsBackend(NamespaceBackend):
    """Manifest files, folders of them, and kustomizations."""

    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Read the manifests, with the variables of ``deploy.env`` substituted."""
        for written in self.deploy.manifests or ():
            try:
                for source, text in self._texts(self.folder / self.expand(written), meanwhile):
                    yield from objects.parse(objects.substitute(text, self.env), os.path.relpath(source))
            except OSError as error:
                raise Missing(f"cannot read the manifests '{written}': {error.strerror}") from None

    def _texts(self, path: Path, meanwhile: Meanwhile) -> list[tuple[Path, str]]:
        if kustomization.file_in(path):
            return [(path, self._output(["kubectl", "kustomize", str(path)], meanwhile))]
        files = sorted(f for f in path.iterdir() if f.suffix in SUFFIXES) if path.is_dir() else [path]
        return [(file, input_files.read_text(file, MAX_INVENTORY_BYTES)) for file in files]


class HelmBackend(NamespaceBackend):
    """A chart, rendered with ``helm template``. ``helm install`` would create objects unchecked."""

    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Render the chart for the trial's namespace and the cluster's capabilities."""
        deploy, chart = self.deploy, self.expand(str(self.deploy.helm))
        argv = ["helm", "template", f"--namespace={self.name}"]
        argv += [f"--version={deploy.chart_version}"] if deploy.chart_version else []
        argv += [f"--values={self.folder / self.expand(file)}" for file in deploy.values or ()]
        argv += [f"--set={key}={_escape(self.expand(value))}" for key, value in deploy.set.items()]
        if resources:
            argv.append(f"--kube-version={self._namespace.cluster.about()[0]}")
            argv += [f"--api-versions={version},{version}/{kind}" for version, kind in resources]
        is_local = chart.startswith(".") or os.path.exists(self.folder / chart)
        argv += ["--", deploy.release, str(self.folder / chart) if is_local else chart]
        yield from objects.parse(self._output(argv, meanwhile), f"the output of chart '{chart}'")


def _escape(value: str) -> str:
    """Escape the characters with which ``--set`` would split a value or read it as a list."""
    return "".join(f"\\{character}" if character in "\\,{" else character for character in value)
