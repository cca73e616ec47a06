"""The ``manifests`` and ``helm`` back ends: they create only objects that were checked."""

from __future__ import annotations

import abc
import copy
import json
import os
import secrets
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.base import Meanwhile, Missing, NetworkError, Report, group_of, nothing
from runner.networks.deploy.backend import LABEL, Backend, Replacement
from runner.networks.deploy.kubernetes import helm, kustomization, objects, removal, workloads
from runner.networks.deploy.kubernetes.chart import Chart
from runner.networks.deploy.kubernetes.container_watch import ContainerWatch
from runner.networks.deploy.kubernetes.driver import DeployedPods, Installation
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.kubernetes.rollout import Rollout
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.deploy.tools import run_tool
from runner.networks.description import Network
from runner.networks.existing_base import FoundDriver
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.agent_pods import agent_namespace
from runner.networks.kubernetes.api_client import JOBS, PODS, Cluster, Json
from runner.networks.kubernetes.pod_template import merged
from runner.networks.kubernetes.pods import HELD

SUFFIXES = (".yaml", ".yml", ".json")

ApiResources = Mapping[tuple[str, str], bool]
"""The cluster's resource types: (API version, kind) → whether the type is namespaced."""


class NamespaceBackend(Backend):
    """A deployment in a namespace of its own; see ``Backend`` for the contract."""

    remove = staticmethod(removal.remove)
    _watch: ContainerWatch | None = None

    @abc.abstractmethod
    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Yield the deployment's objects. ``resources`` is empty during planning, which needs no cluster."""

    def masked(self, text: str) -> str:
        """Mask chart values and Secrets, which the kubelet quotes when it cannot run a command."""
        return self._errors.masked(text)

    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Predict the nodes from the rendered StatefulSets, Deployments and Pods."""
        rendered = self.render(resources={}, meanwhile=nothing)
        return workloads.predict(self.network.groups, workloads.workloads_of(self._confined(rendered)))

    def settings(self) -> Mapping[str, Any]:
        """Select the trial's namespace."""
        return {"namespace": self.name}

    def driver(self, network: Network, default: Callable[..., FoundDriver]) -> FoundDriver:
        """Construct the driver for the deployed pods. It tracks them, so it also replaces nodes."""
        self._driver = DeployedPods(network, folder=str(self.folder))
        return self._driver

    def undo_record(self) -> Mapping[str, Any]:
        """Return the data that ``remove`` needs, which identifies the cluster and the agents' namespace.

        Raises NetworkError unless the user has the permissions to both create and remove a deployment.
        """
        cluster, agents = self._namespace.cluster, agent_namespace(self.network.place)
        rbac.require_for_deployment(cluster, agents)
        return removal.undo_record(cluster, agents, self.deploy.within.seconds())

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Check the objects, create the namespace, install the objects, and wait for the nodes."""
        resources = self._api_resources(meanwhile)
        rendered = list(self.render(resources, meanwhile))
        checked_objects = self._checked(rendered, resources)

        metadata = self._namespace_metadata(rendered)
        self._namespace.create(metadata, meanwhile, agents=agent_namespace(self.network.place))
        self._watch = self._driver.watch_containers(self._namespace, self.ledger)
        for secret in self.deploy.copy_secrets or ():
            self._namespace.copy_secret(secret, agent_namespace(self.network.place))

        rollout = Rollout(
            self._namespace, self.network.groups, report, meanwhile, may_fail=self.deploy.allows_failure
        )
        installed = self._install(checked_objects, resources, rollout, run / "logs", meanwhile)
        # A readiness probe may depend on set-up steps, or on nodes that the timeline starts. Those come
        # later, so if there are any, waiting for readiness here might never end.
        has_later_steps = bool(self.network.setup) or any(group.waits for group in self.network.groups)
        try:
            rollout.wait_for_nodes(ready=not has_later_steps)
        finally:
            self._namespace.register_secrets()
        image_digests = self._pull(installed, rollout)
        self._driver.installation = Installation(self._namespace, installed, image_digests, run / "logs")

    def _namespace_metadata(self, rendered: Sequence[Json]) -> Json:
        """Return the metadata, such as labels, of the first Namespace that the manifests define, or {}."""
        for manifest in self._confined(rendered):
            if manifest["kind"] == "Namespace":
                metadata: Json = manifest["metadata"]
                return metadata
        return {}

    def sync_ledger(self) -> None:
        """Wait for the running tasks, and for the last changes of the namespace's pods and Jobs."""
        if self._watch:
            self._watch.settle(self, is_deployed=self._driver.is_attached)

    def uninstall(self, logs: Path) -> None:
        """Mark the start of the teardown; container exits after that do not count as failures."""
        if self._watch:
            self._watch.begin_teardown()

    def close_ledger(self) -> None:
        """Record the last changes of the pods in the container ledger, and stop watching them."""
        if self._watch:
            self._watch.close()

    def version_digests(self) -> Mapping[str, str]:
        """Return the digests that ``create`` obtained by pulling the images."""
        return self._driver.installation.digests

    def collect_logs(self, logs: Path) -> None:
        """Store the output of all pods, and the namespace's events."""
        self._namespace.register_secrets()
        with (logs / "deploy.log").open("a", encoding="utf-8") as file:
            file.writelines(f"{self.masked(event)}\n" for event in self._namespace.events())
        self._save_pod_logs(logs)

    def _save_pod_logs(self, logs: Path) -> None:
        """Append each pod's output to a file in ``logs``, named after its node or else after the pod."""
        node_by_pod = {pod: node for node, pod in self._driver.pod_names().items()}
        for pod in self._namespace.pods():
            name = pod["metadata"]["name"]
            self._namespace.save_logs(pod, logs / f"{node_by_pod.get(name, name)}.log")

    def execute(
        self, node: str, argv: Sequence[str], within_s: float, meanwhile: Meanwhile
    ) -> tuple[int, str, str]:
        """Run a command in a node's container; return its exit code, stdout and stderr.

        The notice of a non-zero exit code, which ``kubectl exec`` appends to stderr, is removed.
        """
        name = self._driver.pod_names()[node]
        pod = self._namespace.cluster.get(PODS, name, self.name)
        container = workloads.node_container(group_of(self.network, node), pod)["name"]
        command = self._kubectl("exec", name, f"--container={container}", "--", *argv)
        code, stdout, err = run_tool(command, within_s=within_s, meanwhile=meanwhile)
        return code, stdout, err.removesuffix(f"command terminated with exit code {code}\n")

    def replace(self, node: str, *, image: str | None, wipe: bool) -> Replacement:
        """Replace the node's pod, and for a wipe its claims. See ``Network.upgrades_in_place``."""
        return self._driver.replace(node, image, wipe=wipe)

    def cancel_replacements(self) -> None:
        """Make the node replacements in progress stop waiting for their pods, because the run is ending."""
        self._driver.is_ending = True

    def _install(
        self,
        checked_objects: list[Json],
        resources: ApiResources,
        rollout: Rollout,
        logs: Path,
        meanwhile: Meanwhile,
    ) -> list[Json]:
        """Create the objects with ``kubectl create``, and return them.

        They are created in stages, in Helm's order: each pre-install hook, all ordinary objects, and each
        post-install hook. ``resources`` is needed only by the Helm back end.
        """
        self._errors.hide_secrets(checked_objects)
        for stage in filter(None, objects.stages(checked_objects)):
            kind = stage[0]["kind"]
            # A Helm hook that runs a pod is a stage of its own, and must complete before the next stage.
            is_awaited = objects.hooks_of(stage[0]) and kind in ("Job", "Pod")
            resource = JOBS if kind == "Job" else PODS
            # Note the version first, to find the hook's outcome even if it is deleted as soon as it ends.
            resource_version = self._namespace.resource_version(resource) if is_awaited else ""
            list_json = json.dumps({"apiVersion": "v1", "kind": "List", "items": stage}, default=str)
            argv = self._kubectl("create", "--filename=-", "--output=name")
            created = self._output(argv, meanwhile, stdin=list_json, log=logs / "deploy.log")
            if is_awaited:
                created_name = created.strip().rpartition("/")[2]  # kubectl prints KIND/NAME
                rollout.wait_for_completion(kind, created_name, since=resource_version)
        return checked_objects

    @cached_property
    def _errors(self) -> ToolErrors:
        return ToolErrors()

    @cached_property
    def _namespace(self) -> Namespace:
        cluster = Cluster(str(self.network.place.get("context", "")))
        return Namespace(cluster, self.name, self.deploy.within.seconds())

    def _kubectl(self, *arguments: str) -> list[str]:
        """Build a kubectl command for the trial's context and namespace."""
        verb, *verb_arguments = arguments
        context = self.network.place.get("context")
        return [
            "kubectl",
            verb,
            *([f"--context={context}"] if context else []),
            f"--namespace={self.name}",
            *verb_arguments,
        ]

    def _output(
        self, argv: Sequence[str], meanwhile: Meanwhile, *, stdin: str = "", log: Path | None = None
    ) -> str:
        """Run kubectl, without ``deploy.env``, which could select another cluster. Raises Missing."""
        result = run_tool(argv, within_s=self.deploy.within.seconds(), stdin=stdin, meanwhile=meanwhile)
        return self._errors.checked(" ".join(argv[:2]), result, log)

    def _api_resources(self, meanwhile: Meanwhile) -> ApiResources:
        """List the cluster's resource types, and whether each is namespaced."""
        argv = self._kubectl("api-resources", "--no-headers")
        result = run_tool(argv, within_s=self.deploy.within.seconds(), meanwhile=meanwhile)
        # kubectl exits with an error if one API group is broken, but still lists the others. So the exit code
        # is checked only if there is no output.
        table = result.out or result.checked("kubectl api-resources")
        is_namespaced: dict[tuple[str, str], bool] = {}
        for line in table.splitlines():
            columns = line.split()
            if len(columns) >= 3:
                api_version, namespaced, kind = columns[-3:]
                is_namespaced[api_version, kind] = namespaced == "true"
        return is_namespaced

    def _confined(self, rendered: Iterable[Json], *, delete_hooks: bool = False) -> list[Json]:
        """Return copies of the rendered objects, adapted so that they affect only the trial's namespace.

        Each copy gets the trial's label, and a Service loses its fixed node ports unless nodes may dial
        them. Raises Missing for an object that is cluster-scoped or names another namespace.

        Objects that ``deploy.skip`` lists are left out. Of the rest, those that an installation creates are
        returned or, with ``delete_hooks``, only Helm's delete hooks.
        """
        skipped = set(self.deploy.skip or ())
        hard_coded_namespace = self.deploy.replace_namespace
        is_selected = objects.is_delete_hook if delete_hooks else objects.is_installed
        checked_objects = []
        for manifest in copy.deepcopy(list(rendered)):
            is_skipped = not skipped.isdisjoint((manifest["kind"], objects.title(manifest)))
            if is_skipped or not is_selected(manifest):
                continue
            if hard_coded_namespace:
                manifest = objects.with_namespace(manifest, hard_coded_namespace, self.name)
            checked_objects.append(merged(manifest, {"metadata": {"labels": {LABEL: self.name}}}))
        objects.require_confined(checked_objects, self.name)
        if not objects.mentions_node_port(checked_objects):
            for manifest in checked_objects:
                objects.free_node_ports(manifest)
        return checked_objects

    def _checked(
        self, rendered: Sequence[Json], resources: ApiResources, *, delete_hooks: bool = False
    ) -> list[Json]:
        """Turn the rendered manifests into the objects to create in the trial's namespace.

        ``resources`` lists the cluster's resource types. Raises Missing for a type that is cluster-scoped or
        unknown. With ``delete_hooks``, return Helm's delete hooks instead of the objects of the installation.
        """
        checked_objects = [
            manifest
            for manifest in self._confined(rendered, delete_hooks=delete_hooks)
            if manifest["kind"] != "Namespace"
        ]
        is_namespaced_by_type = {
            objects.group_and_kind(api_version, kind): is_namespaced
            for (api_version, kind), is_namespaced in resources.items()
        }
        objects.require_namespaced(checked_objects, is_namespaced_by_type)
        if not delete_hooks:
            # Nodes that start late or get upgraded must not run until Seatrial sets their pods' image.
            workloads.hold(self.network.groups, workloads.workloads_of(checked_objects))
        return checked_objects

    def _pull(self, checked_objects: Sequence[Json], rollout: Rollout) -> dict[str, str]:
        """Pull now the images that are needed only later in the run, so that a missing one fails early.

        These are the images of nodes that a timeline step starts or upgrades. Return each image's digest.
        """
        digests: dict[str, str] = {}
        for group in self.network.groups:
            if not (group.waits or group.images):  # it has neither late nodes nor upgrades
                continue
            for workload in workloads.of_group(group, workloads.workloads_of(checked_objects)):
                container = workloads.node_container(group, workload.template)
                # Seatrial has appended ``HELD`` to the image's name, to keep the pod from starting early.
                initial_image = container["image"].removesuffix(HELD)
                for image in (initial_image, *map(self.expand, group.images.values())):
                    if not digests.get(image):
                        digests[image] = rollout.pull(image, workload.template, container)
        return digests


class ManifestsBackend(NamespaceBackend):
    """Manifest files, folders of them, and kustomizations."""

    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Read the manifests, with the variables of ``deploy.env`` substituted."""
        for manifest_path in self.deploy.manifests or ():
            try:
                for source, text in self._texts(self.folder / self.expand(manifest_path), meanwhile):
                    yield from objects.parse(objects.substitute(text, self.env), os.path.relpath(source))
            except OSError as error:
                raise Missing(f"cannot read the manifests '{manifest_path}': {error.strerror}") from None

    def _texts(self, path: Path, meanwhile: Meanwhile) -> list[tuple[Path, str]]:
        """Return (source, text) for a kustomization, for each manifest in a folder, or for a single file."""
        if kustomization.file_in(path):
            return [(path, self._output(["kubectl", "kustomize", str(path)], meanwhile))]
        files = (
            sorted(entry for entry in path.iterdir() if entry.suffix in SUFFIXES) if path.is_dir() else [path]
        )
        return [(file, input_files.read_text(file, MAX_INVENTORY_BYTES)) for file in files]


class HelmBackend(NamespaceBackend):
    """A chart. Helm installs and uninstalls it, and runs its hooks."""

    _rendered: Sequence[Json] = ()

    def render(self, resources: ApiResources, meanwhile: Meanwhile) -> Iterator[Json]:
        """Yield the chart's objects for the trial's namespace, before that exists.

        ``resources`` lists the cluster's resource types, and is empty during planning. If rendering offline
        fails, try a server-side dry run in the agents' namespace; if that fails too, raise the first error.
        """
        capabilities = [f"--api-versions={version},{version}/{kind}" for version, kind in resources]
        if resources:
            server_version, _ = self._namespace.cluster.about()
            capabilities.append(f"--kube-version={server_version}")
        try:
            self._rendered = self._chart.template(self.name, capabilities, meanwhile)
        except Missing:
            rendered = self._render_on_server(meanwhile)
            if not rendered:
                raise
            self._rendered = rendered
        yield from self._rendered

    def _render_on_server(self, meanwhile: Meanwhile) -> list[Json]:
        """Render the chart in a server-side dry run, in which its lookups work; return [] if that fails.

        The trial's namespace does not exist yet, so the dry run uses the agents' namespace, which has the
        Secrets to be copied. The resulting objects are moved to the trial's namespace.
        """
        agents_namespace = agent_namespace(self.network.place)
        rendered: Sequence[Json] = []
        with suppress(NetworkError):
            # Require a response from the cluster first: without a context, Helm would use the current one.
            self._namespace.cluster.about()
            rendered = self._chart.dry_run(agents_namespace, meanwhile)
        return [objects.with_namespace(manifest, agents_namespace, self.name) for manifest in rendered]

    def undo_record(self) -> Mapping[str, Any]:
        """Return the data for ``remove``, with the Helm release and its folder of temporary files.

        Raises NetworkError if the user lacks the permissions that Helm needs.
        """
        record = super().undo_record()
        rbac.require_for_helm(self._namespace.cluster, record["agents"])
        return {**record, "release": self.deploy.release, "workspace": str(helm.workspace_of(self.name))}

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Download the chart if it is in a repository, log its digest, and install it."""
        with helm.private_folder(helm.workspace_of(self.name)) as folder:
            self._chart.download(folder, meanwhile)
            for name, digest in self._chart.digests.items():
                with (run / "logs" / "deploy.log").open("a", encoding="utf-8") as file:
                    file.write(f"chart {name} {digest}\n")
            super().create(run, report, meanwhile)

    def uninstall(self, logs: Path) -> None:
        """Run ``helm uninstall``, which runs the chart's delete hooks.

        If that fails, record it as the failure of the hook's container, and save the error and the pods'
        output in the folder ``logs``.
        """
        super().uninstall(logs)
        deadline = time.monotonic() + helm.UNINSTALL_WITHIN_S

        def give_up() -> None:
            """Stop Helm if the run was aborted and the delete hooks have used up their time."""
            if time.monotonic() > deadline and self.is_abandoned():
                raise NetworkError("helm uninstall was stopped, because the run was aborted")

        # It is faster to orphan the pods, which are then deleted with the namespace. But a post-delete hook
        # may wait until they are gone, so with such a hook Helm must delete them itself.
        has_post_delete_hook = any("post-delete" in objects.hooks_of(manifest) for manifest in self._rendered)
        orphan = not has_post_delete_hook
        release, within_s = self.deploy.release, self.deploy.within.seconds()
        failure = helm.uninstall(
            self._namespace, release, within_s, self._errors, orphan=orphan, meanwhile=give_up
        )
        if failure and self._watch:
            container, code = self._watch.failed_hook()
            # After an abort, the hook may have been cut short before its next attempt.
            self.ledger.failed(container, code=code, text=failure, may_retry=self.is_abandoned())
            with (logs / "deploy.log").open("a", encoding="utf-8") as file:
                file.write(f"seatrial: {failure}\n")
            self._save_pod_logs(logs)

    def helper_digests(self) -> Mapping[str, str]:
        """Return the digest of a downloaded chart. A local one is hashed with the other input files."""
        return self._chart.digests

    @cached_property
    def _chart(self) -> Chart:
        return Chart(self, self._errors)

    def _install(
        self,
        checked_objects: list[Json],
        resources: ApiResources,
        rollout: Rollout,
        logs: Path,
        meanwhile: Meanwhile,
    ) -> list[Json]:
        """Install the release with Helm, and return its objects without the delete hooks.

        Helm may render the chart again, with a different result. So ``checked_objects`` is ignored, and a
        callback checks the objects that Helm is about to install.
        """
        # The rollout's callback monitors the pods while Helm runs, so it is passed instead of ``meanwhile``.
        with rollout.installing(logs) as monitor_pods:
            release = self._chart.install(
                self.name,
                self._rendered,
                lambda rendered: self._release_objects(rendered, resources),
                folder=helm.workspace_of(self.name),
                log=logs / "deploy.log",
                meanwhile=monitor_pods,
            )
        return list(filter(objects.is_installed, release))

    def _release_objects(self, rendered: Sequence[Json], resources: ApiResources) -> list[Json]:
        """Return the checked objects that Helm may create: those of the installation, and delete hooks.

        Test, upgrade and rollback hooks never run. Objects that have only a ``generateName`` get a name.
        """
        checked_objects = self._checked(rendered, resources)
        try:
            checked_objects += self._checked(rendered, resources, delete_hooks=True)
        except Missing as error:  # the deletion of the namespace does not need them
            self.report(f"the chart's delete hooks will not run: {error}")
        for manifest in checked_objects:
            metadata = manifest["metadata"]
            if "name" not in metadata:
                # Helm needs a name. Like Kubernetes, append five random characters, within the limit of 63.
                metadata["name"] = metadata["generateName"][:58] + secrets.token_hex(3)[:5]
        return checked_objects
