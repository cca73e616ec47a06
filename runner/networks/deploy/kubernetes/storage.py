"""Determines what a wipe of a pod deletes, and which data may survive it. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from runner.networks.deploy.backend import Replacement
from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.pods import TERMINAL_PHASES

_NOT_PERSISTENT = {"emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI", "image"}


def plan_wipe(
    pod: Json, everyone: Sequence[Json], renewable: Collection[str]
) -> tuple[list[str], Replacement]:
    """Return the PersistentVolumeClaims to delete with a pod, and whether that wipes all of its data.

    A claim is deleted only if it is in ``renewable``, meaning that it can be created again, and no other live
    pod mounts it. ``everyone`` lists all pods of the namespace.
    """
    other_pods = [
        other
        for other in everyone
        if other["metadata"]["name"] != pod["metadata"]["name"]
        and other["status"].get("phase") not in TERMINAL_PHASES
    ]
    shared_claims = {_claim(volume) for other in other_pods for volume in other["spec"].get("volumes", ())}
    mounts = [mount for container in pod["spec"]["containers"] for mount in container.get("volumeMounts", ())]
    writable = {mount["name"] for mount in mounts if not mount.get("readOnly")}
    read_only = {mount["name"] for mount in mounts} - writable
    claims, surviving = [], []
    for volume in pod["spec"].get("volumes", ()):
        if volume["name"] in read_only or volume.keys() & _NOT_PERSISTENT:
            continue
        if (claim := _claim(volume)) in renewable and claim not in shared_claims:
            claims.append(claim)
        else:
            # Besides ``name``, a volume has one key, which gives its type.
            kind = "shared or external claim" if claim else min(volume.keys() - {"name"})
            surviving.append(f"'{volume['name']}' ({kind})")
    if surviving:
        return claims, Replacement(wiped=None, why=f"data may remain in the volume {', '.join(surviving)}")
    deleted_claims = "".join(f" and the claim {name}" for name in claims)
    return claims, Replacement(wiped=True, why=f"deleted the pod{deleted_claims}")


def _claim(volume: Json) -> str:
    """Return the name of a pod volume's PersistentVolumeClaim, or "" for another type of volume."""
    return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))
