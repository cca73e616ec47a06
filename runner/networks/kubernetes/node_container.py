"""Determines which of a pod's containers is the node. No I/O."""

from __future__ import annotations

from runner.networks.description import Group
from runner.networks.kubernetes.pods import HELD, Pod

DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_NAME_LABELS = ("app", "app.kubernetes.io/name")


def identify(group: Group, pod: Pod) -> str | None:
    """Return the name of the pod's container that runs the node, or None if that is ambiguous.

    Unless the scenario names the container, several clues are tried in turn. The first clue that matches
    exactly one container decides.
    """
    if "container" in group.find:
        return str(group.find["container"])
    names, workload = list(pod.declared_images), pod.workload_name
    repositories = {_repository(image) for image in group.images.values()}
    kubectl_default = [name for name in names if name == pod.annotations.get(DEFAULT_CONTAINER)]
    with_node_image = [
        name for name, image in pod.declared_images.items() if _repository(image) in repositories
    ]
    named_like_workload = [name for name in names if workload == name or workload.endswith(f"-{name}")]
    named_like_app_label = [name for name in names if name in map(pod.labels.get, _NAME_LABELS)]
    # ``names`` comes first, and decides if the pod has only one container.
    for matches in (names, kubectl_default, with_node_image, named_like_workload, named_like_app_label):
        if len(matches) == 1:
            return matches[0]
    return None


def _repository(image: str) -> str:
    """Return an image's name without its tag and digest."""
    without_digest = image.removesuffix(HELD).partition("@")[0]
    # Look for the tag only after the last slash, because a registry's port also follows a colon.
    path, slash, name_and_tag = without_digest.rpartition("/")
    return path + slash + name_and_tag.partition(":")[0]
