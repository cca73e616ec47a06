"""One workload: its request streams, its read-back clients and their reports every second."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from time import monotonic
from typing import Any

from faults.agent.monitor.dispatch import Request
from faults.agent.monitor.event_loop import MonitorLoop, MonitorTimer
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.monitor.queries.router import QueryRouter
from faults.agent.reply import Refused
from faults.agent.workload.chain_reader import ChainReader
from faults.agent.workload.cpu_pressure import CpuPressure
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.key_read_back import KeyReadBack
from faults.agent.workload.keys import MAX_FANOUT, Key, KeyFinder, validate_prefix
from faults.agent.workload.lookup_controls import Control, Lookup
from faults.agent.workload.outcomes import DONE, Outcome, value_of
from faults.agent.workload.read_after_write import Reader, Reads
from faults.agent.workload.register_client import RegisterClient
from faults.agent.workload.request_stream import Stream
from faults.agent.workload.request_template import RandomWords
from faults.agent.workload.scheduler import RequestScheduler
from faults.agent.workload.transports import TransportFactory

_REPORT_INTERVAL_S = 1.0
_TIMEOUT_CHECK_S = 0.1
"""Interval between timeout checks."""
_LEAST_EVERY_S = 1e-5
_REPLACED = "its network namespace was replaced"

Emit = Callable[[dict[str, Any]], None]
Ranges = Mapping[int, Sequence[range]]


class Workload:
    """A workload that starts at the requested time. Invalid settings raise Refused after cleanup."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        turns: RequestScheduler,
        emit: Emit,
        request: Request,
        most: int,
    ) -> None:
        fields = request.fields
        self.name = str(fields["load"])
        self._loop, self._turns, self._emit = loop, turns, emit
        self._prefix = validate_prefix(fields["prefix"])
        self._timeout = request.seconds("timeout", 5.0)
        self._router, self._pressure = QueryRouter(loop, nodes), CpuPressure()
        self._seed = int(request.number("seed", 0, -(2**63), 2**64))
        words = RandomWords(self._seed)
        self._means = TransportFactory(loop, nodes, words, self._prefix, most)
        self._streams: list[Stream] = []
        self._walks: list[ChainReader] = []
        self._searches: list[KeyReadBack] = []
        self._finds: list[FoundKeys] = []
        self._timers: list[MonitorTimer] = []
        self._settled: list[Callable[[], None]] = []
        self._on_read_back: Callable[[], None] | None = None
        self._find = Lookup("find", self._means)
        self._controls: list[Control] = []
        self._reads = Reads(self._prefix, self._timeout, own_writes=bool(fields.get("own_writes")))
        self._fanout = int(request.number("fanout", 1, 1, MAX_FANOUT))
        try:
            at = request.number("at", monotonic(), 0, monotonic() + 3600)
            every = request.number("every", 1.0, _LEAST_EVERY_S, 1e6)
            for described in fields.get("streams") or ():
                self._streams.append(self._stream(described, at, every))
            self._open_lookups(fields)
        except BaseException:
            self.close()
            raise
        for stream in self._streams:
            turns.add(stream.first + stream.sent * every, stream.send)
        for walk in self._walks:
            self._timers.append(loop.at(at, walk.step))
        turns.max_lag(self.name)  # start measuring scheduling lag
        self._every(_REPORT_INTERVAL_S, self.report)
        self._every(_TIMEOUT_CHECK_S, self._poll)

    def _open_lookups(self, fields: Mapping[str, Any]) -> None:
        def report(result: dict[str, Any]) -> None:
            self._emit({"event": "load_control", "at": monotonic(), "load": self.name, **result})

        read = Lookup("read", self._means)
        self._reads.add(read, fields.get("reads") or ())
        for lookup, part in ((self._find, "finds"), (read, "reads")):
            for described in fields.get(part) or ():
                self._controls.append(Control(lookup, described, self._prefix, self._timeout, report))
        for described in fields.get("walks") or ():
            self._walks.append(
                ChainReader(self._loop, self._router, self._finder(described), described, self._timeout)
            )
        if len({walk.node for walk in self._walks}) < len(self._walks):
            raise Refused("a workload has two block readers for the same node")

    def _finder(self, described: Mapping[str, Any]) -> KeyFinder:
        value, coded = value_of(described), described.get("coded")
        if value is None or value.text == "$key":
            return KeyFinder(self._prefix, coded)
        return KeyFinder(self._prefix, coded, lambda key: self._means.fill(key, value.text).encode())

    def _stream(self, spec: Mapping[str, Any], at: float, every: float) -> Stream:
        node, stream_id, phase = str(spec["node"]), spec["stream"], spec.get("phase", 0.0)
        if isinstance(stream_id, bool) or not isinstance(stream_id, int) or not 0 <= stream_id <= 9999:
            raise Refused(
                f"node {node}: a request stream's 'place' must be an index up to 9999, not {stream_id!r:.50}"
            )
        if any(stream.node == node for stream in self._streams):
            raise Refused(f"node {node} has two request streams in one workload")
        number = spec.get("number", 0)
        if isinstance(number, bool) or not isinstance(number, int) or number < 0:
            raise Refused(f"node {node}: a stream must start at a valid request number, not {number!r:.50}")
        timing = {"first": at + float(phase), "every": every, "timeout": self._timeout}
        stream = Stream(node, stream_id, self._prefix, number=number, **timing)
        done, readers, controls = stream.done, self._reads.readers, self._controls

        def responded(key: Key, at: float, outcome: Outcome) -> None:
            done(key, at, outcome)
            if outcome is DONE and (readers or controls):
                self._look_up(key, node, self._fanout)

        if spec.get("register") is None:
            stream.way = self._means.create(spec, responded)
        else:
            stream.way = RegisterClient(self._means, spec, self._seed, done)
        return stream

    def _look_up(self, key: Key, writer: str, fanout: int) -> None:
        self._reads.ask(key, writer, fanout)
        for control in self._controls:
            control.offer(key)

    def relayed(self, keys: Mapping[str, Sequence[int]]) -> None:
        """Look up the keys (writer → stream and number) that were acknowledged on other hosts."""
        sending_nodes = {stream.node for stream in self._streams if stream.sent < stream.end}
        for writer, (stream, number) in keys.items():
            if writer not in sending_nodes:
                self._look_up((int(stream), int(number)), writer, MAX_FANOUT)

    def _clients(self) -> list[Stream | KeyReadBack | Reader | Control]:
        return [*self._streams, *self._searches, *self._reads.readers, *self._controls]

    def _every(self, seconds: float, call: Callable[[], None]) -> None:
        """Call ``call`` at this interval until the workload is closed."""
        position = len(self._timers)
        due = monotonic() + seconds

        def repeat() -> None:
            nonlocal due
            due = max(due + seconds, monotonic())
            self._timers[position] = self._loop.at(due, repeat)
            call()

        self._timers.append(self._loop.at(due, repeat))

    def _poll(self) -> None:
        now = monotonic()
        for client in self._clients():
            client.way.look(now)
        for control in self._controls[:]:
            control.advance(now)
            if control.finished:
                control.way.close()
                self._controls.remove(control)
        if (
            self._settled
            and all(stream.settled for stream in self._streams)
            and not any(reader.in_flight for reader in self._reads.readers)
        ):
            calls, self._settled = self._settled, []
            for settled in calls:
                settled()
        if self._on_read_back is not None:
            self._on_read_back()

    def report(self) -> None:
        """Emit events for the results since the last report."""
        at = monotonic()
        by_node = {stream.node: update for stream in self._streams if (update := stream.report()) is not None}
        for stream in self._streams:
            if isinstance(stream.way, RegisterClient) and (operations := stream.way.report()):
                by_node[stream.node]["operations"] = operations
        if by_node:
            fields = {"load": self.name, "late_s": round(self._turns.max_lag(self.name), 4), "nodes": by_node}
            busy = self._pressure.fraction()
            if busy is not None:
                fields["busy"] = round(busy, 3)
            self._emit({"event": "load", "at": at, **fields})
        for reader in self._reads.readers:
            if read := reader.report():
                self._emit({"event": "read", "at": at, "load": self.name, **read})
        for found_keys in self._finds:
            if report := found_keys.report():
                self._emit({"event": "found", "at": at, "load": self.name, **report})
        for walk in self._walks:
            for report in walk.report(at):
                self._emit({"event": "found", "at": at, "load": self.name, **report})

    def hand_over(self, of: Mapping[str, Any]) -> None:
        """Hand these nodes (node → first request number) over to another host's load generator.

        That generator also reads their blocks. Nodes that this workload does not serve are ignored.
        """
        for stream in self._streams:
            if stream.node in of:
                stream.end = min(stream.end, int(of[stream.node]))
        for walk in [walk for walk in self._walks if walk.node in of]:
            walk.close()
            self._walks.remove(walk)
        self.report()
        for reader in [reader for reader in self._reads.readers if reader.node in of]:
            reader.way.close()
            self._reads.readers.remove(reader)
        for control in [control for control in self._controls if control.node in of]:
            control.way.close()
            self._controls.remove(control)

    def stop(self, done: Callable[[dict[str, Any]], None]) -> None:
        """Stop sending; call ``done`` with the request counts once every outcome is reported."""
        self._turns.remove({stream.send for stream in self._streams})

        def settled() -> None:
            self.report()
            done({"sent": {stream.node: stream.sent for stream in self._streams}})

        self._settled.append(settled)

    def read_back(
        self, of: Ranges, within: float, asked: Sequence[Mapping[str, Any]], done: Callable[[Any], None]
    ) -> None:
        """Read these keys back, from blocks or by lookup, and call ``done`` with each node's result.

        Raises Refused.
        """
        if self._on_read_back is not None:
            raise Refused(f"the read-back of workload {self.name} is already running")
        if len({str(one["node"]) for one in asked}) < len(asked):
            raise Refused("the read-back lists a node twice for the same keys")
        results: dict[str, bool | str] = {}
        until = monotonic() + within
        for walk in self._walks if not asked else ():
            walk.audit(of, within)

        def on_read_back() -> None:
            """Collect finished block audits, and call ``done`` once every node has a result."""
            for walk in self._walks if not asked else ():
                result = None if walk.node in results else walk.result()
                if result is not None:
                    results[walk.node] = result
            if len(results) == len(asked or self._walks):
                self._on_read_back = None
                self.report()
                done({"nodes": results})

        searches = []
        for described in asked:
            node = str(described["node"])
            finds = FoundKeys(node)

            def on_result(result: bool | str, node: str = node) -> None:
                results[node] = result

            search = KeyReadBack(
                self._loop, self._prefix, of, finds, until=until, timeout=self._timeout, done=on_result
            )
            search.way = self._find.open_transport(described, search.settled)
            searches.append(search)
            self._finds.append(finds)
        self._searches = searches
        self._on_read_back = on_read_back
        for search in searches:
            search.advance()

    def moved(self, names: frozenset[str]) -> None:
        """Reset the transports to nodes whose network namespace was replaced or removed."""
        for client in self._clients():
            if client.node in names:
                client.way.reset(_REPLACED)

    def close(self) -> None:
        """Stop immediately and release all resources."""
        self._turns.remove({stream.send for stream in self._streams})
        for timer in self._timers:
            timer.cancel()
        for client in self._clients():
            client.way.close()
        for walk in self._walks:
            walk.close()
        for search in self._searches:
            search.close()
        self._router.close()
