"""Transformations of the output of ``docker compose config``. Pure.

A Compose file is usually written for one instance. ``isolate`` removes everything that two trials, or a trial
and the user's own instance, would share.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

from runner.networks.base import Missing
from runner.networks.deploy.backend import LABEL
from runner.networks.docker.engine import SERVICE, Container

Model = dict[str, Any]
ORIGIN = "seatrial.dev/service"
"""The label with the service of a replica that was recreated as a service of its own."""
_NAMESPACES = ("network_mode", "pid", "ipc")
_TEXT_KEYS = (
    "command", "entrypoint", "environment", "healthcheck", "pre_start", "post_start", "pre_stop", "content",
)  # fmt: skip
_SHARED_STATE = ("/run", "/var/run", "/dev/shm")


def isolate(model: Model, name: str) -> Model:
    """Return a Compose model as the project ``name``, so that it shares nothing with other trials.

    Networks, volumes and containers get names of their own and the deployment's label. Published ports are
    dropped, and the original host names keep working. Raises Missing if that is not possible.
    """
    for problem in _shared_resources(model):
        raise Missing(
            f"{problem}, so trials would not be isolated: change it in a second Compose file", key="deploy"
        )
    isolated = {**copy.deepcopy(model), "name": name}
    for kind in ("networks", "volumes"):
        for key, resource in isolated.get(kind, {}).items():
            if not resource.get("external"):
                resource.update(name=f"{name}_{key}", labels={**resource.get("labels", {}), LABEL: name})
    for key, service in isolated["services"].items():
        service["labels"] = {**service.get("labels", {}), LABEL: name}
        service.pop("ports", None)
        service.pop("profiles", None)  # the model has only the active services
        if service.pop("build", None):  # a build per trial would give each trial another image
            service.update(image=service.get("image") or f"{model['name']}-{key}", pull_policy="never")
        _rename_containers(isolated, key, original=model)
    return isolated


def _rename_containers(isolated: Model, key: str, original: Model) -> None:
    """Keep the containers of the service ``key`` reachable under the new project name of ``isolated``.

    Compose names a container ``PROJECT-SERVICE-NUMBER``, unless it has a fixed ``container_name``, which gets
    the project as a prefix here. Its host name in the ``original`` model becomes a DNS alias where possible.
    """
    project, service = isolated["name"], isolated["services"][key]
    if container_name := service.get("container_name"):
        service["container_name"] = f"{project}-{container_name}"
        _add_aliases(service, [container_name])
    elif replicas(service) == 1:
        _add_aliases(service, [f"{original['name']}-{key}-1"])
    else:  # all replicas would share an alias, so rewrite the references to them instead
        _rename_hosts(isolated, f"{original['name']}-{key}-", f"{project}-{key}-")


def _rename_hosts(model: Model, old: str, new: str) -> None:
    """Replace the prefix of the replicas' host names wherever a container may read one."""
    # Match the prefix only at the start of a host name, and before a replica's number or a variable.
    pattern = re.compile(rf"(?<![\w.-]){re.escape(old)}(?=[\d$])")

    def renamed(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: renamed(inner) for key, inner in value.items()}
        if isinstance(value, list):
            return list(map(renamed, value))
        return pattern.sub(new, value) if isinstance(value, str) else value

    for definition in (*model["services"].values(), *model.get("configs", {}).values()):
        definition.update({key: renamed(definition[key]) for key in _TEXT_KEYS if key in definition})


def _shared_resources(model: Model) -> Iterator[str]:
    """Describe the parts of a model that trials would share with each other or with the host."""
    for key, service in model["services"].items():
        if "provider" in service:
            yield f"service '{key}' is managed by a provider"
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
            # A volume with a ``device`` other than tmpfs stores its data outside the project.
            if volume.get("external") or volume.get("driver_opts", {}).get("device", "tmpfs") != "tmpfs":
                yield f"service '{key}' can write to the external or host-backed volume '{mount['source']}'"


def exclusive_resources(model: Model) -> Iterator[str]:
    """Describe what two projects from this model cannot use at the same time."""
    for key, network in model.get("networks", {}).items():
        for pool in (network.get("ipam") or {}).get("config") or ():
            subnet = pool.get("subnet", "")
            if subnet and not subnet.startswith(("0.0.0.0/", "::/")):  # these only set the prefix length
                yield f"the fixed subnet {subnet} of network '{key}'"
        # These options name a bridge's interface, and the parent interface of a macvlan or ipvlan network.
        for option in ("com.docker.network.bridge.name", "parent"):
            if interface := network.get("driver_opts", {}).get(option):
                yield f"the host interface {interface} of network '{key}'"
    for key, service in model["services"].items():
        if service.get("ipc") == "host":
            yield f"the host's IPC namespace, which service '{key}' uses"
        for source in map(host_path, writable_mounts(service, "bind")):
            if any(map(source.is_relative_to, _SHARED_STATE)) and not _is_socket(source):
                yield f"the host's {source}, to which service '{key}' can write"


def _is_socket(source: Path) -> bool:
    return source.suffix in (".sock", ".socket")  # by name, because the engine may be on another host


def _add_aliases(service: Model, names: list[str]) -> None:
    """Add DNS aliases to a service on each of its networks."""
    for key, network in service.get("networks", {}).items():
        aliases = [*(network or {}).get("aliases", ()), *names]
        service["networks"][key] = {**(network or {}), "aliases": list(dict.fromkeys(aliases))}


def replicas(service: Model) -> int:
    """Return the number of a service's containers."""
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def restart_policy(service: Model) -> str:
    """Return ``no``, ``on-failure``, ``always`` or ``unless-stopped``."""
    # ``deploy.restart_policy`` takes precedence over ``restart``, and uses other words.
    if (policy := service.get("deploy", {}).get("restart_policy")) is not None:
        condition = policy.get("condition", "none")
        return str({"none": "no", "any": "always"}.get(condition, condition))
    return str(service.get("restart") or "no").partition(":")[0]  # drop the limit in "on-failure:3"


def tasks(model: Model) -> dict[str, bool]:
    """Find the Compose services that may be one-off tasks, which are meant to exit, such as a migration.

    Compose has no key for tasks, so each result maps to whether it is certain. True means that another
    service waits for its completion, or that it has the explicit restart policy ``no``. False means only that
    it lacks the signs of a server, such as ports or a health check.

    Call this on the model before ``isolate`` removes its ports.
    """
    awaited = {
        key
        for service in model["services"].values()
        for key, dependency in service.get("depends_on", {}).items()
        if dependency.get("condition") == "service_completed_successfully"
    }
    result = {}
    for key, service in model["services"].items():
        policy = restart_policy(service)
        if key in awaited:
            result[key] = True
        elif policy in ("no", "on-failure") and not _looks_like_server(model, key):
            is_explicit = "restart" in service or "restart_policy" in service.get("deploy", {})
            result[key] = policy == "no" and is_explicit
    return result


def _looks_like_server(model: Model, key: str) -> bool:
    """Return whether the service ``key`` has an enabled health check, ports or sidecars."""
    service = model["services"][key]
    check = service.get("healthcheck", {})
    has_check = bool(check) and not check.get("disable") and check.get("test") != ["NONE"]
    return bool(has_check or service.get("ports") or service.get("expose") or sidecars(model, {key}))


def sidecars(model: Model, keys: Collection[str]) -> set[str]:
    """Return the other services that run in a namespace of these services, directly or indirectly."""
    members = set(keys)
    while True:
        joined = {
            service_name
            for service_name, service in model["services"].items()
            if service_name not in members
            and any(
                service.get(namespace_key) == f"service:{member}"
                for namespace_key in _NAMESPACES
                for member in members
            )
        }
        if not joined:
            break
        members |= joined
    return members - set(keys)


def images(service: Model) -> list[str]:
    """Return the images of a service and of its ``pre_start`` hooks."""
    return [service["image"], *(hook["image"] for hook in service.get("pre_start", ()) if "image" in hook)]


def service_of(labels: Mapping[str, str]) -> str:
    """Return the service of the Compose file that the container with these labels belongs to.

    A replica that was recreated as a service of its own has its original service in the label ``ORIGIN``.
    """
    return labels.get(ORIGIN) or labels.get(SERVICE, "")


def host_path(mount: Model) -> Path:
    """Return a bind mount's source. The model has ``$$`` for each dollar sign."""
    return Path(mount["source"].replace("$$", "$"))


def writable_mounts(service: Model, kind: str) -> list[Model]:
    """Return a service's writable mounts of one type: ``volume`` or ``bind``."""
    return [
        mount for mount in service.get("volumes", ()) if mount["type"] == kind and not mount.get("read_only")
    ]


def containers(model: Model) -> Iterator[Container]:
    """Predict the containers that Compose creates from an isolated model. Names stand in for their IDs."""
    for key, service in model["services"].items():
        for number in range(1, replicas(service) + 1):
            name = service.get("container_name", f"{model['name']}-{key}-{number}")
            yield Container(
                id=name,
                name=name,
                labels={**service["labels"], SERVICE: key},
                state="running",
                image=service["image"],
            )


def own_service(model: Model, key: str, container: str) -> str:
    """Return the name of the Compose service that has only this container, once it is recreated.

    That is its original service ``key``, unless that has several replicas: ``single_container`` then gives
    the replica a service that is named after the container.
    """
    return key if replicas(model["services"][key]) == 1 else container


def exec_arguments(hook: Mapping[str, Any], container: str) -> list[str]:
    """Return the arguments of ``docker exec`` for a hook. The model has each dollar sign doubled."""
    options = [
        f"--env={key}={value}" for key, value in (hook.get("environment") or {}).items() if value is not None
    ]
    flags = {"user": "user", "working_dir": "workdir", "privileged": "privileged"}
    options += [f"--{flag}={hook[key]}" for key, flag in flags.items() if hook.get(key)]
    return [argument.replace("$$", "$") for argument in (*options, container, *hook["command"])]


def is_first_replica(model: Model, key: str, container: str) -> bool:
    """Return whether this is the first container of the service ``key``, which ``service:KEY`` refers to."""
    return replicas(model["services"][key]) == 1 or container.endswith("-1")


def single_container(model: Model, key: str, container: str, image: str, volumes: Mapping[str, str]) -> Model:
    """Return a model in which one container of the service ``key`` has this image and a service to itself.

    Compose cannot create or start a single replica, so a replica gets a copy of its service, named after
    ``container``. ``volumes`` maps mount points to the anonymous volumes that the container keeps.
    """
    services = copy.deepcopy(model["services"])
    own_key = own_service(model, key, container)
    service = copy.deepcopy(services[key])
    services[own_key] = service
    service.pop("scale", None)
    service.get("deploy", {}).pop("replicas", None)
    _move_hooks_to_image(service, image)
    labels = {**service.get("labels", {}), ORIGIN: key}
    service.update(container_name=container, image=image, pull_policy="never", labels=labels)
    _add_aliases(service, [key])  # the original service's name still resolves to this container
    service["volumes"] = [
        *(mount for mount in service.get("volumes", ()) if mount["target"] not in volumes),
        *({"type": "volume", "source": name, "target": target} for target, name in volumes.items()),
    ]
    # Sidecars and dependents that referred to the first replica must refer to its new service.
    if own_key != key and is_first_replica(model, key, container):
        for other_service in services.values():
            _redirect_references(other_service, old_key=key, new_key=own_key)
    # The kept volumes already exist, so declare them as external.
    declared = {**model.get("volumes", {}), **{name: {"external": True} for name in volumes.values()}}
    return {**model, "services": services, "volumes": declared}


def _move_hooks_to_image(service: Model, new_image: str) -> None:
    """Make the ``pre_start`` hooks that run in the service's current image run in ``new_image``."""
    for hook in service.get("pre_start", ()):
        if hook.get("image") == service["image"]:
            hook["image"] = new_image


def _redirect_references(service: Model, old_key: str, new_key: str) -> None:
    """Make a service that depends on the service ``old_key``, or joins its namespaces, use ``new_key``."""
    for namespace_key in _NAMESPACES:
        if service.get(namespace_key) == f"service:{old_key}":
            service[namespace_key] = f"service:{new_key}"
    dependencies = service.get("depends_on", {})
    if old_key in dependencies:
        dependencies[new_key] = dependencies.pop(old_key)


def with_services(model: Model, sources: Mapping[str, Model]) -> Model:
    """Return ``model`` with services from other models added, together with those models' volumes.

    ``sources`` maps each service's name to the model that defines it.
    """
    services = {service: source["services"][service] for service, source in sources.items()}
    volumes = {
        name: volume
        for source in (model, *sources.values())
        for name, volume in source.get("volumes", {}).items()
    }
    return {**model, "services": model["services"] | services, "volumes": volumes}
