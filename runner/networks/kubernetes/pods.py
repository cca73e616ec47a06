"""Pure mapping from API server pod objects to node names.

A node outlives its pods. If pod names are stable (StatefulSets, bare pods), the node uses the pod's name.
Other workloads get numbered slots, initially assigned by pod age; a replacement takes the lost pod's slot.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

HASH = "pod-template-hash"
CRASH_LOOP_BACKOFF = "CrashLoopBackOff"
TERMINAL_PHASES = ("Succeeded", "Failed")
STATIC = "kubernetes.io/config.hash"
"""The annotation with a static pod's UID on its host; its API mirror pod has a different UID."""
KILLED = 137
"""The exit code of a container terminated by SIGKILL."""
HELD = "@held-by-seatrial"
"""A suffix that makes an image name invalid: the pod gets a host and an address, but runs nothing yet."""
WORKLOADS = {"statefulset": "StatefulSet", "deployment": "Deployment", "daemonset": "DaemonSet"}
"""Selector key → Kubernetes workload kind."""


class Probe(NamedTuple):
    """The seconds from a probe's first failed check to the one that kills, and each check's timeout."""

    failing_s: float
    timeout_s: float


@dataclass(frozen=True)
class Pod:
    """The relevant fields of a pod. ``workload`` is its owner's (kind, name), or empty strings."""

    name: str
    uid: str
    workload: tuple[str, str]
    host: str
    addresses: tuple[str, ...]
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    created: str
    host_network: bool
    comes_back: bool
    """Whether its containers are started again when they end."""
    leaving: bool
    """Whether the pod is being deleted or is in a terminal phase."""
    wrong: str
    """The phase or waiting reasons of a pod that is not running; otherwise empty."""
    containers: Mapping[str, str]
    """Container name → runtime ID, for containers that have started at least once."""
    images: Mapping[str, tuple[str, str]]
    """Container name → (image, digest), for containers that have started at least once."""
    keeps_data: bool
    """Whether the pod has an emptyDir volume, which survives container restarts but not deletion."""
    host_uid: str
    """The pod's UID according to its kubelet."""
    was_killed: bool = False
    """Whether every waiting container was killed, as opposed to failing on its own."""
    is_held: bool = False
    """Whether the pod waits for Seatrial to remove ``HELD`` from its images."""
    exits: Mapping[str, tuple[int, int | None]] = field(default_factory=dict)
    """Container name → (the number of its exits, the last exit code if it is known)."""
    init_images: tuple[tuple[str, str], ...] = ()
    """The (image, digest) of each init container that has started."""
    declared_images: Mapping[str, str] = field(default_factory=dict)
    """Container name → the image in the pod's specification; without init containers."""
    oom_killed: frozenset[str] = frozenset()
    """The containers whose last exit was an OOM kill."""
    grace_s: float = 30
    """Its ``terminationGracePeriodSeconds``."""
    probes: Mapping[tuple[str, str], Probe] = field(default_factory=dict)
    """(Container name, ``liveness`` or ``startup``) → that probe."""
    with_pre_stop: tuple[Mapping[str, Any], ...] = ()
    """The specifications of the containers that have a ``preStop`` hook."""

    @property
    def workload_kind(self) -> str:
        """The kind of the pod's workload, such as ``StatefulSet``; empty if it has none."""
        kind, _ = self.workload
        return kind

    @property
    def workload_name(self) -> str:
        """The name of the pod's workload, or its own name if it has none."""
        return self.workload[1] or self.name

    @property
    def is_in_backoff(self) -> bool:
        """Whether a container is in CrashLoopBackOff."""
        return CRASH_LOOP_BACKOFF in self.wrong

    @property
    def awaits_restart(self) -> bool:
        """Whether the only problem is CrashLoopBackOff caused by kills, so the pod will recover."""
        return self.wrong == CRASH_LOOP_BACKOFF and self.was_killed

    @property
    def is_replaceable(self) -> bool:
        """Whether deleting the pod creates a replacement; a static pod would only get a new mirror."""
        return self.workload_kind not in ("", "Node")

    @property
    def keeps_name(self) -> bool:
        """Whether a replacement pod would have the same name."""
        return self.workload_kind in ("", "StatefulSet", "Node")


def read(item: Mapping[str, Any]) -> Pod:
    """Parse a pod object from the API server."""
    meta, spec, status = item["metadata"], item["spec"], item.get("status", {})
    statuses = status.get("containerStatuses", ())
    waiting_reasons = {
        str(container["state"]["waiting"].get("reason", "waiting"))
        for container in statuses
        if container.get("state", {}).get("waiting")
    }
    leaving = "deletionTimestamp" in meta or status.get("phase") in TERMINAL_PHASES
    phase = "being deleted" if "deletionTimestamp" in meta else str(status.get("phase", "Pending"))
    return Pod(
        name=meta["name"],
        uid=meta["uid"],
        workload=_workload(meta),
        host=spec.get("nodeName", ""),
        addresses=tuple(entry["ip"] for entry in status.get("podIPs", ())),
        labels=meta.get("labels", {}),
        annotations=meta.get("annotations", {}),
        created=meta["creationTimestamp"],
        host_network=bool(spec.get("hostNetwork")),
        comes_back=spec.get("restartPolicy", "Always") == "Always",
        leaving=leaving,
        grace_s=spec.get("terminationGracePeriodSeconds", Pod.grace_s),
        keeps_data=any("emptyDir" in volume for volume in spec.get("volumes", ())),
        # Why the pod is not running; empty if it is.
        wrong=", ".join(sorted(waiting_reasons)) if phase == "Running" else phase,
        host_uid=meta.get("annotations", {}).get(STATIC, meta["uid"]),
        was_killed=all(_was_killed(container) for container in statuses if "waiting" in container["state"]),
        is_held=any(container.get("image", "").endswith(HELD) for container in containers_of(item)),
        exits={container["name"]: exits_of(container) for container in statuses},
        declared_images={
            container["name"]: container.get("image", "") for container in spec.get("containers", ())
        },
        probes={
            (container["name"], kind): Probe(
                (probe.get("failureThreshold", 3) - 1) * probe.get("periodSeconds", 10),
                probe.get("timeoutSeconds", 1),
            )
            for container in spec.get("containers", ())
            for kind in ("liveness", "startup")
            if (probe := container.get(f"{kind}Probe"))
        },
        with_pre_stop=tuple(
            one for one in spec.get("containers", ()) if (one.get("lifecycle") or {}).get("preStop")
        ),
        oom_killed=frozenset(
            container["name"] for container in statuses if _last_exit(container).get("reason") == "OOMKilled"
        ),
        init_images=tuple(
            (container.get("image", ""), container["imageID"])
            for container in status.get("initContainerStatuses", ())
            if container.get("imageID")
        ),
        containers={
            container["name"]: container["containerID"].rpartition("//")[2]
            for container in statuses
            if container.get("containerID")
        },
        images={
            container["name"]: (container.get("image", ""), container.get("imageID", ""))
            for container in statuses
            if container.get("containerID")
        },
    )


def containers_of(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the init containers and containers of a pod or a pod template."""
    return [*pod["spec"].get("initContainers", ()), *pod["spec"].get("containers", ())]


def exits_of(container: Mapping[str, Any]) -> tuple[int, int | None]:
    """Return how often a container has exited, and its last exit code.

    ``container`` is a container status of a pod. Kubernetes counts restarts, not exits. The two differ by one
    while the container has exited and has not yet been restarted.
    """
    last_exit = _last_exit(container)
    # Each restart gives the container a new ID.
    container_ids = {container.get("containerID"), last_exit.get("containerID")} - {None}
    was_restarted = "running" in container.get("state", {}) or len(container_ids) > 1
    awaits_restart = bool(last_exit) and not was_restarted
    return container.get("restartCount", 0) + int(awaits_restart), last_exit.get("exitCode")


def _last_exit(container: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the termination record of a container's latest exit, or an empty mapping."""
    records = (container.get(key, {}).get("terminated") for key in ("state", "lastState"))
    return next(filter(None, records), {})


def _was_killed(container: Mapping[str, Any]) -> bool:
    """Return whether a container's last exit was due to SIGKILL, other than an OOM kill."""
    last = container.get("lastState", {}).get("terminated", {})
    return bool(last.get("exitCode") == KILLED and last.get("reason") != "OOMKilled")


def _workload(meta: Mapping[str, Any]) -> tuple[str, str]:
    """Return the (kind, name) of a pod's controller; a Deployment's ReplicaSet gives the Deployment."""
    owner = next(
        (reference for reference in meta.get("ownerReferences", ()) if reference.get("controller")), None
    )
    if owner is None:
        return "", ""
    hash_suffix = f"-{meta.get('labels', {}).get(HASH)}"
    if owner["kind"] == "ReplicaSet" and owner["name"].endswith(hash_suffix):
        return "Deployment", owner["name"].removesuffix(hash_suffix)
    return owner["kind"], owner["name"]


def matching(pods: Iterable[Pod], find: Mapping[str, Any]) -> list[Pod]:
    """Return the pods that match all selectors in ``find``."""
    return [pod for pod in pods if _matches_selectors(pod, find)]


def _matches_selectors(pod: Pod, find: Mapping[str, Any]) -> bool:
    """Return whether a pod has the labels, the owning workload and the name that ``find`` specifies.

    A name that ends in ``*`` matches as a prefix.
    """
    has_all_labels = find.get("labels", {}).items() <= pod.labels.items()
    if not has_all_labels:
        return False
    for key, kind in WORKLOADS.items():  # for example, the key "statefulset" and the kind "StatefulSet"
        if key in find and pod.workload != (kind, find[key]):
            return False
    name: str = find.get("pod", "*")
    return pod.name == name or (name.endswith("*") and pod.name.startswith(name[:-1]))


def nodes_of(pods: Iterable[Pod]) -> dict[str, Pod]:
    """Name the nodes of these pods, and return node name → pod.

    A pod with a stable name, as in a StatefulSet, keeps it. Other pods are numbered within their workload
    (``NAME-1``, ``NAME-2``, …), and are left out if they are terminating.
    """
    present = [pod for pod in pods if pod.keeps_name or not pod.leaving]
    by_name = {pod.name: pod for pod in present if pod.keeps_name}
    slots: dict[tuple[str, str], int] = {}
    for pod in sorted((pod for pod in present if not pod.keeps_name), key=_by_age):
        number = slots[pod.workload] = slots.get(pod.workload, 0) + 1
        _, workload_name = pod.workload
        by_name[f"{workload_name}-{number}"] = pod
    return by_name


def _by_age(pod: Pod) -> tuple[str, str]:
    """Return the key that orders a workload's pods for numbering: by age, or by host for a DaemonSet."""
    return (pod.host if pod.workload_kind == "DaemonSet" else pod.created), pod.name


def node_for(pod: Pod, nodes: Mapping[str, Pod], lost: Sequence[str]) -> str | None:
    """Return the node that a new pod belongs to, or None.

    ``nodes`` maps each node to its last pod, and ``lost`` lists the nodes that have lost theirs. A pod with a
    stable name matches by name. Any other pod takes over a lost node of its workload, preferably on the same
    host; a DaemonSet requires the same host.
    """
    if pod.keeps_name:
        return pod.name if pod.name in nodes else None
    free_slots = [node for node in lost if nodes[node].workload == pod.workload]
    on_same_host = [node for node in free_slots if nodes[node].host == pod.host]
    if pod.workload_kind == "DaemonSet":
        free_slots = on_same_host
    candidates = on_same_host or free_slots
    return candidates[0] if candidates else None
