"""The request handlers of the monitor process. ``workload.handlers`` has those for workloads."""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import replace
from time import monotonic
from typing import Any

from faults.agent.address_aliases import Alias, AliasIndex
from faults.agent.logs.crash_line import crash_line, last_words
from faults.agent.logs.tail import Tail
from faults.agent.logs.text_search import search_log
from faults.agent.monitor.connections.node_traffic import NodeTraffic
from faults.agent.monitor.connections.socket_table import Sockets, Table, at_ports, crossing, ports_between
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.connections.unidentified import unidentified_connections
from faults.agent.monitor.host_stalls import HostStallDetector
from faults.agent.monitor.probes.dns import resolve
from faults.agent.monitor.probes.heartbeats import Heartbeats
from faults.agent.monitor.probes.link_measurement import MeasurementRequest, Measurer
from faults.agent.monitor.probes.port_routes import read_routes
from faults.agent.monitor.probes.reachability_scan import WAIT_S, ReachabilityScanner
from faults.agent.monitor.probes.rejection import probe_rejection
from faults.agent.monitor.probes.route_survey import RouteSurvey
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.monitor.process_state import summarize_processes
from faults.agent.monitor.sampler import RoundObserver, SamplingConfig
from faults.agent.monitor.usage.meter import UsageMeter
from faults.agent.protocol.ports import Port, numbers, read_port_references
from faults.agent.queries.model import Entry, QueryResult
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.agent_stream import AgentStream
from faults.agent.worker.dispatch import Request, dispatch_request
from faults.agent.worker.event_loop import MonitorLoop, Task
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.generator_client import GeneratorClient

FETCH_TIMEOUT_S = 1.0
RESOLVE_TIMEOUT_S = 1.5


class Monitor:
    """The monitor process's components, connected to the agent's stream."""

    def __init__(self, loop: MonitorLoop, connection: socket.socket) -> None:
        self._loop = loop
        self._stream = AgentStream(loop, connection, self._handle_line, loop.stop)
        emit = self._stream.send
        self._nodes = WatchedNodes()
        self._heartbeats = Heartbeats(loop, self._nodes, self._on_heartbeat_event)
        self._scanner = ReachabilityScanner(loop, self._nodes)
        self._survey = RouteSurvey(self._nodes)
        self._sockets = Sockets(self._nodes)
        self._udp = UdpFlows(self._nodes)
        self._traffic = NodeTraffic(self._nodes, self._sockets)
        self._measurer = Measurer(loop, self._nodes)
        self._router = QueryRouter(loop, self._nodes)
        self._tail = Tail(loop, emit)
        self._usage = UsageMeter(loop, self._nodes, self._sockets, self._udp, self._tail.logged)
        self._observer = RoundObserver(
            loop,
            self._nodes,
            self._router,
            self._sockets,
            self._scanner,
            emit,
            behind=lambda: self._stream.is_backlogged,
            udp=self._udp,
            usage=self._usage,
        )
        self._stalls = HostStallDetector(loop, self._nodes, emit)
        self._workloads = GeneratorClient(loop, self._stream, self._nodes.describe)
        self._handlers: dict[str, Callable[[Request], None]] = {
            "nodes": self._do_nodes,
            "watch": self._do_watch,
            "sweep": self._do_sweep,
            "survey": self._do_survey,
            "sockets": self._do_sockets,
            "streams": self._do_streams,
            "traffic": self._do_traffic,
            "fetch": self._do_fetch,
            "observe": self._do_observe,
            "heights": self._do_heights,
            "amend": self._do_amend,
            "rejection": self._do_rejection,
            "measure": self._do_measure,
            "resolve": self._do_resolve,
            "silence": self._do_silence,
            "tail": self._do_tail,
            "logs": self._do_logs,
            "crash_line": self._do_crash_line,
            "logged": self._do_logged,
            "processes": self._do_processes,
            "load": self._workloads.load,
            "unload": self._workloads.ask,
            "hand_over": self._workloads.ask,
            "acknowledged": self._workloads.ask,
            "seek": self._workloads.ask,
            "drop": self._workloads.ask,
            **dict.fromkeys(("overload", "recall", "relieve"), self._workloads.load),
        }

    def close(self) -> None:
        """Release all resources."""
        self._workloads.close()
        self._observer.observe(None)
        parts = (self._heartbeats, self._measurer, self._tail, self._router, self._scanner, self._sockets)
        for part in (*parts, self._survey, self._udp, self._traffic, self._usage, self._nodes):
            part.close()

    def _handle_line(self, line: bytes) -> None:
        dispatch_request(self._stream, line, self._handlers, "the monitor process")

    def _on_heartbeat_event(self, event: dict[str, Any]) -> None:
        """Forward a heartbeat event to the agent.

        Any event except the periodic ``sending`` confirmation may mean that the network has changed, so the
        sampler then reads the connections with every sample for a while.
        """
        if event["event"] != "sending":
            self._observer.mark_changed()
        self._stream.send(event)

    def _do_nodes(self, request: Request) -> None:
        """Update the nodes that the monitor watches, the nodes of other hosts, and their declared ports.

        Only the agent sends this request. ``WatchedNodes.put`` describes its ``nodes``.
        """
        self._udp.forget_addresses()
        described = request.fields["nodes"]
        self._nodes.put(described)
        # Pass the nodes on to the load generator. One without a network namespace (``ns``) is gone.
        removed_names = [str(node["name"]) for node in described if node["ns"] is None]
        self._workloads.follow(gone=removed_names)
        if "far" in request.fields:  # the nodes of other hosts
            self._nodes.put_remote(request.fields["far"])
        self._nodes.ports = request.fields.get("ports") or {}
        self._nodes.aliases = AliasIndex(Alias(*row) for row in request.fields.get("aliases") or ())
        request.ok({})

    def _do_watch(self, request: Request) -> None:
        """Start heartbeats between the requested pairs of nodes, and probes of the requested ports.

        The request replaces the previous one; ``Heartbeats.watch`` describes its fields. It fails if a node
        uses the heartbeats' UDP port. ``patience`` also applies to later scans.
        """
        pairs = [(str(sender), str(receiver)) for sender, receiver in request.fields["pairs"]]
        # How much injected delay and loss a link may have before it counts as cut.
        tolerances = ProbeTolerances(request.fields.get("patience"))
        hz = request.number("hz", default=20, least=1, most=100)
        id_seed = request.fields.get("mark")  # lets all hosts derive the same ID for a pair
        ports = [
            (str(sender), str(receiver), read_port_references([port])[0])
            for sender, receiver, port in request.fields.get("ports") or ()
        ]
        routes = read_routes(request.fields.get("routes"))
        request.ok({"pairs": self._heartbeats.watch(pairs, hz, tolerances, id_seed, ports, routes)})
        # Reachability scans use the same tolerances, and return to their full rate.
        self._scanner.tolerances = tolerances
        self._observer.is_quiet = False

    def _do_processes(self, request: Request) -> None:
        """Reply with the process state of each requested node."""
        at = monotonic()
        summaries = summarize_processes(
            self._nodes.select(request.fields.get("nodes")), self._nodes.own_namespace_inode
        )
        request.ok({"at": at, "nodes": {name: summary.state for name, summary in summaries.items()}})

    def _do_survey(self, request: Request) -> None:
        """Run one step of the route survey, which tests before any fault which probes pass between hosts.

        A step sends probes for the requested node pairs. The reply lists the probes that have arrived here
        since the previous step. The step marked ``last`` ends the survey.

        Each of ``pairs`` is ``[a, b, port…]``. Its probes go to those TCP and UDP ports at all addresses of
        b; without ports, they are ordinary datagrams. An arrival is ``[a, b, protocol, address, port]``, with
        the destination before NAT, and protocol 0 for an ordinary datagram. The survey must end before
        ``watch`` or ``sweep``, because it binds their ports.
        """
        arrived = self._survey.step(request.fields["pairs"])
        if request.fields.get("last"):
            self._survey.close()
        request.ok({"arrived": arrived})

    def _do_sweep(self, request: Request) -> None:
        """Scan the reachability between all ordered pairs of ``nodes`` (by default all nodes).

        The reply has ``at``, ``took_s`` and ``reach``, which is ``{"blocks": [[names]], "cut": [[i, j]]}``. A
        block has the nodes whose reachability is the same. A pair is cut if no datagram arrived within
        ``wait`` seconds, plus its tolerance.
        """
        self._scanner.routes = read_routes(request.fields.get("routes"))
        self._scanner.scan(
            request.fields.get("nodes"),
            lambda result: request.ok(result.describe()),
            request.failed,
            wait_s=request.seconds("wait", WAIT_S, most=10),
            mark=request.fields.get("mark"),
            at=request.scheduled_time(),
        )

    def _do_sockets(self, request: Request) -> None:
        """Reply with the peer graph that the nodes' socket tables show.

        ``edges`` has ``[a, b, ms since the last ACK, bytes acknowledged]`` for the TCP connections that are
        established at both ends, and ``listening`` has each node's ports. ``Table.graph`` describes the other
        fields. Any address identifies a node, except a secondary one that several nodes share.
        """
        since = None
        if request.fields.get("since") is not None:  # keep only the edges with an ACK after this time
            since = request.number("since", default=0, least=0, most=1e12)
        self._with_socket_table(request, request.fields.get("nodes"), lambda table: table.graph(since))

    def _do_streams(self, request: Request) -> None:
        """Reply with the connections and UDP flows that cross a partition, or that could bypass it.

        ``of`` has the form of the state's ``cuts`` or ``port_cuts``. Counters are cumulative, and between
        hosts only the local end is reported. Besides ``at`` and ``took_s``, the reply has:

        - ``streams`` and ``relayed``: ``[a, b, key, bytes]`` for direct TCP connections, and those through a
          proxy.
        - ``datagrams``: ``[a, b, key, packets]`` for UDP flows in the direction of the cut.
        - ``unix`` and ``together``: pairs that share a Unix socket or a network namespace.
        - ``unidentified`` and the ``udp_`` fields: flows with unknown addresses; see
          ``connections.unidentified`` and ``connections.unidentified_udp``.
        - ``closed``: ``[node, peer or null, port]`` for TIME_WAIT sockets at declared ports, with several
          hosts.
        - ``inodes``, if the request sets that field: ``[a, b, key, inode]`` for a's socket of a connection.
        """
        # ``blocks`` lists groups of nodes. A cut is [from block, to block], optionally followed by its ports.
        partition = request.fields["of"]
        pairs = crossing(partition["blocks"], [cut_entry[:2] for cut_entry in partition["cut"]])
        ports = ports_between(partition["blocks"], partition["cut"])  # by pair; empty if all are blocked
        # Only local nodes can be inspected.
        names = list({name for pair in pairs for name in pair if name not in self._nodes.remote})
        scan = self._scan_partition(pairs, ports, names, has_inodes=bool(request.fields.get("inodes")))
        self._loop.task(scan, request.ok, request.failed)

    def _scan_partition(
        self,
        pairs: set[tuple[str, str]],
        ports: dict[tuple[str, str], set[Port]],
        names: list[str],
        *,
        has_inodes: bool,
    ) -> Task[dict[str, Any]]:
        """Return the traffic between the separated (sender, receiver) ``pairs`` at the nodes ``names``.

        ``ports`` has the blocked ports of each pair. Unless it is empty, only traffic on those is reported.
        """
        table = yield from self._sockets.table(names)
        # Pairs that share a Unix socket or a network namespace can bypass the packet filter.
        unfiltered = yield from self._sockets.unfiltered_pairs(pairs)
        # ``streams`` are direct TCP connections, and ``relayed`` those through a proxy.
        traffic = {"streams": table.streams(pairs), "relayed": table.relayed(pairs)}
        yield from self._udp.read()
        traffic["datagrams"] = self._udp.datagrams(pairs)
        blocked_ports: set[int] | None = None  # None: all ports
        if ports:
            traffic = {kind: at_ports(streams, ports, self._nodes.ports) for kind, streams in traffic.items()}
            blocked_ports = self._port_numbers(ports)
        if has_inodes:
            traffic["inodes"] = yield from self._sockets.inodes(names)
        # An unidentified connection has a remote address that matches no node, for example after NAT.
        traffic["unidentified"] = unidentified_connections(table, blocked_ports)
        closed = yield from self._sockets.closed_connections(names)
        # A closed connection is [node, peer, port].
        traffic["closed"] = [row for row in closed if blocked_ports is None or row[2] in blocked_ports]
        traffic |= yield from self._udp.unidentified.report(pairs, blocked_ports)
        return {"at": table.at, "took_s": [monotonic() - table.at], **traffic, **unfiltered}

    def _port_numbers(self, ports_by_pair: dict[tuple[str, str], set[Port]]) -> set[int]:
        """Return all these ports as numbers. A port name is looked up at the receiver of its pair."""
        return {
            number
            for (_, receiver), ports in ports_by_pair.items()
            for number in numbers(self._nodes.ports_of(receiver), ports)
        }

    def _do_traffic(self, request: Request) -> None:
        """Report which nodes send traffic on the given links. A request without links stops counting.

        The first request with a new ``key`` starts counters, and later ones read them. ``of`` has the links,
        as for ``streams``. ``NodeTraffic.check`` describes ``each`` and the reply.
        """
        key, links = str(request.fields["key"]), request.fields.get("of")
        if links is None:
            self._traffic.release(key)
            request.ok({})
        else:
            check = self._traffic.check(key, links, each=bool(request.fields.get("each")))
            self._loop.task(check, request.ok, request.failed)

    def _with_socket_table(
        self, request: Request, names: list[str] | None, build_reply: Callable[[Table], dict[str, Any]]
    ) -> None:
        """Read the nodes' socket tables in a task, and reply with what ``build_reply`` makes of them."""
        self._loop.task(
            self._sockets.table(names), lambda table: request.ok(build_reply(table)), request.failed
        )

    def _do_fetch(self, request: Request) -> None:
        """Run the queries ``gets`` once, and reply with each one's filtered ``QueryResult`` by key."""
        queries = {entry.key: entry for entry in map(Entry, request.fields["gets"])}

        def done(outcomes: dict[str, QueryResult]) -> None:
            filtered = {
                query_key: replace(result, body=queries[query_key].filter_lines(result.body))
                for query_key, result in outcomes.items()
            }
            request.ok({key: outcome.describe() for key, outcome in filtered.items()})

        self._router.fetch(queries, request.seconds("timeout", FETCH_TIMEOUT_S), done)

    def _do_observe(self, request: Request) -> None:
        """Start or reconfigure periodic sampling. A request without ``every`` stops it.

        ``fetch`` has the queries. ``sockets``, ``sweep`` and ``processes`` add connections, reachability and
        process states to the samples, and ``processes`` also starts the detection of host stalls. ``udp`` is
        ``{"ports"}`` to count UDP flows, or ``{"automatic": true, "helpers"}`` to count them once a node has
        a UDP socket while no two nodes use TCP. ``at`` is the start of the first round, so that all hosts
        sample together.
        """
        fields = request.fields
        self._udp.configure(fields.get("udp"))
        if fields.get("every") is None:
            self._observer.observe(None)
        else:
            if fields.get("processes"):
                self._stalls.start()
            interval_s = request.seconds("every", 1.0)
            queries_by_key = {entry.key: entry for entry in map(Entry, fields.get("fetch") or ())}
            self._observer.observe(
                SamplingConfig(
                    every=interval_s,
                    questions=list(queries_by_key.values()),
                    sockets=bool(fields.get("sockets")),
                    sweep=bool(fields.get("sweep")),
                    processes=bool(fields.get("processes")),
                    timeout=request.seconds("timeout", FETCH_TIMEOUT_S),
                    at=request.scheduled_time(),
                )
            )
        request.ok({})

    def _do_heights(self, request: Request) -> None:
        """Set the block heights to query next, and reply with the keys that are not height queries."""
        request.ok({"unknown": self._observer.heights(request.fields["of"], request.fields.get("calls"))})

    def _do_amend(self, request: Request) -> None:
        """Replace fields of the sampled queries; ``of`` maps each query's key to its new fields.

        Unknown keys are ignored. A query keeps its schedule, but is due at once if it could not be sent
        before. A held query is sent at once if the fields include its ``ticket`` and, for a ``$height``
        query, the ``height``. With ``extra``, a query is also sent once in the next round.
        """
        self._observer.amend(request.fields["of"])
        request.ok({})

    def _do_silence(self, request: Request) -> None:
        """Tell the heartbeats which links the faults now cut, so that losses on those links are expected.

        The runner sets ``slow`` for a period without faults. If all nodes are on this host, heartbeats and
        reachability scans then become less frequent.

        Each of ``cut`` is ``[from, to]`` or ``[from, to, port]``. Its loss is reported regardless of
        ``patience``.
        """
        self._heartbeats.expect_silence(request.fields["cut"])
        self._heartbeats.set_slow(bool(request.fields.get("slow")))
        self._observer.is_quiet = self._heartbeats.is_slow
        request.ok({})

    def _do_logs(self, request: Request) -> None:
        """Read the followed logs up to now, and reply with excerpts if they are requested.

        Reading takes at most ``limit_s``, and its events precede the reply, whose ``at`` is the time up to
        which the logs were read. An excerpt has its ``text``, and in ``ages`` its greatest and least age in
        seconds when the request arrived.
        """
        limit_s = float(request.fields.get("limit_s", "inf"))
        requested_at = monotonic()

        def reply(at: float) -> None:
            excerpts = (
                {"excerpts": self._tail.excerpts(requested_at)} if request.fields.get("excerpts") else {}
            )
            request.ok({"at": at, **excerpts})

        self._loop.task(self._tail.read(limit_s), reply, request.failed)

    def _do_crash_line(self, request: Request) -> None:
        """Reply with the last fatal line of the log ``file`` after the byte offset ``from``, or with "".

        Without ``from``, it skips what ``tail`` has skipped. If there is no such line, ``last_words`` has the
        last line, preceded by the latest error among the last five.
        """
        path = str(request.fields["file"])
        start = int(request.fields.get("from", self._tail.skipped.get(path, 0)))
        text = crash_line(path, start)
        request.ok({"text": text} if text else {"text": "", "last_words": last_words(path, start)})

    def _do_logged(self, request: Request) -> None:
        """Search each node's log for a text, starting at the given offsets.

        The reply has each node's ``found``, the offset at which to resume (``read``) and its ``last`` line.
        """
        files, text = request.fields["files"], str(request.fields["text"])
        offsets = request.fields.get("from") or {}

        def scan() -> Task[dict[str, Any]]:
            results = {}
            for node, path in files.items():
                results[node] = yield from search_log(str(path), text, int(offsets.get(node) or 0))
            return {"nodes": results}

        self._loop.task(scan(), request.ok, request.failed)

    def _do_rejection(self, request: Request) -> None:
        """Send crafted SYNs from ``node`` to ``to`` across a cut, until an RST returns or for one second.

        ``port`` is null for a full cut. ``routed`` lists ``[address, port]`` targets if a firewall passes
        only those. The reply has ``refused``, ``at`` and ``until``.
        """
        fields = request.fields
        pair = str(fields["node"]), str(fields["to"])
        port = None if fields.get("port") is None else read_port_references([fields["port"]])[0]
        route = read_routes([[*pair, socket.IPPROTO_TCP, fields.get("routed") or ()]])[pair]
        self._loop.task(probe_rejection(self._nodes, pair, port, route.targets), request.ok, request.failed)

    def _do_measure(self, request: Request) -> None:
        """Measure the loss, latency and bandwidth of links, and reply when the measurement has ended."""
        self._measurer.measure(MeasurementRequest.read(request.fields), request.ok, request.failed)

    def _do_resolve(self, request: Request) -> None:
        """Resolve host names from inside a node's namespace.

        The reply maps each of ``hosts`` to ``answered`` and ``why``. ``probes.dns`` describes ``server``.
        """
        fields = request.fields
        node = self._nodes.get(str(fields["node"]))
        hosts = [str(host) for host in fields["hosts"]]
        server = None if fields.get("server") is None else str(fields["server"])
        timeout = request.seconds("timeout", RESOLVE_TIMEOUT_S, most=60)
        resolve(self._loop, self._nodes, node, hosts, server, timeout, request.ok)

    def _do_tail(self, request: Request) -> None:
        """Follow log files for patterns, and reply with the nodes that have no readable file.

        ``from`` selects how a log's existing content is treated, and ``keep`` is the size in bytes of the
        excerpt to keep of each log. ``kinds`` has the error and warning lines counted by kind.
        """
        fields = request.fields
        existing, keep = str(fields.get("from", "")), int(fields.get("keep", 0))
        absent = self._tail.follow(
            fields["files"], fields["patterns"], existing=existing, keep=keep, kinds=bool(fields.get("kinds"))
        )
        request.ok({"absent": absent})
