"""The back end for Docker Compose: one project for each trial."""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cache, cached_property
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks.base import Meanwhile, Missing, NetworkError, Report
from runner.networks.deploy import compose_inputs, compose_model, records, secret_values
from runner.networks.deploy.backend import LABEL, Backend, Replacement
from runner.networks.deploy.compose_driver import ComposeDriver
from runner.networks.deploy.compose_model import Model
from runner.networks.deploy.compose_project import OWNS, ComposeFailure, ComposeProject
from runner.networks.deploy.compose_storage import SUFFIX, ComposeStorage, MountCopies
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.deploy.tools import last_line, run_tool
from runner.networks.description import Network
from runner.networks.docker import discovery
from runner.networks.docker.engine import COMMAND_TIMEOUT_S, PROJECT, SERVICE, Container, DockerEngine
from runner.networks.existing_base import FoundDriver

RETRY_S = 0.5
REMOVAL_ATTEMPTS = 20
_HINTS = {
    "overlaps": "the subnet is in use: stop your own instance, or remove a kept trial with 'seatrial heal'",
    f"{SUFFIX}/": "set SEATRIAL_STATE to a folder that the engine can mount from",
}
"""Remedies, by the text in an error of the engine."""


class ComposeBackend(Backend):
    """A Compose project; see ``Backend`` for the contract."""

    def __init__(self, network: Network, *, name: str, folder: Path) -> None:
        super().__init__(network, name=name, folder=folder)
        self._engine = DockerEngine(str(network.place.get("engine", "")))
        self._project: ComposeProject
        self._tasks: Mapping[str, bool] = {}
        """The services that the end of the run waits for, once the deployment is complete."""
        self._is_deployed = False
        self._driver: ComposeDriver | None = None

    @property
    def env(self) -> dict[str, str]:
        """The environment for Compose: the deployment's variables, and the Docker host if one is set."""
        host = self._engine.host
        # ``sudo`` removes PWD, which would turn a mount of ${PWD}/build into one of /build.
        shell = {"PWD": os.environ.get("PWD") or os.getcwd()}
        # A Docker context would take precedence over the host, so it is cleared.
        engine = {"DOCKER_HOST": host, "DOCKER_CONTEXT": ""} if host else {}
        return {**shell, **super().env, **engine}

    def masked(self, text: str) -> str:
        """Return a message without the values of the deployment's variables."""
        return self._errors.masked(text)

    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Predict the containers from the Compose files, without contacting the engine."""
        return discovery.node_infos(self.network, self._groups(self._render()))

    def exclusive_resources(self) -> tuple[str, ...]:
        """Describe the fixed subnets and the resources of the host that the project uses."""
        return tuple(compose_model.exclusive_resources(self._render()))

    def resolved_inputs(self) -> list[str]:
        """Return the files and folders that the project mounts or reads, with variables resolved."""
        try:
            model = self._config("--no-env-resolution")
        except Missing:  # an older Compose
            model = self._config()
        return compose_inputs.resolved_inputs(model, os.path.abspath(self._project_directory()))

    def settings(self) -> Mapping[str, Any]:
        """Return the Docker driver's setting that selects this deployment's Compose project."""
        return {"project": self.name}

    def undo_record(self) -> Mapping[str, Any]:
        """Return the data that ``remove`` needs. Raises NetworkError if the Docker engine does not respond.

        ``copies`` is the folder for copies of bind mounts, and ``image`` the image that can delete them.
        """
        self._engine.run("version")
        return {
            "engine": self._engine.host or self._engine.endpoint(),
            "within_s": self.deploy.within.seconds(),
            "copies": str(records.folder().resolve()),
            "image": self._file_image(),
        }

    def driver(self, network: Network, default: Callable[..., FoundDriver]) -> FoundDriver:
        """Construct the Docker driver that leaves starts to Compose."""
        self._driver = ComposeDriver(network, folder=str(self.folder), starter=self)
        return self._driver

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Create all containers, and start those that do not wait for a ``start`` step.

        Writable bind mounts are first replaced by copies, and missing images are pulled. Raises NetworkError
        if a node has already crashed.
        """
        self._model = model = self._render()
        secret_values.register_compose(model, {**os.environ, **self.env})
        groups = self._groups(model)
        self._nodes = {node: container for nodes in groups.values() for node, container in nodes.items()}
        self._project = self._prepare_project(model, run)
        self._require_images(report, meanwhile)
        # The services of the groups that wait for a ``start`` step.
        late_services = {
            container.labels[SERVICE]
            for group in self.network.groups
            if group.waits
            for container in groups[group.name].values()
        }
        self._start_all_but(late_services | compose_model.sidecars(model, late_services), meanwhile)
        if crash := self.crash():
            raise crash
        # Tasks are services that are meant to exit. They are recognised in the model as it was before
        # isolation (``_merged``), because isolation removes published ports.
        self._tasks = compose_model.tasks(self._merged)
        self._is_deployed = True

    def _prepare_project(self, model: Model, run: Path) -> ComposeProject:
        """Replace the model's writable bind mounts by copies, and return its project, without starting it.

        ``run`` is the run directory, which receives the containers' logs.
        """
        copies = MountCopies(
            self._engine, records.folder().resolve() / (self.name + SUFFIX), self._file_image()
        )
        storage = ComposeStorage(self._engine, run, copies=copies)
        storage.copy_bind_mounts(model)
        compose = [*compose_command(), "--project-directory", str(self._project_directory())]
        names = frozenset(container.name for container in self._nodes.values())
        return ComposeProject(
            self, self._engine, model, compose=compose, nodes=names, storage=storage, logs=run / "logs"
        )

    def _start_all_but(self, late_services: set[str], meanwhile: Meanwhile) -> None:
        """Start all services except the late ones, whose containers are only created. Raises NetworkError.

        Late services belong to nodes that wait for a later step, or to their sidecars.
        """
        try:
            if late_services:
                self._project.up("--no-start", meanwhile=meanwhile)
            if early_services := sorted(self._model["services"].keys() - late_services):
                self._project.up("--detach", *early_services, meanwhile=meanwhile)
        except NetworkError as error:
            if text := self._node_crash(also_restarted=True):  # a restart also makes a hook or sidecar fail
                raise NetworkError(text).caused_by("node_exited") from None
            hint = "".join(f" ({remedy})" for text, remedy in _HINTS.items() if text in str(error))
            if isinstance(error, ComposeFailure):
                self._project.exits.record_failed_start(self._project.containers(), str(error))
            raise NetworkError(f"{error}{hint}") from None
        # A late service that has left the state ``created`` was started by Compose as a dependency.
        for container in self._project.containers():
            if container.labels[SERVICE] in late_services and container.state != "created":
                raise NetworkError(
                    f"service '{container.labels[SERVICE]}' cannot wait: another service depends on it"
                )
            self._project.digests[container.image] = container.image_id

    def failure_cause(self) -> str:
        """Describe the first node that has crashed. The ledger has the failures of other containers."""
        return self._node_crash(also_restarted=False)

    def _node_crash(self, *, also_restarted: bool) -> str:
        """Describe the first node whose container has exited or is in a crash loop, or return "".

        With ``also_restarted``, a container that runs again after a restart counts too.
        """
        for container in sorted(self._project.containers(), key=lambda container: container.name):
            name = discovery.node_name(container.name, self.name)
            if container.state == "exited":
                cause = f"exit code {container.code}"
            elif container.state == "restarting":
                cause = f"exit code {container.code}, crash loop"
            elif also_restarted and container.restarts:
                cause = "restarted by its policy"
            else:
                cause = ""
            if cause and name in self._nodes:
                output = self._project.last_output(container.id) or "no output"
                return f"{name} ended before it was ready ({cause}): {output}"
        return ""

    def sync_ledger(self) -> None:
        """Wait for the node starts and tasks in progress, then update the ledger of container exits.

        A task is a service that is meant to exit. The exits are recorded even if a node's start times out.
        """
        if not self._is_created:
            return
        try:
            if self._driver is not None:
                self._driver.finish_starts()
        finally:
            self._project.settle(self._tasks)

    def cancel_replacements(self) -> None:
        """Stop the starts in progress, whose hooks may take long."""
        if self._driver is not None:
            self._driver.cancel_starts()

    def uninstall(self, logs: Path) -> None:
        """Record the container exits so far, stop watching for more, and run the ``pre_stop`` hooks.

        The hooks are skipped if the deployment is incomplete or the run was aborted.
        """
        if not self._is_created:
            return
        try:
            self._project.exits.audit(self._project.containers())
        finally:
            self._project.close()
        if self._is_deployed and not self.is_abandoned():
            self._project.run_stop_hooks(self._raise_if_abandoned)

    def _raise_if_abandoned(self) -> None:
        if self.is_abandoned():
            raise NetworkError("'docker compose stop' was ended, because the run was aborted")

    def close_ledger(self) -> None:
        """Stop recording exits."""
        if self._is_created:
            self._project.close()

    def version_digests(self) -> Mapping[str, str]:
        """Return image name → image ID, as recorded at deployment, including the images for upgrades."""
        return self._project.digests

    def helper_digests(self) -> Mapping[str, str]:
        """Return image name → image ID for the images of services and hooks that no node runs."""
        images = {
            image for service in self._model["services"].values() for image in compose_model.images(service)
        }
        helpers = sorted(images - {container.image for container in self._nodes.values()})
        return {image: self._project.digests[image] for image in helpers}

    def execute(
        self, node: str, argv: Sequence[str], within_s: float, meanwhile: Meanwhile
    ) -> tuple[int, str, str]:
        """Run a command in a node's container with ``docker exec``; return (exit code, stdout, stderr).

        ``within_s`` is the timeout, and ``meanwhile`` is called repeatedly while the command runs.
        """
        command = self._engine.command("exec", self._nodes[node].name, *argv)
        return run_tool(command, within_s=within_s, meanwhile=meanwhile)

    def replace(self, node: str, *, image: str | None, wipe: bool) -> Replacement:
        """Recreate a node's container and its sidecars without starting them."""
        return self._project.replace(self._nodes[node].name, image=image, wipe=wipe)

    def start(self, node: str, meanwhile: Meanwhile) -> None:
        """Start a node's container with Compose."""
        self._project.start(self._nodes[node].name, meanwhile)

    def stop_hooks_s(self, node: str) -> float:
        """Return how long the node's ``pre_stop`` hooks may take; 0 if it has none."""
        hooks = self._model["services"][self._nodes[node].labels[SERVICE]].get("pre_stop") or ()
        return len(hooks) * self.deploy.within.seconds()

    def run_stop_hooks(self, node: str, meanwhile: Meanwhile) -> None:
        """Run a node's ``pre_stop`` hooks. Raises NetworkError."""
        self._project.run_stop_hooks_of(self._nodes[node].name, meanwhile)

    def expect_exit(self, sidecar: Container) -> None:
        """Note that a sidecar's next exit is no failure."""
        self._project.exits.expect_exit(sidecar)

    def needs_every_start(self, node: str) -> bool:
        """Return whether Compose, rather than the agent, must also restart this node after a fault.

        The agent restarts a container with the Docker client, which skips Compose's start hooks. Compose
        takes over only if the node's service meets all three conditions below.
        """
        service = self._model["services"][self._nodes[node].labels[SERVICE]]
        has_hooks = bool(service.get("pre_start") or service.get("post_start"))
        return (
            has_hooks
            # With a restart policy, Docker would restart the node in production too, without hooks.
            and compose_model.restart_policy(service) == "no"
            # Compose starts whole services; it cannot start one of several replicas.
            and compose_model.replicas(service) == 1
        )

    def collect_logs(self, logs: Path) -> None:
        """Store the output of every container, after that of the containers that it replaced."""
        # If the deployment failed before its project was created, there are no containers.
        if self._is_created:
            for container in self._project.containers():
                self._project.append_log(container)
        # NAME.collected replaces NAME.log, which until now was a symlink to the engine's file.
        for log in logs.glob("*.collected"):
            log.replace(log.with_suffix(".log"))

    @staticmethod
    def remove(name: str, record: Mapping[str, Any]) -> None:
        """Remove the containers, networks, volumes and copies of bind mounts of the deployment ``name``.

        ``record`` is the data that ``undo_record`` returned when the deployment was created.
        """
        engine = DockerEngine(record["engine"])
        # If the default Docker context points to the same engine, use it: it may hold TLS credentials.
        if engine.host.startswith("tcp:") and DockerEngine().endpoint() == engine.host:
            engine = DockerEngine()
        try:
            _remove_resources(engine, name, max(record["within_s"], COMMAND_TIMEOUT_S))
        finally:  # the copies may hold private keys, so delete them even if the engine is unreachable
            if "copies" in record:  # not in the records of earlier versions
                MountCopies(engine, Path(record["copies"], name + SUFFIX), record["image"]).remove()

    def _file_image(self) -> str:
        """Return the image of a helper container that copies and deletes bind mounts; "" to use no helper.

        Only root can keep the files' owners, and delete what a node wrote. An unprivileged runner therefore
        does that in a container with the agent's image, if one is configured.
        """
        if os.geteuid() == 0:
            return ""
        driver_settings = self.network.place
        return str(driver_settings.get("agent", {}).get("image") or "")

    def _project_directory(self) -> Path:
        """Return the folder of the first Compose file.

        It holds ``.env``, from which Compose takes secrets when it starts a container.
        """
        first_file = self.deploy.compose[0] if self.deploy.compose else "."
        return (self.folder / self.expand(first_file)).parent

    def _config(self, *options: str) -> Model:
        """Return the merged and interpolated Compose files, from ``docker compose config``. Raises Missing.

        The result may hold secrets, so it is never stored.
        """
        file_options = [
            argument for file in self.deploy.compose or () for argument in ("--file", self.expand(file))
        ]
        argv = [*compose_command(), *file_options, "config", "--format", "json", *options]
        result = run_tool(
            argv, within_s=COMMAND_TIMEOUT_S, folder=self.folder, env=self.env, mask=self.masked
        )
        if result.code:
            raise Missing(f"Compose rejects the deployment: {last_line(result.err)}", key="deploy")
        return {"services": {}, **json.loads(result.out)}

    @cached_property
    def _errors(self) -> ToolErrors:
        errors = ToolErrors()
        files = [os.path.abspath(self.folder / self.expand(file)) for file in self.deploy.compose or ()]
        errors.hide(compose_inputs.private_values(files, os.environ))
        return errors

    @cached_property
    def _merged(self) -> Model:
        """The user's Compose files as one model, before isolation."""
        model = self._config()
        self._errors.hide([service.get("environment") for service in model["services"].values()])
        return model

    @property
    def _is_created(self) -> bool:
        """Whether ``create`` got far enough to construct the project."""
        return hasattr(self, "_project")

    def _render(self) -> Model:
        """Return the Compose model, isolated as this deployment's own project."""
        model = compose_model.isolate(self._merged, self.name)
        for container in compose_model.containers(model):
            node = discovery.node_name(container.name, self.name)
            self._errors.show((container.name, container.image, container.labels[SERVICE], node))
        return model

    def _groups(self, model: Model) -> discovery.Groups:
        """Assign the model's containers to the scenario's groups."""
        return discovery.match_groups(list(compose_model.containers(model)), self.network, self.name)

    def _require_images(self, report: Report, meanwhile: Meanwhile) -> None:
        """Pull missing images, including those of later upgrades, and record their IDs."""
        services = self._model["services"].values()
        local_images = {service["image"] for service in services if service.get("pull_policy") == "never"}
        platforms = {
            service_image: service.get("platform", "")
            for service in services
            for service_image in compose_model.images(service)
        }
        upgrade_images = [
            self.expand(image) for group in self.network.groups for image in group.images.values()
        ]
        for image in dict.fromkeys([*platforms, *upgrade_images]):
            inspect_command = self._engine.command("image", "inspect", "--format", "{{.Id}}", "--", image)
            result = self.tool(inspect_command)
            if result.code:  # the engine does not have the image
                if image in local_images:
                    raise NetworkError(
                        f"the image {image} is missing: load it, or run 'docker compose build'"
                    )
                report(f"pulling {image}")
                platform = ["--platform", platforms[image]] if platforms.get(image) else []
                pull_command = self._engine.command("pull", *platform, "--", image)
                self.tool(pull_command, meanwhile=meanwhile).checked(f"the image pull of {image}")
                result = self.tool(inspect_command)
            self._project.digests[image] = result.checked("'docker image inspect'").strip()


def _remove_resources(engine: DockerEngine, name: str, within_s: float) -> None:
    """Remove the containers, networks and volumes of the deployment ``name``. Raises NetworkError.

    The removal is repeated until nothing is left, because the engine may still be creating resources for an
    interrupted Compose.
    """
    failure = ""
    for _ in range(REMOVAL_ATTEMPTS):
        if not (commands := _removal_commands(engine, name)):
            return
        try:
            for arguments in commands:
                engine.run(*arguments, within_s=within_s)
        except NetworkError as error:
            failure = str(error)
            time.sleep(RETRY_S)
    raise NetworkError(failure or "its resources keep reappearing")


def _removal_commands(engine: DockerEngine, name: str) -> list[list[str]]:
    """Return the ``docker`` arguments that remove a deployment's remaining resources, in order."""

    def labelled(*listing: str, label: str = LABEL) -> list[str]:
        return engine.run(*listing, "--quiet", "--filter", f"label={label}={name}").split()

    volumes = labelled("volume", "ls")
    # A marker volume names an anonymous volume, which cannot have a label itself.
    marker_prefix = name + OWNS
    anonymous_volumes = [
        volume.removeprefix(marker_prefix) for volume in volumes if volume.startswith(marker_prefix)
    ]
    # The containers of hooks have only Compose's label, whose value is just as unique.
    containers = sorted({*labelled("ps", "--all"), *labelled("ps", "--all", label=PROJECT)})
    steps = (
        (["rm", "--force", "--volumes"], containers),
        (["network", "rm"], labelled("network", "ls")),
        (["volume", "rm", "--force"], anonymous_volumes),
        (["volume", "rm"], volumes),
    )
    return [[*arguments, *ids] for arguments, ids in steps if ids]


@cache
def compose_command() -> tuple[str, ...]:
    """Return the command of Compose 2 or newer, as a plug-in or standalone. Raises NetworkError."""
    for command in (("docker", "compose"), ("docker-compose",)):
        if shutil.which(command[0]):
            version = run_tool([*command, "version", "--short"], within_s=COMMAND_TIMEOUT_S)
            if not version.code and not version.out.startswith("1."):
                return command
    raise NetworkError("'deploy.compose' needs Docker Compose 2 or newer: install the Compose plug-in")
