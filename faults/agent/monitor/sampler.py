"""Periodic sampling of the nodes' query responses and kernel connection state.

Rounds start on a drift-free schedule. A sample is emitted when all results have arrived, or shortly before
the next round. An outstanding query is not yet a failure: a later sample reports its response or its timeout.
A query that is not sent every round delays only the round in which it was sent.

A query with parameters is held until its sources have responded, and the runner has filled in their values.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from time import monotonic
from typing import Any

from faults.agent.monitor.connections.socket_table import Sockets, Table, shape
from faults.agent.monitor.connections.tcp_diag import End
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.probes.reachability_scan import ReachabilityScanner
from faults.agent.monitor.process_state import ProcessSummary, summarize_processes
from faults.agent.monitor.resources import ResourceMeter, Resources
from faults.agent.monitor.usage.meter import Running, UsageMeter
from faults.agent.protocol.reply import Refused
from faults.agent.queries.model import NOT_SENT, Entry, Exchange, PendingQuery, Query, QueryResult
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer, Task
from faults.agent.worker.node_registry import WatchedNodes

SCANNED_NODES = 16
"""The largest network for which every sample includes a reachability scan."""
QUIET_SCAN_S = 5.0
"""The interval of those scans while no fault is near and all heartbeats pass."""
CALM_S = 5.0
"""After this long without a change, larger networks read connections only every second sample."""
LISTENED_S = 5.0
"""The maximum age of the listening ports in a sample."""
PARAMETERS_TIMEOUT_S = 3.0
"""After this long without the runner's reply, which a broken link may lose, a held query starts again."""
_GATHER_S = 0.01  # held queries that become ready within this time share one ``parameters`` event
_EMIT_FRACTION = 0.9  # fraction of the interval after which an incomplete sample is emitted


@dataclass(frozen=True)
class SamplingConfig:
    """The sampling configuration: the queries, and the interval ``every`` in seconds.

    ``timeout`` is in seconds per query. The first round starts at monotonic time ``at``, or immediately.
    """

    every: float
    questions: Sequence[Entry]
    sockets: bool = False
    sweep: bool = False
    processes: bool = False
    timeout: float = 1.0
    at: float = 0.0


class _HeldQuery(Exchange):
    """A query that waits for the outcomes of ``sources``, and then for the runner's reply to ``ticket``."""

    __slots__ = ("asked_at", "sources", "ticket")

    def __init__(self, sources: set[str], ticket: int, done: Callable[[QueryResult], None]) -> None:
        super().__init__(None, done)
        self.sources, self.ticket, self.asked_at = sources, ticket, inf

    def expire(self) -> None:
        """Do nothing: the node has not been asked yet."""


class _Target:
    """A repeated query and the reporting state of its responses."""

    __slots__ = (
        "body",
        "dispatched",
        "due_at",
        "entry",
        "exchange",
        "height",
        "is_wanted",
        "key",
        "next_height_query",
        "outcome",
        "outcome_dispatched",
        "outcome_sent",
        "sent",
    )

    def __init__(self, entry: Entry) -> None:
        self.key, self.entry = entry.key, entry
        self.exchange: Exchange | None = None
        self.outcome: QueryResult | None = None  # not yet reported
        self.sent = self.outcome_sent = 0.0  # when the rounds of the last request and of ``outcome`` began
        self.dispatched = self.outcome_dispatched = 0.0  # when those two requests were sent
        self.body: bytes | None = None  # last reported
        self.due_at = 0.0
        self.is_wanted = False  # once, besides its schedule
        self.next_height_query: tuple[int | str, Query] | None = None  # a height and its query
        self.height: int | str | None = None  # last queried

    def take_due_query(self, now: float, every: float) -> Query | None:
        """Return the query to send in the round at ``now``, if any, and advance the query's schedule.

        Rounds are ``every`` s apart. A query that is due within half an interval is sent in this round.
        """
        entry = self.entry
        if isinstance(self.exchange, _HeldQuery) and now > self.exchange.asked_at + PARAMETERS_TIMEOUT_S:
            self.exchange, self.due_at = None, now
        is_in_flight = self.exchange is not None
        is_due = now >= self.due_at - every / 2
        if is_in_flight or not (is_due or self.is_wanted):
            return None
        self.is_wanted = False
        query = entry.query
        # A query by block height needs a new height, and its previous outcome must have been reported.
        if entry.by_height and self.outcome is not None:
            return None
        if entry.by_height and entry.after is None:
            if self.next_height_query is None:
                return None
            self.height, query = self.next_height_query
            self.next_height_query = None
        if entry.every is not None and is_due:
            # The query has its own interval. Keep its schedule, but do not catch up on missed intervals.
            self.due_at = max(self.due_at, now - entry.every) + entry.every
        return query


class RoundObserver:
    """Emits ``sample`` events, except while ``behind`` signals backpressure."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        asker: QueryRouter,
        sockets: Sockets,
        sweeper: ReachabilityScanner,
        emit: Callable[[dict[str, Any]], None],
        behind: Callable[[], bool],
        udp: UdpFlows,
        usage: UsageMeter | None = None,
    ) -> None:
        self._loop, self._nodes, self._router = loop, nodes, asker
        self._sockets, self._scanner, self._udp = sockets, sweeper, udp
        self._emit, self._is_backlogged = emit, behind
        self._config: SamplingConfig | None = None
        self._targets: Sequence[_Target] = ()
        self._by_key: dict[str, _Target] = {}
        self._dependents: dict[str, list[_Target]] = {}  # by the key of a source
        self._ready: list[tuple[_Target, _HeldQuery]] = []  # for the next ``parameters`` event
        self._round = 0
        self._round_started_at = self._round_due_at = 0.0
        self._pending_parts = 0  # the scan and queries that this round still waits for
        self._timers: list[MonitorTimer] = []
        self._table: Table | None = None  # the socket tables read in this round
        self._alive_endpoints: dict[End, bool] | None = None  # as of the last graph comparison
        self._listening: Mapping[str, list[int]] = {}  # as of the last graph comparison
        self._read_at = 0.0  # when the tables were read last
        self._shape: tuple[Any, ...] | None = None  # the structure of the last reported peer graph
        self._reach: dict[str, Any] | None = None  # the last reported reachability matrix
        self._processes: dict[str, ProcessSummary] = {}  # last reported
        self._current_processes: dict[str, ProcessSummary] = {}  # in this round
        self._pids: dict[str, list[int]] = {}  # the candidates of this round
        self._meter, self._usage = ResourceMeter(), usage
        self._resources: dict[str, Resources | None] = {}  # changes that are not yet reported
        self._is_scanning = False
        self._scanned_at = 0.0
        self.is_quiet = False
        """Whether the runner has announced a period without faults."""
        self._last_activity = 0.0
        self._skips_connections = False
        """Whether this round leaves the connections out."""

    def mark_changed(self) -> None:
        """Record a change, so that connections are read with every sample for the next ``CALM_S``."""
        self._last_activity = monotonic()

    def observe(self, wanted: SamplingConfig | None) -> None:
        """Replace the configuration (None stops sampling). The first sample is full, not a delta."""
        for timer in self._timers:
            timer.cancel()
        for target in self._targets:
            if target.exchange is not None:
                target.exchange.drop()
        self.mark_changed()
        self._config = wanted
        self._targets = [_Target(entry) for entry in wanted.questions] if wanted else ()
        self._by_key, self._dependents, self._ready = {target.key: target for target in self._targets}, {}, []
        for target in self._targets:
            for key in target.entry.after or ():
                self._dependents.setdefault(key, []).append(target)
        self._shape = self._reach = self._table = self._alive_endpoints = None
        self._read_at = monotonic()
        self._processes, self._meter, self._resources = {}, ResourceMeter(), {}
        if self._usage:
            self._usage.repeat()
        self._round += 1  # makes the callbacks of the running round ineffective
        if wanted is not None:
            first_round_at = max(wanted.at, monotonic())
            self._timers = [self._loop.at(first_round_at, lambda: self._begin_round(first_round_at))]

    def heights(self, of: Mapping[str, int | str], calls: Mapping[str, Any] | None = None) -> list[str]:
        """Set the block height that each query requests next, replacing any pending height.

        ``of`` maps query keys to heights. For gRPC queries, ``calls`` maps the keys to serialized requests.
        Return the keys that are not height queries. Raises Refused, in which case nothing changes.
        """
        targets = {target.key: target for target in self._targets if target.entry.by_height}
        grpc_calls = calls or {}
        # Build all queries before storing any. ``entry.of`` inserts the height into a query's definition.
        queries = {
            key: (height, targets[key].entry.of(height, grpc_calls.get(key)))
            for key, height in of.items()
            if key in targets
        }
        for key, height_query in queries.items():
            targets[key].next_height_query = height_query
        return [key for key in of if key not in queries]

    def amend(self, fields_by_key: Mapping[str, Mapping[str, Any]]) -> None:
        """Replace fields of the sampled queries, and send each held query whose ``ticket`` is among them.

        Raises Refused for an invalid query, in which case nothing changes.
        """
        # Validate all changes before applying any. A target's ``entry`` is the definition of its query.
        amended = [
            (target, target.entry.amended(fields_by_key[target.key]))
            for target in self._targets
            if target.key in fields_by_key
        ]
        for target, new_definition in amended:
            # A query that could not be sent so far becomes due now, instead of after its own interval.
            if target.entry.is_incomplete:
                target.due_at = self._round_due_at
            target.entry = new_definition
            target.is_wanted |= bool(fields_by_key[target.key].get("extra"))
            held = target.exchange
            if isinstance(held, _HeldQuery) and held.ticket == fields_by_key[target.key].get("ticket"):
                self._release(target, held, fields_by_key[target.key].get("height"))

    def _begin_round(self, due_at: float) -> None:
        """Start the sampling round that was due at ``due_at``, and schedule the next one.

        A round reads the process states, may scan reachability, reads the connections and then sends the
        queries.
        """
        config = self._config
        if config is None:
            return
        self._round += 1
        round_id = self._round
        self._round_started_at = now = monotonic()
        self._set_round_timers(round_id, due_at, config.every, now)
        self._current_processes = self._read_processes() if config.processes else {}
        self._table = None
        self._pending_parts = 1  # sending the queries is one part
        self._round_due_at = due_at
        if config.sweep and self._is_scan_due(now):
            self._scanned_at = now
            self._start_scan(round_id)
        # A large network without recent changes reads its connections less often.
        is_calm = now - self._last_activity > CALM_S and len(self._nodes) > SCANNED_NODES
        self._skips_connections = is_calm and not self._skips_connections  # every second round
        if config.sockets:
            # Read the socket tables first: reading blocks the loop and would delay response timestamps.
            self._loop.task(
                self._read_connections(),
                lambda table: self._on_socket_table(round_id, table),
                lambda error: self._on_socket_error(round_id, error),
            )
        else:
            self._send_queries(round_id)

    def _read_processes(self) -> dict[str, ProcessSummary]:
        self._pids = {}
        summaries = summarize_processes(self._nodes, self._nodes.own_namespace_inode, self._pids)
        replaced = [name for name, summary in summaries.items() if self._processes.get(name) != summary]
        self._resources |= self._meter.changes(self._pids, replaced)
        return summaries

    def _read_usage(self, table: Table | None) -> Task[None]:
        if self._usage and self._config and self._config.processes:
            yield from self._usage.read(table, self._running)

    def _running(self, node: str) -> Running | None:
        summary = self._current_processes.get(node)
        if summary is None or summary.oldest is None:
            return None
        return Running(self._meter.members(self._pids[node]), summary.oldest)

    def _set_round_timers(self, round_id: int, due_at: float, interval_s: float, now: float) -> None:
        """Schedule the round that follows the one due at ``due_at``, and the current round's deadline."""
        next_round_at = due_at + interval_s
        if next_round_at < now:
            missed_rounds = (now - next_round_at) // interval_s + 1
            next_round_at += missed_rounds * interval_s
        deadline = now + _EMIT_FRACTION * (next_round_at - now)  # shortly before the next round
        self._timers = [
            self._loop.at(next_round_at, lambda: self._begin_round(next_round_at)),
            self._loop.at(deadline, lambda: self._close(round_id)),
        ]

    def _is_scan_due(self, now: float) -> bool:
        """Return whether this round should scan reachability.

        Only small single-host networks are scanned, and less often while no fault is near (``is_quiet``).
        """
        is_due = not self.is_quiet or now - self._scanned_at > QUIET_SCAN_S
        is_scannable = len(self._nodes) <= SCANNED_NODES and not self._nodes.remote
        return is_due and is_scannable

    def _read_connections(self) -> Task[Table | None]:
        """Read the TCP socket tables and the counters; return the tables, or None if they are skipped.

        The tables also show whether UDP counting must start. Listening ports may be ``LISTENED_S`` old.
        """
        table = None
        if not self._skips_connections:
            try:
                table = yield from self._sockets.table(None, listened_s=LISTENED_S)  # None: all nodes
            except Refused:
                yield from self._read_usage(None)
                raise
            yield from self._read_usage(table)
            yield from self._udp.detect(table)
        yield from self._udp.read()
        return table

    def _on_socket_table(self, round_id: int, table: Table | None) -> None:
        """Keep the socket tables and send the queries, unless a later round has begun."""
        if round_id == self._round:
            if table is not None:
                self._table, self._read_at = table, table.at
            self._send_queries(round_id)

    def _on_socket_error(self, round_id: int, error: Exception) -> None:
        """Report that the socket tables are unreadable, and continue the round without them."""
        self._emit({"event": "problem", "at": monotonic(), "text": f"sockets: {error}"})
        if round_id == self._round:
            self._send_queries(round_id)

    def _start_scan(self, round_id: int) -> None:
        """Start a reachability scan as a part of this round, unless one is still running.

        A scan across a cut lasts until its timeout. Only the first one delays a sample; the others are
        reported with the next.
        """
        if self._is_scanning:
            return
        self._is_scanning = True
        is_awaited = not (self._scanner.latest and self._scanner.latest.reach["cut"])
        self._pending_parts += is_awaited

        def on_scan_ended(problem: str | None) -> None:
            self._is_scanning = False
            if problem is not None:
                self._emit({"event": "problem", "at": monotonic(), "text": f"reachability scan: {problem}"})
            if is_awaited:
                self._part_done(round_id)

        self._scanner.scan(
            None,  # all nodes
            lambda _result: on_scan_ended(problem=None),
            lambda error: on_scan_ended(problem=str(error)),
        )

    def _send_queries(self, round_id: int) -> None:
        """Send the queries that are due in this round, and make the round wait for their outcomes.

        ``_pending_parts`` counts what the round still waits for; the sample is emitted when it reaches 0. A
        query that is still in flight from an earlier round is counted too, unless it may skip rounds.
        """
        config = self._config
        assert config is not None
        for target in self._targets:
            query = target.take_due_query(self._round_due_at, config.every)
            if query is not None:
                self._pending_parts += 1
                target.sent = self._round_started_at
                if target.entry.after is None:
                    self._send(target, query, self._outcome_callback(round_id, target))
                else:
                    self._hold(target, self._outcome_callback(round_id, target))
            elif target.exchange is not None and not target.entry.may_skip_rounds:
                # The query is still in flight from an earlier round, so count its outcome towards this one.
                self._pending_parts += 1
                target.exchange.done = self._outcome_callback(round_id, target)
        self._part_done(round_id)  # sending the queries was itself one part of the round

    def _send(self, target: _Target, query: Query, done: Callable[[QueryResult], None]) -> None:
        assert self._config is not None
        target.dispatched = monotonic()
        exchange = self._router.ask(query, target.entry.timeout or self._config.timeout, done)
        target.exchange = exchange if exchange.done is not None else None  # it may have failed immediately

    def _release(self, target: _Target, held: _HeldQuery, height: int | str | None) -> None:
        assert held.done is not None
        entry, target.height = target.entry, height
        query = entry.query if height is None else entry.of(height)
        if entry.by_height and height is None:
            query = PendingQuery(entry.node, f"{NOT_SENT}the height is unknown")
        self._send(target, query, held.done)

    def _sources(self, target: _Target) -> list[_Target]:
        return [self._by_key[key] for key in target.entry.after or () if key in self._by_key]

    def _hold(self, target: _Target, done: Callable[[QueryResult], None]) -> None:
        """Make a query wait for its sources that are in flight. It is as old as the oldest of them."""
        awaited = [source for source in self._sources(target) if source.exchange is not None]
        target.sent = min(one.sent for one in (target, *awaited))
        target.exchange = held = _HeldQuery({source.key for source in awaited}, self._round, done)
        self._queue_if_ready(target, held)

    def _queue_if_ready(self, target: _Target, held: _HeldQuery) -> None:
        if not held.sources and held.asked_at == inf:
            held.asked_at = monotonic()
            if not self._ready:
                self._loop.at(held.asked_at + _GATHER_S, self._ask_for_parameters)
            self._ready.append((target, held))

    def _ask_for_parameters(self) -> None:
        """Send the runner the sources' unreported outcomes, from which it computes the parameters.

        The event's ``tickets`` names the held queries, and the runner answers with ``amend``. Without that
        answer, a query starts again after ``PARAMETERS_TIMEOUT_S``.
        """
        ready, self._ready = self._ready, []
        if not ready or self._is_backlogged():
            return
        event: dict[str, Any] = {"event": "parameters", "answers": {}, "bodies": {}, "statuses": {}}
        event |= {"at": monotonic(), "tickets": {target.key: held.ticket for target, held in ready}}
        for source in (source for target, _ in ready for source in self._sources(target)):
            if (outcome := source.outcome) is not None:
                event["answers"][source.key] = _answer_status(outcome)
                if outcome.status:
                    event["statuses"][source.key] = outcome.status
                    body = source.entry.filter_lines(outcome.body)
                    event["bodies"][source.key] = body.decode("utf-8", "replace")
        self._emit(event)

    def _outcome_callback(self, round_id: int, target: _Target) -> Callable[[QueryResult], None]:
        """Return the callback that stores a query's outcome and counts it as a part of this round."""

        def record_outcome(outcome: QueryResult) -> None:
            target.exchange = None  # the query is no longer in flight
            target.outcome = outcome
            target.outcome_sent = target.sent  # the start of the round in which the query was sent
            target.outcome_dispatched = target.dispatched
            # A refused connection cost the node no work, and the node may be back long before the query's
            # next due time. So the query becomes due again at once.
            if outcome.why == "refused":
                target.due_at = self._round_due_at
            for dependent in self._dependents.get(target.key, ()):
                if isinstance(held := dependent.exchange, _HeldQuery):
                    held.sources.discard(target.key)
                    self._queue_if_ready(dependent, held)
            self._part_done(round_id)

        return record_outcome

    def _part_done(self, round_id: int) -> None:
        """Count one part of a round as complete, and emit the sample after the last part."""
        if round_id == self._round and self._pending_parts:
            self._pending_parts -= 1
            if not self._pending_parts:
                self._close(round_id)

    def _close(self, round_id: int) -> None:
        """End a round: time out its overdue queries, and emit its sample.

        Under backpressure, no sample is emitted, and the responses are kept for a later one.
        """
        config = self._config
        if round_id != self._round or config is None:
            return
        deadline_timer = self._timers[-1]
        deadline_timer.cancel()
        self._pending_parts = 0
        now = monotonic()
        for target in self._targets:
            timeout = target.entry.timeout or config.timeout
            if target.exchange is not None and now - target.exchange.started_at >= timeout:
                target.exchange.expire()
        if not self._is_backlogged():
            self._emit(self._build_sample(now))

    def _build_sample(self, now: float) -> dict[str, Any]:
        """Return the ``sample`` event of the round that ends at ``now``, and mark its content as reported.

        Besides the query outcomes, it has:

        - ``sockets`` and ``reach``: as in the replies to ``sockets`` and ``sweep``, or null if unchanged.
        - ``swept``: when the last scan began.
        - ``udp``: each node's senders since the last sample, or a problem.
        - ``processes`` and ``born``: a node's state and the start of its oldest process, if either changed.
        - ``resources`` and ``usage``: see the modules of those names.
        """
        sample: dict[str, Any] = {
            "event": "sample",
            "at": self._round_started_at,
            "took_s": now - self._round_started_at,
            **self._collect_outcomes(),
            "sockets": self._changed_graph(),
        }
        if udp_senders := self._udp.report():
            sample["udp"] = udp_senders
        sample["reach"] = self._changed_reach()
        latest_scan = self._scanner.latest
        sample["swept"] = None if latest_scan is None else latest_scan.at
        sample.update(self._changed_processes())
        if self._resources:
            sample["resources"], self._resources = self._resources, {}
        if self._usage and (usage := self._usage.take_changes()):
            sample["usage"] = usage
        if self._is_unread():  # the connections could not be read, so report the age of the last read
            sample["unread_s"] = now - self._read_at
        return sample

    def _collect_outcomes(self) -> dict[str, Any]:
        """Collect the query outcomes since the last sample.

        Return these fields of a sample, each keyed by query. Some are omitted if they are empty.

        - ``answers``: True, or the reason why the query failed.
        - ``bodies``, ``dispatched`` and ``stamps``: a changed response, and when it was requested and came.
        - ``asked``: the block height that was requested.
        - ``sent``: the start of the round in which the query was sent, if that was an earlier round.
        - ``statuses``: a response's HTTP status, unless it is 200.
        """
        answers: dict[str, bool | str] = {}
        bodies: dict[str, str] = {}
        timestamps: dict[str, float] = {}
        dispatched: dict[str, float] = {}
        heights: dict[str, int | str] = {}
        sent_at: dict[str, float] = {}
        statuses: dict[str, int] = {}
        for target in self._targets:
            outcome, target.outcome = target.outcome, None
            if outcome is None:
                continue
            answers[target.key] = _answer_status(outcome)
            if outcome.status not in (0, 200):
                statuses[target.key] = outcome.status
            if target.outcome_sent < self._round_started_at:
                sent_at[target.key] = target.outcome_sent
            if target.height is not None:
                heights[target.key] = target.height
                target.body = None  # report a response by height even if it equals the previous one
            body = target.entry.filter_lines(outcome.body)
            if outcome.status and body != target.body:  # status 0 means that there was no response
                target.body = body
                bodies[target.key] = body.decode("utf-8", "replace")
                timestamps[target.key] = outcome.at
                dispatched[target.key] = target.outcome_dispatched
        fields: dict[str, Any] = {"answers": answers, "bodies": bodies, "stamps": timestamps}
        if dispatched:
            fields["dispatched"] = dispatched
        if heights:
            fields["asked"] = heights
        if statuses:
            fields["statuses"] = statuses
        if sent_at:
            fields["sent"] = sent_at
        return fields

    def _changed_processes(self) -> dict[str, Any]:
        """Return the state and start time (``born``) of each node that changed since the last sample."""
        previous, self._processes = self._processes, self._current_processes
        changed = {
            name: summary
            for name, summary in self._current_processes.items()
            if previous.get(name) != summary
        }
        if changed:
            self.mark_changed()
            # Responses from before a restart are void, so the changed nodes' queries become due at once.
            for target in self._targets:
                if target.entry.node in changed and target.entry.node in previous:
                    target.due_at = self._round_due_at
        return {
            "processes": {name: summary.state for name, summary in changed.items()},
            "born": {name: summary.start_time() for name, summary in changed.items()},
        }

    def _is_unread(self) -> bool:
        """Return whether this sample should include connections but they could not be read."""
        return (
            self._config is not None
            and self._config.sockets
            and self._table is None
            and not self._skips_connections
        )

    def _changed_graph(self) -> dict[str, Any] | None:
        """Return the peer graph if it has changed since it was last reported, otherwise None."""
        table = self._table
        if table is None:
            return None
        # Building the graph is costly, so first compare the endpoints' liveness and the listening ports.
        alive_endpoints = table.fresh()
        if (
            alive_endpoints is not None
            and alive_endpoints == self._alive_endpoints
            and table.listening == self._listening
        ):
            return None
        self._alive_endpoints, self._listening = alive_endpoints, table.listening
        graph = table.graph()
        graph_shape = shape(graph)
        if graph_shape == self._shape:
            return None
        self._shape = graph_shape
        self.mark_changed()
        return graph

    def _changed_reach(self) -> dict[str, Any] | None:
        """Return the latest reachability matrix if it differs from the last reported one, otherwise None."""
        scan = self._scanner.latest
        if scan is None or scan.reach == self._reach:
            return None
        self._reach = scan.reach
        return scan.reach


def _answer_status(outcome: QueryResult) -> bool | str:
    """Return True for a 2xx response, otherwise the reason why the query failed."""
    if outcome.status == 0:
        return outcome.why
    if 200 <= outcome.status < 300:
        return True
    return f"status {outcome.status}" + (f": {outcome.why}" if outcome.why else "")
