"""Finds the hook at which ``helm uninstall`` failed, from the Jobs and pods that appeared meanwhile."""

from __future__ import annotations

from runner.networks.deploy.kubernetes.objects import hooks_of
from runner.networks.deploy.ledger import Container
from runner.networks.kubernetes.api_client import Json

UNINSTALL = Container("uninstall", "job", "helm uninstall", "helm")
"""Stands for a failure that no hook's container explains."""


class DeleteHooks:
    """Keeps the last version of each Job and pod. It is not thread-safe."""

    def __init__(self) -> None:
        self._objects: dict[str, Json] = {}

    def update(self, item: Json) -> None:
        """Store the latest state of a Job or pod that changed after the teardown began."""
        self._objects[item["metadata"]["uid"]] = item

    def has_created(self, pod: Json) -> bool:
        """Check whether a pod is a delete hook, or belongs to one."""
        owners = [self._objects.get(owner["uid"]) for owner in pod["metadata"].get("ownerReferences", ())]
        return any(_is_delete_hook(item) for item in (pod, *owners) if item)

    def culprit(self) -> tuple[Container, int | None]:
        """Return the container of the hook that did not succeed, and its exit code if there is one.

        Helm runs one hook at a time, and stops at the first failure. If no hook explains the failure, the
        placeholder ``UNINSTALL`` is returned.
        """
        for uid, hook in reversed(self._objects.items()):
            if _is_delete_hook(hook) and not _has_succeeded(hook):
                # A Job has a pod template; a Pod has its spec directly.
                pod = hook["spec"].get("template", hook)
                pod_spec, owner = pod["spec"], hook["metadata"]["name"]
                # If no container exited with an error, blame the first one, without an exit code.
                name, code = self._failed_container(uid) or (pod_spec["containers"][0]["name"], None)
                return Container(name, kind="job", instance=uid, owner=owner), code
        return UNINSTALL, None

    def _failed_container(self, hook_uid: str) -> tuple[str, int] | None:
        """Return the name and exit code of a failed container of the hook with this UID, or of its pods."""
        for uid, item in self._objects.items():
            owners = {owner["uid"] for owner in item["metadata"].get("ownerReferences", ())}
            if hook_uid not in {uid, *owners}:
                continue
            for status in item.get("status", {}).get("containerStatuses", ()):
                for key in ("state", "lastState"):
                    code = status.get(key, {}).get("terminated", {}).get("exitCode")
                    if code:
                        return status["name"], code
        return None


def _is_delete_hook(item: Json) -> bool:
    return any(event.endswith("-delete") for event in hooks_of(item))


def _has_succeeded(hook: Json) -> bool:
    """Return whether a hook has succeeded: a Pod by its phase, a Job by having a completion time."""
    status = hook.get("status", {})
    return bool(status.get("phase") == "Succeeded" or status.get("completionTime"))
