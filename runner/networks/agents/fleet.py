"""Presents the agents of all hosts to the engine as a single connection.

Every driver has a fleet of one or more hosts. A request is split among the relevant hosts, and their replies
are merged. All timestamps in this interface use the runner's CLOCK_MONOTONIC. They are converted to and from
each host's clock with an offset measured by ``hello`` round trips (see ``clock_offsets``). A change has begun
once every reachable host has confirmed it.
"""

from __future__ import annotations

import contextlib
import random
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from runner.networks.agents import routing
from runner.networks.agents.change_tracker import ChangeTracker
from runner.networks.agents.clock_offsets import convert_reply, convert_timestamps
from runner.networks.agents.heartbeats import Heartbeats
from runner.networks.agents.host import Host
from runner.networks.agents.host_requests import MAX_CONCURRENT_REQUESTS, AttendedWait, send_all
from runner.networks.agents.link import Link, LinkError, OnEvent
from runner.networks.agents.probe_routes import ProbeRoutes

EXCHANGE_EVERY_S = 10.0
if TYPE_CHECKING:
    from runner.networks.agents.grpc_client.translator import GrpcTranslator

LEAD_TIME_S = 0.3
"""The lead time that lets all hosts start sampling or a reachability scan simultaneously."""
MAX_START_SPREAD_S = 0.1
"""The maximum spread of scan start times; beyond it, hosts miss each other's probes."""
PEERS_TIMEOUT_S = 10.0
SYNCHRONIZED_REQUESTS = ("observe", "sweep", "watch")
"""Requests that need a common start time or marker on all hosts."""
BEST_EFFORT_REQUESTS = (
    *("renew", "reconcile", "observe", "heights", "amend", "watch", "silence", "tail", "logs"),
    *("members", "watched", "processes", "streams", "traffic", "clock", "bye"),
    *("unload", "hand_over", "acknowledged", "seek", "drop"),
)
"""Requests that tolerate unreachable hosts. Any other request fails if one of its hosts does."""


class Fleet:
    """The agents on a network's hosts. ``on_event`` receives their events in the links' threads.

    Each event carries its ``host`` and that host's unconverted timestamp, ``raw``. A ``clocks`` event
    (``{"host", "offset_s", "error_s"}``) reports an offset measurement. A permanently lost host causes a
    ``given_up`` event, or ``gone`` if it was the last host.
    """

    def __init__(self, on_event: OnEvent) -> None:
        self._on_event = on_event
        self._hosts: dict[str, Host] = {}
        self._host_of: dict[str, str] = {}
        self._lock = threading.Lock()
        self.nat_addresses: Mapping[str, Sequence[str]] = {}
        """Host → the IP addresses under which NAT may make its nodes appear to other hosts."""
        self.unlisted: frozenset[str] = frozenset()
        """The nodes that may have a public address that is not known."""
        self.probe_routes = ProbeRoutes()
        self._addresses: dict[str, list[str]] = {}
        self._ports: dict[str, dict[str, int]] = {}
        self._aliases: Mapping[str, Sequence[Any]] = {}
        self.has_indirect_connections = False
        """Whether a sample has shown a connection of which only one end recognizes the other."""
        self.awaits_probe_kill: Callable[[], bool] = bool
        """Whether the platform has yet to report a restart by a probe, which may excuse a failure."""
        self._peers_lock = threading.Lock()
        self._placement_lock = threading.RLock()
        """A lock that keeps nodes from changing hosts while desired states are split and sent."""
        self._changes = ChangeTracker()
        self._sample_merger: routing.SampleMerger | None = None
        self._sample_order_lock = threading.Lock()
        self._sample_s = 0.5
        self._heartbeats = Heartbeats()
        self._node_by_query_key: dict[str, str] = {}
        """Key of a polled query → the queried node."""
        self._closed = threading.Event()
        self._unreachable: set[str] = set()
        """Hosts that are currently unreachable, temporarily or permanently."""
        self._given_up: set[str] = set()
        self._healed: set[str] = set()
        """Permanently lost hosts on which no faults remain."""
        self._clock_thread: threading.Thread | None = None
        self._pool = ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="fleet")
        self._grpc: GrpcTranslator | None = None

    # -- membership

    def join(self, name: str, connect: Callable[[OnEvent], Link]) -> None:
        """Add a host. This may be called at any time, and concurrently.

        ``connect`` takes an event callback and returns a link to the host's agent. Raises LinkError and any
        error from ``connect``.
        """
        host = Host(name)
        host.link = connect(lambda event: self._handle_event(host, event))
        try:
            host.measure_offset()
            if self._addresses:  # desired states refer to nodes on all hosts
                peer_addresses = self.known_addresses()
                host.link.request("peers", peers=peer_addresses, ports=self._ports)
        except LinkError:
            host.link.close()
            raise
        with self._lock:
            hosts = {**self._hosts, name: host}
            # Order the hosts by their nodes, so that the order does not depend on which host joined first.
            order = dict.fromkeys([*self._host_of.values(), *hosts])
            # Replace the mapping instead of changing it, because other threads iterate over it.
            self._hosts = {host_name: hosts[host_name] for host_name in order if host_name in hosts}
            self._sample_merger = None  # the next sample creates one that includes the new host
            if self._clock_thread is None:
                self._clock_thread = threading.Thread(
                    target=self._measure_offsets_periodically, name="clocks", daemon=True
                )
                self._clock_thread.start()
        self._emit_clock(host)

    def place(self, nodes: Mapping[str, str]) -> None:
        """Set the node → host mapping, which must be in network order."""
        self._host_of = dict(nodes)

    def introduce(
        self, addresses: Mapping[str, Sequence[str]], ports: Mapping[str, Mapping[str, int]] | None = None
    ) -> None:
        """Send each host the addresses and declared ports of the nodes on other hosts.

        They are resent automatically when an agent reports an address change. Raises LinkError.
        """
        self._addresses = {node: list(node_addresses) for node, node_addresses in addresses.items()}
        self._ports = {node: dict(node_ports) for node, node_ports in (ports or {}).items()}
        self._send_peer_addresses()

    def known_addresses(self) -> dict[str, list[str]]:
        """Return the addresses by which other hosts know each node.

        NAT addresses are added, and addresses that occur on several hosts are dropped where possible.
        """
        addresses = routing.with_host_addresses(self._addresses, self.nat_addresses, self.host_of)
        return routing.own_addresses(addresses, self.host_of)

    def _send_peer_addresses(self) -> None:
        """Send each host the addresses and ports of the nodes on other hosts. Raises LinkError."""
        with self._peers_lock:
            requests: dict[str, Callable[[], Any]] = {}
            addresses = self.known_addresses()
            # With only one host, there are no remote nodes and nothing is sent.
            recipients = self._hosts.values() if self.several else ()
            for host in recipients:
                peers = {
                    node: node_addresses
                    for node, node_addresses in addresses.items()
                    if self.host_of(node) != host.name
                }
                aliases = [row for name, rows in self._aliases.items() if name != host.name for row in rows]
                fields = {"peers": peers, "ports": self._ports, **({"aliases": aliases} if aliases else {})}
                requests[host.name] = host.prepare_request("peers", fields, within_s=PEERS_TIMEOUT_S)
            _, errors = send_all(requests, self._pool)
            for name, error in errors.items():
                if name not in self._unreachable:  # an unreachable host is updated when it reconnects
                    raise error

    def _resend_peer_addresses(self) -> None:
        """Resend peer addresses in a new thread, because link threads must stay free for replies."""

        def send() -> None:
            with contextlib.suppress(LinkError):  # a host that just disconnected is updated on reconnect
                self._send_peer_addresses()

        if self._addresses and self.several:
            threading.Thread(target=send, name="peers", daemon=True).start()

    def move(self, node: str, host: str, described: Mapping[str, Any]) -> Mapping[str, Any]:
        """Hand a node over to another host and return its new location. Raises LinkError.

        The new host attaches to the node as ``described``; the old host releases it, if reachable. The
        ``moved`` event makes the engine resend the desired state, because only a node's own host receives its
        process faults.
        """
        new_host, old_host = self._hosts[host], self._hosts[self.host_of(node)]
        reply = new_host.link.request("attach", nodes=[described], within_s=60)
        location: Mapping[str, Any] = convert_reply("attach", reply, new_host.offset.to_runner)["nodes"][node]
        with self._placement_lock:
            self._host_of = {**self._host_of, node: host}
            self._addresses[node] = list(location["addresses"])
            self._sample_merger = None
        self._on_event({"event": "moved", "at": time.monotonic(), "node": node, "host": host, **location})
        self._resend_peer_addresses()
        with contextlib.suppress(LinkError):  # lease expiry heals the old host
            old_host.link.request("leave", nodes=[node])
        self._resend_peer_addresses()  # the old host ignored the new addresses while it still had the node
        return location

    @property
    def several(self) -> bool:
        """Whether there is more than one host."""
        return len(self._hosts) > 1

    @property
    def reachable(self) -> bool:
        """Whether any host is currently reachable."""
        return bool(self._hosts.keys() - self._unreachable)

    @property
    def unreachable(self) -> frozenset[str]:
        """Hosts that responses leave out, including those that will not reconnect."""
        return frozenset(self._unreachable)

    @property
    def awaited(self) -> frozenset[str]:
        """Unreachable hosts that may still reconnect."""
        return frozenset(self._unreachable - self._given_up)

    @property
    def unhealed(self) -> frozenset[str]:
        """Unreachable hosts that may still have active faults."""
        return frozenset(self._unreachable - self._healed)

    def host_of(self, node: str) -> str:
        """Return a node's host, or the first host if the node is unassigned."""
        return self._host_of.get(node) or next(iter(self._hosts))

    def _host_of_query(self, key: str) -> str:
        """Return the host of the node that a polled query asks. An unknown key is taken as a node's name."""
        return self.host_of(self._node_by_query_key.get(key, key))

    @property
    def hello(self) -> dict[str, Any]:
        """The first agent's ``hello`` reply, with ``now`` converted to the runner's clock."""
        host = next(iter(self._hosts.values()))
        return {**host.link.hello, "now": host.offset.to_runner(host.link.hello["now"])}

    @property
    def undone(self) -> list[Mapping[str, Any]]:
        """The undo records of earlier runs that the agents applied at startup."""
        return [record for host in self._hosts.values() for record in host.link.hello.get("undone", ())]

    @property
    def capabilities(self) -> dict[str, Mapping[str, Any]]:
        """Host → the capabilities in its agent's ``hello`` reply."""
        return {host.name: host.link.hello.get("capabilities", {}) for host in self._hosts.values()}

    def interface_addresses(self, host: str) -> Sequence[str]:
        """Return the addresses of a host's own network namespace."""
        return list(self._hosts[host].link.hello.get("addresses", ()))

    def wall(self, node: str, at: float) -> float:
        """Convert a runner monotonic time to unskewed wall time (s) on the node's host."""
        return self._hosts[self.host_of(node)].offset.wall(at)

    def clocks(self) -> dict[str, dict[str, float]]:
        """Return each host's monotonic clock offset from the runner and its current error bound."""
        now = time.monotonic()
        return {
            host.name: {"offset_s": host.offset.offset_s, "error_s": host.offset.error_s(now)}
            for host in self._hosts.values()
        }

    # -- requests

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request to the relevant hosts and return their merged result.

        Raises LinkError with the first failing host's error, after all hosts have been tried.

        ``do`` is the request type. ``monitor`` addresses the agents' monitor processes. ``meanwhile`` is
        called in the caller's thread while waiting, and can raise to abort.
        """
        if not self._hosts:
            raise LinkError("no agent is connected", "lost")
        options = {"within_s": within_s, "monitor": monitor, "meanwhile": meanwhile}
        # A ``reconcile`` request carries fault changes. No node may change hosts while they are split up.
        if do == "reconcile":
            with self._placement_lock:
                return self._request(do, fields, options)
        measured = fields["pairs"] if do == "measure" and self.several else ()
        spans_hosts = any(self.host_of(a) != self.host_of(b) for a, b in measured)
        if spans_hosts or (do in SYNCHRONIZED_REQUESTS and self.several):  # the hosts must start it together
            self._prepare_synchronized(do, fields)
        # gRPC queries, and changes to the polled queries once gRPC is in use, need protobuf translation.
        has_grpc = any("grpc" in query for field in ("gets", "fetch") for query in fields.get(field) or ())
        if has_grpc or (self._grpc is not None and do in ("observe", "heights", "amend")):
            return self._translator().request(do, fields, within_s)
        return self._request(do, fields, options)

    def _translator(self) -> GrpcTranslator:
        """Return the gRPC translator, creating it on first use because gRPC is an optional dependency."""
        from runner.networks.agents.grpc_client.translator import GrpcTranslator

        def send(action: str, fields: Mapping[str, Any], within_s: float) -> Any:
            # No callback (``meanwhile``) runs during the wait.
            return self._request(action, fields, {"within_s": within_s, "monitor": True, "meanwhile": None})

        self._grpc = self._grpc or GrpcTranslator(send)
        return self._grpc

    def _prepare_synchronized(self, do: str, fields: dict[str, Any]) -> None:
        """Add to ``fields`` what several hosts need to start a request together, and drop outdated state."""
        # All hosts get the same start time and the same random marker.
        fields |= {"at": time.monotonic() + LEAD_TIME_S, "mark": random.getrandbits(31)}
        # Heartbeats (``watch``) and reachability scans (``sweep``) need the routes around firewalls.
        if do != "observe" and self.probe_routes.routed:
            fields["routes"] = self.probe_routes.rows()
        # A new heartbeat watch or sampling request discards the state of the previous one.
        if do == "watch":
            self._heartbeats = Heartbeats()
        elif do == "observe":
            self._sample_merger, self._sample_s = None, fields.get("every") or self._sample_s

    def _request(self, do: str, fields: Mapping[str, Any], options: Mapping[str, Any]) -> Any:
        """Split a request among the hosts, send the parts, and merge the replies. Raises LinkError.

        ``do`` is the request type, ``fields`` its payload, and ``options`` holds transport options such as
        the timeout.
        """
        # ``observe`` replaces the polled queries. Later requests name them by key, so remember their nodes.
        if do == "observe":
            self._node_by_query_key = {
                query.get("key") or query["node"]: query["node"] for query in fields.get("fetch") or ()
            }
        attended = AttendedWait(options["meanwhile"]) if options["meanwhile"] and self.several else None
        if attended:
            options = {**options, "meanwhile": attended.raise_if_over}
        requests = self._split_request(do, fields, options)
        # ``reconcile`` carries fault changes. Note the hosts that must confirm this generation of them.
        if do == "reconcile":
            self._changes.record_sent(fields["generation"], requests)
        replies, errors = attended.send_all(requests) if attended else send_all(requests, self._pool)
        if errors:
            self._raise_unless_tolerated(do, errors, has_replies=bool(replies))
            if do == "reconcile":  # only the hosts that replied must confirm the changes
                self._changes.record_sent(fields["generation"], replies)
                self._emit_began()  # report the changes that those hosts have already confirmed
        converted = {
            host_name: convert_reply(do, reply, self._hosts[host_name].offset.to_runner)
            for host_name, reply in replies.items()
        }
        # In a reachability scan (``sweep``), hosts that start too far apart miss each other's probes.
        if do == "sweep" and _time_span(reply["at"] for reply in converted.values()) > MAX_START_SPREAD_S:
            raise LinkError(
                "a host was too busy to start the reachability scan together with the other hosts", "late"
            )
        return routing.merge(do, converted, self._node_order(), self.host_of)

    def _raise_unless_tolerated(self, do: str, errors: Mapping[str, LinkError], *, has_replies: bool) -> None:
        """Raise the first of the hosts' ``errors``, unless a request of type ``do`` can succeed without them.

        A best-effort request succeeds if some hosts replied, and all others are disconnected (``away``) or
        permanently lost.
        """
        only_unreachable = all(
            failure.kind == "away" or host in self._given_up for host, failure in errors.items()
        )
        if only_unreachable and has_replies and do in BEST_EFFORT_REQUESTS:
            return
        name, error = next(iter(errors.items()))
        text = f"{name}: {error}" if self.several else str(error)
        raise LinkError(text, error.kind)

    def _split_request(
        self, do: str, fields: Mapping[str, Any], options: Mapping[str, Any]
    ) -> dict[str, Callable[[], Any]]:
        """Return each involved host's part of a request, ready to be sent."""
        requests: dict[str, Callable[[], Any]] = {}
        host_of = self._host_of_query if do in routing.BY_QUERY_KEY else self.host_of
        for host in self._hosts.values():
            host_fields = routing.request_for_host(do, fields, host.name, host_of)
            if host_fields is not None:
                requests[host.name] = host.prepare_request(do, host_fields, **options)
        # A request that involves no particular host goes to the first one.
        if not requests:
            host = next(iter(self._hosts.values()))
            requests[host.name] = host.prepare_request(do, fields, **options)
        return requests

    def close(self) -> None:
        """Close the links to all agents."""
        self._closed.set()
        for host in self._hosts.values():
            host.link.close()
        if self._clock_thread is not None and self._clock_thread is not threading.current_thread():
            self._clock_thread.join(5)
        self._pool.shutdown(wait=False)

    def _node_order(self) -> list[str]:
        return list(self._host_of)

    # -- events

    def _handle_event(self, host: Host, event: Mapping[str, Any]) -> None:
        """Convert an agent's event to the runner's clock, and forward it. Runs in the link's reader thread.

        Fault confirmations (``began``), samples and heartbeats are first combined with those of other hosts.
        """
        kind = event["event"]
        if kind in ("gone", "link"):  # emitted by the link, so already on the runner's clock
            self._on_event(self._handle_link_event(host.name, event))
            return
        converted = convert_timestamps(event, host.offset.to_runner)
        # ``raw`` keeps the unconverted timestamp, which a heartbeat event has in ``since``.
        raw_timestamp = event.get("since" if kind in ("beat", "port_beat") else "at")
        converted["host"] = host.name
        if raw_timestamp is not None:
            converted["raw"] = raw_timestamp
        if kind == "aliases":  # translated addresses of nodes, which the other hosts cannot see
            self._aliases = {**self._aliases, host.name: event["aliases"]}
            self._resend_peer_addresses()
        elif kind == "began":
            self._changes.record_began(host.name, converted)
            self._emit_began()
        elif kind == "sample":
            self._handle_sample(host, converted)
        elif kind == "parameters" and self._grpc is not None:
            self._on_event(self._grpc.decode(converted))
        elif kind in ("beat", "port_beat", "sending"):
            self._handle_heartbeat(host, event, converted)
        else:
            # A ``place`` event reports a node's location. The other hosts must learn of new addresses.
            if kind == "place" and event["addresses"] not in ([], self._addresses.get(event["node"])):
                self._addresses[event["node"]] = event["addresses"]
                self._resend_peer_addresses()
            self._on_event(converted)

    def _handle_sample(self, host: Host, event: dict[str, Any]) -> None:
        """Merge one host's part of a sample with those of the others, and emit the samples that are ready."""
        decoded = event if self._grpc is None else self._grpc.decode(event)
        with self._sample_order_lock:
            with self._lock:
                merger = self._sample_merger = self._sample_merger or routing.SampleMerger(
                    list(self._hosts), self._node_order(), self._sample_s
                )
            for sample in merger.take(host.name, decoded):
                self.has_indirect_connections |= "indirect" in (sample.get("sockets") or ())
                self._on_event(sample)

    def _handle_heartbeat(self, host: Host, raw_event: Mapping[str, Any], converted: dict[str, Any]) -> None:
        """Process a heartbeat event, and emit the reachability changes that it confirms.

        A loss between hosts needs reports from both ends: the receiver's of missing heartbeats, and the
        sender's (``sending``) that it was sending then. ``converted`` is ``raw_event`` on the runner's clock.
        """
        with self._lock:
            if raw_event["event"] == "sending":
                confirmed = self._heartbeats.sending(host.name, converted["from"], converted["at"])
            # ``pair`` is (sending node, receiving node). Within one host, a report needs no confirmation.
            elif (sender := self.host_of(raw_event["pair"][0])) == host.name:
                confirmed = [converted]
            else:  # the timestamp is on the sending host's clock
                if raw_event["since"] is not None:
                    converted["since"] = self._hosts[sender].offset.to_runner(raw_event["since"])
                confirmed = self._heartbeats.beat(sender, converted)
        for beat in confirmed:
            self._on_event(beat)

    def _handle_link_event(self, host: str, event: Mapping[str, Any]) -> dict[str, Any]:
        """Record a host's disconnect, reconnect or permanent loss, and return the event to emit.

        Also emit the fault changes that are now confirmed, and resend the peer addresses after a reconnect.
        """
        tagged = {"host": host, **event}
        if event["event"] == "gone":
            self._unreachable.add(host)
            self._given_up.add(host)
            if event.get("healed"):
                self._healed.add(host)
            # ``gone`` is reserved for the loss of the last host.
            other_hosts_remain = self._given_up < self._hosts.keys()
            if other_hosts_remain:
                tagged["event"] = "given_up"
        # ``back`` is the time of the reconnect, or None while the host is disconnected.
        elif event["back"] is None:
            self._unreachable.add(host)
        else:
            self._unreachable.discard(host)
            self._resend_peer_addresses()
        self._emit_began()  # a fault change may have been waiting only for this host's confirmation
        return tagged

    def _emit_began(self) -> None:
        """Emit a ``began`` event for each fault change that all reachable hosts have confirmed."""
        for event in self._changes.pop_confirmed(self._hosts.keys(), self._unreachable):
            self._on_event(event)

    # -- clocks

    def _measure_offsets_periodically(self) -> None:
        """Measure and report every host's clock offset at regular intervals, until the fleet is closed."""
        while not self._closed.wait(EXCHANGE_EVERY_S):
            for host in list(self._hosts.values()):
                try:
                    host.measure_offset()
                except LinkError:
                    continue  # unreachable: keep the last offset, whose error bound grows
                self._emit_clock(host)

    def _emit_clock(self, host: Host) -> None:
        """Emit a ``clocks`` event with a host's clock offset and its error bound."""
        now = time.monotonic()
        fields = {"offset_s": round(host.offset.offset_s, 6), "error_s": round(host.offset.error_s(now), 6)}
        self._on_event({"event": "clocks", "host": host.name, "at": now, **fields})


def _time_span(times: Iterable[float]) -> float:
    """Return the interval between the earliest and latest timestamps."""
    ordered = sorted(times)
    return ordered[-1] - ordered[0]
