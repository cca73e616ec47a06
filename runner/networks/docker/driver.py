"""The driver ``docker``: containers of one engine."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from faults.agent.discovery.container_engines import lifecycle_commands, stop_command
from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents import state_directories
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.agents.transports import AgentWay, local_transport
from runner.networks.base import Missing, NetworkError, group_of
from runner.networks.capability import Capability
from runner.networks.container_exits import ExitAudit
from runner.networks.description import Network
from runner.networks.docker import discovery
from runner.networks.docker.agent_container import AgentContainer
from runner.networks.docker.engine import PROJECT, Container, DockerEngine
from runner.networks.docker.sidecars import Sidecars
from runner.networks.docker.watcher import ContainerWatcher, ExitEvents
from runner.networks.existing_base import FoundDriver

HOST = "the engine's machine"


class DockerDriver(FoundDriver):
    """Nodes that are containers; see ``Driver`` for the contract."""

    def __init__(self, network: Network, *, folder: str) -> None:
        super().__init__(network, folder=folder)
        self._engine = _engine_for(network)
        self._containers: dict[str, Container] = {}
        self._node_of: dict[str, str] = {}
        self._agent_docker_command: list[str] = []
        """The ``docker`` command prefix that the agent uses on the engine's host."""
        self._watcher: ContainerWatcher | None = None
        self._sidecars = Sidecars(self._engine, {}, (), self._on_sidecar_stop)
        self._agent_container: AgentContainer | None = None

    @staticmethod
    def survey(network: Network, *, folder: str) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Discover the containers of each node group; see ``drivers.survey``."""
        return discovery.node_infos(network, discovery.discover(_engine_for(network), network))

    @staticmethod
    def planned_resources(network: Network) -> Iterator[str]:
        """Describe the agent container that a run would create; see ``drivers.planned_resources``."""
        if image := _image_of(network):
            yield f"a container of {image} for the agent, with administrative access to the Docker host"

    @staticmethod
    def installed() -> Capability:
        """Check that the default Docker engine responds; see ``drivers.installed``."""
        return _check_engine(engine="")

    @staticmethod
    def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
        """Check that the network's Docker engine responds; see ``drivers.examine``."""
        yield replace(_check_engine(str(place.get("engine", ""))), needed=True, remedy="")

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Repeat discovery, attach the agent to the containers, and watch for exits and replacements."""
        self._on_event = on_event
        # The audit sees the agent's events, and checks the exits that Docker reports against them.
        audit = ExitAudit(on_event, lambda: self.link)

        def forward(event: Mapping[str, Any]) -> None:
            self._sidecars.record(event)
            audit.forward(event)

        super().open(folder, run=run, lease_s=lease_s, on_event=forward)
        project = self.network.place.get("project")
        everyone = self._engine.containers([f"{PROJECT}={project}" if project else PROJECT])
        self._sidecars = Sidecars(self._engine, self._containers, everyone, self._on_sidecar_stop)
        # If this run deployed the containers, the restarts that they have had so far belong to it too.
        # ``place`` holds the driver's settings.
        if "deployment" in self.network.place:
            audit.report_deployment_exits(
                name for name, container in self._containers.items() if container.restarts
            )
        self._node_of = {container.name: name for name, container in self._containers.items()}
        ids_by_name = {container.name: container.id for container in self._containers.values()}
        exits = ExitEvents(
            self._containers.values(),
            lambda name, container_exit: audit.check(self._node_of[name], container_exit),
        )
        self._watcher = ContainerWatcher(self._engine, ids_by_name, self._containers_changed, exits)

    def close(self) -> list[str]:
        """Heal, disconnect, and remove any agent container. Return what could not be cleaned up."""
        if self._watcher is not None:
            self._watcher.end()
            self._watcher = None
        leftovers = super().close()
        self._sidecars.close()
        if self._agent_container is not None:
            self._agent_container.remove()
            self._agent_container = None
        return leftovers

    def _on_sidecar_stop(self, sidecar: Container) -> None:
        """Do nothing: only a deployment watches the exits of its sidecars."""

    def log_of(self, name: str) -> Path | None:
        """Return the configured log file, or else the engine's log file for the container."""
        log = self._complaints.with_name(f"{name}.log")  # the symlink in the run directory's ``logs``
        return super().log_of(name) or (log if log.is_symlink() else None)

    def _link_log(self, name: str, container: Container) -> None:
        """Symlink the container's log file, if it has one, into the run directory."""
        agent_log = self._complaints
        symlink = agent_log.with_name(f"{name}.log")
        path = container.log
        if container.state == "created":
            # The engine reports the path only after the first start. Derive it from another container's log
            # path, which differs only in the ID.
            example = next((other for other in self._containers.values() if other.log), None)
            path = "" if example is None else example.log.replace(example.id, container.id)
        if path:
            symlink.unlink(missing_ok=True)
            symlink.symlink_to(path)

    # -- FoundDriver hooks

    def _ways(self) -> Mapping[str, AgentWay]:
        """Discover the containers again, and return the transport to their host's agent.

        The agent runs on this machine, or in a container if ``agent.image`` is set. Raises Missing if the
        containers differ from the planned nodes.
        """
        self._containers = containers = self._discover_planned_containers()
        agent_log = self._complaints
        # The selectors identify the network, and so the agent's state directory.
        selectors = [("docker", container.name) for container in containers.values()]
        endpoint = self._engine.endpoint()
        image = _image_of(self.network)
        # A container that has only been created has no process by which to tell where it runs.
        started = [container for container in containers.values() if container.state != "created"]
        if image is None and all(map(_is_local, started)):
            self._agent_docker_command = DockerEngine(endpoint).command()
            for name, container in containers.items():
                self._link_log(name, container)
            state_folder = state_directories.folder_for(selectors)
            return {HOST: local_transport(state_folder, self._run, agent_log)}
        if image is None:
            raise NetworkError(_OUT_OF_REACH)
        # The agent runs on the engine's host, where it uses the engine's Unix socket or else the default.
        self._agent_docker_command = DockerEngine(endpoint if endpoint.startswith("unix:") else "").command()
        self._agent_container = AgentContainer(
            self._engine, image, run=self._run, key=state_directories.key_for(selectors)
        )
        return {HOST: self._agent_container.transport(agent_log)}

    def _discover_planned_containers(self) -> dict[str, Container]:
        """Return each node's container. Raises Missing if the containers differ from the planned nodes."""
        groups = discovery.discover(self._engine, self.network)
        containers = {name: container for nodes in groups.values() for name, container in nodes.items()}
        planned_names = {node.name for node in self.nodes}
        if changed := sorted(containers.keys() ^ planned_names):
            listing = ", ".join(f"{name} is {'new' if name in containers else 'gone'}" for name in changed)
            raise Missing(f"the containers have changed since the run was planned: {listing}")
        return containers

    def _programs(self, reply: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        """Yield the fingerprint of each node's image."""
        for node in self.nodes:
            container = self._containers[node.name]
            yield fingerprints.of_image(node.group, container.image, container.image_id)

    def _host_of(self, node: NodeInfo) -> str:
        return HOST

    def _find(self, node: NodeInfo) -> Mapping[str, str]:
        return {"container": self._containers[node.name].id}

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for its agent, with the commands that stop, restart and inspect its container."""
        container, client = self._containers[node.name], self._agent_docker_command
        group = group_of(self.network, node.name)
        return {
            **super()._described(node),
            "find": dict(self._find(node)),
            **lifecycle_commands(client, container.name),
            "stop": stop_command(client, container.name, group.stop_s()),
            "platform_stop_s": container.stop_s,
            "platform_stop_signal": container.stop_signal,
        }

    # -- container replacement

    def _containers_changed(self, containers: Mapping[str, str | None]) -> None:
        """Notify the agent of replaced containers. Raises ConnectionError while disconnected.

        ``containers`` maps each container name to its new ID, or to None if it was removed. The new IDs are
        also recorded. If the agent cannot attach, a ``problem`` event marks each node as ``unseen``.
        """
        # Node → its new selector, or None if it has no container now.
        nodes = {
            self._node_of[name]: {"container": container_id} if container_id else None
            for name, container_id in containers.items()
        }
        try:
            self.link.request("refind", nodes=nodes)
        except LinkError as error:
            if error.kind == "away":  # temporarily disconnected; the watcher will call again
                raise ConnectionError from None
            for name in nodes:
                text = f"{name} was replaced, and the agent cannot attach to the new container: {error}"
                self._on_event(
                    {"event": "problem", "at": time.monotonic(), "text": text, "node": name, "unseen": True}
                )
        for name, container_id in containers.items():
            if container_id:
                self._record_replacement(self._node_of[name], container_id)

    def _record_replacement(self, name: str, container_id: str) -> None:
        """Record that the container with this ID is now the node, and relink its log if the agent is local.

        The engine is not queried, because it would not respond until the container has started.
        """
        old = self._containers[name]
        new = replace(old, id=container_id, log=old.log.replace(old.id, container_id))
        self._containers[name] = new
        if self._agent_container is None:
            self._link_log(name, new)


_OUT_OF_REACH = (
    "cannot access the containers' processes: run as root on the Docker host, or run the agent in a "
    "container by setting 'agent: {image: …}' in the network to an image that has python3"
)


def _check_engine(engine: str) -> Capability:
    """Check that the Docker engine at this endpoint (empty: the default) responds."""
    name, remedy = "docker", "install and start Docker; only 'driver: docker' needs it"
    try:
        version = DockerEngine(engine).run("version", "--format", "{{.Server.Version}}").strip()
    except NetworkError as error:
        return Capability(name, ok=False, needed=False, detail=str(error), remedy=remedy)
    return Capability(name, ok=True, needed=False, detail=f"Docker engine {version} responds")


def _engine_for(network: Network) -> DockerEngine:
    return DockerEngine(str(network.place.get("engine", "")))


def _image_of(network: Network) -> str | None:
    """Return the image for the agent's container, or None if the agent runs locally."""
    image: str | None = network.place.get("agent", {}).get("image")
    return image


def _is_local(container: Container) -> bool:
    """Return whether the container runs on this machine and the runner is root."""
    try:
        return os.geteuid() == 0 and container.id in Path(f"/proc/{container.pid}/cgroup").read_text()
    except OSError:
        return False
