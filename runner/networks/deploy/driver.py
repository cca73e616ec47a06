"""The lifecycle of a deployed network, around the driver that attaches to its nodes."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.host_requests import MAX_CONCURRENT_REQUESTS
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.base import Meanwhile, NetworkError, Report, group_of, nothing
from runner.networks.command_variables import UnknownVariable
from runner.networks.deploy.backend import Backend, backend_of
from runner.networks.deploy.records import DeploymentRecord
from runner.networks.deploy.setup_steps import DeployedSetup
from runner.networks.deploy.turns import wait_for_turn
from runner.networks.description import Network
from runner.networks.existing_base import FoundDriver


class DeployedDriver:
    """A network that ``deploy`` creates and ``close`` removes; see ``Driver`` for the other methods."""

    lease_s: ClassVar[float] = FoundDriver.lease_s

    def __init__(self, network: Network, *, folder: str, attach: Callable[..., FoundDriver]) -> None:
        self.name = f"seatrial-{secrets.token_hex(5)}"
        self._backend = backend = backend_of(network, name=self.name, folder=folder)
        settings = {**backend.network.place, **backend.settings(), "deployment": self.name}
        self.network = replace(backend.network, place=settings)
        self._attached = backend.driver(self.network, attach)
        self.nodes: Sequence[NodeInfo] = self._attached.nodes
        self.link: Fleet
        self.defer_removal = False
        """Whether ``close`` leaves the deployment to a later call of ``remove`` or ``keep``."""
        self._record: DeploymentRecord | None = None
        self._resource_lock = ExitStack()
        self._logs: Path | None = None
        """The folder for logs, while they remain to be collected."""
        self._replacements = ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="replace")

    def deploy(self, folder: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Wait until no other trial uses the exclusive resources, write the undo record, and deploy.

        ``folder`` is the run directory. Raises NetworkError; call ``close`` even then.
        """
        backend, self._run = self._backend, folder.resolve()
        backend.report = report
        try:
            self._resource_lock = wait_for_turn(
                backend.exclusive_resources(), self._run.parent, report, meanwhile
            )
        except OSError as error:
            raise _deployment_error(error, backend) from None
        began = time.monotonic()
        self._record = DeploymentRecord(
            self.name, backend.deploy.kind, backend.undo_record(), run=folder.name, owner_folder=folder
        )
        self._logs = folder.resolve() / "logs"
        self._logs.mkdir(exist_ok=True)
        (self._logs / "deploy.log").write_text(f"deployment {self.name}\n", encoding="utf-8")
        report(f"deploying {self.name}")
        try:
            backend.create(folder.resolve(), lambda text: report(backend.masked(text)), meanwhile)
            digests = backend.version_digests()
        except (NetworkError, OSError) as error:
            raise _deployment_error(error, backend) from None
        self._took_s = time.monotonic() - began
        self._fingerprint_other_images(digests)

    def _fingerprint_other_images(self, digests: Mapping[str, str]) -> None:
        """Record which images the deployment uses besides those that its nodes start with.

        These are the images to which nodes can be upgraded, and those of helper containers. A fingerprint
        identifies an image by its name and digest. ``digests`` has the digests of the upgrade images.
        """
        backend = self._backend
        upgrade_programs = []
        for group in self.network.groups:
            for version in group.versions:
                image = backend.image_of(group, version)
                if image:
                    fingerprint = fingerprints.of_image(group.name, image, digests.get(image, ""))
                    upgrade_programs.append(replace(fingerprint, version=version))
        helper_programs = [
            fingerprints.of_image(group="", name=helper_image, digest=digest)
            for helper_image, digest in backend.helper_digests().items()
        ]
        self._attached.later_programs = upgrade_programs + helper_programs

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Attach to the deployed nodes."""
        self._on_event = on_event
        try:
            self._attached.open(folder, run=run, lease_s=lease_s, on_event=self._handle_event)
        except NetworkError as error:  # a missing node is not bad input here, and its logs are needed
            raise _deployment_error(self._backend.crash() or error, self._backend) from None
        finally:
            self.nodes, self.link = self._attached.nodes, self._attached.link
        self._setup = DeployedSetup(self._backend, lambda: self.nodes, run=folder.resolve(), link=self.link)

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Wait until the nodes are ready, then run the set-up steps."""
        report(f"deployed {self.name} in {self._took_s:.1f} s")
        self._attached.start(report, meanwhile)
        try:
            self._setup.after_start(report, meanwhile)
        except UnknownVariable as error:
            raise NetworkError(str(error)) from None

    def set_up_again(self, name: str) -> None:
        """Repeat a wiped or late node's set-up steps."""
        try:
            self._setup.rerun_for(name)
        except UnknownVariable as error:
            raise NetworkError(str(error)) from None

    def container_events(
        self, *, final: bool = False, is_abandoned: Callable[[], bool] = bool
    ) -> list[dict[str, Any]]:
        """Return the new events about containers that are not nodes; ``final`` waits for the last ones.

        That wait is cut short once ``is_abandoned`` returns True. The default, ``bool``, returns False.
        """
        is_deployed = self._record is not None
        if final and is_deployed:
            self._backend.is_abandoned = is_abandoned
            try:
                self._backend.sync_ledger()
            except (NetworkError, OSError) as error:
                self._backend.ledger.gap(str(error))
        return self._backend.ledger.drain()

    def close(self) -> list[str]:
        """Heal, collect the logs, and remove the deployment unless that is deferred; describe leftovers."""
        self._backend.cancel_replacements()
        self._replacements.shutdown(cancel_futures=True)
        leftovers = self._attached.close()
        logs, self._logs = self._logs, None
        if logs is not None:
            try:
                self._backend.collect_logs(logs)
            except (NetworkError, OSError) as error:
                with suppress(OSError), (logs / "deploy.log").open("a", encoding="utf-8") as file:
                    file.write(f"seatrial: the logs are incomplete: {error}\n")
        return leftovers if self.defer_removal else leftovers + self.remove()

    def remove(self) -> list[str]:
        """Remove the deployment, release its exclusive resources, and describe any leftovers.

        Without an undo record, nothing was deployed, or it has already been removed or kept.
        """
        record, self._record = self._record, None
        with self._resource_lock:
            if record is None:
                return []
            try:
                with suppress(NetworkError, OSError):
                    self._backend.uninstall(self._run / "logs")
                return record.remove_deployment()
            finally:
                self._backend.close_ledger()

    def keep(self) -> str:
        """Leave the deployment running; return a message for the user, or "" if nothing was deployed."""
        record, self._record = self._record, None
        if record is None:
            return ""
        self._backend.close_ledger()
        record.release()
        self._resource_lock.close()
        return f"kept the deployment {self.name}: remove it with 'seatrial heal'"

    def saved(self, name: str) -> Mapping[str, str]:
        """Return the values that set-up steps stored for a node with ``save``."""
        return self._setup.saved(name)

    def log_of(self, name: str) -> Path | None:
        """Return a node's log file."""
        return self._attached.log_of(name)

    def data_of(self, name: str) -> Path | None:
        """Return a node's configured data directory."""
        return self._attached.data_of(name)

    @property
    def agent_pid(self) -> int:
        """The PID of the first host's agent."""
        return self._attached.agent_pid

    @property
    def genesis_at(self) -> float | None:
        """Always None: the deployment's own files determine the genesis time."""
        return None

    def _handle_event(self, event: Mapping[str, Any]) -> None:
        """Forward an agent's event, after acting on a request to replace a node or on its new location.

        ``place`` events report locations. This runs in a link's thread, which must not block.
        """
        if event["event"] == "replace" and not event["done"]:
            with suppress(RuntimeError):  # the run has ended
                self._replacements.submit(self._replace, event["node"], event["version"], event["wipe"])
        elif event["event"] == "place" and event["pids"]:
            self._handle_location(event)
        self._on_event(event)

    def _handle_location(self, event: Mapping[str, Any]) -> None:
        """Handle an agent's report of a node's location (a ``place`` event).

        If the node was found for the first time, emit its ``started`` event. Otherwise update its address.
        """
        node = event["node"]
        if event["why"] == "found":
            version = group_of(self.network, node).version
            started = {"event": "started", "at": event["at"], "node": node, "pid": event["pids"][0]}
            self._on_event({**started, "why": "first", **({"version": version} if version else {})})
        elif event["addresses"]:
            self.nodes = tuple(
                replace(info, address=event["addresses"][0]) if info.name == node else info
                for info in self.nodes
            )

    def _replace(self, node: str, version: str | None, wipe: bool) -> None:
        """Replace a node's container. A failure ends the run, so that the network is not blamed for it."""
        try:
            image = self._backend.image_of(group_of(self.network, node), version)
            result = self._backend.replace(node, image=image, wipe=wipe)
            self.link.request("replaced", node=node, gone=result.wiped, why=result.why)
        except Exception as error:  # the executor would discard it
            cause = error if isinstance(error, NetworkError | LinkError | OSError) else repr(error)
            text = self._backend.masked(f"{node} could not be replaced: {cause}")
            self._on_event({"event": "driver_error", "text": text})


def _deployment_error(error: NetworkError | OSError, backend: Backend) -> NetworkError:
    """Wrap an error as a failed deployment, keeping its cause and masking secrets."""
    cause = error.cause if isinstance(error, NetworkError) else ""
    return NetworkError(backend.masked(f"the deployment failed: {error}")).caused_by(cause)
