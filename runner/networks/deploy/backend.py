"""The contract of a deployment back end. ``config.BACKENDS`` registers its implementations."""

from __future__ import annotations

import abc
import importlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from faults.fault import NodeInfo
from runner.networks import node_secrets
from runner.networks.base import Meanwhile, NetworkError, Report, nothing
from runner.networks.deploy.config import BACKENDS
from runner.networks.deploy.ledger import ContainerLedger
from runner.networks.deploy.tools import ToolResult, run_tool
from runner.networks.deploy.variables import expand, with_name
from runner.networks.description import Group, Network
from runner.redaction.placeholders import reveal

if TYPE_CHECKING:
    from runner.networks.existing_base import FoundDriver

LABEL = "seatrial.dev/deployment"
"""The label on all resources that a back end creates. Its value is the deployment's name."""
PLACEHOLDER = "seatrial-trial"
"""The deployment name during planning, when nothing is created."""


@dataclass(frozen=True)
class Replacement:
    """The evidence from replacing a node."""

    wiped: bool | None = None
    """Whether a requested wipe removed all of the node's data; None if that is unknown."""
    why: str = ""
    """What the wipe removed, or which data survived it."""


class Backend(abc.ABC):
    """One trial's deployment. The constructor does no I/O; methods raise NetworkError.

    ``name`` is unique, and valid as a Compose project and as a namespace. ``folder`` is the base of paths.
    """

    def __init__(self, network: Network, *, name: str, folder: Path) -> None:
        assert network.deploy is not None
        self.network, self.deploy, self.name, self.folder = network, network.deploy, name, folder.absolute()
        self.ledger = ContainerLedger(self.masked)
        """Receives the failures of the containers that are not nodes, from ``create`` to ``close_ledger``."""
        self.is_abandoned: Callable[[], bool] = lambda: False
        """Returns whether the run is ending early. ``sync_ledger`` must call it while it waits for long."""
        self.report: Report = lambda text: None
        """Shows progress."""

    def masked(self, text: str) -> str:
        """Return a message without the secrets in the deployment's files. This default knows of none."""
        return text

    def expand(self, text: str) -> str:
        """Expand ``$deployment``, ``$$`` and secrets in a value of ``deploy``, or in a version's image."""
        expanded = node_secrets.expand(text, lambda value: expand(value, self.name, dollar="$"), self.folder)
        return str(reveal(expanded))

    def image_of(self, group: Group, version: str | None) -> str | None:
        """Return the image of one of a group's ``versions``, or None for its initial version."""
        return self.expand(group.images[version]) if version and version in group.images else None

    def tool(
        self,
        argv: Sequence[str],
        *,
        stdin: str = "",
        log: Path | None = None,
        meanwhile: Meanwhile = nothing,
        mask: Callable[[str], str] = str,
    ) -> ToolResult:
        """Run a program with the deployment's folder, environment and timeout."""
        return run_tool(
            argv, within_s=self.deploy.within.seconds(), folder=self.folder, env=self.env,
            stdin=stdin, log=log, meanwhile=meanwhile, mask=mask,
        )  # fmt: skip

    @property
    def env(self) -> dict[str, str]:
        """The expanded ``deploy.env``, and the deployment's name in ``SEATRIAL_DEPLOYMENT``."""
        return {
            **{key: self.expand(value) for key, value in self.deploy.env.items()},
            "SEATRIAL_DEPLOYMENT": self.name,
        }

    @abc.abstractmethod
    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Predict each group's nodes without creating anything; see ``networks.discovery``.

        Raise Missing for bad input. Groups that list their nodes in ``names`` are not in ``self.network``.
        """

    @abc.abstractmethod
    def settings(self) -> Mapping[str, Any]:
        """Return the driver settings that select this deployment, such as its ``namespace``."""

    @abc.abstractmethod
    def undo_record(self) -> Mapping[str, Any]:
        """Return the JSON data that ``remove`` needs in another process. It is stored before ``create``."""

    @abc.abstractmethod
    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Deploy the network, and wait until all nodes run, except those of groups with ``waits``.

        ``run`` is the run directory. Call ``meanwhile`` often: it raises on Ctrl-C. Errors give the cause.
        """

    @abc.abstractmethod
    def collect_logs(self, logs: Path) -> None:
        """Store logs in this folder, a node's as ``NAME.log``. It is also called if ``create`` failed."""

    @staticmethod
    @abc.abstractmethod
    def remove(name: str, record: Mapping[str, Any]) -> None:
        """Remove the resources with this deployment's ``LABEL`` and wait until they are gone. Idempotent."""

    def sync_ledger(self) -> None:
        """Wait for running tasks, and until ``ledger`` has every exit of a container that is not a node.

        This default does nothing. It is called once, after the final heal and before the teardown, also if
        ``create`` failed. A NetworkError is recorded as a gap.
        """
        return

    def close_ledger(self) -> None:
        """Record the container exits that the teardown has revealed, and stop watching containers.

        This default does nothing. It is also called for a network that is kept running.
        """
        return

    def exclusive_resources(self) -> tuple[str, ...]:
        """Describe the host resources that concurrent trials cannot share, such as a fixed subnet.

        This default has none. The call creates nothing.
        """
        return ()

    def resolved_inputs(self) -> list[str]:
        """Return the absolute paths of inputs that only the deployment's tool can find."""
        return []

    def uninstall(self, logs: Path) -> None:
        """Run the deployment tool's own teardown before ``remove``, and record a failure.

        This default does nothing. ``seatrial heal`` calls only ``remove``.
        """
        return

    def failure_cause(self) -> str:
        """Describe a node that has crashed since ``create``, or return an empty string."""
        return ""

    def crash(self) -> NetworkError | None:
        """Return the error for a node that has crashed since ``create``, if any."""
        text = self.failure_cause()
        return NetworkError(text).caused_by("node_exited") if text else None

    def driver(self, network: Network, default: Callable[..., FoundDriver]) -> FoundDriver:
        """Construct the driver that attaches to the nodes. ``network`` includes ``settings``."""
        return default(network, folder=str(self.folder))

    def cancel_replacements(self) -> None:
        """Make calls of ``replace`` that could wait for long return, because the run is ending."""
        return

    def version_digests(self) -> Mapping[str, str]:
        """Return image → digest for the groups' ``versions``. It is called after ``create``."""
        return {}

    def helper_digests(self) -> Mapping[str, str]:
        """Return image → digest for the containers that are not nodes. It is called after ``create``."""
        return {}

    def execute(
        self, node: str, argv: Sequence[str], within_s: float, meanwhile: Meanwhile
    ) -> tuple[int, str, str]:
        """Run a node's set-up command; return its exit code, stdout and stderr.

        Back ends with containers run it there. By default, it runs on the runner's machine.
        """
        return run_tool(argv, within_s=within_s, folder=self.folder, env=self.env, meanwhile=meanwhile)

    def replace(self, node: str, *, image: str | None, wipe: bool) -> Replacement:
        """Prepare a node's next start: its first, one with another image, or one without its data.

        ``image`` is None for the initial image. Return as soon as the old container can never run again; the
        agent then starts the node, or awaits its supervisor. Each call has its own thread.
        """
        raise NotImplementedError


def backend_class(kind: str) -> type[Backend]:
    """Import the back end that a key of ``deploy`` selects."""
    module, _, name = BACKENDS[kind].backend_class.partition(":")
    cls: type[Backend] = getattr(importlib.import_module(module), name)
    return cls


def backend_of(network: Network, *, name: str, folder: str) -> Backend:
    """Construct the back end of a network that has ``deploy``."""
    assert network.deploy is not None
    return backend_class(network.deploy.kind)(with_name(network, name), name=name, folder=Path(folder))


def predict_nodes(network: Network, *, folder: str) -> Mapping[str, tuple[NodeInfo, ...]]:
    """Return each group's nodes, without deploying anything. Raises NetworkError, Missing.

    A group that lists its nodes by name gets those; the back end predicts the nodes of the other groups.
    """
    listed_nodes = {
        group.name: tuple(NodeInfo(name, group.name, index=0) for name in group.members)
        for group in network.groups
        if group.members
    }
    unlisted_network = replace(network, groups=tuple(group for group in network.groups if not group.members))
    return {**listed_nodes, **backend_of(unlisted_network, name=PLACEHOLDER, folder=folder).survey()}
