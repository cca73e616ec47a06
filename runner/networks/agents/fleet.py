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
from runner.networks.agents.link import Link, LinkError, OnEvent
from runner.networks.agents.probe_routes import ProbeRoutes

EXCHANGE_EVERY_S = 10.0
if TYPE_CHECKING:
    from runner.networks.agents.grpc_client.translator import GrpcTranslator

LEAD_TIME_S = 0.3
"""The lead time that lets all hosts start sampling or a reachability scan simultaneously."""
MAX_START_SPREAD_S = 0.1
"""The maximum spread of scan start times; beyond it, hosts miss each other's probes."""
MAX_CONCURRENT_REQUESTS = 32
"""The maximum number of concurrent requests to hosts."""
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
        self._introducing = threading.Lock()
        self._moving = threading.RLock()
        """A lock that keeps nodes from changing hosts while desired states are split and sent."""
        self._changes = ChangeTracker()
        self._samples: routing.SampleMerger | None = None
        self._heartbeats = Heartbeats()
        self._node_of: dict[str, str] = {}
        """Key of a polled query → the queried node."""
        self._closed = threading.Event()
        self._away: set[str] = set()
        """Hosts that are currently unreachable, temporarily or permanently."""
        self._given_up: set[str] = set()
        self._healed: set[str] = set()
        """Permanently lost hosts on which no faults remain."""
        self._comparing: threading.Thread | None = None
        self._pool: ThreadPoolExecutor | None = None
        self._grpc: GrpcTranslator | None = None

    # -- membership

    def join(self, name: str, connect: Callable[[OnEvent], Link]) -> None:
        """Add a host. This may be called at any time, and concurrently.

        ``connect`` takes an event callback and returns a link to the host's agent. Raises LinkError and any
        error from ``connect``.
        """
        host = Host(name)
        host.link = connect(lambda event: self._take(host, event))
        try:
            host.measure_offset()
            if self._addresses:  # desired states refer to nodes on all hosts
                known = self.known_addresses()
                host.link.request("peers", peers=known, ports=self._ports)
        except LinkError:
            host.link.close()
            raise
        with self._lock:
            hosts = {**self._hosts, name: host}
            order = dict.fromkeys([*self._host_of.values(), *hosts])  # independent of join order
            self._hosts = {n: hosts[n] for n in order if n in hosts}  # copy: other threads iterate
            self._samples = None
            if self._comparing is None:
                self._comparing = threading.Thread(target=self._keep_comparing, name="clocks", daemon=True)
                self._comparing.start()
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
        self._addresses = {n: list(a) for n, a in addresses.items()}
        self._ports = {n: dict(p) for n, p in (ports or {}).items()}
        self._introduce()

    def known_addresses(self) -> dict[str, list[str]]:
        """Return the addresses by which other hosts know each node."""
        addresses = routing.with_host_addresses(self._addresses, self.nat_addresses, self.host_of)
        return routing.own_addresses(addresses, self.host_of)

    def _introduce(self) -> None:
        with self._introducing:
            requests: dict[str, Callable[[], Any]] = {}
            addresses = self.known_addresses()
            for host in self._hosts.values() if self.several else ():
                peers = {n: a for n, a in addresses.items() if self.host_of(n) != host.name}
                fields = {"peers": peers, "ports": self._ports}
                requests[host.name] = host.prepare_request("peers", fields, within_s=PEERS_TIMEOUT_S)
            _, errors = self._ask(requests)
            for name, error in errors.items():
                if name not in self._away:  # an unreachable host is updated when it reconnects
                    raise error

    def _introduce_again(self) -> None:
        """Resend peer addresses in a new thread, because link threads must stay free for replies."""

        def work() -> None:
            with contextlib.suppress(LinkError):  # a host that just disconnected is updated on reconnect
                self._introduce()

        if self._addresses and self.several:
            threading.Thread(target=work, name="peers", daemon=True).start()

    def move(self, node: str, host: str, described: Mapping[str, Any]) -> Mapping[str, Any]:
        """Hand a node over to another host and return its new location. Raises LinkError.

        The new host attaches to the node as ``described``; the old host releases it, if reachable. The
        ``moved`` event makes the engine resend the desired state, because only a node's own host receives its
        process faults.
        """
        new, old = self._hosts[host], self._hosts[self.host_of(node)]
        reply = new.link.request("attach", nodes=[described], within_s=60)
        location: Mapping[str, Any] = convert_reply("attach", reply, new.offset.to_runner)["nodes"][node]
        with self._moving:
            self._host_of = {**self._host_of, node: host}
            self._addresses[node] = list(location["addresses"])
            self._samples = None
        self._on_event({"event": "moved", "at": time.monotonic(), "node": node, "host": host, **location})
        self._introduce_again()
        with contextlib.suppress(LinkError):  # lease expiry heals the old host
            old.link.request("leave", nodes=[node])
        self._introduce_again()  # the old host ignored the new addresses while it still had the node
        return location

    @property
    def several(self) -> bool:
        """Whether there is more than one host."""
        return len(self._hosts) > 1

    @property
    def reachable(self) -> bool:
        """Whether any host is currently reachable."""
        return bool(self._hosts.keys() - self._away)

    @property
    def unreachable(self) -> frozenset[str]:
        """Hosts that responses leave out, including those that will not reconnect."""
        return frozenset(self._away)

    @property
    def awaited(self) -> frozenset[str]:
        """Unreachable hosts that may still reconnect."""
        return frozenset(self._away - self._given_up)

    @property
    def unhealed(self) -> frozenset[str]:
        """Unreachable hosts that may still have active faults."""
        return frozenset(self._away - self._healed)

    def host_of(self, node: str) -> str:
        """Return a node's host, or the first host if the node is unassigned."""
        return self._host_of.get(node) or next(iter(self._hosts))

    def _host_of_query(self, key: str) -> str:
        """Return the host whose monitor process runs the query with this key."""
        return self.host_of(self._node_of.get(key, key))

    @property
    def hello(self) -> dict[str, Any]:
        """The first agent's ``hello`` reply, with ``now`` converted to the runner's clock."""
        host = next(iter(self._hosts.values()))
        return {**host.link.hello, "now": host.offset.to_runner(host.link.hello["now"])}

    @property
    def undone(self) -> list[Mapping[str, Any]]:
        """The undo records of earlier runs that the agents applied at startup."""
        return [row for h in self._hosts.values() for row in h.link.hello.get("undone", ())]

    @property
    def capabilities(self) -> dict[str, Mapping[str, Any]]:
        """Host → the capabilities in its agent's ``hello`` reply."""
        return {h.name: h.link.hello.get("capabilities", {}) for h in self._hosts.values()}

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
            h.name: {"offset_s": h.offset.offset_s, "error_s": h.offset.error_s(now)}
            for h in self._hosts.values()
        }

    # -- requests

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        eye: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request to the relevant hosts and return their merged result.

        Raises LinkError with the first failing host's error, after all hosts have been tried.
        """
        if not self._hosts:
            raise LinkError("no agent is connected", "lost")
        options = {"within_s": within_s, "eye": eye, "meanwhile": meanwhile}
        if do == "reconcile":
            with self._moving:
                return self._request(do, fields, options)
        if do in SYNCHRONIZED_REQUESTS and self.several:
            fields |= {"at": time.monotonic() + LEAD_TIME_S, "mark": random.getrandbits(31)}
            if do != "observe" and self.probe_routes.routed:
                fields["routes"] = self.probe_routes.rows()
            if do == "watch":
                self._heartbeats = Heartbeats()
            elif do == "observe":
                self._samples = None
        has_grpc = any("grpc" in one for part in ("gets", "fetch") for one in fields.get(part) or ())
        if has_grpc or (self._grpc is not None and do in ("observe", "heights", "amend")):
            return self._translator().request(do, fields, within_s)
        return self._request(do, fields, options)

    def _translator(self) -> GrpcTranslator:
        from runner.networks.agents.grpc_client.translator import GrpcTranslator

        def send(action: str, fields: Mapping[str, Any], within_s: float) -> Any:
            return self._request(action, fields, {"within_s": within_s, "eye": True, "meanwhile": None})

        self._grpc = self._grpc or GrpcTranslator(send)
        return self._grpc

    def _request(self, do: str, fields: Mapping[str, Any], options: Mapping[str, Any]) -> Any:
        requests: dict[str, Callable[[], Any]] = {}
        if do == "observe":
            self._node_of = {g.get("key") or g["node"]: g["node"] for g in fields.get("fetch") or ()}
        for host in self._hosts.values():
            host_fields = routing.request_for_host(
                do, fields, host.name, self._host_of_query if do in routing.BY_QUERY_KEY else self.host_of
            )
            if host_fields is not None:
                requests[host.name] = host.prepare_request(do, host_fields, **options)
        if not requests:
            host = next(iter(self._hosts.values()))
            requests[host.name] = host.prepare_request(do, fields, **options)
        if do == "reconcile":
            self._changes.record_sent(fields["generation"], requests)
        replies, errors = self._ask(requests)
        only_unreachable = all(e.kind == "away" or host in self._given_up for host, e in errors.items())
        if errors and only_unreachable and replies and do in BEST_EFFORT_REQUESTS:
            if do == "reconcile":
                self._changes.record_sent(fields["generation"], replies)
                self._emit_began()
        elif errors:
            name, error = next(iter(errors.items()))
            text = f"{name}: {error}" if self.several else str(error)
            raise LinkError(text, error.kind)
        converted = {h: convert_reply(do, r, self._hosts[h].offset.to_runner) for h, r in replies.items()}
        if do == "sweep" and _spread(r["at"] for r in converted.values()) > MAX_START_SPREAD_S:
            raise LinkError(
                "a host was too busy to start the reachability scan together with the other hosts", "late"
            )
        return routing.merge(do, converted, self._order(), self.host_of)

    def close(self) -> None:
        """Close the links to all agents."""
        self._closed.set()
        for host in self._hosts.values():
            host.link.close()
        if self._comparing is not None and self._comparing is not threading.current_thread():
            self._comparing.join(5)
        if self._pool is not None:
            self._pool.shutdown(wait=False)

    def _ask(self, requests: Mapping[str, Callable[[], Any]]) -> tuple[dict[str, Any], dict[str, LinkError]]:
        replies: dict[str, Any] = {}
        errors: dict[str, LinkError] = {}
        if len(requests) > 1 and self._pool is None:
            self._pool = ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="fleet")
        waiting = requests
        if len(requests) > 1 and self._pool is not None:
            waiting = {name: self._pool.submit(send).result for name, send in requests.items()}
        for name, wait in waiting.items():
            try:
                replies[name] = wait()
            except LinkError as error:
                errors[name] = error
        return replies, errors

    def _order(self) -> list[str]:
        return list(self._host_of)

    # -- events

    def _take(self, host: Host, event: Mapping[str, Any]) -> None:
        """Handle a host's event; called in its link's reader thread."""
        name = event["event"]
        if name in ("gone", "link"):  # emitted by the link, so already on the runner's clock
            self._on_event(self._take_link(host.name, event))
            return
        converted = convert_timestamps(event, host.offset.to_runner)
        timestamp = event.get("since" if name in ("beat", "port_beat") else "at")
        converted |= {"host": host.name, **({} if timestamp is None else {"raw": timestamp})}
        if name == "began":
            self._changes.record_began(host.name, converted)
            self._emit_began()
        elif name == "sample":
            converted = converted if self._grpc is None else self._grpc.decode(converted)
            with self._lock:
                if self._samples is None:
                    self._samples = routing.SampleMerger(list(self._hosts), self._order())
                samples = self._samples.take(host.name, converted)
            for sample in samples:
                self._on_event(sample)
        elif name in ("beat", "port_beat", "sending"):
            self._take_beat(host, event, converted)
        else:
            if name == "place" and event["addresses"] not in ([], self._addresses.get(event["node"])):
                self._addresses[event["node"]] = event["addresses"]
                self._introduce_again()
            self._on_event(converted)

    def _take_beat(self, host: Host, event: Mapping[str, Any], fields: dict[str, Any]) -> None:
        """Handle a heartbeat event. A loss between hosts needs reports from both ends."""
        with self._lock:
            if event["event"] == "sending":
                confirmed = self._heartbeats.sending(host.name, fields["from"], fields["at"])
            elif (sender := self.host_of(event["pair"][0])) == host.name:
                confirmed = [fields]
            else:  # the timestamp is on the sending host's clock
                if event["since"] is not None:
                    fields["since"] = self._hosts[sender].offset.to_runner(event["since"])
                confirmed = self._heartbeats.beat(sender, fields)
        for beat in confirmed:
            self._on_event(beat)

    def _take_link(self, host: str, event: Mapping[str, Any]) -> dict[str, Any]:
        """Record a host's disconnect, reconnect or permanent loss, and return the event to emit."""
        tagged = {"host": host, **event}
        if event["event"] == "gone":
            self._away.add(host)
            self._given_up.add(host)
            if event.get("healed"):
                self._healed.add(host)
            if self._given_up < self._hosts.keys():
                tagged["event"] = "given_up"
        elif event["back"] is None:
            self._away.add(host)
        else:
            self._away.discard(host)
            self._introduce_again()
        self._emit_began()
        return tagged

    def _emit_began(self) -> None:
        """Emit ``began`` for each change that all reachable hosts have confirmed."""
        for event in self._changes.pop_confirmed(self._hosts.keys(), self._away):
            self._on_event(event)

    # -- clocks

    def _keep_comparing(self) -> None:
        while not self._closed.wait(EXCHANGE_EVERY_S):
            for host in list(self._hosts.values()):
                try:
                    host.measure_offset()
                except LinkError:
                    continue  # unreachable: keep the last offset, whose error bound grows
                self._emit_clock(host)

    def _emit_clock(self, host: Host) -> None:
        now = time.monotonic()
        fields = {"offset_s": round(host.offset.offset_s, 6), "error_s": round(host.offset.error_s(now), 6)}
        self._on_event({"event": "clocks", "host": host.name, "at": now, **fields})


def _spread(times: Iterable[float]) -> float:
    """Return the interval between the earliest and latest timestamps."""
    ordered = sorted(times)
    return ordered[-1] - ordered[0]
