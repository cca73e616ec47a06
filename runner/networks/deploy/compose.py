"""The back end for Docker Compose: one project for each trial."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks.base import Meanwhile, Missing, NetworkError, Report, nothing
from runner.networks.deploy import compose_model
from runner.networks.deploy.backend import LABEL, Backend, Replacement
from runner.networks.deploy.compose_model import Model
from runner.networks.deploy.compose_storage import ComposeStorage
from runner.networks.deploy.tools import last_line, run_tool
from runner.networks.description import Network
from runner.networks.docker import discovery
from runner.networks.docker.engine import COMMAND_TIMEOUT_S, SERVICE, Container, DockerEngine

RETRY_S = 0.5
REMOVAL_ATTEMPTS = 20
_OWNS = "-owns-"


class ComposeBackend(Backend):
    """A Compose project; see ``Backend`` for the contract."""

    def __init__(self, network: Network, *, name: str, folder: Path) -> None:
        super().__init__(network, name=name, folder=folder)
        self._engine = DockerEngine(str(network.place.get("engine", "")))
        self._digests: dict[str, str] = {}
        """Image → its ID at deployment. Replacements use the ID, because a tag may move."""

    @property
    def env(self) -> dict[str, str]:
        """The deployment's variables, and the network's ``engine``."""
        host = self._engine.host
        return {**super().env, **({"DOCKER_HOST": host, "DOCKER_CONTEXT": ""} if host else {})}

    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Predict the containers from the Compose files, without contacting the engine."""
        return discovery.node_infos(self.network, self._groups(self._render()))

    def settings(self) -> Mapping[str, Any]:
        """Return the project."""
        return {"project": self.name}

    def undo_record(self) -> Mapping[str, Any]:
        """Return the engine's endpoint, if the engine responds."""
        self._engine.ask("version")
        return {
            "engine": self._engine.host or self._engine.endpoint(),
            "within_s": self.deploy.within.seconds(),
        }

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Create all containers, and start those that do not wait for a ``start`` step."""
        self._logs, self._model = run / "logs", self._render()
        groups = self._groups(self._model)
        self._nodes = {node: one for nodes in groups.values() for node, one in nodes.items()}
        self._storage = ComposeStorage(self._engine, run)
        self._storage.copy_bind_mounts(self._model)
        late = {c.labels[SERVICE] for g in self.network.groups if g.waits for c in groups[g.name].values()}
        self._require_images(report, meanwhile)
        try:
            if late:
                self._up(self._model, "--no-start", meanwhile=meanwhile)
            self._up(self._model, "--detach", *(self._model["services"].keys() - late), meanwhile=meanwhile)
        except NetworkError as error:
            hint = " (a fixed subnet allows only one trial at a time)" if "overlaps" in str(error) else ""
            raise self.crash() or NetworkError(f"{error}{hint}") from None
        for one in self._containers():
            if one.labels[SERVICE] in late and one.state != "created":
                raise NetworkError(
                    f"service '{one.labels[SERVICE]}' cannot wait: another service depends on it"
                )
            self._digests[one.image] = one.image_id
        if crash := self.crash():
            raise crash

    def failure_cause(self) -> str:
        """Describe the first container that has crashed, with its last line of output."""
        for one in sorted(self._containers(), key=lambda container: container.name):
            node = discovery.node_name(one.name, self.name)
            has_exited = one.state == "exited" and (one.code or node in self._nodes)
            if has_exited or one.state == "restarting":
                how = f"exit code {one.code}" + ("" if has_exited else ", crash loop")
                log = self.tool(self._engine.command("logs", "--tail", "1", one.id))
                return (
                    f"{node} ended before it was ready ({how}): {last_line(log.out + log.err) or 'no output'}"
                )
        return ""

    def version_digests(self) -> Mapping[str, str]:
        """Return the IDs of the images."""
        return self._digests

    def helper_digests(self) -> Mapping[str, str]:
        """Return the IDs of the images that only other services run."""
        images = {service["image"] for service in self._model["services"].values()}
        return {
            image: self._digests[image] for image in sorted(images - {c.image for c in self._nodes.values()})
        }

    def execute(
        self, node: str, argv: Sequence[str], within_s: float, meanwhile: Meanwhile
    ) -> tuple[int, str, str]:
        """Run a command with ``docker exec``."""
        command = self._engine.command("exec", self._nodes[node].name, *argv)
        return run_tool(command, within_s=within_s, meanwhile=meanwhile)

    def replace(self, node: str, *, image: str | None, wipe: bool) -> Replacement:
        """Recreate a node's container without starting it."""
        planned = self._nodes[node]
        digest = self._digests[image or planned.image]
        # First preempt its restart policy, with SIGKILL: an exit on SIGTERM could look like a crash.
        self.tool(self._engine.command("kill", planned.name))
        self._retry("stop", "-t", "0", planned.name)
        others = {one.name: one for one in self._containers()}
        if (old := others.pop(planned.name, None)) is None:
            raise NetworkError(f"another process removed the container {planned.name}")
        if old.state == "created" and old.image_id == digest and not wipe:
            return Replacement()
        self._append_log(old, self._logs)
        anonymous = self._adopt_anonymous_volumes(old)
        self._retry("rm", "--force", old.id)
        result = self._storage.wipe(old, others.values()) if wipe else Replacement()
        kept = {} if wipe else anonymous
        model = compose_model.single_container(self._model, planned.labels[SERVICE], old.name, digest, kept)
        self._up(model, "--no-start")
        return result

    def collect_logs(self, logs: Path) -> None:
        """Store the output of every container, after that of the containers that it replaced."""
        for one in self._containers():
            self._append_log(one, logs)
        for log in logs.glob("*.collected"):
            log.replace(log.with_suffix(".log"))  # until now, a symlink to the engine's file

    @staticmethod
    def remove(name: str, record: Mapping[str, Any]) -> None:
        """Remove the labelled containers, networks and volumes.

        Repeat until none is left: the engine may still be serving requests of an interrupted Compose.
        """
        engine, failure = DockerEngine(record["engine"]), ""
        if engine.host.startswith("tcp:") and DockerEngine().endpoint() == engine.host:
            engine = DockerEngine()  # its context may hold TLS credentials
        for _ in range(REMOVAL_ATTEMPTS):
            if not (commands := _removal_commands(engine, name)):
                return
            try:
                for words in commands:
                    engine.ask(*words, within_s=max(record["within_s"], COMMAND_TIMEOUT_S))
            except NetworkError as error:
                failure = str(error)
                time.sleep(RETRY_S)
        raise NetworkError(failure or "its resources keep reappearing")

    def _adopt_anonymous_volumes(self, container: Container) -> dict[str, str]:
        """Mark a container's anonymous volumes for removal; return them by mount point.

        They outlive a replacement and cannot be labelled, so each gets a labelled marker volume.
        """
        declared = {volume["name"] for volume in self._model.get("volumes", {}).values()}
        found = {m.target: m.volume for m in container.mounts if m.volume and m.volume not in declared}
        for volume in found.values():
            self._engine.ask(
                "volume", "create", "--label", f"{LABEL}={self.name}", self.name + _OWNS + volume
            )
        return found

    def _retry(self, *words: str) -> None:
        """Run a ``docker`` command that fails if the container exits or restarts at the same time."""
        for _ in range(REMOVAL_ATTEMPTS):
            if not (result := self.tool(self._engine.command(*words))).code:
                return
            time.sleep(RETRY_S)
        result.checked(f"'docker {words[0]}'")

    def _render(self) -> Model:
        """Merge and interpolate the files. The result may hold secrets, so it is never stored."""
        files = [word for file in self.deploy.compose or () for word in ("--file", self.expand(file))]
        argv = [*compose_command(), *files, "config", "--format", "json"]
        result = run_tool(argv, within_s=COMMAND_TIMEOUT_S, folder=self.folder, env=self.env)
        if result.code:
            raise Missing(f"Compose rejects the deployment: {last_line(result.err)}", key="deploy")
        return compose_model.isolate({"services": {}, **json.loads(result.out)}, self.name)

    def _groups(self, model: Model) -> discovery.Groups:
        return discovery.match_groups(list(compose_model.containers(model)), self.network, self.name)

    def _containers(self) -> list[Container]:
        return self._engine.containers([f"{LABEL}={self.name}"])

    def _up(self, model: Model, *words: str, meanwhile: Meanwhile = nothing) -> None:
        argv = [
            *compose_command(),
            "--project-name",
            self.name,
            "--file",
            "-",
            "up",
            "--remove-orphans=false",
            *words,
        ]
        result = self.tool(argv, stdin=json.dumps(model), log=self._logs / "deploy.log", meanwhile=meanwhile)
        result.checked("'docker compose up'")

    def _require_images(self, report: Report, meanwhile: Meanwhile) -> None:
        """Pull missing images, including those of later upgrades, and record their IDs."""
        services = self._model["services"].values()
        local = {service["image"] for service in services if service.get("pull_policy") == "never"}
        platforms = {service["image"]: service.get("platform", "") for service in services}
        later = [self.expand(image) for group in self.network.groups for image in group.images.values()]
        for image in dict.fromkeys([*platforms, *later]):
            inspect = self._engine.command("image", "inspect", "--format", "{{.Id}}", "--", image)
            if (found := self.tool(inspect)).code:
                if image in local:
                    raise NetworkError(
                        f"the image {image} is missing: load it, or run 'docker compose build'"
                    )
                report(f"pulling {image}")
                platform = ["--platform", platforms[image]] if platforms.get(image) else []
                pull = self._engine.command("pull", *platform, "--", image)
                self.tool(pull, meanwhile=meanwhile).checked(f"the image pull of {image}")
                found = self.tool(inspect)
            self._digests[image] = found.checked("'docker image inspect'").strip()

    def _append_log(self, container: Container, logs: Path) -> None:
        path = logs / f"{discovery.node_name(container.name, self.name)}.collected"
        with path.open("ab") as file, suppress(subprocess.TimeoutExpired):
            subprocess.run(
                self._engine.command("logs", container.id),
                stdin=subprocess.DEVNULL, stdout=file, stderr=file, timeout=COMMAND_TIMEOUT_S, check=False,
            )  # fmt: skip


def _removal_commands(engine: DockerEngine, name: str) -> list[list[str]]:
    """Return the ``docker`` arguments that remove a deployment's remaining resources, in order."""

    def labelled(*listing: str) -> list[str]:
        return engine.ask(*listing, "--quiet", "--filter", f"label={LABEL}={name}").split()

    volumes, marker = labelled("volume", "ls"), name + _OWNS
    steps = (
        (["rm", "--force", "--volumes"], labelled("ps", "--all")),
        (["network", "rm"], labelled("network", "ls")),
        (["volume", "rm", "--force"], [v.removeprefix(marker) for v in volumes if v.startswith(marker)]),
        (["volume", "rm"], volumes),
    )
    return [[*words, *ids] for words, ids in steps if ids]


@cache
def compose_command() -> tuple[str, ...]:
    """Return the command of Compose 2 or newer, as a plug-in or standalone. Raises NetworkError."""
    for command in (("docker", "compose"), ("docker-compose",)):
        if shutil.which(command[0]):
            version = run_tool([*command, "version", "--short"], within_s=COMMAND_TIMEOUT_S)
            if not version.code and not version.out.startswith("1."):
                return command
    raise NetworkError("'deploy.compose' needs Docker Compose 2 or newer: install the Compose plug-in")
