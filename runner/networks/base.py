"""The driver contract: provide a network's nodes and connect to the agents on their hosts.

A driver neither injects faults nor observes nodes. The agents do both, so faults and measurements behave the
same with every driver. A new driver implements four stages and is registered in ``drivers``.

**Find.** ``nodes`` comes from the description alone, without I/O: names, groups, zones and stakes, in a fixed
order. The plan is built from this list. ``open`` fills in the addresses, and the list then stays unchanged.
The agent tracks a node that moves later, and ``Fleet.move`` hands a node over to another host. If the
description has only selectors, the driver class provides ``survey`` (see ``discovery``). It runs first, and
its result becomes part of the description.

**Open.** Start an agent on each host, add it to a ``Fleet`` (``link``), assign nodes to hosts (``place``),
and have the agents create or locate the nodes (``create``, ``attach``). With several hosts, also call
``introduce``. An existing network must not be modified yet: if the agents lack a capability that the plan
needs, the run is rejected after this stage and only ``close`` is called. Raise ``Held``, naming the owner, if
another run has locked the network, and ``Missing`` if a node does not exist.

**Start.** Start the nodes and wait until each is ready. A driver for existing networks starts nothing.

**Close.** Heal, and remove exactly the resources that ``open`` and ``start`` created: send ``bye`` to the
agents, then check for leftovers and report them. Externally started processes keep running.

**Runner crash or lost connection.** With an ``AgentLink`` over pipes to a child process, EOF terminates the
agent and everything it started. With a ``ReconnectingLink``, the agent is a daemon: the link reconnects, and
faults stay active until the lease expires, when the agent heals them. ``lease_s`` is the driver's default
lease: short if EOF signals a crash, longer if the connection crosses a network.

**Keeping nodes down.** ``kill … for`` requires nodes that can be restarted. ``Group.stay_down`` lists those
that cannot, and a plan that needs to restart them is rejected.

**Prerequisites.** ``seatrial doctor`` calls two optional methods of the driver class (see ``drivers``):
``installed`` checks this machine, and ``examine`` checks the environment that hosts the nodes.

**Programs.** Once the nodes exist, the ``programs`` event identifies their executables or images (see
``fingerprints``).

**Accessors.** ``data_of`` returns the directory that a node's disk faults target, or None. ``log_of`` returns
its log file, or None. ``agent_pid`` is a local process whose exit terminates the agent, or 0. ``genesis_at``
is the start of protocol time on the runner's monotonic clock, or None if unknown.

The suite in ``tests/conformance`` enforces this contract. ``docs/contributing/README.md`` has an example of
each part.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, Protocol, Self

from faults.fault import NodeInfo
from runner.networks.description import Group, Network
from runner.records.events.run import EndCause

if TYPE_CHECKING:
    from runner.networks.agents.fleet import Fleet
    from runner.networks.agents.link import OnEvent

Report = Callable[[str], None]
"""A callback that receives one human-readable progress line."""

Meanwhile = Callable[[], None]


def nothing() -> None:
    """Do nothing; this is the default ``meanwhile`` callback."""


IN_PARALLEL = "SEATRIAL_IN_PARALLEL"
"""The environment variable with which a campaign tells a trial that others may run beside it."""


class NetworkError(Exception):
    """The network could not be created, started or reached.

    The message names the node, the cause and where to investigate.
    """

    cause: EndCause = ""
    """Why the network did not start, if that is a node's own failure or a missing permission."""

    def caused_by(self, cause: EndCause) -> Self:
        """Set the cause, and return the error."""
        self.cause = cause
        return self


class Missing(NetworkError):
    """A described node does not exist: the description is wrong, and nothing was modified.

    ``group`` and ``key`` locate the error in the description, if known.
    """

    def __init__(self, message: str, *, group: str = "", key: str = "find") -> None:
        super().__init__(message)
        self.group, self.key = group, key


class Held(NetworkError):
    """Another run has locked the network; the message gives that run, its owner and the lock time."""


class Driver(Protocol):
    """The interface to an environment that hosts nodes."""

    lease_s: ClassVar[float]
    """The default lease: how long faults stay active after the runner stops renewing it."""

    network: Network

    nodes: Sequence[NodeInfo]
    """Every node, in the network's order. Addresses are filled in by ``open``."""

    link: Fleet
    """The agents on the nodes' hosts; set by ``open``."""

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Start the agents and create or locate the nodes, without modifying an existing network.

        ``folder`` is the run directory, which holds data directories and logs. ``run`` identifies the run to
        the agents. ``on_event`` is called from the links' reader threads. Raises NetworkError; ``close`` is
        called even then.
        """

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Start any nodes that the driver manages, and wait until all are ready.

        ``meanwhile`` is called repeatedly while waiting and can raise to abort. Raises NetworkError.
        """

    def set_up_again(self, name: str) -> None:
        """Run the ``after: start`` set-up steps for a node that was wiped or started late.

        Called from a worker thread. Raises NetworkError, LinkError.
        """

    def close(self) -> list[str]:
        """Heal, remove everything that ``open`` and ``start`` created, and describe any leftovers.

        This method is idempotent and never raises.
        """

    def log_of(self, name: str) -> Path | None:
        """Return a node's log file, or None if it has none."""

    @property
    def agent_pid(self) -> int:
        """The PID of a local process whose exit terminates the agent, or 0."""

    @property
    def genesis_at(self) -> float | None:
        """The start of protocol time on the runner's monotonic clock, or None if unknown."""


def describe_nodes(network: Network) -> tuple[NodeInfo, ...]:
    """Return the nodes of a network description in order, without addresses."""
    nodes: list[NodeInfo] = []
    partners = _partners(network)
    for group in network.groups:
        for position, name in enumerate(group.members):
            stake = group.stakes[position] if group.stakes and not group.helper else 1.0
            node = NodeInfo(
                name=name,
                group=group.name,
                index=len(nodes) + 1,
                zone=group.zones[position] if group.zones else "",
                host=group.hosts[position] if group.hosts else "",
                stake=0.0 if group.helper else stake,  # helpers are not part of the quorum
                labels=group.labels[position] if group.labels else {},
                comes_back=name not in group.stay_down,
                helper=group.helper,
                participant=group.participants[position] if group.participants else "",
                consensus=group.consensus,
                partners=partners[group.participants[position]] if group.participants else {},
            )
            nodes.append(node)
    return tuple(nodes)


def _partners(network: Network) -> dict[str, dict[str, str]]:
    """Return participant → group → node, for the groups in which the participant has exactly one node."""
    partners: dict[str, dict[str, str]] = {}
    for group in network.groups:
        node_counts = Counter(group.participants)
        for participant, name in zip(group.participants, group.members, strict=False):
            node_by_group = partners.setdefault(participant, {})
            if node_counts[participant] == 1:
                node_by_group[group.name] = name
    return partners


def group_of(network: Network, name: str) -> Group:
    """Return the group that contains a node."""
    return next(group for group in network.groups if name in group.members)
