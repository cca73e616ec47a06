"""Periodic sampling of the nodes' query responses and kernel connection state.

Rounds start on a drift-free schedule. A sample is emitted when all results have arrived, or shortly before
the next round. An outstanding query is not yet a failure: a later sample reports its response or its timeout.
A query that is not sent every round delays only the round in which it was sent.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from time import monotonic
from typing import Any

from faults.agent.monitor.connections.socket_table import Sockets, Table, shape
from faults.agent.monitor.connections.tcp_diag import End
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.event_loop import MonitorLoop, MonitorTimer, Task
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.monitor.probes.reachability_scan import ReachabilityScanner
from faults.agent.monitor.process_state import ProcessSummary, summarize_processes
from faults.agent.monitor.queries.model import Entry, Exchange, Query, QueryResult
from faults.agent.monitor.queries.router import QueryRouter

SCANNED_NODES = 16
"""The largest network for which every sample includes a reachability scan."""
QUIET_SCAN_S = 5.0
"""The interval of those scans while no fault is near and all heartbeats pass."""
CALM_S = 5.0
"""After this long without a change, larger networks read connections only every second sample."""
LISTENED_S = 5.0
"""The maximum age of the listening ports in a sample."""
_CLOSE = 0.9  # fraction of the interval after which an incomplete sample is emitted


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


class _Target:
    """A repeated query and the reporting state of its responses."""

    __slots__ = (
        "body",
        "entry",
        "exchange",
        "height",
        "key",
        "next",
        "next_height",
        "outcome",
        "outcome_sent",
        "sent",
    )

    def __init__(self, entry: Entry) -> None:
        self.key, self.entry = entry.key, entry
        self.exchange: Exchange | None = None
        self.outcome: QueryResult | None = None  # not yet reported
        self.sent = self.outcome_sent = 0.0  # when the rounds of the last request and of ``outcome`` began
        self.body: bytes | None = None  # last reported
        self.next = 0.0  # when it is due again
        self.next_height: tuple[int | str, Query] | None = None  # the next height to query
        self.height: int | str | None = None  # last queried

    def due(self, now: float, every: float) -> Query | None:
        """Return the query to send in the round at ``now``, if any. Rounds are ``every`` s apart."""
        entry = self.entry
        if self.exchange is not None or now < self.next - every / 2:
            return None
        query = entry.question
        if entry.by_height:
            if self.next_height is None or self.outcome is not None:
                return None
            (self.height, query), self.next_height = self.next_height, None
        if entry.every is not None:
            self.next = max(self.next, now - entry.every) + entry.every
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
    ) -> None:
        self._loop, self._nodes, self._router = loop, nodes, asker
        self._sockets, self._sweeper, self._udp = sockets, sweeper, udp
        self._emit, self._behind = emit, behind
        self._config: SamplingConfig | None = None
        self._targets: Sequence[_Target] = ()
        self._round = 0
        self._began = self._due = 0.0
        self._left = 0  # outstanding parts of this round
        self._timers: list[MonitorTimer] = []
        self._table: Table | None = None  # read in this round
        self._fresh: dict[End, bool] | None = None  # as of the last graph comparison
        self._listening: Mapping[str, list[int]] = {}  # as of the last graph comparison
        self._read_at = 0.0  # when the tables were read last
        self._shape: tuple[Any, ...] | None = None  # last reported
        self._reach: dict[str, Any] | None = None  # last reported
        self._processes: dict[str, ProcessSummary] = {}  # last reported
        self._seen: dict[str, ProcessSummary] = {}  # in this round
        self._sweeping = False
        self._scanned_at = 0.0
        self.is_quiet = False
        """Whether the runner has announced a period without faults."""
        self._last_activity = 0.0
        self._skips = False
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
        self._shape = self._reach = self._table = self._fresh = None
        self._read_at = monotonic()
        self._processes = {}
        self._round += 1
        if wanted is not None:
            first = max(wanted.at, monotonic())
            self._timers = [self._loop.at(first, lambda: self._begin(first))]

    def heights(self, of: Mapping[str, int | str], calls: Mapping[str, Any] | None = None) -> list[str]:
        """Set the height for each query key in the next round, replacing any pending height.

        ``calls`` has the serialized requests of gRPC queries. Return the keys that are not height queries.
        Raises Refused, in which case nothing changes.
        """
        targets = {t.key: t for t in self._targets if t.entry.by_height}
        queries = {
            key: (height, targets[key].entry.of(height, (calls or {}).get(key)))
            for key, height in of.items()
            if key in targets
        }
        for key, height_query in queries.items():
            targets[key].next_height = height_query
        return [key for key in of if key not in queries]

    def amend(self, of: Mapping[str, Mapping[str, Any]]) -> None:
        """Replace fields of the queries with these keys. Raises Refused, in which case nothing changes."""
        amended = [(t, t.entry.amended(of[t.key])) for t in self._targets if t.key in of]
        for target, entry in amended:
            if target.entry.is_incomplete:  # a slow query must not wait a whole interval for its first poll
                target.next = self._due
            target.entry = entry

    def _begin(self, due: float) -> None:
        desired = self._config
        if desired is None:
            return
        self._round += 1
        this = self._round
        self._began = now = monotonic()
        following = due + desired.every
        if following < now:  # skip missed rounds
            following += ((now - following) // desired.every + 1) * desired.every
        self._timers = [
            self._loop.at(following, lambda: self._begin(following)),
            self._loop.at(now + _CLOSE * (following - now), lambda: self._close(this)),
        ]
        self._seen = summarize_processes(self._nodes, self._nodes.home) if desired.processes else {}
        self._table = None
        self._left = 1
        self._due = due
        is_scan_due = not self.is_quiet or now - self._scanned_at > QUIET_SCAN_S
        if desired.sweep and is_scan_due and len(self._nodes) <= SCANNED_NODES and not self._nodes.far:
            self._scanned_at = now
            self._sweep(this)
        is_calm = now - self._last_activity > CALM_S and len(self._nodes) > SCANNED_NODES
        self._skips = is_calm and not self._skips
        if desired.sockets:
            # Read the socket tables first: reading blocks the loop and would delay response timestamps.
            self._loop.task(
                self._read_connections(),
                lambda table: self._on_socket_table(this, table),
                lambda error: self._on_socket_error(this, error),
            )
        else:
            self._query(this)

    def _read_connections(self) -> Task[Table | None]:
        table = None
        if not self._skips:
            table = yield from self._sockets.table(None, listened_s=LISTENED_S)
            yield from self._udp.detect(table)
        yield from self._udp.read()
        return table

    def _on_socket_table(self, this: int, table: Table | None) -> None:
        if this == self._round:
            if table is not None:
                self._table, self._read_at = table, table.at
            self._query(this)

    def _on_socket_error(self, this: int, error: Exception) -> None:
        self._emit({"event": "problem", "at": monotonic(), "text": f"sockets: {error}"})
        if this == self._round:
            self._query(this)

    def _sweep(self, this: int) -> None:
        if self._sweeping:
            return
        self._sweeping = True
        self._left += 1

        def end(problem: str | None) -> None:
            self._sweeping = False
            if problem is not None:
                self._emit({"event": "problem", "at": monotonic(), "text": f"reachability scan: {problem}"})
            self._in(this)

        self._sweeper.scan(None, lambda _: end(None), lambda error: end(str(error)))

    def _query(self, round_id: int) -> None:
        config = self._config
        assert config is not None
        for target in self._targets:
            query = target.due(self._due, config.every)
            if query is not None:
                self._left += 1
                timeout = target.entry.timeout or config.timeout
                target.sent = self._began
                exchange = self._router.ask(query, timeout, self._settled(round_id, target))
                target.exchange = exchange if exchange.done is not None else None  # may fail immediately
            elif target.exchange is not None and not target.entry.seldom:
                self._left += 1
                target.exchange.done = self._settled(round_id, target)
        self._in(round_id)

    def _settled(self, this: int, target: _Target) -> Callable[[QueryResult], None]:
        def settle(outcome: QueryResult) -> None:
            target.exchange, target.outcome, target.outcome_sent = None, outcome, target.sent
            if outcome.why == "refused":  # the node did no work, and may be back long before the next poll
                target.next = self._due
            self._in(this)

        return settle

    def _in(self, this: int) -> None:
        if this == self._round and self._left:
            self._left -= 1
            if not self._left:
                self._close(this)

    def _close(self, this: int) -> None:
        """Emit the changes of this round. Under backpressure, keep responses for a later sample."""
        desired = self._config
        if this != self._round or desired is None:
            return
        self._timers[-1].cancel()
        self._left = 0
        now = monotonic()
        for target in self._targets:
            timeout = target.entry.timeout or desired.timeout
            if target.exchange is not None and now - target.exchange.asked >= timeout:
                target.exchange.expire()
        if self._behind():
            return
        self._emit(
            {
                "event": "sample",
                "at": self._began,
                "took_s": now - self._began,
                **self._collect_outcomes(),
                "sockets": self._changed_graph(),
                **({"udp": udp} if (udp := self._udp.report()) else {}),
                "reach": self._changed_reach(),
                "swept": self._sweeper.latest.at if self._sweeper.latest is not None else None,
                **self._changed_processes(),
                **({"unread_s": now - self._read_at} if self._is_unread() else {}),
            }
        )

    def _collect_outcomes(self) -> dict[str, Any]:
        """Collect the query outcomes since the last sample."""
        answers: dict[str, bool | str] = {}
        bodies: dict[str, str] = {}
        timestamps: dict[str, float] = {}
        heights: dict[str, int | str] = {}
        sent_at: dict[str, float] = {}
        for target in self._targets:
            outcome, target.outcome = target.outcome, None
            if outcome is None:
                continue
            answers[target.key] = _responds(outcome)
            if target.outcome_sent < self._began:
                sent_at[target.key] = target.outcome_sent
            if target.height is not None:
                heights[target.key] = target.height
                target.body = None
            body = target.entry.filter_lines(outcome.body)
            if outcome.status and body != target.body:
                target.body = body
                bodies[target.key] = body.decode("utf-8", "replace")
                timestamps[target.key] = outcome.at
        fields = {"answers": answers, "bodies": bodies, "stamps": timestamps}
        return {**fields, **({"asked": heights} if heights else {}), **({"sent": sent_at} if sent_at else {})}

    def _changed_processes(self) -> dict[str, Any]:
        previous, self._processes = self._processes, self._seen
        changed = {n: summary for n, summary in self._seen.items() if previous.get(n) != summary}
        if changed:
            self.mark_changed()
            for target in self._targets:  # responses from before a restart are void
                if target.entry.node in changed and target.entry.node in previous:
                    target.next = self._due
        return {
            "processes": {n: summary.state for n, summary in changed.items()},
            "born": {n: summary.start_time() for n, summary in changed.items()},
        }

    def _is_unread(self) -> bool:
        """Return whether this sample should include connections but they could not be read."""
        return self._config is not None and self._config.sockets and self._table is None and not self._skips

    def _changed_graph(self) -> dict[str, Any] | None:
        table = self._table
        if table is None:
            return None
        fresh = table.fresh()
        if fresh is not None and fresh == self._fresh and table.listening == self._listening:
            return None
        self._fresh, self._listening = fresh, table.listening
        graph = table.graph()
        now = shape(graph)
        if now == self._shape:
            return None
        self._shape = now
        self.mark_changed()
        return graph

    def _changed_reach(self) -> dict[str, Any] | None:
        swept = self._sweeper.latest
        if swept is None or swept.reach == self._reach:
            return None
        self._reach = swept.reach
        return swept.reach


def _responds(outcome: QueryResult) -> bool | str:
    if outcome.status == 0:
        return outcome.why
    if 200 <= outcome.status < 300:
        return True
    return f"status {outcome.status}" + (f": {outcome.why}" if outcome.why else "")
