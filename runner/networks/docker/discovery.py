"""Read-only discovery of each group's containers and their node names.

Node names derive from container names, which Compose reuses when it replaces a container; IDs change.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from faults.fault import NodeInfo
from faults.fields import as_list
from runner.networks.agents import state_directories
from runner.networks.base import Held, Missing
from runner.networks.description import Group, Network
from runner.networks.discovery import discovered_node, natural_sort_key
from runner.networks.docker import kurtosis
from runner.networks.docker.engine import HOOK, ONE_OFF, PROJECT, SERVICE, Container, DockerEngine

_REMEDIES = {
    "paused": "docker unpause {}",
    "exited": "docker start {}",
    "created": "docker start {}",
    "restarting": "docker logs {}",
    "dead": "docker rm {}",
}
Groups = Mapping[str, Mapping[str, Container]]
"""Group → node → its container."""


def discover(engine: DockerEngine, network: Network) -> Groups:
    """Return the containers of every group, keyed by node name.

    Raises NetworkError if the engine does not respond, Held if another run keeps a container down, and
    Missing if a group has no matches or a container cannot be used as a node.
    """
    if enclave := network.place.get("enclave"):
        return match_groups(kurtosis.services(engine, enclave), network, project=None)
    project = network.place.get("project")
    all_containers = engine.containers([f"{PROJECT}={project}"] if project else [])
    return match_groups(all_containers, network, project)


def match_groups(everyone: Sequence[Container], network: Network, project: str | None) -> Groups:
    """Assign the containers in ``everyone`` to the network's groups; return group → node → container.

    ``project`` is their Compose project, if any. Raises Missing if a group has no usable containers, and Held
    if another run keeps one of them down.
    """
    by_group: dict[str, dict[str, Container]] = {}
    for group in network.groups:
        nodes = by_group[group.name] = {
            _node_name_of(container, network, project): container
            for container in everyone
            if _selects(group, container, network, project)
        }
        for service in as_list(group.find.get("service", [])):
            if all(container.labels[SERVICE] != service for container in nodes.values()):
                unmatched = replace(group, find={"service": service})
                raise Missing(_empty_group_message(unmatched, everyone, network, project), group=group.name)
        if not nodes:
            raise Missing(_empty_group_message(group, everyone, network, project), group=group.name)
        # Containers must be running, except in a group whose nodes wait for a ``start`` step.
        if not group.waits and (problem := next(_not_running(nodes), None)):
            _raise_if_kept_down(nodes.values())
            raise Missing(problem, group=group.name)
    conflicts = [*_duplicate_matches(by_group), *_shared_namespace_errors(network, by_group)]
    if conflicts:
        group_name, message = conflicts[0]
        raise Missing(message, group=group_name)
    return by_group


def _node_name_of(container: Container, network: Network, project: str | None) -> str:
    """Return a container's node name: its Kurtosis service, or its name without the project's prefix."""
    settings = network.place
    if settings.get("enclave"):  # set for a network that Kurtosis runs
        return kurtosis.service_name(container.name)
    return node_name(container.name, project or settings.get("deployment"))


def _selects(group: Group, container: Container, network: Network, project: str | None) -> bool:
    """Return whether a group's selector matches a container, by its real name or as a user writes it."""
    as_written = container
    if network.place.get("enclave"):  # for Kurtosis, ``find`` gives the service's name, without the UUID
        as_written = replace(container, name=kurtosis.service_name(container.name))
    elif network.deploy:
        # A deployment prefixes each ``container_name``, which ``find`` may give as the Compose file does.
        as_written = replace(container, name=node_name(container.name, project))
    return matches(container, group.find) or matches(as_written, group.find)


def _empty_group_message(
    group: Group, containers: Sequence[Container], network: Network, project: str | None
) -> str:
    """Say that a group matches none of the containers of the Kurtosis enclave, Compose project or engine."""
    if enclave := network.place.get("enclave"):
        services = [
            replace(container, name=kurtosis.service_name(container.name)) for container in containers
        ]
        return _no_match_message(group, f"enclave '{enclave}'", services)
    return _no_match_message(group, f"project '{project}'" if project else None, containers)


def node_infos(network: Network, groups: Groups) -> dict[str, tuple[NodeInfo, ...]]:
    """Build node descriptions from the containers' labels. Raises Missing."""
    by_group = {}
    for group in network.groups:
        containers = groups[group.name].items()
        # A ``passing`` container was started with ``--rm``, so it cannot be restarted.
        nodes = [
            discovered_node(group, name, labels=container.labels, comes_back=not container.passing)
            for name, container in containers
        ]
        by_group[group.name] = tuple(sorted(nodes, key=natural_sort_key))
    return by_group


def node_name(container: str, project: str | None) -> str:
    """Return a container's name without the Compose project prefix."""
    for separator in "-_":
        if project and container.startswith(project + separator):
            return container[len(project) + 1 :]
    return container


def matches(container: Container, find: Mapping[str, object]) -> bool:
    """Return whether a container matches a group's selector."""
    if container.labels.get(ONE_OFF) == "True" or HOOK in container.labels:
        return False  # a container of 'docker compose run' or of a service's hook is never a node
    labels, name = find.get("labels"), find.get("name")
    if "service" in find:
        return container.labels.get(SERVICE) in as_list(find["service"])
    if isinstance(labels, Mapping):
        return all(container.labels.get(key) == value for key, value in labels.items())
    if isinstance(name, str) and name.endswith("*"):
        return container.name.startswith(name[:-1])
    return container.name == name


def _no_match_message(group: Group, scope: str | None, containers: Sequence[Container]) -> str:
    """Describe a selector that matched nothing, and list the available containers."""
    labels = [f"label {key}={value}" for key, value in group.find.get("labels", {}).items()]
    selectors = [f"{method} '{text}'" for method, text in group.find.items() if method != "labels"]
    in_scope = f" in {scope}" if scope else ""
    # List services if the group selects by service, and otherwise container names.
    available = sorted(
        {
            container.labels.get(SERVICE, container.name) if "service" in group.find else container.name
            for container in containers
        }
    )
    listing = ", ".join(available[:8]) + (" …" if len(available) > 8 else "")
    return (
        f"no container matches {' and '.join([*selectors, *labels])}{in_scope}; available: "
        f"{listing or 'none'}"
    )


def _not_running(nodes: Mapping[str, Container]) -> Iterator[str]:
    """Yield one error message, with a remedy, if any of these containers is not running."""
    stopped = [container for container in nodes.values() if container.state != "running"]
    if stopped:
        listing = ", ".join(f"{container.name} is {_state(container)}" for container in stopped[:5])
        if len(stopped) > 5:
            listing += " …"
        remedy = _REMEDIES.get(stopped[0].state, "docker inspect {}").format(stopped[0].name)
        yield f"{listing}; all containers must be running before a trial: try '{remedy}'"


def _raise_if_kept_down(containers: Iterable[Container]) -> None:
    """Raise Held if a container is down because of another run, whether live or dead."""
    for container in containers:
        if container.state != "running" and (
            run := state_directories.run_keeping_down("container", container.id)
        ):
            remedy = "if that run is dead, run 'seatrial heal' to restart the container"
            raise Held(f"{container.name} is kept down by {run}: {remedy}")


def _state(container: Container) -> str:
    return f"{container.state} (code {container.code})" if container.code else container.state


def _duplicate_matches(groups: Groups) -> Iterator[tuple[str, str]]:
    """Yield (group, error) for each container that matches two groups."""
    group_by_id: dict[str, str] = {}
    for group, nodes in groups.items():
        for container in nodes.values():
            if container.id in group_by_id:
                yield (
                    group,
                    (
                        f"{container.name} also matches the group '{group_by_id[container.id]}': a container "
                        "can be in only one group"
                    ),
                )
            group_by_id[container.id] = group


def _shared_namespace_errors(network: Network, groups: Groups) -> Iterator[tuple[str, str]]:
    """Yield (group, error) for containers that are ambiguous in a shared network namespace.

    Such a container must declare its ports and must not share the namespace of another node.
    """
    # ``shares`` is ``host``, ``container:ID``, or empty for a container that owns its network namespace.
    owners = {node.id: node.name for nodes in groups.values() for node in nodes.values() if not node.shares}
    for group in network.groups:
        for container in groups[group.name].values():
            owner = container.shares.removeprefix("container:")
            owner_text = "the host" if owner == "host" else f"container {owners.get(owner, owner[:12])}"
            problem = f"{container.name} shares the network namespace of {owner_text}"
            if owner in owners:
                yield group.name, f"{problem}: leave one of them out"
            elif container.shares and not group.ports:
                yield group.name, f"{problem}: declare its listening ports, such as ports: {{p2p: 7000}}"
