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
from runner.networks.deploy.compose_model import Model, service_of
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
        self._backend, self._engine, self._model, self._compose = backend, engine, model, compose
        self._name, self._nodes, self._storage, self._logs = backend.name, nodes, storage, logs
        self._planned = {one.name: one for one in compose_model.containers(model)}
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
        """Wait for running tasks and unhealthy helpers, then record the state of all containers.

        ``tasks`` is the result of ``compose_model.tasks``.
        """
        backend, began, reported = self._backend, time.monotonic(), set[str]()
        while True:
            containers, waited_s = self.containers(), time.monotonic() - began
            others = [(service_of(one.labels), one) for one in containers if one.name not in self._nodes]
            awaited = {
                key
                for key, one in others
                if waited_s < self._wait_limit_s(one, tasks.get(key))
                and not backend.deploy.allows_failure(key)
            }
            if not awaited or backend.is_abandoned():
                break
            if awaited - reported:
                backend.report(f"waiting for {', '.join(sorted(awaited))} to finish or become healthy")
                reported |= awaited
            time.sleep(SETTLE_POLL_S)
        self.exits.finish(containers, is_cut_short=bool(awaited))
        for key, one in others:
            if key in tasks and one.state in _UNFINISHED:
                self.exits.record_unfinished(one, is_task=tasks[key], is_cut_short=key in awaited)

    def _wait_limit_s(self, container: Container, is_task: bool | None) -> float:
        """Return how long the end of the run waits for a container. None stands for a long-running one."""
        if container.is_health_pending:
            return self._backend.deploy.within.seconds()
        if is_task is None or container.state not in _UNFINISHED:
            return HEALTHY_WITHIN_S if container.is_unhealthy else 0.0
        if is_task:
            return self._backend.deploy.within.seconds()
        is_young = time.time_ns() - container.started_ns < LONG_RUNNING_S * 10**9
        return LONG_RUNNING_S if is_young else 0.0

    def last_output(self, container: str, until_ns: int = 0) -> str:
        """Return a container's last line of output, or "". ``until_ns`` excludes that of later starts."""
        until = f"--until={until_ns // 10**9}.{until_ns % 10**9:09}"
        lines = ("--tail=200", until) if until_ns else ("--tail=1",)
        with suppress(NetworkError):
            log = self._backend.tool(self._engine.command("logs", *lines, container))
            return "" if log.code else last_line(log.out + log.err)
        return ""

    def up(self, *words: str, model: Model | None = None, meanwhile: Meanwhile = nothing) -> None:
        """Run ``docker compose up``."""
        result = self._run(model or self._model, ("up", "--remove-orphans=false", *words), meanwhile)
        try:
            result.checked("'docker compose up'")
        except NetworkError as error:
            raise ComposeFailure(str(error)) from None

    def run_stop_hooks(self, meanwhile: Meanwhile) -> None:
        """Let Compose stop the containers that have ``pre_stop`` hooks, and record a failure."""
        hooked = [
            one
            for one in self.containers()
            if one.state == "running" and self._model["services"][service_of(one.labels)].get("pre_stop")
        ]
        # A recreated replica is a service of its own, and only in the model from which it was created.
        models = {one.labels[SERVICE]: self._replaced.get(one.name, self._model) for one in hooked}
        services = {key: model["services"][key] for key, model in models.items()}
        volumes = {
            name: volume
            for model in (self._model, *models.values())
            for name, volume in model.get("volumes", {}).items()
        }
        merged = {**self._model, "services": self._model["services"] | services, "volumes": volumes}
        output = ""
        try:
            if hooked:
                result = self._run(merged, ("stop", "--timeout=0", *services), meanwhile)
                output = result.out + result.err
                result.checked("its pre_stop hook or 'docker compose stop'")
        except NetworkError as error:
            running = {one.id for one in self.containers() if one.state == "running"}
            blamed = [one for one in hooked if f"{one.name} Error" in output]
            for one in blamed or [one for one in hooked if one.id in running] or hooked:
                may_retry = self._backend.is_abandoned()
                self._backend.ledger.failed(stop_of(one), code=None, text=str(error), may_retry=may_retry)

    def _run(self, model: Model, words: Sequence[str], meanwhile: Meanwhile) -> ToolResult:
        """Run a Compose command. The model may hold secrets, so it is passed on stdin."""
        argv = [*self._compose, "--project-name", self._name, "--file", "-", *words]
        log = self._logs / "deploy.log"
        return self._backend.tool(argv, stdin=json.dumps(model), log=log, meanwhile=meanwhile)

    def replace(self, name: str, *, image: str | None, wipe: bool) -> Replacement:
        """Recreate a node's container and its sidecars, which must join its new namespaces. Start none."""
        planned = self._planned[name]
        key, digest = planned.labels[SERVICE], self.digests[image or planned.image]
        with self._locks[name]:
            self._stop(name)
            others = {one.name: one for one in self.containers()}
            if (old := others.pop(name, None)) is None:
                raise NetworkError(f"another process removed the container {name}")
            is_replica = old.labels[SERVICE] != compose_model.own_service(self._model, key, name)
            if old.state == "created" and old.image_id == digest and not wipe and not is_replica:
                return Replacement()
            sidecars = [others.pop(one) for one in self._sidecars(name) if one in others]
            self.exits.retire(sidecars)
            volumes = {one.name: self._remove(one) for one in (*sidecars, old)}
            result = self._storage.wipe(old, others.values()) if wipe else Replacement()
            wiped = set(volumes[name].values()) if wipe else set()
            model = self._model
            for one in (name, *self._sidecars(name)):
                kept = {path: volume for path, volume in volumes.get(one, {}).items() if volume not in wiped}
                pinned = digest if one == name else self.digests[self._planned[one].image]
                model = compose_model.single_container(model, self._key(one), one, pinned, kept)
            self._replaced[name] = model
            self.up(
                "--no-deps", "--no-start", *map(self._service, (name, *self._sidecars(name))), model=model
            )
            return result

    def start(self, name: str, meanwhile: Meanwhile) -> None:
        """Start a node's container, and those of its sidecars that have never run.

        Compose writes inline configs and secrets, and runs the ``pre_start`` and ``post_start`` hooks.
        """
        with self._locks[name]:
            containers = {one.name: one for one in self._engine.inspect([name, *self._sidecars(name)])}
            if name in containers and containers[name].state not in ("created", "exited"):
                self._stop(name)  # Compose skips a container whose exit the engine has yet to handle
            new = [
                one
                for one in self._sidecars(name)
                if one in containers and containers[one].state == "created"
            ]
            words = ("--no-deps", "--no-recreate", "--detach", *map(self._service, (name, *new)))
            self.up(*words, model=self._replaced.get(name), meanwhile=meanwhile)

    def append_log(self, container: Container) -> None:
        """Append a container's output to that of the containers that it replaced, in ``NAME.collected``."""
        path = self._logs / f"{node_name(container.name, self._name)}.collected"
        with path.open("ab") as file, suppress(subprocess.TimeoutExpired):
            subprocess.run(
                self._engine.command("logs", container.id),
                stdin=subprocess.DEVNULL, stdout=file, stderr=file, timeout=COMMAND_TIMEOUT_S, check=False,
            )  # fmt: skip

    def _key(self, name: str) -> str:
        return service_of(self._planned[name].labels)

    def _service(self, name: str) -> str:
        return compose_model.own_service(self._model, self._key(name), name)

    def _sidecars(self, name: str) -> list[str]:
        """Return the names of the containers, other than nodes, that run in a container's namespaces."""
        if not compose_model.is_first_replica(self._model, self._key(name), name):
            return []
        keys = compose_model.sidecars(self._model, {self._key(name)})
        return [one for one in self._planned if self._key(one) in keys and one not in self._nodes]

    def _stop(self, name: str) -> None:
        # First preempt its restart policy, with SIGKILL: an exit on SIGTERM could look like a crash.
        self._backend.tool(self._engine.command("kill", name))
        self._retry("stop", "-t", "0", name)

    def _remove(self, container: Container) -> Mapping[str, str]:
        """Remove a container, but keep its output; return its anonymous volumes by mount point.

        These outlive a replacement and cannot be labelled, so each gets a labelled marker volume.
        """
        self.append_log(container)
        declared = {volume["name"] for volume in self._model.get("volumes", {}).values()}
        volumes = {m.target: m.volume for m in container.mounts if m.volume and m.volume not in declared}
        for volume in volumes.values():
            self._engine.ask(
                "volume", "create", "--label", f"{LABEL}={self._name}", self._name + OWNS + volume
            )
        self._retry("rm", "--force", container.id)
        return volumes

    def _retry(self, *words: str) -> None:
        """Run a ``docker`` command that fails if the container exits or restarts at the same time."""
        for _ in range(ATTEMPTS):
            if not (result := self._backend.tool(self._engine.command(*words))).code:
                return
            time.sleep(RETRY_S)
        result.checked(f"'docker {words[0]}'")
