"""The ``kubernetes`` driver for pods that Seatrial deployed, and may therefore start, upgrade and wipe."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents.link import Event, LinkError
from runner.networks.base import NetworkError, group_of
from runner.networks.deploy.backend import Replacement
from runner.networks.deploy.kubernetes import rollout, storage, workloads
from runner.networks.deploy.kubernetes.container_watch import ContainerWatch
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.kubernetes.objects import title
from runner.networks.deploy.ledger import ContainerLedger
from runner.networks.description import Network
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.api_client import CLAIMS, PODS, Json, Kind
from runner.networks.kubernetes.driver import KubernetesDriver

FLUSH_WITHIN_S = 10.0


@dataclass(frozen=True)
class Installation:
    """A created deployment: its objects, the digests of images that start later, and its log folder."""

    namespace: Namespace
    objects: Sequence[Json]
    digests: Mapping[str, str]
    logs: Path


class DeployedPods(KubernetesDriver):
    """Keeps each node on its current image, also when its pod is replaced."""

    installation: Installation
    """Set by the back end before ``open``."""

    def __init__(self, network: Network, *, folder: str) -> None:
        super().__init__(network, folder=folder)
        self.is_ending = False
        self._images: dict[str, str | None] = {}
        """Node → its image after an upgrade."""
        self._versions: dict[str, str | None] = {}
        self._not_started = {name for group in network.groups if group.waits for name in group.members}
        self._replacing: set[str] = set()
        """Nodes whose agent awaits a replacement's result, and which must not change hosts before that."""
        self._pod_change_lock = threading.Lock()
        self._container_watch: ContainerWatch | None = None

    def watch_containers(self, namespace: Namespace, ledger: ContainerLedger) -> ContainerWatch:
        """Record the failures of all other containers in a new namespace. Raises NetworkError."""
        self._container_watch = ContainerWatch(namespace, self.network.groups, ledger, self._flush_agents)
        return self._container_watch

    @property
    def is_attached(self) -> bool:
        """Whether the deployment is complete, and the agents have been attached to its nodes."""
        return self._watcher is not None

    def _flush_agents(self) -> None:
        """Wait for the events that the agents have yet to send."""
        if self.is_attached:
            with suppress(LinkError):
                # The reply is not needed: it only arrives after the events that were sent before it.
                self.link.request("watched", within_s=FLUSH_WITHIN_S)

    def pod_names(self) -> dict[str, str]:
        """Return node → the name of its current pod; empty before ``open``."""
        return {node: self._pod_of(node).name for node in self._pods}

    def close(self) -> list[str]:
        """Remember the final pods, whose logs are collected next, and disconnect."""
        self._pods = {node: self._pod_of(node) for node in self._pods}
        return super().close()

    def replace(self, node: str, image: str | None, *, wipe: bool) -> Replacement:
        """Start a node with an image (None: its initial one), and wait for that. Raises NetworkError.

        The pod's output is saved to the node's log first. ``wipe`` also deletes the pod and its data, and the
        result then says whether all data is gone.
        """
        namespace, result = self.installation.namespace, Replacement()
        self._images[node] = image
        self._not_started.discard(node)
        pod = self._cluster.find(PODS, self._pod_of(node).name, self._namespace)
        if pod is None:
            raise NetworkError("its pod no longer exists")
        namespace.save_logs(pod, self.installation.logs / f"{node}.log")
        if wipe:
            result = self._wipe(node, pod)
        # Compare digests: switching to another tag of the running image would restart the node a second time.
        elif not self._has_started_image(node, pod):
            self._apply_image(node, pod)
        namespace.wait(lambda: self._pending_start(node), self._raise_if_ending)
        return result

    def _raise_if_ending(self) -> None:
        if self.is_ending:
            raise NetworkError("the run has ended")

    def _image_of(self, node: str) -> str:
        """Return the image that a node must run, or "" if that is unknown.

        After an upgrade, this is the upgrade's image. Otherwise it is the image in the manifest of the pod's
        owner, such as its StatefulSet. The manifest may have a ``HELD`` suffix on the image, which keeps the
        pod from starting. That suffix is removed.
        """
        group, pod = group_of(self.network, node), self._pod_of(node)
        # The owner as "Kind/name". A pod without a controller has a manifest of its own.
        owner = "/".join(pod.workload) if pod.workload_kind else f"Pod/{pod.name}"
        owner_manifests = [manifest for manifest in self.installation.objects if title(manifest) == owner]
        initial_image = ""
        if owners := workloads.workloads_of(owner_manifests):
            initial_image = str(workloads.node_container(group, owners[0].template)["image"])
        return self._images.get(node) or initial_image.removesuffix(pods.HELD)

    def _apply_image(self, node: str, pod: Json) -> None:
        """Patch a node's pod so that it runs the right image. The pod keeps its address and volumes.

        Seatrial keeps a pod from starting by adding the suffix ``HELD`` to its image names. The patch removes
        that suffix too, so such a pod starts.
        """
        container = workloads.node_container(group_of(self.network, node), pod)
        current_image = container["image"].removesuffix(pods.HELD)
        wanted_image = self._image_of(node) or current_image
        rollout.set_images(self.installation.namespace, pod, current_image, wanted_image)

    def _pending_start(self, node: str) -> str:
        """Return why the node has not started its image yet, or an empty string once it has."""
        pod = self._cluster.find(PODS, self._pod_of(node).name, self._namespace)
        if pod is None or pod["metadata"]["uid"] != self._pod_of(node).uid:
            return "its pod was not recreated"
        if self._has_started_image(node, pod):
            return ""
        # A crash is for the scenario to judge, and kills look like crashes.
        cause = rollout.check(self.installation.namespace, pod, allow_crashes=True)
        return cause or f"its container has not started the image {self._image_of(node)} as it was pulled"

    def _has_started_image(self, node: str, pod: Json) -> bool:
        """Return whether the node's latest container has the digest of the image that it must run."""
        container = workloads.node_container(group_of(self.network, node), pod)
        _, digest = pods.read(pod).images.get(container["name"], ("", ""))
        # If no digest was recorded for the image, any started container counts.
        expected = self.installation.digests.get(self._image_of(node), digest)
        # Compare only the hashes, which follow the last colon.
        return bool(digest) and digest.rpartition(":")[2] == expected.rpartition(":")[2]

    def _wipe(self, node: str, pod: Json) -> Replacement:
        """Wipe a node's data by deleting its pod and the PersistentVolumeClaims that only it uses.

        Objects that no controller recreates are created again from the manifests. The result says whether all
        data is gone.
        """
        namespace, name = self.installation.namespace, pod["metadata"]["name"]
        manifests = {title(manifest): manifest for manifest in self.installation.objects}
        recreatable_claims = _recreatable_claims(pod, manifests)
        claims, result = storage.plan_wipe(pod, namespace.pods(), recreatable_claims)
        old_claims = [(CLAIMS, self._cluster.get(CLAIMS, claim, self._namespace)) for claim in claims]
        for claim in claims:
            self._cluster.delete(CLAIMS, claim, self._namespace)  # first, so that no new pod can mount it
        self._cluster.renew(name, self._namespace)  # deletes the pod
        for kind, deleted in (*old_claims, (PODS, pod)):
            self._wait_until_gone(kind, deleted)
            if title(deleted) in manifests:
                self._cluster.create(kind, manifests[title(deleted)], self._namespace)
        return result

    def _wait_until_gone(self, kind: Kind, deleted: Json) -> None:
        """Wait until a deleted object no longer exists. A new object of the same name does not count."""

        def pending() -> str:
            current = self._cluster.find(kind, deleted["metadata"]["name"], self._namespace)
            remains = current and current["metadata"]["uid"] == deleted["metadata"]["uid"]
            return f"{title(deleted)} is still terminating" if remains else ""

        self.installation.namespace.wait(pending, self._raise_if_ending)

    # -- KubernetesDriver hooks

    def _programs(self, reply: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        """Yield the fingerprints of all images that the network uses.

        These are the images of the running nodes, of their pods' init and sidecar containers, and of the
        nodes that still await a ``start`` step.
        """
        programs = list(super()._programs(reply))
        yield from programs
        pod_images = {
            image_and_digest
            for pod in self._pods.values()
            for image_and_digest in (*pod.init_images, *pod.images.values())
        }
        node_digests = {program.sha256 for program in programs}
        for pod_image, digest in sorted(pod_images):
            fingerprint = fingerprints.of_image(group="", name=pod_image, digest=digest)
            if fingerprint.sha256 not in node_digests:  # the image of an init or sidecar container
                yield fingerprint
        for node in sorted(self._not_started):
            image = self._image_of(node)
            yield fingerprints.of_image(
                group_of(self.network, node).name, image, self.installation.digests[image]
            )

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Return the description of a node that is sent to the agent on its host.

        Add whether the node has started, and which version it runs after an upgrade. The node may have moved
        from another host, and its new agent would know neither. ``find`` tells the agent how to locate the
        node.
        """
        described = super()._described(node)
        # A node that awaits a ``start`` step already has a pod with a network namespace. Let the agent find
        # that pod, so that faults apply from the node's first packet.
        if node.name in self._not_started:
            described["find"] = {"pod": self._pods[node.name].host_uid}
        else:
            described |= {"absent": False, "find": dict(self._find(node))}
        if node.name in self._versions:  # its container has been replaced, as in an upgrade
            return {**described, "running": self._versions[node.name]}
        return described

    def _handle_event(self, event: Event) -> None:
        """Update the driver's state from an agent's event, and pass the event on.

        - ``signalled``: the agent sent a signal to a container, which the container watch must know.
        - ``replace``: the node is about to be upgraded or wiped. During a wipe, it must not change hosts.
        - ``wiped``: the wipe has ended, so the node may change hosts again.
        - ``moved``: the node is now on another host. If it runs there, also report that it started.
        """
        node = event.get("node", "")
        if event["event"] == "signalled" and self._container_watch:
            self._container_watch.failures.signalled(event["pod"], event["container"], event["id"])
        elif event["event"] == "replace":
            self._versions[node] = event["version"]
            if event["wipe"]:
                self._replacing.add(node)
        elif event["event"] == "wiped" and node in self._replacing:
            self._replacing.discard(node)
            # Handle a move to another host, which was put off during the wipe.
            threading.Thread(target=self._pod_changed, args=(node, self._pod_of(node)), daemon=True).start()
        super()._handle_event(event)
        if event["event"] == "moved" and event["pids"]:
            self._report_start_after_move(node, pid=event["pids"][0], at=event["at"])

    def _report_start_after_move(self, node: str, pid: int, at: float) -> None:
        """Emit a ``started`` event for a node that moved, because neither host's agent saw it start."""
        started: dict[str, Any] = {
            "event": "started",
            "node": node,
            "pid": pid,
            "why": "supervisor",
            "at": at,
        }
        if version := self._versions.get(node) or group_of(self.network, node).version:
            started["version"] = version
        self._on_event(started)

    def _pod_changed(self, name: str, pod: pods.Pod | None) -> None:
        """React to a change of the pod of node ``name``, and notify the agents. None means it was deleted.

        A new pod may be held: its image name is a placeholder, so that it cannot start with an outdated
        image. Give such a pod the node's current image, unless the node still waits for its ``start`` step.
        """
        if pod and pod.is_held and not pod.leaving and name not in self._not_started:
            try:
                self._apply_image(name, self._cluster.get(PODS, pod.name, self._namespace))
            except NetworkError as error:
                self._on_event({"event": "driver_error", "text": f"{name} could not be restarted: {error}"})
        with self._pod_change_lock:
            if pod is not None and pod.host != self.link.host_of(name):
                # Hand a node over to another host only once its containers exist and its wipe has ended.
                is_ready_to_move = bool(pod.containers) and name not in self._replacing
                if not is_ready_to_move:
                    return
            super()._pod_changed(name, pod)


def _recreatable_claims(pod: Json, manifests: Mapping[str, Json]) -> list[str]:
    """Return the names of the PersistentVolumeClaims that can be created again after a wipe of this pod.

    ``manifests`` has the deployment's objects by ``Kind/name``.
    """
    owner_spec = manifests.get("/".join(pods.read(pod).workload), {}).get("spec", {})
    # A StatefulSet recreates one claim for each of its templates, named TEMPLATE-POD.
    from_templates = [
        f"{template['metadata']['name']}-{pod['metadata']['name']}"
        for template in owner_spec.get("volumeClaimTemplates", ())
    ]
    # Seatrial recreates the claims that are in the manifests.
    prefix = "PersistentVolumeClaim/"
    from_manifests = [key.removeprefix(prefix) for key in manifests if key.startswith(prefix)]
    return from_templates + from_manifests
