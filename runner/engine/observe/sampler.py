"""Converts monitor samples to delta-encoded journal samples: bodies to facts, sockets to an overlay.

The overlay contains the connections whose endpoints can reach each other, according to the reachability scan
or the heartbeats. Without either, a connection counts if it had a TCP ACK within ``FRESH_MS``.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from runner.engine.observe import poll_times
from runner.engine.observe.node_facts import WallOf, initial_states
from runner.engine.observe.node_record import NodeRecord
from runner.engine.observe.queries import UNWATCHED, Queries, WatchedFacts, sampling_interval_s
from runner.engine.observe.udp_edges import UdpEdges
from runner.engine.observe.unchained_hashes import UnchainedHashes
from runner.engine.observe.usage import UsageTotals
from runner.networks.agents.heartbeats import KNOWN_AFTER_S
from runner.records.events.observations import NodeEntry, SampleEvent

FRESH_MS = 3000
KEY_FRAME_S = 60.0
SAME_START_S = 0.1
NEAR_EDGE_S = 0.25
"""Only a sample this close to an edge has the time of each node's response, which keeps the journal small."""
SCAN_AGE_S = 0.05
"""A reachability scan that precedes its sample by more than this gets its own timestamp."""

Edges = list[list[str]]


class Sampler:
    """Keeps the last known state of every node and of the connection graph."""

    def __init__(
        self,
        names: tuple[str, ...],
        queries: Queries,
        watched: WatchedFacts = UNWATCHED,
        udp: UdpEdges | None = None,
    ) -> None:
        self._udp = udp or UdpEdges(names, None)
        interval_s = sampling_interval_s(queries)
        self.records = {
            name: NodeRecord(name, initial_states(queries.get(name, ()), interval_s), watched)
            for name in names
        }
        self._unchained_detectors: defaultdict[str, UnchainedHashes] = defaultdict(UnchainedHashes)
        self._graph: dict[str, Edges] | None = None
        self._raw_sockets: Mapping[str, Any] | None = None
        self._reach: Mapping[str, Any] | None = None
        self._components = {name: {name} for name in names}
        """Node → the nodes to which connections have ever linked it, also through others."""
        self._unattributed: Edges = []
        self._processes: dict[str, str] = {}
        self._start_times: dict[str, float | None] = {}
        self._resources: dict[str, Sequence[int] | None] = {}
        self._usage = UsageTotals()
        self._restarts: dict[str, float] = {}
        self._replaced_nodes: set[str] = set()
        """The nodes whose processes were replaced since the previous sample."""
        self._key_frame_at = float("-inf")
        self._sample_count = 0
        self._edges: list[float] = []

    def convert(
        self,
        sample: Mapping[str, Any],
        t: float,
        wall_of: WallOf,
        reach: Mapping[str, Any] | None,
        runs: Mapping[str, bool] | None = None,
    ) -> SampleEvent:
        """Convert one monitor sample to the fields of a journal event.

        ``wall_of`` gives the true wall-clock time (s) on a node's host. ``reach`` is the reachability from
        heartbeats; if given, it overrides any scan in the sample. ``runs`` maps nodes to process liveness,
        which replaces responsiveness for nodes that are not polled.
        """
        runs = runs or {}
        self._sample_count += 1
        is_key_frame = t - self._key_frame_at >= KEY_FRAME_S
        if is_key_frame:
            self._key_frame_at = t
        start_times = self._note_replaced_processes(sample, t)
        nodes = {}
        for name, record in self.records.items():
            entry = record.entry(sample, t, wall_of, runs.get(name), key=is_key_frame)
            if entry:
                nodes[name] = entry
        event: SampleEvent = {"n": self._sample_count, "key": is_key_frame, "nodes": nodes}
        if nodes and (took_s := _response_time_s(sample, nodes)):
            event["took_s"] = took_s
            self._edges = [edge for edge in self._edges if edge >= t - NEAR_EDGE_S]
            if any(edge <= t + took_s + NEAR_EDGE_S for edge in self._edges):
                event["answered_s"] = self._response_times_s(sample, nodes)
                event["polls_s"] = {
                    name: poll_times.by_fact(
                        sample, entry, [one.definition for one in self.records[name].queries]
                    )
                    for name, entry in nodes.items()
                }
        if hosts := sample.get("hosts"):
            event["hosts"] = {host: at and round(t + at - sample["at"], 6) for host, at in hosts.items()}
        self._add_logged_values(event)
        self._add_unchained_heights(event)
        changed_processes = sample.get("processes") or {}
        self._processes.update(changed_processes)
        self._add_graphs(event, sample, t, reach, is_key_frame)
        # If the reachability data is noticeably older than the sample, ``swept`` gives its own time.
        # A scan reports that time itself; heartbeats are taken to lag by ``KNOWN_AFTER_S``.
        scanned_at = sample.get("swept") if reach is None else sample["at"] - KNOWN_AFTER_S
        if scanned_at is not None and sample["at"] - scanned_at > SCAN_AGE_S:
            event["swept"] = round(t - (sample["at"] - scanned_at), 6)
        # A key frame has all process states and start times (``born``); other samples have only changes.
        processes = self._processes if is_key_frame else changed_processes
        if processes:
            event["processes"] = dict(processes)
            event["born"] = dict(self._start_times if is_key_frame else start_times)
        self._resources.update(changed_resources := sample.get("resources") or {})
        if resources := self._resources if is_key_frame else changed_resources:
            event["resources"] = dict(resources)
        changed_usage = self._usage.update(sample.get("usage") or {})
        if usage := self._usage.latest if is_key_frame else changed_usage:
            event["usage"] = dict(usage)
        return event

    def add_log_line(
        self, node: str, pattern: str, line: str, t: float, wall_of: WallOf, *, skipped: bool = False
    ) -> None:
        """Extract facts from a log line that matched ``pattern``, and keep them for the node's next sample.

        ``t`` is the line's monotonic time, which ``wall_of`` converts to the wall clock of a node's host.
        ``skipped`` means that the agent dropped earlier lines.
        """
        record = self.records[node]
        for query in record.queries:
            if query.definition.spec.log == pattern and record.logged:
                facts = query.add_log_line(line, t, wall_of)
                record.logged.add(query, facts, skipped=skipped)

    def _add_logged_values(self, sample: SampleEvent) -> None:
        """Add the values that nodes logged since the previous sample, if the sample does not show them all.

        A sample has only each fact's latest value, so ``logged`` lists the facts of every log line.
        ``skipped`` names the facts for which the agent dropped lines.
        """
        for name, record in self.records.items():
            if record.logged:
                lines, skipped = record.logged.take(record.facts)
                if lines:
                    sample.setdefault("logged", {})[name] = lines
                if skipped:
                    sample.setdefault("skipped", {})[name] = skipped

    def _add_unchained_heights(self, sample: SampleEvent) -> None:
        """Add to the sample any evidence that a fact's hashes do not form a chain, under ``unchained``.

        Seatrial assumes that a block's hash also covers all earlier blocks. That is false for some hashes,
        such as state roots. It shows when two lists of recent blocks agree at one height, such as 9, but
        differ at a lower one, such as 8.
        """
        nodes_with_new_blocks = [name for name, entry in sample["nodes"].items() if "points" in entry]
        for name in nodes_with_new_blocks:
            for query in self.records[name].queries:
                for fact, points in query.new_points.items():
                    # Without a requested height, the response lists the recent blocks.
                    is_block_list = len(points) > 1 and query.requested_height is None
                    if is_block_list and (differences := self._unchained_detectors[fact].check(points)):
                        sample.setdefault("unchained", {}).setdefault(fact, []).extend(differences)

    def add_edges(self, times: Iterable[float | None]) -> None:
        """Note times at which a fault or a process begins or ends."""
        self._edges += {t for t in times if t is not None}.difference(self._edges)

    def _response_times_s(
        self, sample: Mapping[str, Any], entries: Mapping[str, NodeEntry]
    ) -> dict[str, float]:
        """Return the time from a round's start to the last changed response of each node that has one."""
        stamps, times_s = sample.get("stamps", {}), {}
        for name in entries:
            keys = stamps.keys() & {query.definition.key for query in self.records[name].queries}
            if keys and (last := max(stamps[key] for key in keys)) >= sample["at"]:
                times_s[name] = round(last - sample["at"], 4)
        return times_s

    def restarted(self, node: str, t: float) -> None:
        """Note a restart. Both the agent and the process table may report the same one."""
        if node in self.records and t > self._restarts.get(node, -math.inf) + SAME_START_S:
            self.records[node].restarted_at = self._restarts[node] = t

    def _note_replaced_processes(self, sample: Mapping[str, Any], t: float) -> dict[str, float | None]:
        """Find the nodes whose process was replaced since the previous sample, and set ``_replaced_nodes``.

        A process counts as replaced if its start time has changed by more than ``SAME_START_S``. Return the
        start times that this sample reports (its ``born`` field), on the run clock.
        """
        previous_starts = dict(self._start_times) if sample.get("born") else {}
        start_times = self._process_starts(sample, t)
        self._replaced_nodes = set()
        for name, started_at in start_times.items():
            if name not in previous_starts:
                continue
            # None counts as 0, so that a start time that appears or disappears can be compared too.
            moved_s = abs((started_at or 0) - (previous_starts[name] or 0))
            if moved_s > SAME_START_S:
                self._replaced_nodes.add(name)
        return start_times

    def _process_starts(self, sample: Mapping[str, Any], t: float) -> dict[str, float | None]:
        """Record the process start times in a sample, and return them by node, on the run clock.

        The sample's ``born`` field has only the start times that changed, on the agent's clock. ``t`` is the
        sample's time on the run clock. If a node already had an entry, the new time is recorded as a restart.
        This also reveals restarts by the node's own supervisor.
        """
        start_times: dict[str, float | None] = {}
        for name, agent_time in (sample.get("born") or {}).items():
            if agent_time is None:
                start_times[name] = None
                continue
            process_age_s = sample["at"] - agent_time
            started_at = round(t - process_age_s, 2)
            start_times[name] = started_at
            if name in self._start_times:
                self.restarted(name, started_at)
            else:  # remember the first start, so that another report of it does not count as a restart
                self._restarts[name] = started_at
        self._start_times.update(start_times)
        return start_times

    def _add_graphs(
        self,
        event: SampleEvent,
        sample: Mapping[str, Any],
        t: float,
        heartbeat_reach: Mapping[str, Any] | None,
        is_key_frame: bool,
    ) -> None:
        """Add the reachability and the connection graphs to the event, if they changed or in a key frame.

        A key frame is a sample that repeats the full state. ``heartbeat_reach`` is the reachability according
        to heartbeats; if given, it overrides the sample's own.
        """
        needs_rebuild = is_key_frame or self._graph is None
        if sample.get("sockets") is not None:
            self._raw_sockets = sample["sockets"]
            needs_rebuild = True
        reach = sample.get("reach") if heartbeat_reach is None else heartbeat_reach
        if reach is not None and (is_key_frame or reach != self._reach):
            event["reach"] = reach
            self._reach = reach
            needs_rebuild = True
        needs_rebuild |= self._update_udp(event, sample, t, is_key_frame)
        sockets_are_unread = "unread_s" in sample
        udp_is_uncertain = "problem" in (self._udp.status or ())
        if sockets_are_unread or udp_is_uncertain:
            # Record the graph as unknown (None), because the earlier connections may no longer exist.
            if is_key_frame or self._graph is not None:
                event["graph"] = self._graph = None
        elif self._raw_sockets is not None and needs_rebuild:
            graph = self._connection_graphs(self._raw_sockets["edges"])
            if is_key_frame or graph != self._graph:
                event["graph"] = graph
                self._graph = graph
                self._join_components(graph["sockets"])
            pairs = self._unattributed_pairs(self._raw_sockets.get("unattributed", ()))
            if pairs != self._unattributed or (is_key_frame and pairs):
                event["unattributed"] = self._unattributed = pairs

    def _join_components(self, edges: Edges) -> None:
        for a, b in edges:
            first, second = self._components.setdefault(a, {a}), self._components.setdefault(b, {b})
            if first is not second:
                smaller, larger = sorted((first, second), key=len)
                larger |= smaller
                self._components.update(dict.fromkeys(smaller, larger))

    def _unattributed_pairs(self, ends: Sequence[Sequence[str]]) -> Edges:
        """Return the pairs that a proxy may connect: one dials an unknown address, and one accepts another.

        Nodes that were ever linked evidently use known addresses, so their other connections are external.
        """
        dialling, accepting = ([node for node, way in ends if way == wanted] for wanted in ("out", "in"))
        pairs = {(min(a, b), max(a, b)) for a in dialling for b in accepting if b not in self._components[a]}
        return sorted(map(list, pairs))

    def _connection_graphs(self, tcp_edges: Sequence[Sequence[Any]]) -> dict[str, Edges]:
        """Return the graph of all connections (``sockets``), and of those that pass packets (``overlay``).

        Each TCP edge begins with its two nodes and the milliseconds since its last ACK. UDP edges are added
        to both graphs unfiltered, because they exist only between nodes that reach each other.
        """
        passes = _reachability_test(self._reach)
        graph = {
            "overlay": [[a, b] for a, b, ack_ms, _ in tcp_edges if passes(a, b, ack_ms)],
            "sockets": [[a, b] for a, b, _, _ in tcp_edges],
        }
        if self._udp.edges:
            for edges in graph.values():
                udp_only = self._udp.edges - {(a, b) for a, b in edges}
                edges.extend(map(list, sorted(udp_only)))
        return graph

    def _update_udp(
        self, event: SampleEvent, sample: Mapping[str, Any], t: float, is_key_frame: bool
    ) -> bool:
        """Update the connection graph's UDP edges from a sample, and return whether the edges changed.

        UDP has no connections, so edges are inferred from traffic. A pair can have an edge only while both
        nodes are running and can reach each other. The edges' ``status``, which reports any problem with that
        inference, is added to ``event`` if it changed, and repeated in key frames.
        """
        udp, passes = self._udp, _reachability_test(self._reach)
        old_edges, old_status = udp.edges, udp.status
        stopped = {name for name, state in self._processes.items() if state != "running"}
        udp.forget(self._replaced_nodes)
        # UDP has no ACKs. With ``ack_ms=0``, a pair without reachability data counts as reachable.
        udp.update(
            t,
            sample.get("udp", {}),
            self._raw_sockets["edges"] if self._raw_sockets else (),
            lambda a, b: a not in stopped and b not in stopped and passes(a, b, ack_ms=0),
        )
        if udp.status != old_status or (is_key_frame and old_status):
            event["udp"] = udp.status
        return udp.edges != old_edges


def _response_time_s(sample: Mapping[str, Any], entries: Mapping[str, NodeEntry]) -> float:
    """Return the time from a round's start to its last response that changed anything."""
    # Only a changed body has a timestamp, and a node may respond again with its former one.
    if any(entry.get("answers") for entry in entries.values()):
        return round(float(sample.get("took_s", 0.0)), 3)
    last_response = float(max(sample.get("stamps", {}).values(), default=0.0))
    return round(max(0.0, last_response - float(sample.get("at", last_response))), 3)


def _reachability_test(reach: Mapping[str, Any] | None) -> Any:
    """Return a function that tells whether packets pass between two nodes in both directions.

    Without reachability data for the pair, a recent TCP ACK decides.

    ``reach`` has groups of nodes (``blocks``), and the ordered pairs of group indices that are ``cut``.
    """
    if reach is None:
        return lambda a, b, ack_ms: ack_ms <= FRESH_MS
    block_index = {name: i for i, names in enumerate(reach["blocks"]) for name in names}
    cut = {(i, j) for i, j in reach["cut"]}

    def passes(a: str, b: str, ack_ms: float) -> bool:
        i, j = block_index.get(a), block_index.get(b)
        if i is None or j is None:
            return ack_ms <= FRESH_MS
        return (i, j) not in cut and (j, i) not in cut

    return passes
