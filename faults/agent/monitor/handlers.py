"""The request handlers of the monitor process."""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import replace
from time import monotonic
from typing import Any

from faults.agent.monitor.agent_stream import AgentStream
from faults.agent.monitor.connections.node_traffic import NodeTraffic
from faults.agent.monitor.connections.socket_table import Sockets, Table, at_ports, crossing, ports_between
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.connections.unidentified import unidentified_connections
from faults.agent.monitor.dispatch import Request, dispatch_request
from faults.agent.monitor.event_loop import MonitorLoop, Task
from faults.agent.monitor.host_stalls import HostStallDetector
from faults.agent.monitor.logs.crash_line import crash_line
from faults.agent.monitor.logs.tail import Tail
from faults.agent.monitor.logs.text_search import search_log
from faults.agent.monitor.node_registry import WatchedNodes, is_address
from faults.agent.monitor.probes.dns import resolve
from faults.agent.monitor.probes.heartbeats import Heartbeats
from faults.agent.monitor.probes.link_measurement import MeasurementRequest as Measured
from faults.agent.monitor.probes.link_measurement import Measurer
from faults.agent.monitor.probes.port_routes import read_routes
from faults.agent.monitor.probes.reachability_scan import WAIT_S, ReachabilityScanner
from faults.agent.monitor.probes.route_survey import RouteSurvey
from faults.agent.monitor.probes.tcp_connect import probe
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.monitor.process_state import summarize_processes
from faults.agent.monitor.queries.forwarding import Forwarder
from faults.agent.monitor.queries.model import Entry, QueryResult
from faults.agent.monitor.queries.router import QueryRouter
from faults.agent.monitor.queries.runner_calls import RunnerCalls
from faults.agent.monitor.sampler import RoundObserver, SamplingConfig
from faults.agent.ports import numbers, read_port_references
from faults.agent.reply import Refused
from faults.agent.workload.relay import LoadRelay

FETCH_TIMEOUT_S = 1.0
RESOLVE_TIMEOUT_S = 1.5


class Monitor:
    """The monitor process's components, connected to the agent's stream."""

    def __init__(self, loop: MonitorLoop, connection: socket.socket) -> None:
        self._loop = loop
        self._link = AgentStream(loop, connection, self._handle_line, loop.stop)
        emit = self._link.send
        self._nodes = WatchedNodes()
        self._beats = Heartbeats(loop, self._nodes, self._heartbeat)
        self._sweeper = ReachabilityScanner(loop, self._nodes)
        self._survey = RouteSurvey(self._nodes)
        self._sockets = Sockets(self._nodes)
        self._udp = UdpFlows(self._nodes)
        self._traffic = NodeTraffic(self._nodes, self._sockets)
        self._measurer = Measurer(loop, self._nodes)
        self._calls = RunnerCalls(loop, emit)
        self._forwarder = Forwarder(loop, self._nodes, emit)
        self._router = QueryRouter(loop, self._nodes, self._calls)
        self._observer = RoundObserver(
            loop,
            self._nodes,
            self._router,
            self._sockets,
            self._sweeper,
            emit,
            lambda: self._link.is_backlogged,
            self._udp,
        )
        self._stalls = HostStallDetector(loop, self._nodes, emit)
        self._tail = Tail(loop, emit)
        self._loads = LoadRelay(loop, self._link, self._nodes.describe)
        self._known: dict[str, Callable[[Request], None]] = {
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
            "called": self._do_called,
            "forward": self._do_forward,
            "probe": self._do_probe,
            "measure": self._do_measure,
            "resolve": self._do_resolve,
            "silence": self._do_silence,
            "tail": self._do_tail,
            "logs": self._do_logs,
            "crash_line": self._do_crash_line,
            "logged": self._do_logged,
            "processes": self._do_processes,
            "load": self._loads.load,
            "unload": self._loads.ask,
            "hand_over": self._loads.ask,
            "acknowledged": self._loads.ask,
            "seek": self._loads.ask,
            "drop": self._loads.ask,
        }

    def close(self) -> None:
        """Release all resources."""
        self._loads.close()
        self._observer.observe(None)
        parts = (self._beats, self._measurer, self._tail, self._router, self._sweeper, self._sockets)
        for part in (*parts, self._survey, self._forwarder, self._udp, self._traffic, self._nodes):
            part.close()

    def _handle_line(self, line: bytes) -> None:
        dispatch_request(self._link, line, self._known, "the monitor process")

    def _heartbeat(self, event: dict[str, Any]) -> None:
        if event["event"] != "sending":
            self._observer.mark_changed()
        self._link.send(event)

    def _do_nodes(self, request: Request) -> None:
        self._udp.forget_addresses()
        described = request.fields["nodes"]
        self._nodes.put(described)
        self._loads.follow([str(node["name"]) for node in described if node["ns"] is None])
        if "far" in request.fields:
            self._nodes.put_remote(request.fields["far"])
        self._nodes.ports = request.fields.get("ports") or {}
        request.ok({})

    def _do_watch(self, request: Request) -> None:
        pairs = [(str(a), str(b)) for a, b in request.fields["pairs"]]
        tolerances = ProbeTolerances(request.fields.get("patience"))
        hz, mark = request.number("hz", 20, 1, 100), request.fields.get("mark")
        ports = [
            (str(a), str(b), read_port_references([port])[0])
            for a, b, port in request.fields.get("ports") or ()
        ]
        routes = read_routes(request.fields.get("routes"))
        request.ok({"pairs": self._beats.watch(pairs, hz, tolerances, mark, ports, routes)})
        self._sweeper.patience = tolerances
        self._observer.is_quiet = False

    def _do_processes(self, request: Request) -> None:
        at = monotonic()
        summaries = summarize_processes(self._nodes.select(request.fields.get("nodes")), self._nodes.home)
        request.ok({"at": at, "nodes": {n: summary.state for n, summary in summaries.items()}})

    def _do_survey(self, request: Request) -> None:
        arrived = self._survey.step(request.fields["pairs"])
        if request.fields.get("last"):
            self._survey.close()
        request.ok({"arrived": arrived})

    def _do_sweep(self, request: Request) -> None:
        self._sweeper.routes = read_routes(request.fields.get("routes"))
        self._sweeper.scan(
            request.fields.get("nodes"),
            lambda swept: request.ok(swept.describe()),
            request.failed,
            wait_s=request.seconds("wait", WAIT_S, most=10),
            mark=request.fields.get("mark"),
            at=request.scheduled_time(),
        )

    def _do_sockets(self, request: Request) -> None:
        since = None if request.fields.get("since") is None else request.number("since", 0, 0, 1e12)
        self._with_socket_table(request, request.fields.get("nodes"), lambda table: table.graph(since))

    def _do_streams(self, request: Request) -> None:
        of = request.fields["of"]
        pairs = crossing(of["blocks"], [one[:2] for one in of["cut"]])
        ports = ports_between(of["blocks"], of["cut"])
        names = list({n for pair in pairs for n in pair if n not in self._nodes.far})

        def scan() -> Task[dict[str, Any]]:
            table = yield from self._sockets.table(names)
            beyond = yield from self._sockets.unfiltered_pairs(pairs)
            seen = {"streams": table.streams(pairs), "relayed": table.relayed(pairs)}
            yield from self._udp.read()
            seen["datagrams"] = self._udp.datagrams(pairs)
            if ports:
                seen = {kind: at_ports(streams, ports, self._nodes.ports) for kind, streams in seen.items()}
            blocked = {n for (_, b), cut in ports.items() for n in numbers(self._nodes.ports_of(b), cut)}
            seen["unidentified"] = unidentified_connections(table, blocked if ports else None)
            closed = yield from self._sockets.closed_connections(names)
            seen["closed"] = [row for row in closed if not ports or row[2] in blocked]
            seen |= yield from self._udp.unidentified.report(pairs, blocked if ports else None)
            return {"at": table.at, "took_s": [monotonic() - table.at], **seen, **beyond}

        self._loop.task(scan(), request.ok, request.failed)

    def _do_traffic(self, request: Request) -> None:
        key, of = str(request.fields["key"]), request.fields.get("of")
        if of is None:
            self._traffic.release(key)
            request.ok({})
        else:
            check = self._traffic.check(key, of, each=bool(request.fields.get("each")))
            self._loop.task(check, request.ok, request.failed)

    def _with_socket_table(
        self, request: Request, names: list[str] | None, result: Callable[[Table], dict[str, Any]]
    ) -> None:
        self._loop.task(self._sockets.table(names), lambda table: request.ok(result(table)), request.failed)

    def _do_fetch(self, request: Request) -> None:
        gets = {entry.key: entry for entry in map(Entry, request.fields["gets"])}

        def done(outcomes: dict[str, QueryResult]) -> None:
            kept = {k: replace(o, body=gets[k].filter_lines(o.body)) for k, o in outcomes.items()}
            request.ok({key: outcome.describe() for key, outcome in kept.items()})

        self._router.fetch(gets, request.seconds("timeout", FETCH_TIMEOUT_S), done)

    def _do_observe(self, request: Request) -> None:
        fields = request.fields
        self._udp.configure(fields.get("udp"))
        if fields.get("every") is None:
            self._observer.observe(None)
        else:
            if fields.get("processes"):
                self._stalls.start()
            self._observer.observe(
                SamplingConfig(
                    every=request.seconds("every", 1.0),
                    questions=list({e.key: e for e in map(Entry, fields.get("fetch") or ())}.values()),
                    sockets=bool(fields.get("sockets")),
                    sweep=bool(fields.get("sweep")),
                    processes=bool(fields.get("processes")),
                    timeout=request.seconds("timeout", FETCH_TIMEOUT_S),
                    at=request.scheduled_time(),
                )
            )
        request.ok({})

    def _do_heights(self, request: Request) -> None:
        request.ok({"unknown": self._observer.heights(request.fields["of"], request.fields.get("calls"))})

    def _do_amend(self, request: Request) -> None:
        self._observer.amend(request.fields["of"])
        request.ok({})

    def _do_called(self, request: Request) -> None:
        self._calls.complete(request.fields)
        request.ok({})

    def _do_forward(self, request: Request) -> None:
        self._forwarder.forward(request.fields)
        request.ok({})

    def _do_silence(self, request: Request) -> None:
        self._beats.expect_silence(request.fields["cut"])
        self._beats.set_slow(bool(request.fields.get("slow")))
        self._observer.is_quiet = self._beats.is_slow
        request.ok({})

    def _do_logs(self, request: Request) -> None:
        limit_s = float(request.fields.get("limit_s", "inf"))
        requested_at = monotonic()

        def reply(at: float) -> None:
            excerpts = (
                {"excerpts": self._tail.excerpts(requested_at)} if request.fields.get("excerpts") else {}
            )
            request.ok({"at": at, **excerpts})

        self._loop.task(self._tail.read(limit_s), reply, request.failed)

    def _do_crash_line(self, request: Request) -> None:
        request.ok({"text": crash_line(str(request.fields["file"]), int(request.fields.get("from", 0)))})

    def _do_logged(self, request: Request) -> None:
        files, text = request.fields["files"], str(request.fields["text"])
        start = request.fields.get("from") or {}

        def scan() -> Task[dict[str, Any]]:
            results = {}
            for node, path in files.items():
                results[node] = yield from search_log(str(path), text, int(start.get(node) or 0))
            return {"nodes": results}

        self._loop.task(scan(), request.ok, request.failed)

    def _do_probe(self, request: Request) -> None:
        fields = request.fields
        if fields.get("kind", "tcp") != "tcp":
            raise Refused(f"probe: unknown kind {fields['kind']!r}; expected 'tcp'")
        to = str(fields["to"])
        if any(n.name == to for n in self._nodes):
            to = self._nodes.get(to).address
        if not is_address(to):  # a DNS lookup would block the loop and use the wrong namespace
            raise Refused(f"probe: {to!r} is neither a node nor an address")
        timeout = request.seconds("timeout", FETCH_TIMEOUT_S)
        node = self._nodes.get(str(fields["node"]))
        port = int(request.number("port", 0, 1, 65535))
        probe(self._loop, self._nodes, node, (to, port), timeout, request.ok)

    def _do_measure(self, request: Request) -> None:
        self._measurer.measure(Measured.read(request.fields), request.ok, request.failed)

    def _do_resolve(self, request: Request) -> None:
        fields = request.fields
        node = self._nodes.get(str(fields["node"]))
        hosts = [str(h) for h in fields["hosts"]]
        server = None if fields.get("server") is None else str(fields["server"])
        timeout = request.seconds("timeout", RESOLVE_TIMEOUT_S, most=60)
        resolve(self._loop, self._nodes, node, hosts, server, timeout, request.ok)

    def _do_tail(self, request: Request) -> None:
        fields = request.fields
        existing, keep = str(fields.get("from", "")), int(fields.get("keep", 0))
        request.ok(
            {"absent": self._tail.follow(fields["files"], fields["patterns"], existing=existing, keep=keep)}
        )
