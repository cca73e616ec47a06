"""The ``kubernetes`` driver for pods that Seatrial deployed, and may therefore start, upgrade and wipe."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents.link import Event, LinkError
from runner.networks.base import NetworkError, group_of, nothing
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
from runner.networks.kubernetes.pod_status import Obstacle, obstacle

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
        self._held: set[str] = set()
        """The nodes that a fault keeps down by an invalid image name."""
        self._failing_init: dict[str, Obstacle] = {}
        self._in_order: defaultdict[str, ThreadPoolExecutor] = defaultdict(partial(ThreadPoolExecutor, 1))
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
        leftovers = super().close()
        for worker in self._in_order.values():
            worker.shutdown()
        for node in sorted(self._held):
            with suppress(NetworkError, OSError):
                self._end_hold(node, self._current_pod(node))
        return leftovers

    def replace(self, node: str, image: str | None, *, wipe: bool) -> Replacement:
        """Start a node with an image (None: its initial one), and wait for that. Raises NetworkError.

        The pod's output is saved to the node's log first. ``wipe`` also deletes the pod and its data, and the
        result then says whether all data is gone. An upgrade deletes the pod, unless it is in place.
        """
        self._in_order[node].submit(self._held.discard, node).result()
        is_upgrade = node not in self._not_started
        namespace, result = self.installation.namespace, Replacement()
        self._images[node] = image
        self._not_started.discard(node)
        pod = self._cluster.find(PODS, self._pod_of(node).name, self._namespace)
        if pod is None:
            raise NetworkError("its pod no longer exists")
        namespace.save_logs(pod, self.installation.logs / f"{node}.log")
        before = pods.read(pod)
        if wipe:
            result = self._wipe(node, pod)
        elif is_upgrade and not self.network.upgrades_in_place:
            self._recreate(pod)
        # Compare digests: switching to another tag of the running image would restart the node a second time.
        elif before.is_held or not self._has_started_image(node, pod):
            self._apply_image(node, pod)
        stopped_id = before.containers.get(self._containers[node] or "") if before.is_held else None
        namespace.wait(lambda: self._pending_start(node, stopped_id), self._raise_if_ending)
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

    def _pending_start(self, node: str, stopped_id: str | None) -> str:
        """Return why the node has not started its image yet, or an empty string once it has."""
        pod = self._cluster.find(PODS, self._pod_of(node).name, self._namespace)
        if pod is None or pod["metadata"]["uid"] != self._pod_of(node).uid:
            return "its pod was not recreated"
        containers = pods.read(pod).containers
        if self._has_started_image(node, pod) and stopped_id not in containers.values():
            # An older status may show the back-off of the held image, for which the pod would be deleted.
            return "" if containers == self._pod_of(node).containers else "the watch of its pod lags behind"
        if (
            (problem := obstacle(pod))
            and problem.final
            and problem.crashed
            and pod["status"]["phase"] == "Pending"
        ):
            self._failing_init[node] = problem  # this is the release's failure, and not the driver's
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

        The result says whether all data is gone.
        """
        recreatable_claims = _recreatable_claims(pod, self._manifests())
        claims, result = storage.plan_wipe(pod, self.installation.namespace.pods(), recreatable_claims)
        self._recreate(pod, claims)
        return result

    def _manifests(self) -> dict[str, Json]:
        return {title(manifest): manifest for manifest in self.installation.objects}

    def _recreate(self, pod: Json, claims: Sequence[str] = ()) -> None:
        """Delete a stopped pod and these claims, and create again those that no controller will."""
        name, manifests = pod["metadata"]["name"], self._manifests()
        old_claims = [(CLAIMS, self._cluster.get(CLAIMS, claim, self._namespace)) for claim in claims]
        for claim in claims:
            self._cluster.delete(CLAIMS, claim, self._namespace)  # first, so that no new pod can mount it
        self._cluster.renew(name, self._namespace)  # deletes the pod
        for kind, deleted in (*old_claims, (PODS, pod)):
            self._wait_until_gone(kind, deleted)
            if title(deleted) in manifests:
                self._cluster.create(kind, manifests[title(deleted)], self._namespace)

    def _wait_until_gone(self, kind: Kind, deleted: Json) -> None:
        """Wait until a deleted object no longer exists. A new object of the same name does not count."""

        def pending() -> str:
            current = self._cluster.find(kind, deleted["metadata"]["name"], self._namespace)
            remains = current and current["metadata"]["uid"] == deleted["metadata"]["uid"]
            return f"{title(deleted)} is still terminating" if remains else ""

        self.installation.namespace.wait(pending, self._raise_if_ending)

    # -- stopping a node, and keeping it down

    def _submit(self, node: str, action: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # the run has ended
            self._in_order[node].submit(action)

    def _current_pod(self, node: str) -> Json:
        return self._cluster.get(PODS, self._pod_of(node).name, self._namespace)

    def _can_hold(self, node: str) -> bool:
        return bool(self._containers[node]) and node not in self._replacing and node not in self._not_started

    def _begin_stop(self, event: Event) -> None:
        node, without_kubelet = event["node"], partial(super()._begin_stop, event)
        group = group_of(self.network, node)
        overrides_pod = group.stop_signal or (group.stop_s() or 0) > self._pod_of(node).grace_s
        if self._can_hold(node) and not overrides_pod:
            self._submit(node, partial(self._hold, node, otherwise=without_kubelet))
        else:
            without_kubelet()

    def _hold(self, node: str, otherwise: Callable[[], None] = nothing) -> None:
        if node in self._held:
            return
        self._held.add(node)
        try:
            pod = self._current_pod(node)
            container = workloads.node_container(group_of(self.network, node), pod)
            rollout.hold(self.installation.namespace, pod, container)
        except NetworkError:  # an admission policy may refuse the name
            self._held.discard(node)
            otherwise()

    def _begin_restart(self, name: str, *, replaces_pod: bool) -> None:
        self._submit(name, partial(self._release, name, replaces_pod=replaces_pod))

    def _release(self, node: str, *, replaces_pod: bool) -> None:
        """Let a node start again. The status of a held pod does not show if the kubelet would back off."""
        if node not in self._held:
            super()._begin_restart(node, replaces_pod=replaces_pod)
            return
        self._held.discard(node)
        try:
            item = self._current_pod(node)
            pod, statuses = pods.read(item), item["status"].get("containerStatuses", ())
            # The first back-off lasts 10 s, in which a pod is rarely replaced.
            would_back_off = any(status.get("restartCount", 0) > 1 for status in statuses)
            if replaces_pod or (would_back_off and pod.is_replaceable and not pod.keeps_data):
                self.installation.namespace.save_logs(item, self.installation.logs / f"{node}.log")
                self._cluster.renew(pod.name, self._namespace)
            else:
                self._end_hold(node, item)
        except (NetworkError, OSError) as error:
            self._report_failure(node, "start", f"{node} could not be restarted: {error}")

    def _end_hold(self, node: str, pod: Json) -> None:
        """Save the stopped container's output first: the kubelet forgets it when the next one starts."""
        file = self.installation.logs / f"{node}.log"
        try:
            self.installation.namespace.save_logs(pod, file, only=self._containers[node])
        finally:
            self._apply_image(node, pod)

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
        - ``hold_due``: the kubelet must not restart the node.
        - ``replace``: an upgrade or a wipe begins or ends. In between, the node must not change hosts.
        - ``awaited``: if an init container keeps failing, the node has crashed at its start.
        """
        node = event.get("node", "")
        if event["event"] == "signalled" and self._container_watch:
            self._container_watch.failures.signalled(event["pod"], event["container"], event["id"])
        elif event["event"] == "awaited" and node in self._failing_init:
            self._report_start(node, pid=None, at=event["at"])
            fields = {"pid": None, "code": None, "expected": False, "text": self._failing_init.pop(node).text}
            event = {"event": "exited", "at": event["at"] + 1e-3, "node": node, **fields}
        elif event["event"] == "hold_due" and self._can_hold(node):
            self._submit(node, partial(self._hold, node))
        elif event["event"] == "replace" and not event["done"]:
            self._versions[node] = event["version"]
            self._replacing.add(node)
        elif event["event"] == "replace":
            self._replacing.discard(node)
            # Handle a move to another host, which was put off during the replacement.
            threading.Thread(target=self._follow_move, args=(node,), daemon=True).start()
        super()._handle_event(event)

    def _follow_move(self, node: str) -> None:
        if (pod := self._pod_of(node)).host != self.link.host_of(node):
            self._pod_changed(node, pod)

    def _version_of(self, node: str) -> str | None:
        return self._versions.get(node) or group_of(self.network, node).version

    def _pod_changed(self, name: str, pod: pods.Pod | None) -> None:
        """React to a change of the pod of node ``name``, and notify the agents. None means it was deleted.

        A new pod may be held: its image name is a placeholder, so that it cannot start with an outdated
        image. Give such a pod the node's current image, unless a fault or its ``start`` step holds it back.
        """
        if pod and pod.is_held and not pod.leaving and name not in self._not_started | self._held:
            try:
                self._apply_image(name, self._cluster.get(PODS, pod.name, self._namespace))
            except NetworkError as error:
                self._on_event({"event": "driver_error", "text": f"{name} could not be restarted: {error}"})
        with self._pod_change_lock:
            if pod is not None and pod.host != self.link.host_of(name):
                # Hand a node over to another host only once its containers exist and it has been replaced.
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
