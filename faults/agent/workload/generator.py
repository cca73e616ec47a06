"""One workload: its request streams, its read-back clients and their reports every second."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from time import monotonic
from typing import Any

from faults.agent.protocol.reply import Refused
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.dispatch import Request
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.chain_reader import ChainReader
from faults.agent.workload.cpu_pressure import CpuPressure
from faults.agent.workload.evm.execution_reader import ExecutionReader
from faults.agent.workload.evm.rpc import Rpc
from faults.agent.workload.evm.transport import EvmTransport
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.key_read_back import KeyReadBack
from faults.agent.workload.keys import MAX_FANOUT, Key, KeyFinder, validate_prefix
from faults.agent.workload.large_values import words_of
from faults.agent.workload.lookup_controls import Control, Lookup
from faults.agent.workload.outcomes import DONE, Outcome, value_of
from faults.agent.workload.program_transport import ProgramTransport
from faults.agent.workload.read_after_write import Reader, Reads
from faults.agent.workload.register_client import RegisterClient
from faults.agent.workload.request_stream import Stream
from faults.agent.workload.request_template import RandomWords
from faults.agent.workload.scheduler import RequestScheduler
from faults.agent.workload.shared_transport import GUEST, SharedTransport
from faults.agent.workload.transports import Done, TransportFactory

_REPORT_INTERVAL_S = 1.0
_TIMEOUT_CHECK_S = 0.1
"""Interval between timeout checks."""
_MIN_INTERVAL_S = 1e-5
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
        """Set up the workload that a ``load`` request describes, and schedule its first requests.

        The workload has one stream per node, which sends that node's requests. ``turns`` is the scheduler
        that sends each request when it is due. ``most`` is the connection limit of each transport.
        """
        fields = request.fields
        self.name = str(fields["load"])
        self._loop, self._scheduler, self._emit = loop, turns, emit
        self._prefix = validate_prefix(fields["prefix"])
        self._timeout = request.seconds("timeout", 5.0)
        self._router, self._pressure = QueryRouter(loop, nodes), CpuPressure()
        self._seed = int(request.number("seed", default=0, least=-(2**63), most=2**64))
        words = words_of(self._seed, fields.get("grows"))
        self._transports = TransportFactory(loop, nodes, words, self._prefix, most)
        self._streams: list[Stream] = []
        self._shared: dict[str, SharedTransport] = {}
        """Node → the latest overload that has used its client."""
        self._chain_readers: list[ChainReader] = []
        self._execution_readers: dict[str, ExecutionReader] = {}
        self._stopped_at = float("inf")
        self._key_read_backs: list[KeyReadBack] = []
        self._found_keys: list[FoundKeys] = []
        self._timers: list[MonitorTimer] = []
        self._settled_callbacks: list[Callable[[], None]] = []
        """The callbacks of ``stop``, which wait until every request has an outcome."""
        self._poll_read_back: Callable[[], None] | None = None
        """Collects the results of the running read-back, if there is one."""
        self._find_lookup = Lookup("find", self._transports)
        self._controls: list[Control] = []
        """The unfinished self-tests of the key lookups."""
        self._reads = Reads(self._prefix, self._timeout, own_writes=bool(fields.get("own_writes")))
        self._fanout = int(request.number("fanout", default=1, least=1, most=MAX_FANOUT))
        """The number of nodes at which each acknowledged key is read."""
        try:
            start_at = request.number("at", default=monotonic(), least=0, most=monotonic() + 3600)
            interval_s = request.number("every", default=1.0, least=_MIN_INTERVAL_S, most=1e6)
            for spec in fields.get("streams") or ():
                self._streams.append(self._create_stream(spec, start_at, interval_s))
            self._open_lookups(fields)
            for spec in fields.get("executions") or ():
                self._execution_readers[spec["node"]] = ExecutionReader(Rpc(loop, nodes, spec), self._prefix)
        except BaseException:
            self.close()
            raise
        for stream in self._streams:
            # A stream that was taken over from another host starts at a number above 0.
            request_zero_at, next_number = stream.first, stream.sent
            next_request_at = request_zero_at + next_number * interval_s
            turns.add(next_request_at, stream.send)
        for chain_reader in self._chain_readers:
            self._timers.append(loop.at(start_at, chain_reader.step))
        turns.max_lag(self.name)  # start measuring scheduling lag
        self._repeat(_REPORT_INTERVAL_S, self.report)
        self._repeat(_TIMEOUT_CHECK_S, self._poll)

    def _open_lookups(self, fields: Mapping[str, Any]) -> None:
        """Prepare the three kinds of request in ``fields`` that look for written keys. Raises Refused.

        - ``reads`` query a key just after it was written.
        - ``finds`` query the keys at the end of the run.
        - ``walks`` scan a node's chain for the keys.

        Each read and find gets a ``Control``, which checks that it finds a written key but not an unsent one.
        """

        def report_control(result: dict[str, Any]) -> None:
            self._emit({"event": "load_control", "at": monotonic(), "load": self.name, **result})

        read_lookup = Lookup("read", self._transports)
        self._reads.add(read_lookup, fields.get("reads") or ())
        for lookup, field_name in ((self._find_lookup, "finds"), (read_lookup, "reads")):
            for spec in fields.get(field_name) or ():
                self._controls.append(Control(lookup, spec, self._prefix, self._timeout, report_control))
        for spec in fields.get("walks") or ():
            self._chain_readers.append(
                ChainReader(self._loop, self._router, self._create_key_finder(spec), spec, self._timeout)
            )
        if len({chain_reader.node for chain_reader in self._chain_readers}) < len(self._chain_readers):
            raise Refused("a workload has two block readers for the same node")

    def _create_key_finder(self, spec: Mapping[str, Any]) -> KeyFinder:
        """Create the finder of keys in blocks. If a value is expected, it also verifies the payload."""
        value, encoding = value_of(spec), spec.get("coded")
        is_only_key = value is not None and value.text == "$key" and not self._transports.words.are_large
        if value is None or is_only_key:
            return KeyFinder(self._prefix, encoding)
        return KeyFinder(self._prefix, encoding, lambda key: self._transports.fill(key, value.text).encode())

    def _create_stream(self, spec: Mapping[str, Any], at: float, interval_s: float) -> Stream:
        """Create the stream that sends one node's requests, with its transport. Raises Refused.

        The stream's request 0 is due ``phase`` seconds after the workload's start time ``at``. It begins with
        the request ``number``, which is above 0 if it continues another host's stream.
        """
        node, stream_id, phase = str(spec["node"]), spec["stream"], spec.get("phase", 0.0)
        first_number = spec.get("number", 0)
        self._validate_stream(node, stream_id, first_number)
        stream = Stream(
            node,
            stream_id,
            self._prefix,
            first=at + float(phase),
            every=interval_s,
            timeout=self._timeout,
            number=first_number,
        )
        record_outcome, readers, controls = stream.done, self._reads.readers, self._controls

        def on_response(key: Key, at: float, outcome: Outcome) -> None:
            """Record an outcome, and pass an acknowledged key to any readers and lookup self-tests."""
            if key[0] == GUEST:
                self._shared[node].settle(key[1], at, outcome)
                return
            record_outcome(key, at, outcome)
            if outcome is DONE and (readers or controls):
                self._look_up(key, node, self._fanout)

        if spec.get("register") is None:
            stream.transport = self._transports.create(
                {**spec, "in_flight": self._timeout / interval_s}, on_response
            )
        else:
            stream.transport = RegisterClient(self._transports, spec, self._seed, record_outcome)
        return stream

    def _validate_stream(self, node: str, stream_id: object, first_number: object) -> None:
        """Raise Refused if a new stream's ID or first request number is invalid, or its node has a stream."""
        if isinstance(stream_id, bool) or not isinstance(stream_id, int) or not 0 <= stream_id <= 9999:
            raise Refused(
                f"node {node}: a request stream's 'place' must be an index up to 9999, not {stream_id!r:.50}"
            )
        if any(stream.node == node for stream in self._streams):
            raise Refused(f"node {node} has two request streams in one workload")
        if isinstance(first_number, bool) or not isinstance(first_number, int) or first_number < 0:
            raise Refused(
                f"node {node}: a stream must start at a valid request number, not {first_number!r:.50}"
            )

    def share(self, node: str, words: RandomWords, done: Done) -> SharedTransport | None:
        """Return a transport through a node's program or EVM client, if it runs here. Raises Refused."""
        client = next(
            (one.transport for one in self._streams if one.node == node and one.sent < one.end), None
        )
        if isinstance(client, EvmTransport):
            write = client.write_large if words.are_large else client.write_extra
        elif isinstance(client, ProgramTransport):
            write = client.write
        else:
            return None
        if node in self._shared and not self._shared[node].is_closed:
            raise Refused(f"node {node}: another overload is using the client")
        self._shared[node] = SharedTransport(write, words, done)
        return self._shared[node]

    def learn_from(self, other: Workload) -> None:
        """Recognise a missing key as the self-tests of another workload with the same ``find`` have shown."""
        self._find_lookup.not_found |= other._find_lookup.not_found
        self._find_lookup.exit_means_missing &= other._find_lookup.exit_means_missing

    def _look_up(self, key: Key, writer: str, fanout: int) -> None:
        """Read an acknowledged key at ``fanout`` nodes, and offer it to the lookup self-tests."""
        self._reads.ask(key, writer, fanout)
        for control in self._controls:
            control.offer(key)

    def relayed(self, keys: Mapping[str, Sequence[int]]) -> None:
        """Read keys that were written from other hosts at this host's nodes, for read-after-write checks.

        ``keys`` maps the node that acknowledged a key (its writer) to the key's stream ID and request number.
        """
        # Skip the writers for which this host still sends requests. A stream that was handed over to another
        # host stops once its count of ``sent`` requests reaches ``end``.
        sending_nodes = {stream.node for stream in self._streams if stream.sent < stream.end}
        for writer, (stream_id, request_number) in keys.items():
            if writer not in sending_nodes:
                key = (int(stream_id), int(request_number))
                self._look_up(key, writer, fanout=MAX_FANOUT)

    def _clients(self) -> list[Stream | KeyReadBack | Reader | Control]:
        """Return every object that owns a transport to a node."""
        return [*self._streams, *self._key_read_backs, *self._reads.readers, *self._controls]

    def _repeat(self, seconds: float, call: Callable[[], None]) -> None:
        """Call ``call`` at this interval until the workload is closed."""
        position = len(self._timers)  # each new timer replaces the previous one here
        due = monotonic() + seconds

        def repeat() -> None:
            nonlocal due
            due = max(due + seconds, monotonic())  # do not catch up on missed calls
            self._timers[position] = self._loop.at(due, repeat)
            call()

        self._timers.append(self._loop.at(due, repeat))

    def _poll(self) -> None:
        """Expire overdue requests, advance the self-tests, and complete a pending stop or read-back."""
        now = monotonic()
        # ``look`` expires a transport's overdue requests.
        for client in self._clients():
            client.transport.look(now)
        # A control is a self-test of a key lookup. Iterate over a copy, because finished ones are removed.
        for control in self._controls[:]:
            control.advance(now)
            if control.finished:
                control.transport.close()
                self._controls.remove(control)
        # A stop completes once every request has an outcome and no read is in flight.
        if (
            self._settled_callbacks
            and all(stream.settled for stream in self._streams)
            and not any(reader.in_flight for reader in self._reads.readers)
        ):
            callbacks, self._settled_callbacks = self._settled_callbacks, []
            for callback in callbacks:
                callback()
        if self._poll_read_back is not None:
            self._poll_read_back()

    def report(self) -> None:
        """Emit events for the results since the last report."""
        at = monotonic()
        self._report_streams(at)
        for reader in self._reads.readers:
            if read_results := reader.report():
                self._emit({"event": "read", "at": at, "load": self.name, **read_results})
        for found_keys in self._found_keys:
            if report := found_keys.report():
                self._emit({"event": "found", "at": at, "load": self.name, **report})
        for chain_reader in self._chain_readers:
            for report in chain_reader.report(at):
                self._emit({"event": "found", "at": at, "load": self.name, **report})
        for execution_reader in self._execution_readers.values():
            if executed := execution_reader.report(at):
                self._emit({"event": "executed", "at": at, "load": self.name, **executed})

    def _report_streams(self, at: float) -> None:
        """Emit a ``load`` event with the streams' new request outcomes, if any. ``at`` is the current time.

        The event also has the largest scheduling lag (``late_s``) and this host's CPU pressure (``busy``).
        """
        by_node = {stream.node: update for stream in self._streams if (update := stream.report()) is not None}
        # The transport of a register workload also records the operations.
        for stream in self._streams:
            if isinstance(stream.transport, RegisterClient) and (operations := stream.transport.report()):
                by_node[stream.node]["operations"] = operations
            if isinstance(stream.transport, EvmTransport) and stream.node in by_node:
                by_node[stream.node] |= stream.transport.report(at)
        if not by_node:
            return
        fields = {
            "load": self.name,
            "late_s": round(self._scheduler.max_lag(self.name), 4),
            "nodes": by_node,
        }
        cpu_pressure = self._pressure.fraction()
        if cpu_pressure is not None:
            fields["busy"] = round(cpu_pressure, 3)
        self._emit({"event": "load", "at": at, **fields})

    def hand_over(self, of: Mapping[str, Any]) -> None:
        """Hand nodes over to another host's load generator, which also takes over reading their blocks.

        ``of`` maps each node to the number of the first request that the other host sends, so the local
        stream ends before it. Nodes that this workload does not serve are ignored.
        """
        for stream in self._streams:
            if stream.node in of:
                stream.end = min(stream.end, int(of[stream.node]))
        for chain_reader in [chain_reader for chain_reader in self._chain_readers if chain_reader.node in of]:
            chain_reader.close()
            self._chain_readers.remove(chain_reader)
        self.report()
        self._stop_contracts(of)
        # Close the transports of those nodes' read-after-write readers and lookup self-tests.
        for reader in [reader for reader in self._reads.readers if reader.node in of]:
            reader.transport.close()
            self._reads.readers.remove(reader)
        for control in [control for control in self._controls if control.node in of]:
            control.transport.close()
            self._controls.remove(control)

    def _stop_contracts(self, nodes: Collection[str]) -> None:
        for stream in self._streams:
            if stream.node in nodes and isinstance(stream.transport, EvmTransport):
                stream.transport.stop_contracts()
        for node in self._execution_readers.keys() & nodes:
            self._execution_readers[node].close()

    def stop(self, done: Callable[[dict[str, Any]], None]) -> None:
        """Stop sending; call ``done`` with the request counts once every outcome is reported."""
        self._scheduler.remove({stream.send for stream in self._streams})
        self._stopped_at = monotonic()
        self._stop_contracts({*self._execution_readers, *(stream.node for stream in self._streams)})

        def on_settled() -> None:
            self.report()
            done({"sent": {stream.node: stream.sent for stream in self._streams}})

        self._settled_callbacks.append(on_settled)

    def read_back(
        self,
        written_keys: Ranges,
        within: float,
        lookup_specs: Sequence[Mapping[str, Any]],
        done: Callable[[Any], None],
        *,
        optional_keys: Ranges | None = None,
    ) -> None:
        """Read back ``written_keys`` (stream → numbers), and call ``done`` with each node's result.

        Missing keys may take ``within`` seconds to appear. ``lookup_specs`` has one key lookup per node. If
        it is empty, the chain readers read the keys from blocks instead. Key lookups also cover the
        ``optional_keys``, which may be absent; blocks show those keys anyway. Raises Refused.
        """
        if self._poll_read_back is not None:
            raise Refused(f"the read-back of workload {self.name} is already running")
        if len({str(spec["node"]) for spec in lookup_specs}) < len(lookup_specs):
            raise Refused("the read-back lists a node twice for the same keys")
        results: dict[str, bool | str] = {}
        deadline = monotonic() + within
        reads_blocks = not lookup_specs
        if reads_blocks:
            for chain_reader in self._chain_readers:
                chain_reader.audit(written_keys, within, self._stopped_at)

        def collect_results() -> None:
            """Collect finished block audits, and call ``done`` once every node has a result."""
            if reads_blocks:
                for chain_reader in self._chain_readers:
                    result = None if chain_reader.node in results else chain_reader.result()
                    if result is not None:
                        results[chain_reader.node] = result
            if len(results) == len(lookup_specs or self._chain_readers):
                self._poll_read_back = None
                self.report()
                done({"nodes": results})

        read_backs = [
            self._open_key_read_back(spec, written_keys, optional_keys or {}, deadline, results)
            for spec in lookup_specs
        ]
        self._key_read_backs = read_backs
        self._poll_read_back = collect_results
        for read_back in read_backs:
            read_back.advance()

    def _open_key_read_back(
        self,
        spec: Mapping[str, Any],
        written_keys: Ranges,
        optional_keys: Ranges,
        deadline: float,
        results: dict[str, bool | str],
    ) -> KeyReadBack:
        """Prepare to look up the keys at the node of the key lookup ``spec``. Raises Refused.

        Missing keys may appear until the monotonic time ``deadline``. The read-back stores its final result
        in ``results``, under the node's name.
        """
        node = str(spec["node"])
        found_keys = FoundKeys(node)

        def on_result(result: bool | str) -> None:
            results[node] = result

        read_back = KeyReadBack(
            self._loop,
            self._prefix,
            written_keys,
            found_keys,
            optional=optional_keys,
            until=deadline,
            timeout=self._timeout,
            done=on_result,
        )
        # Give the read-back its transport, which reports each lookup's outcome to it.
        read_back.transport = self._find_lookup.open_transport(spec, read_back.settled)
        self._found_keys.append(found_keys)  # for the periodic reports
        return read_back

    def moved(self, names: frozenset[str]) -> None:
        """Reset the transports to the nodes whose network namespace was replaced or removed."""
        for client in self._clients():
            if client.node in names:
                client.transport.reset(_REPLACED)

    def close(self) -> None:
        """Stop immediately and release all resources."""
        self._scheduler.remove({stream.send for stream in self._streams})
        for timer in self._timers:
            timer.cancel()
        for client in self._clients():
            client.transport.close()
        for chain_reader in self._chain_readers:
            chain_reader.close()
        for read_back in self._key_read_backs:
            read_back.close()
        self._stop_contracts(self._execution_readers)
        self._router.close()
