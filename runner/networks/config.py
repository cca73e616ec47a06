"""Base classes for driver-specific scenario syntax: ``network`` keys and discovered groups.

Each driver subclasses these, and ``drivers`` registers its ``DriverKeys`` class. This module imports no
driver, to keep scenario parsing fast.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Annotated, Any, ClassVar, NamedTuple

from pydantic import Field, ValidationError, WrapValidator, model_validator

from faults.conditions.condition import OnLinks
from faults.fields import NAME, Values, format_value, problem
from faults.upgrade import VersionName
from runner.networks.description import Argument, Network, PortField, Ready, StopSettings

Text = Annotated[Argument, Field(min_length=1)]
NameField = Annotated[str, Field(pattern=f"^{NAME}$")]


class Agent(Values):
    """Settings for deploying the agent to the hosts of containers and pods."""

    image: Text | None = None
    """Any image with python3. Default: ``python:3.15-slim`` on Kubernetes; no container on Docker."""
    namespace: Text | None = None
    """Kubernetes namespace for the agent pods. Default: ``seatrial``."""


class MetadataSource(Values):
    """The source of a discovered node's zone or stake: ``{label: NAME}`` or ``{annotation: NAME}``."""

    label: Text | None = None
    """Name of the label that holds the value."""
    annotation: Text | None = None
    """Name of the annotation that holds the value; pods only."""

    @model_validator(mode="before")
    @classmethod
    def _is_found(cls, value: Any) -> Any:
        """Reject a value that is not a mapping, with a hint at the ``{label: NAME}`` syntax."""
        if not isinstance(value, dict):
            raise problem(
                "mark",
                "expected the label to read the value from, got {v}: write {label: NAME}",
                v=format_value(value),
            )
        return value


def _read_stake(value: Any, read: Callable[[Any], Any]) -> Any:
    if isinstance(value, dict) and not any(str(key)[:1].isdigit() for key in value):
        return MetadataSource.model_validate(value)
    try:
        return read(value)
    except ValidationError:
        forms = "a number, a list of numbers, {40: 1, 10: 3} or {label: NAME}"
        raise problem(
            "stake", "{v} is not a valid stake: write {forms}", v=format_value(value), forms=forms
        ) from None


class DiscoveredNode(Values):
    """A discovered node. A run stores these in its scenario, so that discovery need not be repeated."""

    name: Text
    """Name of the node."""
    zone: str = ""
    """Zone of the node; empty if it has none."""
    stake: Annotated[float, Field(ge=0)] = 1.0
    """Voting weight of the node in quorum calculations."""
    host: str = ""
    """Host on which the node runs."""
    labels: dict[str, str] = Field(default_factory=dict)
    """Labels of the container or pod."""
    comes_back: bool = True
    """Whether the node can be restarted after it is killed."""


class ImageVersion(Values):
    """Another image for a deployed group, for the 'upgrade' fault."""

    image: Text
    """Image that replaces the image of the node's container."""


class GroupProblem(NamedTuple):
    """A validation error in a group: the message and the path of the offending key."""

    text: str
    way: tuple[str, ...]


class DiscoveredGroup(Values):
    """The base of groups whose nodes the driver discovers."""

    one: ClassVar[str]
    """The noun for a node in messages, such as "container" or "pod"."""
    example: ClassVar[str]
    """An example of ``find`` for error messages."""
    starred: ClassVar[str]
    """The key in ``find`` whose text may end in a ``*``."""
    refused: ClassVar[Mapping[str, str]] = {}
    """Group keys that this driver rejects → the reason."""

    group: NameField | None = None
    """Name of the group, for use as a target. Default: ``nodes``."""
    helper: bool = False
    """Marks a supporting service, such as a proxy or database. Helpers are not in the graph, the quorum or
    ``nodes``, and ``network.observe`` does not apply to them. Select them by node or group name.
    """
    byzantine: bool = False
    """Whether the nodes are Byzantine from the start: they owe no check, their reports are no evidence, and
    their stake counts against the quorum and ``f``.
    """
    find: Any
    """Selector for the group's nodes."""
    zone: MetadataSource | None = None
    """Label or pod annotation that holds each node's zone. With ``deploy``, the labels of hosts cannot supply
    ``zone`` or ``stake``."""
    stake: (
        Annotated[float | list[float] | MetadataSource | dict[str, int], WrapValidator(_read_stake)] | None
    ) = None
    """Voting weight: one value, a list assigned round-robin in the natural order of the names, node counts
    per value (``{40: 1, 10: 3}``), or the label or pod annotation that holds it (``{label: NAME}``). ``0`` is
    for a node that does not vote. Default: ``1``.
    """
    ports: dict[Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]*$")], PortField] | None = None
    """Listening ports of the nodes, by name: ``{p2p: 7000}``."""
    ready: Ready | None = None
    """Readiness check, which decides when a node has started."""
    stop: StopSettings | None = None
    """Signal, timeout and clean exit codes of a graceful stop: ``{timeout: 2m, clean_codes: [0]}``."""
    names: Annotated[list[Text], Field(min_length=1)] | None = None
    """Names of the nodes that ``deploy`` creates. Required only if its files do not show them: with ``up``,
    or if an operator or a DaemonSet creates the pods."""
    waits: bool = False
    """Whether the nodes stay stopped until a ``start`` or ``churn`` step. Requires ``deploy``. With Compose,
    a node's sidecars wait with it, and no other service may depend on it. In a StatefulSet, use the last
    ordinals or ``podManagementPolicy: Parallel``."""
    version: VersionName | None = None
    """Name of the initial version, such as ``1.4.2``. Requires ``deploy``."""
    versions: dict[VersionName, ImageVersion] | None = None
    """Other images for the ``upgrade`` fault: ``{v2: {image: "node:2"}}``. Requires ``deploy``."""
    found: list[DiscoveredNode] | None = None
    """Result of discovery. Seatrial writes it into the scenario that it stores with a run."""

    def wrong(self, network: Mapping[str, Any]) -> Iterator[GroupProblem]:
        """Yield conflicts within the group or between the group and the ``network`` settings."""
        yield from ()

    def ways(self) -> list[str]:
        """Return the keys of ``find`` that are set."""
        return [key for key in type(self.find).model_fields if getattr(self.find, key) is not None]


class DriverKeys(Values):
    """A driver's keys in ``network`` and its static properties, available without importing the driver.

    Fields must be optional; list required keys in ``required_keys``. The docstrings of a subclass and of
    its fields become the driver's user documentation. A plug-in's own class variables and class methods must
    begin with an underscore.
    """

    required_keys: ClassVar[Mapping[str, str]] = {}
    """Required key → its description."""
    alternative_keys: ClassVar[Mapping[str, tuple[str, ...]]] = {}
    """Required key → alternative keys, any of which can replace it."""
    groups: ClassVar[type[DiscoveredGroup] | None] = None
    """The group model of a driver with discovery; None selects ``runner.scenario.networks.groups``."""
    starts_nodes: ClassVar[bool] = False
    """Whether the driver starts nodes instead of attaching to existing ones."""
    is_local: ClassVar[bool] = False
    """Whether its nodes are on this machine."""
    where: ClassVar[str] = "on this machine"
    """A phrase for messages that describes where trials run."""
    stays_down: ClassVar[str] = (
        "{who} could not be started again, because the group has no start command: set 'run' in the "
        "group, or use the 'restart' fault if a supervisor restarts the processes"
    )
    """The error message, with a remedy, for a fault that would leave nodes permanently down."""
    allows_external_restart: ClassVar[bool] = True
    """Whether a supervisor may complete the ``restart`` of a node that the driver cannot start."""

    @classmethod
    def unsupported_conditions(cls, network: Network, condition: OnLinks) -> Iterable[str]:
        """Describe the parts of a link condition that the driver cannot apply, without I/O.

        This is for drivers that delegate link faults to another tool. Seatrial's agents report their
        capabilities in ``hello``.
        """
        return ()


class LocalSettings(DriverKeys):
    """``driver: local`` starts the nodes on this machine, each in its own network namespace."""

    starts_nodes = True
    is_local = True

    needs: dict[str, Text] | None = None
    """Required programs, each with an installation hint: ``{etcd: sudo apt-get install etcd-server}``."""


class AttachSettings(DriverKeys):
    """``driver: attach`` attaches to existing processes on this machine (see 'nodes')."""

    is_local = True
