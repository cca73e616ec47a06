"""The base of drivers for existing networks, which attach to nodes and leave them running.

Each host runs a daemon agent with a state directory (see ``state_directories``), reached through a link that
may disconnect. A subclass provides the transport to each host (``_ways``), each node's host (``_host_of``),
and the selector by which the agent locates the node (``_find``).
"""

from __future__ import annotations

import abc
import getpass
import os
import secrets
import socket
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, ClassVar

from faults.agent.host.state_folder import owner_label
from faults.agent.undo import start_ticks
from faults.fault import NodeInfo
from runner.networks import command_variables, fingerprints, node_secrets
from runner.networks.agents import state_directories
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.host_requests import MAX_CONCURRENT_REQUESTS
from runner.networks.agents.link import Link, LinkError, OnEvent
from runner.networks.agents.reconnecting_link import Pipe, ReconnectingLink
from runner.networks.agents.transports import AgentWay
from runner.networks.base import (
    Held,
    Meanwhile,
    Missing,
    NetworkError,
    Report,
    describe_nodes,
    group_of,
    nothing,
)
from runner.networks.description import Network
from runner.networks.readiness import wait_ready

END_WITHIN_S, AGAIN_S = 10.0, 0.1
HEALED_WITHIN_S = 5.0
"""The time allowed for an agent to heal after its lease expires."""


class FoundDriver(abc.ABC):
    """A driver for existing nodes; see ``Driver`` for the contract."""

    lease_s: ClassVar[float] = 45.0

    def __init__(self, network: Network, *, folder: str) -> None:
        self.network = network
        self.nodes: Sequence[NodeInfo] = describe_nodes(network)
        self.link: Fleet
        self.later_programs: Sequence[fingerprints.NodeProgram] = ()
        """The images of upgrades and of helper containers, reported together with the running programs."""
        self._base = Path(folder)
        self._complaints: Path
        """The file that collects the stderr of agents and stdio proxies."""
        self._run = ""
        self._directory = Path()
        """The run directory, which is ``$run``."""
        self._lease_s = 0.0
        self._owner = ""
        """This runner's identity, shown to other runs that find the network locked."""
        self._logs: dict[str, Path] = {}
        """Node → the log path reported by its agent."""
        self._reached: dict[str, AgentWay] = {}
        """Host → transport, for the hosts that may need cleanup."""

    # -- subclass hooks

    @abc.abstractmethod
    def _ways(self) -> Mapping[str, AgentWay]:
        """Prepare and return a transport for each host that has nodes.

        Raises NetworkError, OSError.
        """

    def _fleet(self, on_event: OnEvent) -> Fleet:
        """Create the connection manager for all hosts' agents, with none connected yet."""
        return Fleet(on_event)

    @abc.abstractmethod
    def _host_of(self, node: NodeInfo) -> str:
        """Return a node's host: a key of ``_ways``, which is called first."""

    @abc.abstractmethod
    def _find(self, node: NodeInfo) -> Mapping[str, str]:
        """Return the ``{method: value}`` by which the agent locates a node. Raises UnknownVariable."""

    def _programs(self, reply: Mapping[str, Any]) -> Iterable[fingerprints.NodeProgram]:
        """Return the fingerprints of the nodes' programs or images; this default has none.

        ``reply`` maps each node to the location that its agent reported.
        """
        return ()

    # -- the contract

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Connect to the agents and have them locate the nodes, without modifying the network."""
        (folder / "logs").mkdir(exist_ok=True)
        self._complaints = folder.resolve() / "logs" / "agent.log"  # the stderr of agents and stdio proxies
        self._complaints.touch()
        self._lease_s, self._directory = lease_s, folder.resolve()
        self._run = f"{run}.{secrets.token_hex(3)}"  # a unique ID, as run names may repeat
        self._owner = owner_label(_user(), os.getpid(), socket.gethostname(), str(folder.resolve()))

        def track_log_and_forward(event: Mapping[str, Any]) -> None:
            """Remember the log path in a node's location (``place``) event, and pass every event on."""
            if event["event"] == "place" and "log" in event:
                self._logs.pop(event["node"], None)
                if event["log"]:
                    self._logs[event["node"]] = Path(event["log"])
            on_event(event)

        self.link = self._fleet(track_log_and_forward)
        try:
            transports = self._ways()  # host → transport
            # Assign each node to its host, so that requests about it go to that host's agent.
            self.nodes = tuple(replace(node, host=self._host_of(node)) for node in self.nodes)
            self.link.place({node.name: node.host for node in self.nodes})
            node_descriptions = [self._described(node) for node in self.nodes]
            self._join_hosts(transports, lease_s)
        except (LinkError, OSError) as error:
            raise self._unreached(error) from None
        except command_variables.UnknownVariable as error:
            raise NetworkError(str(error)) from None
        locations = self._attach(node_descriptions)
        self._share_node_addresses(locations)
        self._emit_node_locations(locations, track_log_and_forward)
        fingerprints.emit_programs([*self._programs(locations), *self.later_programs], on_event)

    def _join_hosts(self, transports: Mapping[str, AgentWay], lease_s: float) -> None:
        """Connect to all hosts' agents in parallel. When all attempts have ended, raise the first error."""
        with ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="join") as pool:
            futures = [
                pool.submit(self._join, host, transport, lease_s) for host, transport in transports.items()
            ]
        for future in futures:
            future.result()

    def _share_node_addresses(self, locations: Mapping[str, Any]) -> None:
        """Store each node's address from its reported location, and send the addresses to the agents."""
        self.nodes = tuple(
            replace(node, address=_first_address(locations[node.name]["addresses"])) for node in self.nodes
        )
        ports = {node.name: group_of(self.network, node.name).ports for node in self.nodes}
        self.link.introduce({name: location["addresses"] for name, location in locations.items()}, ports)

    def _emit_node_locations(self, locations: Mapping[str, Any], on_event: OnEvent) -> None:
        """Report each running node's location with a ``place`` event."""
        for node in self.nodes:
            if group_of(self.network, node.name).waits:  # it stays stopped until a ``start`` step
                continue
            location = {"event": "place", "node": node.name, **locations[node.name]}
            on_event({**location, "why": "found", "at": time.monotonic(), "host": node.host})

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Report healed leftovers of earlier runs, and wait until the nodes are ready. None are started."""
        for text in state_directories.summarize_undone(self.link.undone):
            report(text)
        report(f"attached to {len(self.nodes)} node{'s' if len(self.nodes) > 1 else ''}")
        try:
            for group in self.network.groups:
                if not group.waits:  # a waiting group stays stopped until a ``start`` step
                    wait_ready(self, group, meanwhile, self._base)
        except LinkError as error:
            raise NetworkError(f"agent request failed: {error}") from None

    def set_up_again(self, name: str) -> None:
        """Do nothing, because existing networks have no set-up steps."""
        return

    def close(self) -> list[str]:
        """Heal, disconnect, and describe the faults that could not be undone.

        The agents heal in response to ``bye``. For an unreachable agent, its undo records are applied
        instead.
        """
        transports, self._reached = self._reached, {}
        if not transports:
            return []
        heal_deadline = time.monotonic() + self._lease_s + HEALED_WITHIN_S
        try:
            remaining = list(self._send_bye(heal_deadline)["left"])
            hosts_to_check = sorted(self.link.unhealed)
        except LinkError:
            remaining, hosts_to_check = [], list(transports)
        self.link.close()
        for host in hosts_to_check:
            remaining += transports[host].left(max(HEALED_WITHIN_S, heal_deadline - time.monotonic()))
        return remaining

    def _send_bye(self, deadline: float) -> Mapping[str, Any]:
        """Tell the agents to heal and exit (``bye``), and return their reply. Raises LinkError.

        While a connection is interrupted (``away``), retry until the deadline.
        """
        while True:
            try:
                reply: Mapping[str, Any] = self.link.request("bye", within_s=END_WITHIN_S)
                return reply
            except LinkError as error:
                if error.kind != "away" or time.monotonic() > deadline:
                    raise
            time.sleep(AGAIN_S)

    def log_of(self, name: str) -> Path | None:
        """Return the configured log file, or else the container log that the agent reported."""
        configured_path = group_of(self.network, name).log
        return self._logs.get(name) if configured_path is None else self._path(configured_path, name)

    def saved(self, name: str) -> Mapping[str, str]:
        """Return ``$run``. An existing network has no set-up steps that save other variables."""
        return {"run": str(self._directory)}

    def data_of(self, name: str) -> Path | None:
        """Return the configured data directory, if any."""
        configured_path = group_of(self.network, name).data
        return None if configured_path is None else self._path(configured_path, name)

    @property
    def agent_pid(self) -> int:
        """The PID of the first host's daemon. If the daemon exits, its watchdog undoes its faults."""
        return int(self.link.hello["pid"])

    @property
    def genesis_at(self) -> float | None:
        """Always None, because the genesis time of an existing network is unknown."""
        return None

    # -- node descriptions

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for the agent's ``attach`` request."""
        group = group_of(self.network, node.name)
        description: dict[str, Any] = {"name": node.name, "ports": dict(group.ports)}
        # A node that waits for a ``start`` step cannot be located yet.
        description |= {"absent": True} if group.waits else {"find": dict(self._find(node))}
        if self.network.replaces_nodes:  # wipes, upgrades and late starts replace its container or pod
            description |= {
                "replaceable": True,
                "version": group.version,
                "versions": {version: {} for version in group.versions},
            }
        stop = {"stop_s": group.stop_s(), "stop_signal": group.stop_signal}
        description |= {key: value for key, value in stop.items() if value is not None}
        if group.addresses:
            description["addresses"] = [self._put(address, node.name) for address in group.addresses]
        if group.run:
            substitute = partial(self._put, name=node.name)
            description["run"] = [node_secrets.expand(word, substitute, self._base) for word in group.run]
            description["env"] = {
                variable: node_secrets.expand(value, substitute, self._base)
                for variable, value in group.env.items()
            }
            description["cwd"] = str(self._base.resolve())
        for key, path in (("data", self.data_of(node.name)), ("log", self.log_of(node.name))):
            if path is not None:
                description[key] = str(path)
        return description

    def _path(self, text: str, name: str) -> Path:
        """Expand a node's variables in a path, and resolve it against the scenario's folder."""
        return (self._base / self._put(text, name)).resolve()

    def _put(self, text: str, name: str) -> str:
        """Expand the variables of the node ``name`` in ``text``. Raises UnknownVariable."""
        # The text may also refer to other nodes, so collect the variables of all nodes.
        all_nodes = {
            node.name: command_variables.node_variables(
                node,
                run=str(self._directory),
                data="",
                ports=group_of(self.network, node.name).ports,
                saved={},
            )
            for node in self.nodes
        }
        return command_variables.substitute(text, all_nodes[name], all_nodes)

    # -- agent connections

    def _join(self, host: str, transport: AgentWay, lease_s: float) -> None:
        """Connect to a host's agent through a reconnecting link, and add the host to the fleet.

        The transport is kept in ``_reached``, so that ``close`` can clean up the host.
        """
        # The PID and start time identify this runner. An agent on the same host can then tell if it has died.
        process = [os.getpid(), start_ticks(os.getpid())]
        greeting = {"run": self._run, "owner": self._owner, "process": process}

        def connect(on_event: OnEvent) -> Link:
            return ReconnectingLink(
                host, lambda: self._pipe(transport), on_event, greeting=greeting, lease_s=lease_s
            )

        self.link.join(host, connect)
        self._reached[host] = transport

    def _pipe(self, transport: AgentWay) -> Pipe:
        """Open a pipe to an agent, initially or to reconnect. Raises OSError."""
        return transport.pipe()

    def _attach(self, nodes: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
        """Have the agents locate the nodes; return each node's location by name. Raises NetworkError."""
        try:
            reply: Mapping[str, Any] = self.link.request("attach", nodes=nodes, within_s=60)["nodes"]
            return reply
        except LinkError as error:
            # These kinds mean a problem with the scenario's nodes, not with the connection.
            if error.kind in ("missing", "refused"):
                raise Missing(str(error).removeprefix("attach: ")) from None
            raise self._unreached(error) from None

    def _unreached(self, error: LinkError | OSError) -> NetworkError:
        """Convert a connection failure to a NetworkError.

        If the agent exited, quote its last line of stderr.
        """
        kind = error.kind if isinstance(error, LinkError) else ""
        if kind == "held":  # another run has locked the network
            return Held(str(error))
        log_lines = self._complaints.read_text(errors="replace").strip().splitlines()
        if kind == "lost" and log_lines:
            return NetworkError(log_lines[-1].removeprefix("seatrial: "))
        return NetworkError(f"no agent could be reached: {error}")


def _first_address(addresses: Sequence[str]) -> str:
    return addresses[0] if addresses else ""


def _user() -> str:
    """Return the current user's name, or the UID if the user has no name."""
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return str(os.getuid())
