"""Determines which of a pod's containers is the node. No I/O."""

from __future__ import annotations

from runner.networks.description import Group
from runner.networks.kubernetes.pods import HELD, Pod

DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_NAME_LABELS = ("app", "app.kubernetes.io/name")


def identify(group: Group, pod: Pod) -> str | None:
    """Return the name of the node's container, or None if the pod is ambiguous.

    The first criterion that exactly one container meets decides. The order of the containers is no evidence.
    """
    if "container" in group.find:
        return str(group.find["container"])
    names, workload = list(pod.declared_images), pod.workload_name
    repositories = {_repository(image) for image in group.images.values()}
    criteria = (
        names,  # the pod's only container
        [name for name in names if name == pod.annotations.get(DEFAULT_CONTAINER)],
        [name for name, image in pod.declared_images.items() if _repository(image) in repositories],
        [name for name in names if workload == name or workload.endswith(f"-{name}")],
        [name for name in names if name in map(pod.labels.get, _NAME_LABELS)],
    )
    return next((matches[0] for matches in criteria if len(matches) == 1), None)


def _repository(image: str) -> str:
    """Return an image's name without its tag and digest."""
    without_digest = image.removesuffix(HELD).partition("@")[0]
    # Look for the tag only after the last slash, because a registry's port also follows a colon.
    path, slash, name_and_tag = without_digest.rpartition("/")
    return path + slash + name_and_tag.partition(":")[0]
