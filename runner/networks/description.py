"""The network description: node groups, commands, set-up steps and observer queries.

These plain values are parsed from scenario files and consumed by drivers. ``Values`` subclasses match the
file syntax directly; ``runner.scenario`` defines the syntax for the other classes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal

from pydantic import Field, field_validator, model_validator

from faults.fields import Duration, DurationField, NamesField, SetField, Targets, Values, problem
from faults.request import Request
from faults.traffic_shaping import SHAPE_KEYS, Shape, check_shape
from runner.networks.deploy.config import Deploy
from runner.networks.protocol import Protocol, Waiver
from runner.networks.secret_fields import SecretArgument
from runner.networks.tls import TlsField, TlsFields
from runner.networks.topology import Topology
from runner.urls import split_url

SYSTEM_NAMESPACE_PREFIX = "kube-"
"""The prefix of Kubernetes system namespaces, which faults never target."""


Argument = Annotated[str, Field(json_schema_extra={"type": ["string", "number", "boolean"]})]
"""A command argument, exactly as written in the file."""
PortField = Annotated[int, Field(ge=1, le=65535)]
FactName = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]*$")]
NAME_END = "${}"
"""Ends a variable's name, and expands to nothing. The loader rewrites ``${index}p`` as ``$index${}p``."""
PORT_VARIABLE = r"\$port_[a-z0-9_]+(?:\$\{\})?"


class Ready(Values):
    """A readiness check, which decides when a node has started. Set one of ``port``, ``http`` and ``log``."""

    port: PortField | None = None
    """TCP port on which a ready node listens."""
    http: Argument | None = None
    """URL that returns status 200 to 399 once the node is ready: ``http://$address:8080/health``.

    The port can be ``$port_NAME``.
    """
    log: Annotated[Argument, Field(min_length=1)] | None = None
    """Text that appears in the node's log once it is ready."""
    within: DurationField = Duration(60)
    """Start-up timeout. Before the first fault, the run ends if a node of the group is not ready by then.

    After a late start or a restart, the run continues and the node violates ``up``. A value that you set
    also extends the node's start-up grace beyond 10 s.
    """
    tls: TlsField = None
    """CA and client certificate for an ``https://`` URL."""

    @field_validator("http")
    @classmethod
    def _valid_url(cls, url: str | None) -> str | None:
        split_url(re.sub(PORT_VARIABLE, "65535", url or ""))
        return url

    @model_validator(mode="after")
    def _tls_needs_https(self) -> Ready:
        if self.tls is not None and not (self.http or "").lower().startswith("https://"):
            raise ValueError("'tls' needs an HTTPS URL: write http: https://$address:8443/health")
        return self


class StopSettings(Values):
    """How a node stops gracefully: in an ``upgrade``, or a fault with ``signal: term`` or ``int``.

    A fatal signal or a panic during the stop is a crash, and violates ``no_crash``.
    """

    signal: Literal["term", "int", "quit", "hup", "usr1", "usr2"] | None = None
    """Signal that an ``upgrade``, ``signal: term`` and the final stop send. Default: ``term``, or the stop
    signal of the container or systemd unit. If it is set, Seatrial sends it in the platform's place, and a
    unit's ``ExecStop`` does not run.
    """
    timeout: DurationField | None = None
    """Time from the start of the stop until SIGKILL. Such a forced stop makes the run inconclusive.
    Default: the container's ``stop_grace_period``, the pod's ``terminationGracePeriodSeconds`` (at least 2 s)
    or the unit's ``TimeoutStopSec``; otherwise ``10s``. A unit's timeout can only be shortened.
    """
    clean_codes: Annotated[list[Annotated[int, Field(ge=0, le=255)]], Field(min_length=1)] | None = None
    """Exit codes of a clean stop; any other is a crash. Death by signal n is 128 + n, so 143 for SIGTERM. No
    setting of a unit excuses a panic or a fatal signal. Default: 0, the code of the stop signal, a systemd
    unit's ``SuccessExitStatus`` and the previous version's codes. Format 1 accepts other codes too, with a
    caveat, unless they show a fatal signal or a panic.
    """

    @field_validator("timeout")
    @classmethod
    def _is_in_seconds(cls, timeout: Duration | None) -> Duration | None:
        if timeout is not None and (timeout.is_protocol or timeout.seconds() <= 0):
            raise ValueError(f"the stop timeout must be a positive time such as 30s, not {timeout}")
        return timeout


class Version(Values):
    """Another version of a group's program, for the 'upgrade' fault. Omitted fields come from the group.

    With ``use: devnet``, ``v2: {}`` is the built-in network under another version name.
    """

    # With ``tuple`` as the factory, pydantic would spend 10 ms on parsing its signature.
    run: Annotated[tuple[SecretArgument, ...], Field(min_length=1, default_factory=lambda: ())]
    """Command of this version, with the same variables as the group's ``run``."""
    env: dict[str, SecretArgument] = Field(default_factory=dict)
    """Environment variables to add to the group's ``env``."""
    bugs: NamesField | None = None
    """Bugs to enable in this version of the built-in network (``use: devnet``)."""
    config_only: bool = False
    """Whether only the configuration differs, as when a fork is scheduled. Otherwise, a node whose fact
    ``version`` stays the same disproves the upgrade."""


class NodeList(Targets):
    """A comma-separated list for use in commands, with one item per selected node.

    ``lists: {peers: {of: nodes, each: $address:7000}}`` defines the variable ``$peers``. The fields ``of``,
    ``but``, ``zone`` and ``participant`` may use the variables of the node that receives the list:
    ``but: $name`` leaves out the node itself.
    """

    each: Annotated[Argument, Field(min_length=1)]
    """Template of one item. Its variables refer to the listed node."""


@dataclass(frozen=True)
class Observe:
    """One query that nodes are polled with. A preset in a scenario expands to several queries.

    The source is one of: ``use``, an observer implemented in code (``devnet``); ``rpc``, a JSON-RPC method
    with ``params``; ``prometheus``, a metrics path; ``command``, an argument list; ``log``, a pattern whose
    groups are facts; or ``http``, a path (also allowed with ``rpc``), with at most one POST body in ``sent``.
    Without a source, the facts are derived from those of other queries. ``facts`` locates each fact in the
    response. Requests go to the first of ``ports``.

    Values in ``headers``, ``login`` (user:password), ``token`` and a command's ``env`` may be secret
    references: ``{"env": NAME}`` or ``{"file": PATH}``.
    """

    use: str | None = None
    http: str | None = None
    sent: tuple[Any, ...] = ()
    rpc: str | None = None
    params: Any = ()
    prometheus: str | None = None
    command: tuple[str, ...] = ()
    log: str | None = None
    ports: Mapping[str, int] = field(default_factory=dict)
    facts: Mapping[str, Any] = field(default_factory=dict)
    every: Duration | None = None
    at_address: bool = False
    """Whether to query the node's address instead of its loopback interface."""
    headers: Mapping[str, Any] = field(default_factory=dict)
    login: Mapping[str, str] | None = None
    token: Mapping[str, str] | None = None
    env: Mapping[str, Any] = field(default_factory=dict)
    timeout: Duration | None = None
    tls: TlsFields | None = None
    grpc: str | None = None
    """A gRPC method as the source, with its request in ``params``."""
    descriptors: str | None = None
    messages: int | None = None
    random: tuple[str, ...] = ()
    """The facts that rise at random intervals."""
    layer: str = field(default="", kw_only=True)
    """The layer within which the facts are compared; empty if none is declared."""
    units: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """Fact → the unit that it counts, such as ``slot``."""
    preset: str = field(default="", kw_only=True, compare=False)
    """The preset that the query is from, if any."""
    accept: frozenset[int] = field(default=frozenset(), kw_only=True)
    """The HTTP statuses that count as a response, besides 2xx."""
    thousands: tuple[str, ...] = field(default=(), kw_only=True)
    """The facts that are numbers with thousands separators."""
    persistent: bool = field(default=False, kw_only=True)
    """Whether ``command`` keeps running, and reads ``params`` as a line for each poll."""
    protocol: Protocol | None = field(default=None, kw_only=True, compare=False, repr=False)
    """What the query's preset declares about the protocol."""
    calls: tuple[Call, ...] = field(default=(), kw_only=True, compare=False, repr=False)
    """The read calls of the query's preset. Only its first query has them."""
    dropped: tuple[str, ...] = field(default=(), kw_only=True, compare=False, repr=False)
    """The facts that ``without`` removed from the query's preset. Only its first query has them."""

    @property
    def is_derived(self) -> bool:
        """Whether the facts are derived from other facts, without a request."""
        return not any((self.use, self.http, self.rpc, self.grpc, self.prometheus, self.command, self.log))


@dataclass(frozen=True)
class Call:
    """A read request whose responses are compared between two versions. ``CallFields`` has the details."""

    name: str
    request: Observe
    about: Literal["final", "state", "node", "missing"] = "node"
    take: Mapping[str, str] = field(default_factory=dict)
    ignore: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    options: Mapping[str, str] = field(default_factory=dict)
    """Further fields of the agent's query: ``subscribe``, ``method`` and ``body``."""


DEVNET_PORTS = {"p2p": 7000, "status": 7001}


@dataclass(frozen=True)
class Group:
    """A group of nodes, with the scenario's settings expanded per member.

    ``name`` is ``nodes`` unless the scenario names the group. ``members`` lists the node names in order.
    """

    name: str
    members: tuple[str, ...]
    use: str | None = None
    run: tuple[str, ...] = ()
    bugs: tuple[str, ...] = ()
    bugs_path: str | None = None
    env: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict)
    lists: Mapping[str, NodeList] = field(default_factory=dict)
    ports: Mapping[str, int] = field(default_factory=dict)
    ready: Ready | None = None
    restarts: Literal["never", "always"] = "never"
    stakes: tuple[float, ...] = ()
    """The stake of each member."""
    zones: tuple[str, ...] = ()
    """The zone of each member, or an empty string."""
    version: str | None = None
    """The version name of the group's initial program."""
    versions: Mapping[str, Version] = field(default_factory=dict)
    images: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """Version name → its image, for the ``versions`` of deployed containers and pods."""
    snapshot: str | None = field(default=None, kw_only=True)
    """The folder of existing data from which a local node starts, with its variables."""
    helper: bool = field(default=False, kw_only=True)
    byzantine: bool = field(default=False, kw_only=True)
    stop: StopSettings | None = field(default=None, kw_only=True)
    participants: tuple[str, ...] = field(default=(), kw_only=True)
    """The participant of each member; empty unless the group is a layer of ``network.participants``."""
    consensus: bool = field(default=False, kw_only=True)
    """Whether the group is the layer that carries the votes."""
    waits: bool = False
    options: Mapping[str, Any] = field(default_factory=dict)
    """Settings of the built-in network (``use: devnet``), such as its layer time."""
    find: Mapping[str, Any] = field(default_factory=dict)
    """The selector for existing nodes, as written in the scenario.

    For ``attach``, it is one lookup method (``pidfile``, ``netns`` …) and its value. For drivers with
    discovery, it selects the members (``service``, ``labels``, ``statefulset`` …).
    """
    zone_from: Mapping[str, str] = field(default_factory=dict)
    """The source of a discovered node's zone, ``{"label": NAME}``; empty if there are no zones."""
    stake_from: Mapping[str, str] = field(default_factory=dict)
    """The source of a discovered node's stake: ``label`` or ``annotation``."""
    labels: tuple[Mapping[str, str], ...] = ()
    """The discovered labels of each member."""
    hosts: tuple[str, ...] = ()
    """The host of each member."""
    stay_down: frozenset[str] = frozenset()
    """Members that cannot be restarted once they are down."""
    addresses: tuple[str, ...] = ()
    data: str | None = None
    log: str | None = None
    observe: tuple[Observe, ...] | None = None
    """The queries for these nodes; None uses the network's queries."""

    @property
    def known_ports(self) -> Mapping[str, int]:
        """The group's ports by name, including those of the built-in network."""
        return {**(DEVNET_PORTS if self.use == "devnet" else {}), **self.ports}

    def stop_s(self) -> float | None:
        """Return the group's own stop timeout."""
        return self.stop.timeout.seconds() if self.stop and self.stop.timeout else None

    @property
    def stop_signal(self) -> str | None:
        """The group's own stop signal."""
        return self.stop.signal if self.stop else None


class Setup(Targets):
    """A set-up step: a command (``run``) or a copy (``copy`` and ``to``), by default before the nodes start.

    A step with targets runs once per target, in that node's network namespace. A step without targets runs
    once, in a namespace that can reach all nodes. A failed step ends the run.
    """

    run: tuple[SecretArgument, ...] | None = None
    """Command to run, as a list of arguments. An argument may be ``{env: NAME}`` or ``{file: PATH}``."""
    save: FactName | None = None
    """Variable that stores the output: ``save: id`` defines ``$id``, and ``$n1.id`` for other nodes."""
    copy_: Argument | None = Field(default=None, alias="copy")
    """File or directory to copy, relative to the scenario file."""
    to: Argument | None = None
    """Destination of ``copy``, such as ``$data``."""
    after: Literal["start"] | None = None
    """``start`` runs the step once all nodes are ready, before the steady state is checked."""
    within: DurationField | None = None
    """How long to retry a failing command. By default, the command gets one attempt of 120 s."""


class Links(Shape):
    """Baseline link conditions, which apply even without faults. Items for the same link add up.

    ``{between: [{zone: eu}, {zone: us}], delay: 40ms, jitter: 4ms, loss: 0.1%}`` takes the fields of the
    'link' fault; values are one-way. ``{use: world}`` takes delays from a built-in table of cloud regions.
    Every node's zone must then be one of those regions (``zones: [eu-west-1, us-east-1]``).
    """

    use: str | None = None
    """Region set that provides the delays between zones: 'world' or 'europe'."""
    between: tuple[SetField, SetField] | None = None
    """Two sets of nodes. The conditions apply to the links between them, in both directions."""

    @model_validator(mode="after")
    def _one_form(self) -> Links:
        """Require either ``use`` alone, or ``between`` with valid link conditions."""
        shape_keys = [key for key in SHAPE_KEYS if getattr(self, key) is not None]
        if self.use is not None:
            if self.between is not None or shape_keys:
                key = shape_keys[0] if shape_keys else "between"
                raise problem(
                    key,
                    "'{key}' cannot be combined with 'use', which sets its own delays: move "
                    "it to a separate item",
                    key=key,
                )
        elif self.between is None:
            raise ValueError("an item of 'links' needs 'between: [X, Y]' or 'use' (a region set)")
        else:
            check_shape(self)
        return self


class UdpPeering(Values):
    """Declares that the nodes peer over UDP or QUIC, so that this traffic forms edges of the peer graph.

    Without this key, UDP is ignored once nodes have had TCP connections for 2 s. UDP traffic on several
    ports, or on a port that also listens on TCP, may be discovery, and makes the graph unknown.

    An edge ends at once if one of its nodes stops or restarts, and then needs new traffic. Recovery times
    include the 0.75 s that an edge takes to begin. On a quiet connection, an edge can appear up to two
    keep-alive intervals late.
    """

    ports: list[PortField | str] | None = None
    """Names or numbers of the peering ports. Use it to exclude discovery traffic. A packet counts if its
    source or destination port matches. Default: all ports. An empty list turns UDP counting off.
    """
    idle: DurationField | None = None
    """Time without traffic in one direction after which an edge ends; set it above the keep-alive interval.
    If it is unset, an edge that falls silent for 3 s without a fault makes the graph unknown, until its
    traffic resumes or 30 s have passed.
    """


@dataclass(frozen=True)
class Network:
    """A network's driver, nodes and settings.

    A quorum requires strictly more than the fraction ``quorum`` (0..1). ``units`` values are in seconds.
    """

    driver: str
    groups: tuple[Group, ...]
    setup: tuple[Setup, ...] = ()
    observe: tuple[Observe, ...] = ()
    units: Mapping[str, float] = field(default_factory=dict)
    quorum: float = 2 / 3
    links: tuple[Links, ...] = ()
    place: Mapping[str, Any] = field(default_factory=dict)
    """Driver settings as written (``project``, ``context``, ``namespace``, ``agent`` …)."""
    surveyed: bool = True
    """Whether the members are known. If false, groups are empty until ``drivers.survey`` has run."""
    disks: Mapping[str, bool] = field(default_factory=dict)
    """Node targeted by a disk fault → whether a fault slows its I/O; set by the engine.

    A driver that creates data directories gives each of these nodes a dedicated file system.
    """
    intercepted: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The nodes that a crash point or an fsync fault may target; set by the engine."""
    lasts_s: float | None = None
    """The time from the steady state to the end of the last fault, or None if unknown.

    Set by the engine, for resources that must expire on their own if the runner dies.
    """
    genesis: str | None = None
    """The start of protocol time: a timestamp, a fact's name, a saved ``$variable`` or ``start``."""
    udp: UdpPeering | None = None
    """None: UDP traffic forms edges only if the nodes do not peer over TCP."""
    topology: Topology | None = field(default=None, kw_only=True)
    file: str = field(default="", kw_only=True, compare=False, repr=False)
    """The absolute path of the file that defines the network."""
    seed: int = field(default=0, kw_only=True)
    """The run's seed, which determines a random topology; set by the engine."""
    upgrades_in_place: bool = field(default=False, kw_only=True)
    """Whether an upgrade on Kubernetes changes the image of a node's pod, instead of replacing the pod."""
    checks_stop_codes: bool = field(default=True, kw_only=True)
    """Whether an unusual exit code in a graceful stop is a crash even without ``stop.clean_codes``."""
    deploy: Deploy | None = field(default=None, kw_only=True)
    """How each trial deploys the network; None if it exists already or the driver starts it."""
    disposable: bool = field(default=False, kw_only=True)
    """Whether the file allows a run to erase the data of an existing network, and to stop all its nodes."""
    operations: Mapping[str, Request] = field(default_factory=dict, kw_only=True)
    """The maintenance and membership operations by name."""
    calls: tuple[Call, ...] = field(default=(), kw_only=True)
    """The read calls of the network file, without those of presets."""
    has_quorum: bool = field(default=False, kw_only=True)
    """Whether ``quorum`` is declared by the network or a preset, rather than assumed."""
    recovery: Duration | None = field(default=None, kw_only=True)
    waive: tuple[Waiver, ...] = field(default=(), kw_only=True)
    standard_units: tuple[str, ...] = field(default=(), kw_only=True)
    """The units whose length comes from the standard checks."""

    @property
    def replaces_nodes(self) -> bool:
        """Whether wipes, upgrades and late starts work by replacing a deployed container or pod."""
        return self.deploy is not None and self.deploy.backend.replaces_nodes
