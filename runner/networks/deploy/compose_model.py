"""Transformations of the output of ``docker compose config``. Pure.

A Compose file is usually written for one instance. ``isolate`` removes everything that two trials, or a trial
and the user's own instance, would share.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from typing import Any

from runner.networks.base import Missing
from runner.networks.deploy.backend import LABEL
from runner.networks.docker.engine import SERVICE, Container

Model = dict[str, Any]


def isolate(model: Model, name: str) -> Model:
    """Return the model as the project ``name``, with labelled resources of its own. Raises Missing."""
    for problem in _shared_resources(model):
        raise Missing(
            f"{problem}, so trials would not be isolated: change it in a second Compose file", key="deploy"
        )
    out = {**copy.deepcopy(model), "name": name}
    for kind in ("networks", "volumes"):
        for key, resource in out.get(kind, {}).items():
            if not resource.get("external"):
                resource.update(name=f"{name}_{key}", labels={**resource.get("labels", {}), LABEL: name})
    for key, service in out["services"].items():
        service["labels"] = {**service.get("labels", {}), LABEL: name}
        service.pop("ports", None)
        if service.pop("build", None):  # a build per trial would give each trial another image
            service.update(image=service.get("image") or f"{model['name']}-{key}", pull_policy="never")
        if fixed := service.get("container_name"):
            service["container_name"] = f"{name}-{fixed}"
            _add_aliases(service, [fixed])
        elif replicas(service) == 1:
            _add_aliases(service, [f"{model['name']}-{key}-1"])
    return out


def _shared_resources(model: Model) -> Iterator[str]:
    for key, service in model["services"].items():
        mode = service.get("network_mode", "")
        if mode == "host" or mode.startswith("container:"):
            yield f"service '{key}' has 'network_mode: {mode}'"
        if any(source.startswith("container:") for source in service.get("volumes_from", ())):
            yield f"service '{key}' uses the volumes of an external container"
        for network in service.get("networks", {}):
            if model["networks"][network].get("external"):
                yield f"service '{key}' joins the external network '{network}'"
        for mount in writable_mounts(service, "volume"):
            volume = model.get("volumes", {}).get(mount.get("source"), {})
            if volume.get("external") or volume.get("driver_opts", {}).get("device", "tmpfs") != "tmpfs":
                yield f"service '{key}' can write to the external or host-backed volume '{mount['source']}'"


def _add_aliases(service: Model, names: list[str]) -> None:
    for key, network in service.get("networks", {}).items():
        aliases = [*(network or {}).get("aliases", ()), *names]
        service["networks"][key] = {**(network or {}), "aliases": list(dict.fromkeys(aliases))}


def replicas(service: Model) -> int:
    """Return the number of a service's containers."""
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def writable_mounts(service: Model, kind: str) -> list[Model]:
    """Return a service's writable mounts of one type: ``volume`` or ``bind``."""
    return [m for m in service.get("volumes", ()) if m["type"] == kind and not m.get("read_only")]


def containers(model: Model) -> Iterator[Container]:
    """Yield the containers that Compose creates from an isolated model."""
    for key, service in model["services"].items():
        for number in range(1, replicas(service) + 1):
            name = service.get("container_name", f"{model['name']}-{key}-{number}")
            yield Container(
                name, name, {**service["labels"], SERVICE: key}, "running", image=service["image"]
            )


def single_container(model: Model, key: str, container: str, image: str, volumes: Mapping[str, str]) -> Model:
    """Return a model that recreates one container of the service ``key``, and none of its other replicas.

    ``volumes`` maps mount points to the anonymous volumes that the container keeps.
    """
    service = copy.deepcopy(model["services"][key])
    alone = replicas(service) == 1
    for dropped in ("depends_on", "links", "scale"):
        service.pop(dropped, None)
    service.get("deploy", {}).pop("replicas", None)
    service.update(container_name=container, image=image, pull_policy="never")
    _add_aliases(service, [key])
    service["volumes"] = [
        *(mount for mount in service.get("volumes", ()) if mount["target"] not in volumes),
        *({"type": "volume", "source": name, "target": target} for target, name in volumes.items()),
    ]
    declared = {**model.get("volumes", {}), **{name: {"external": True} for name in volumes.values()}}
    return {**model, "services": {key if alone else container: service}, "volumes": declared}
