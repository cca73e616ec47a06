"""A running Compose project. Compose creates and starts every container, also after a replacement."""

from __future__ import annotations

import json
import subprocess
import threading
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from runner.networks.base import Meanwhile, NetworkError, nothing
from runner.networks.deploy import compose_model
from runner.networks.deploy.backend import LABEL, Backend, Replacement
from runner.networks.deploy.compose_exits import ExitRecorder, ProjectEvents, stop_of
from runner.networks.deploy.compose_model import Model, service_of, with_services
from runner.networks.deploy.compose_storage import ComposeStorage
from runner.networks.deploy.tools import ToolResult, last_line
from runner.networks.docker.discovery import node_name
from runner.networks.docker.engine import COMMAND_TIMEOUT_S, PROJECT, SERVICE, Container, DockerEngine

RETRY_S = 0.5
ATTEMPTS = 20
SETTLE_POLL_S = 1.0
HEALTHY_WITHIN_S = 35.0
"""The wait for a helper's recovery. It is longer than Docker's default interval between health checks."""
LONG_RUNNING_S = 60.0
"""The age at which a service that may or may not be a task is taken for a long-running one."""
_UNFINISHED = ("running", "restarting", "paused")
OWNS = "-owns-"
"""Joins a deployment's name and an anonymous volume's in the name of a marker volume."""


class ComposeFailure(NetworkError):
    """Compose reported an error, as opposed to timing out."""


class ComposeProject:
    """The containers of an isolated ``model``, whose exits it records until ``close``.

    ``compose`` is the command up to its options, and ``nodes`` are container names.
    Methods raise NetworkError.
    """

    def __init__(
        self,
        backend: Backend,
        engine: DockerEngine,
        model: Model,
        *,
        compose: Sequence[str],
        nodes: frozenset[str],
        storage: ComposeStorage,
        logs: Path,
    ) -> None:
        """Start recording the exits of the containers that ``model``, a Compose configuration, describes.

        ``compose`` is the command line that runs Compose, ``nodes`` are the names of the nodes' containers,
        and ``logs`` is the folder for log files.
        """
        self._backend, self._engine, self._model, self._compose = backend, engine, model, compose
        self._name, self._nodes, self._storage, self._logs = backend.name, nodes, storage, logs
        self._planned = {container.name: container for container in compose_model.containers(model)}
        self._locks: defaultdict[str, threading.Lock] = defaultdict(threading.Lock)
        self._replaced: dict[str, Model] = {}
        """A node's container name → the model from which it was last created."""
        self.digests: dict[str, str] = {}
        """Image → its ID at deployment. Replacements use the ID, because a tag may move."""
        self.exits = ExitRecorder(model, nodes, backend.ledger, self.last_output)
        self._events = ProjectEvents(engine, self._name, self.exits.read)

    def close(self) -> None:
        """Stop recording exits."""
        self._events.end()

    def containers(self) -> list[Container]:
        """Inspect the project's containers. Those of ``pre_start`` hooks have only Compose's labels."""
        return self._engine.containers([f"{PROJECT}={self._name}"])

    def settle(self, tasks: Mapping[str, bool]) -> None:
        """Give the containers that are not nodes time to finish, then record the final state of all.

        This runs at the end of a run. It waits for unhealthy containers to recover, and for tasks to exit. A
        task is a service that is meant to exit, such as a migration. Services that are allowed to fail are
        not awaited.

        ``tasks`` maps a service to True if it is declared as a task, and to False if it only may be one.
        Other services are not in ``tasks``.
        """
        backend = self._backend
        began = time.monotonic()
        reported: set[str] = set()
        while True:
            containers = self.containers()
            waited_s = time.monotonic() - began
            non_nodes = [
                (service_of(container.labels), container)
                for container in containers
                if container.name not in self._nodes
            ]
            awaited = {
                service
                for service, container in non_nodes
                if waited_s < self._wait_limit_s(container, is_task=tasks.get(service))
                and not backend.deploy.allows_failure(service)
            }
            if not awaited or backend.is_abandoned():
                break
            if awaited - reported:
                backend.report(f"waiting for {', '.join(sorted(awaited))} to finish or become healthy")
                reported |= awaited
            time.sleep(SETTLE_POLL_S)
        self.exits.finish(containers, is_cut_short=bool(awaited))
        for service, container in non_nodes:
            if service in tasks and container.state in _UNFINISHED:
                self.exits.record_unfinished(
                    container, is_task=tasks[service], is_cut_short=service in awaited
                )

    def _wait_limit_s(self, container: Container, is_task: bool | None) -> float:
        """Return how long to wait, at the end of the run, for a container to become healthy or to exit.

        A task is a service that is meant to exit. ``is_task`` is True for a declared task, False for a
        service that may be one, and None for a long-running service.
        """
        if container.is_health_pending:
            return self._backend.deploy.within.seconds()
        may_still_finish = is_task is not None and container.state in _UNFINISHED
        if not may_still_finish:
            return HEALTHY_WITHIN_S if container.is_unhealthy else 0.0
        if is_task:
            return self._backend.deploy.within.seconds()
        # A possible task that has been running for long is taken for a service.
        is_young = time.time_ns() - container.started_ns < LONG_RUNNING_S * 10**9
        return LONG_RUNNING_S if is_young else 0.0

    def last_output(self, container: str, until_ns: int = 0) -> str:
        """Return a container's last line of output, or "" if there is none or Docker fails.

        With ``until_ns``, a Unix time in nanoseconds, later output is ignored, such as that after a restart.
        """
        until = f"--until={until_ns // 10**9}.{until_ns % 10**9:09}"
        # Docker applies ``--tail`` before ``--until``, so the tail must reach back past the later output.
        range_options = ("--tail=200", until) if until_ns else ("--tail=1",)
        with suppress(NetworkError):
            log = self._backend.tool(self._engine.command("logs", *range_options, container))
            return "" if log.code else last_line(log.out + log.err)
        return ""

    def up(self, *arguments: str, model: Model | None = None, meanwhile: Meanwhile = nothing) -> None:
        """Run ``docker compose up`` on ``model`` (default: the project's). Raises ComposeFailure."""
        result = self._run(model or self._model, ("up", "--remove-orphans=false", *arguments), meanwhile)
        try:
            result.checked("'docker compose up'")
        except NetworkError as error:
            raise ComposeFailure(str(error)) from None

    def run_stop_hooks(self, meanwhile: Meanwhile) -> None:
        """Run the containers' ``pre_stop`` hooks, by letting Compose stop the containers that have any.

        A failure is recorded, not raised. ``meanwhile`` is called while Compose runs.
        """
        with_hooks = [
            container
            for container in self.containers()
            if container.state == "running"
            and self._model["services"][service_of(container.labels)].get("pre_stop")
        ]
        if not with_hooks:
            return
        # When a replica is recreated, it gets a service of its own, which the project's model lacks. So take
        # each service from the model that its container was last created from.
        model_by_service = {
            container.labels[SERVICE]: self._replaced.get(container.name, self._model)
            for container in with_hooks
        }
        output = ""
        try:
            model = with_services(self._model, model_by_service)
            result = self._run(model, ("stop", "--timeout=0", *model_by_service), meanwhile)
            output = result.out + result.err
            result.checked("its pre_stop hook or 'docker compose stop'")
        except NetworkError as error:
            self._record_stop_failure(with_hooks, error, output)

    def run_stop_hooks_of(self, name: str, meanwhile: Meanwhile) -> None:
        """Run one container's ``pre_stop`` hooks; Compose stops only whole services. Raises NetworkError."""
        for hook in self._model["services"][self._original_service(name)]["pre_stop"]:
            argv = self._engine.command("exec", *compose_model.exec_arguments(hook, name))
            result = self._backend.tool(argv, meanwhile=meanwhile, mask=self._backend.masked)
            result.checked("its pre_stop hook")

    def _record_stop_failure(self, with_hooks: Sequence[Container], error: NetworkError, output: str) -> None:
        """Record that Compose, which printed ``output``, failed to stop the containers ``with_hooks``."""
        running_ids = {container.id for container in self.containers() if container.state == "running"}
        named = [container for container in with_hooks if f"{container.name} Error" in output]
        still_running = [container for container in with_hooks if container.id in running_ids]
        may_retry = self._backend.is_abandoned()
        # Blame the containers that Compose's output names, else those that still run, else all.
        for container in named or still_running or with_hooks:
            self._backend.ledger.failed(stop_of(container), code=None, text=str(error), may_retry=may_retry)

    def _run(self, model: Model, arguments: Sequence[str], meanwhile: Meanwhile) -> ToolResult:
        """Run a Compose command. The model may hold secrets, so it is passed on stdin."""
        argv = [*self._compose, "--project-name", self._name, "--file", "-", *arguments]
        backend, log = self._backend, self._logs / "deploy.log"
        return backend.tool(argv, stdin=json.dumps(model), log=log, meanwhile=meanwhile, mask=backend.masked)

    def replace(self, name: str, *, image: str | None, wipe: bool) -> Replacement:
        """Replace a node's container by a new one, to change its image or to wipe its data. Do not start it.

        The node's sidecars run in its namespaces, so they are replaced too. ``image`` is None for the initial
        image. With ``wipe``, the node's storage is reset, and the result says whether all its data is gone.
        """
        planned = self._planned[name]
        service = planned.labels[SERVICE]
        digest = self.digests[image or planned.image]
        with self._locks[name]:
            self._stop(name)
            others = {container.name: container for container in self.containers()}
            if (old_container := others.pop(name, None)) is None:
                raise NetworkError(f"another process removed the container {name}")
            if self._can_stay(old_container, service, digest, wipe=wipe):
                return Replacement()
            sidecars = [
                others.pop(sidecar_name) for sidecar_name in self._sidecars(name) if sidecar_name in others
            ]
            self.exits.retire(sidecars)  # so that their removal is not recorded as a failure
            # Container name → mount point → anonymous volume.
            volumes = {container.name: self._remove(container) for container in (*sidecars, old_container)}
            result = self._storage.wipe(old_container, others.values()) if wipe else Replacement()
            wiped = set(volumes[name].values()) if wipe else set()
            self._recreate(name, digest, volumes, wiped)
            return result

    def _can_stay(self, container: Container, service: str, digest: str, *, wipe: bool) -> bool:
        """Return whether a node's container need not be replaced, because a new one would be the same.

        That is so if it has never run, already has the image ``digest``, and no ``wipe`` is requested.
        ``service`` is its service in the original model.
        """
        # Compose cannot start one of several replicas alone, so a replica needs a service of its own first.
        own_service = compose_model.own_service(self._model, service, container.name)
        is_replica = container.labels[SERVICE] != own_service
        has_never_run = container.state == "created"
        return has_never_run and container.image_id == digest and not wipe and not is_replica

    def _recreate(
        self, name: str, digest: str, volumes: Mapping[str, Mapping[str, str]], wiped: set[str]
    ) -> None:
        """Create new containers for a node and its sidecars, whose old ones were removed. Do not start them.

        The node gets the image ``digest``. ``volumes`` has each old container's anonymous volumes by mount
        point, and all but the ``wiped`` ones are mounted again.

        Compose can only create whole services, so the model is first changed to give each of these containers
        a service of its own.
        """
        model = self._model
        for member in (name, *self._sidecars(name)):
            kept_volumes = {
                path: volume for path, volume in volumes.get(member, {}).items() if volume not in wiped
            }
            image_id = digest if member == name else self.digests[self._planned[member].image]
            model = compose_model.single_container(
                model, self._original_service(member), member, image_id, kept_volumes
            )
        self._replaced[name] = model
        self.up(
            "--no-deps", "--no-start", *map(self._own_service, (name, *self._sidecars(name))), model=model
        )

    def start(self, name: str, meanwhile: Meanwhile) -> None:
        """Start a node's container, and those of its sidecars that have never run.

        Compose writes inline configs and secrets, and runs the ``pre_start`` and ``post_start`` hooks.
        """
        with self._locks[name]:
            containers = {
                container.name: container for container in self._engine.inspect([name, *self._sidecars(name)])
            }
            if name in containers and containers[name].state not in ("created", "exited"):
                self._stop(name)  # Compose skips a container whose exit the engine has yet to handle
            new_sidecars = [
                sidecar
                for sidecar in self._sidecars(name)
                if sidecar in containers and containers[sidecar].state == "created"
            ]
            arguments = (
                "--no-deps",
                "--no-recreate",
                "--detach",
                *map(self._own_service, (name, *new_sidecars)),
            )
            self.up(*arguments, model=self._replaced.get(name), meanwhile=meanwhile)

    def append_log(self, container: Container) -> None:
        """Append a container's output to that of the containers that it replaced, in ``NAME.collected``."""
        path = self._logs / f"{node_name(container.name, self._name)}.collected"
        with path.open("ab") as file, suppress(subprocess.TimeoutExpired):
            subprocess.run(
                self._engine.command("logs", container.id),
                stdin=subprocess.DEVNULL, stdout=file, stderr=file, timeout=COMMAND_TIMEOUT_S, check=False,
            )  # fmt: skip

    def _original_service(self, name: str) -> str:
        """Return the service of the Compose file that the container with this name belongs to."""
        return service_of(self._planned[name].labels)

    def _own_service(self, name: str) -> str:
        """Return the service that has only this container, once the container has been recreated."""
        return compose_model.own_service(self._model, self._original_service(name), name)

    def _sidecars(self, name: str) -> list[str]:
        """Return the names of the containers, other than nodes, that run in a container's namespaces."""
        # A sidecar joins only the first replica of a service.
        if not compose_model.is_first_replica(self._model, self._original_service(name), name):
            return []
        sidecar_services = compose_model.sidecars(self._model, {self._original_service(name)})
        return [
            container_name
            for container_name in self._planned
            if self._original_service(container_name) in sidecar_services
            and container_name not in self._nodes
        ]

    def _stop(self, name: str) -> None:
        """Stop a container at once."""
        # First preempt its restart policy, with SIGKILL: an exit on SIGTERM could look like a crash.
        self._backend.tool(self._engine.command("kill", name))
        self._run_docker_with_retries("stop", "-t", "0", name)

    def _remove(self, container: Container) -> Mapping[str, str]:
        """Remove a container, but keep its output; return its anonymous volumes by mount point.

        Anonymous volumes outlive the container, and Docker cannot label existing volumes. To record that this
        project owns them, create a labelled marker volume for each, named after the project and the volume.
        """
        self.append_log(container)
        declared = {volume["name"] for volume in self._model.get("volumes", {}).values()}
        volumes = {
            mount.target: mount.volume
            for mount in container.mounts
            if mount.volume and mount.volume not in declared
        }
        for volume in volumes.values():
            marker_name = self._name + OWNS + volume
            self._engine.run("volume", "create", "--label", f"{LABEL}={self._name}", marker_name)
        self._run_docker_with_retries("rm", "--force", container.id)
        return volumes

    def _run_docker_with_retries(self, *arguments: str) -> None:
        """Run a ``docker`` command that fails if the container exits or restarts at the same time."""
        for _ in range(ATTEMPTS):
            if not (result := self._backend.tool(self._engine.command(*arguments))).code:
                return
            time.sleep(RETRY_S)
        result.checked(f"'docker {arguments[0]}'")
