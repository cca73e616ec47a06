"""Predicts the pods of rendered manifests, and marks those that must wait for Seatrial. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from faults.fault import NodeInfo
from runner.limits import MAX_NODES
from runner.networks.base import Missing
from runner.networks.deploy.kubernetes.objects import hooks_of, title
from runner.networks.description import Group
from runner.networks.discovery import discovered_node, natural_sort_key
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.formatting import join_names
from runner.networks.kubernetes.node_container import identify
from runner.networks.kubernetes.probes import liveness_label


class Workload(NamedTuple):
    """A StatefulSet, Deployment or Pod, its pod ``template``, and the pods that it will have."""

    source: Json
    template: Json
    pods: Sequence[pods.Pod]


def workloads_of(objects: Sequence[Json]) -> list[Workload]:
    """Return the StatefulSets, Deployments and Pods among these objects, except Helm hooks, with their pods.

    Raises Missing for a malformed one, and for an image that still contains a variable.
    """
    return [
        _read_workload(manifest)
        for manifest in objects
        if manifest["kind"] in ("StatefulSet", "Deployment", "Pod") and not hooks_of(manifest)
    ]


def _read_workload(manifest: Json) -> Workload:
    """Read a StatefulSet, Deployment or Pod. Raises Missing if it is malformed or an image has a variable."""
    try:
        template = _pod_template(manifest)
        workload = Workload(manifest, template, list(_pods(manifest, template)))
        unresolved_images = [
            container["image"] for container in pods.containers_of(template) if "$" in container["image"]
        ]
    except (KeyError, TypeError, AttributeError) as error:
        detail = f"{error} is missing" if isinstance(error, KeyError) else "a field has the wrong type"
        raise Missing(f"{title(manifest)} is malformed: {detail}") from None
    if unresolved_images:
        image = unresolved_images[0]
        raise Missing(f"{title(manifest)} has the image '{image}': write ${{NAME}}, and set it in 'env'")
    return workload


def _pod_template(manifest: Json) -> Json:
    """Return a Pod itself, or a controller's pod template with the controller's name."""
    if manifest["kind"] == "Pod":
        return manifest
    template = manifest["spec"]["template"]
    # ``node_container`` needs the workload's name.
    return {**template, "metadata": {**template.get("metadata", {}), "name": manifest["metadata"]["name"]}}


def _pods(manifest: Json, template: Json) -> Iterator[pods.Pod]:
    """Yield the pods that a StatefulSet, Deployment or Pod will have. Raises Missing."""
    kind, name = manifest["kind"], manifest["metadata"]["name"]
    count = manifest["spec"].get("replicas", 1)
    if not isinstance(count, int) or not 0 <= count <= MAX_NODES:
        raise Missing(f"{title(manifest)} has '{count}' replicas: expected a number from 0 to {MAX_NODES}")
    first_ordinal = manifest["spec"].get("ordinals", {}).get("start", 0)
    owners = [] if kind == "Pod" else [{"kind": kind, "name": name, "controller": True}]
    metadata = template.get("metadata", {})
    for ordinal in range(first_ordinal, first_ordinal + count):
        pod_name = name if kind == "Pod" else f"{name}-{ordinal}"
        labels_and_annotations = {
            section: {key: str(value) for key, value in metadata.get(section, {}).items()}
            for section in ("labels", "annotations")
        }
        if kind == "StatefulSet":
            labels_and_annotations["labels"]["statefulset.kubernetes.io/pod-name"] = pod_name
            labels_and_annotations["labels"]["apps.kubernetes.io/pod-index"] = str(ordinal)
        identity = {"name": pod_name, "uid": pod_name, "creationTimestamp": "", "ownerReferences": owners}
        yield pods.read({"metadata": {**labels_and_annotations, **identity}, "spec": template["spec"]})


def predict(groups: Sequence[Group], workloads: Sequence[Workload]) -> Mapping[str, tuple[NodeInfo, ...]]:
    """Return each group's nodes: the predicted pods that match its selector. Raises Missing if none does."""
    all_pods = [pod for workload in workloads for pod in workload.pods]
    predicted = {}
    for group in groups:
        nodes = [
            discovered_node(
                group,
                name,
                labels={**node_pod.labels, **liveness_label(group, node_pod)},
                annotations=node_pod.annotations,
                comes_back=node_pod.comes_back,
            )
            for name, node_pod in pods.nodes_of(pods.matching(all_pods, group.find)).items()
        ]
        if not nodes:
            available = join_names([title(workload.source) for workload in workloads]) or "the manifests"
            raise Missing(
                f"'find' matches no pod of {available}; "
                "if an operator or a DaemonSet creates the pods, list the nodes in 'names'",
                group=group.name,
            )
        predicted[group.name] = tuple(sorted(nodes, key=natural_sort_key))
    return predicted


def of_group(group: Group, workloads: Sequence[Workload]) -> list[Workload]:
    """Return the workloads that have pods in a group."""
    return [workload for workload in workloads if pods.matching(workload.pods, group.find)]


def hold(groups: Sequence[Group], workloads: Sequence[Workload]) -> None:
    """Add ``pods.HELD`` to the images of workloads with late or upgradable nodes. Raises Missing.

    The suffix makes the image name invalid, so that a pod cannot start until Seatrial sets its image.
    A controller has one template for all its pods, so a replacement pod would otherwise start the initial
    image, on data that a later version wrote.
    """
    for group in groups:
        if not (group.waits or group.images):  # it has neither late nodes nor upgrades
            continue
        group_workloads = of_group(group, workloads)
        if not group_workloads:
            text = "'waits' and 'versions' need a StatefulSet, Deployment or Pod in the manifests"
            raise Missing(text, group=group.name)
        containers = (spec for workload in group_workloads for spec in pods.containers_of(workload.template))
        for container in containers:
            image = container["image"].removesuffix(pods.HELD)
            # Kubernetes derives the default pull policy from the tag, which the suffix hides.
            is_latest = image.endswith(":latest") or ":" not in image.rpartition("/")[2]
            container.setdefault("imagePullPolicy", "Always" if is_latest else "IfNotPresent")
            container["image"] = image + pods.HELD


def node_container(group: Group, pod: Json) -> Json:
    """Return the spec of the container that runs a group's node, in a pod or pod template.

    If no container is identified as the node's, it is the first. Raises Missing if the group names a
    container that the pod lacks.
    """
    containers: dict[str, Json] = {container["name"]: container for container in pod["spec"]["containers"]}
    # A pod template lacks the metadata that ``pods.read`` requires.
    metadata = {"name": "", "uid": "", "creationTimestamp": "", **pod.get("metadata", {})}
    name = identify(group, pods.read({**pod, "metadata": metadata})) or next(iter(containers))
    if name not in containers:
        raise Missing(f"there is no container '{name}', only {', '.join(containers)}", group=group.name)
    return containers[name]
