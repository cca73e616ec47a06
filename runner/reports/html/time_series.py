"""A run's time series for ``page.js``: node states, forks, peer connections and partitions.

The journal is replayed through the judge's ``History``, so the report and the verdict use the same data.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from faults.bounds import is_point
from runner.evidence.decision.targets import Roster
from runner.evidence.decision.view import View
from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.builtin_facts import FINALITY_LAG, RESOURCE_FACTS, UNITS
from runner.evidence.observed.snapshot import NodeView, Snapshot
from runner.judge.judge import view_of
from runner.judge.signals.expressions import required_facts
from runner.judge.verdict.node_versions import versions_at
from runner.observers.peer_lists import is_peer_fact
from runner.predicates.facts.node_bounds import COMPUTED_FACTS, value_of
from runner.reports.html.forks import ForkTracker
from runner.reports.html.tracks import Track, Value
from runner.scenario.model import Network, Scenario
from runner.scenario.observers.layers import declarations
from runner.state.history import History
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

MAX_BUCKETS = 2400
"""Maximum number of time buckets in a report; longer runs are downsampled."""
MAX_FACTS = 8
MIB = 2**20
STATES = ("up", "starting", "paused", "down", "silent", "not observed", "crashed")
"""Node states from best to worst. A bucket shows the worst state of its samples."""
_CHAIN = frozenset(["height", "head", "clock_error", "degree"])
_MAX_EXACT = 2**53
"""Larger integers are identifiers, and would lose digits in a browser."""


@dataclass
class Recording:
    """Accumulates snapshots into time series."""

    names: tuple[str, ...]
    facts: tuple[str, ...]
    computed: tuple[str, ...] = ()
    """The facts to derive from the history, such as ``lag``."""
    conflicts: Mapping[str, int] = field(default_factory=dict)
    """Fact → the height at which to record each node's hash."""
    state: Track = field(default_factory=lambda: Track("state", "State and chain", "state"))
    chain: Track = field(default_factory=lambda: Track("chain", "Chain", "chain"))
    cut: Track = field(default_factory=lambda: Track("cut", "Cut off from", "number", "nodes"))
    clock: Track = field(default_factory=lambda: Track("clock_error", "Clock skew", "number", "s"))
    height: Track = field(default_factory=lambda: Track("height", "Height", "number"))
    times: list[float] = field(default_factory=list)
    edges: dict[str, list[list[Any]]] = field(default_factory=dict)
    """Graph kind → list of [bucket, edges added, edges removed]."""

    def __post_init__(self) -> None:
        self._index = {name: i for i, name in enumerate(self.names)}
        self._fact_tracks = {
            fact: Track(fact, fact, "number") for fact in self.facts if not is_peer_fact(fact)
        }
        self._builtin = {fact: Track(fact, fact, "number", "MiB" * (fact == "memory")) for fact in UNITS}
        self._hashes = {
            fact: Track(f"hash:{fact}", f"Hash of {fact} at height {height}", "text")
            for fact, height in self.conflicts.items()
        }
        self._graphs: dict[str, graph_algorithms.Edges] = {}
        """The latest edges of each kind of graph."""
        self._cuts: object = None
        """The latest partition, to skip snapshots in which it is unchanged."""
        self._chains = defaultdict[str, ForkTracker](ForkTracker)
        """The forks of each layer of clients."""
        self._last_bucket = -1
        self._skews: dict[str, Any] = {}

    def add_snapshot(self, at: int, snapshot: Snapshot, history: History) -> None:
        """Add a snapshot to the time bucket ``at``."""
        # The time series (tracks) of the requested facts that are known so far.
        requested = {fact: track for fact, track in self._fact_tracks.items() if fact in history.memory.known}
        self._record_nodes(at, {**snapshot.nodes, **snapshot.byzantine}, requested)
        self._record_crashes(at, snapshot, history)
        self._record_derived(at, snapshot, history)
        self._record_forks(at, snapshot, history)
        self._record_edges(
            at, {"overlay": snapshot.overlay, "sockets": snapshot.sockets}, history.roster.helpers
        )
        self._record_partitions(at, snapshot)

    def add_resources(
        self, bucket: int, changes: Mapping[str, Sequence[int] | None], history: History
    ) -> None:
        """Add the ``resources`` of a sample to a time bucket."""
        for index, fact in enumerate(RESOURCE_FACTS):
            if history.memory.is_built_in(fact):
                scale = MIB if fact == "memory" else 1
                values = {
                    name: round(one[index] / scale, 1) if one else None for name, one in changes.items()
                }
                self._builtin[fact].record_all(bucket, values)

    def _record_finality_lag(self, bucket: int, view: View) -> None:
        lags: dict[str, Value] = {}
        by_facts: dict[object, Value] = {}  # most nodes share their facts, and so their lag
        is_uniform = view.memory.layers.is_plain and not view.memory.visibility.polls
        for name, node in view.now.nodes.items():
            key = id(node.facts) if is_uniform else name
            if key not in by_facts:
                by_facts[key] = value_of(view, name, FINALITY_LAG)
            lags[name] = by_facts[key] if node.answers else None
        self._builtin[FINALITY_LAG].record_all(bucket, lags)

    def _record_forks(self, bucket: int, snapshot: Snapshot, history: History) -> None:
        """Record which fork each node follows.

        Each layer of clients, such as consensus or execution, has its own chain. A network without layers
        counts as one layer.
        """
        memory_by_layer = history.memory.by_layer or {"": history.memory}
        for layer, memory in memory_by_layer.items():
            nodes = snapshot.nodes
            if members := history.memory.layers.members.get(layer):
                nodes = {name: view for name, view in snapshot.nodes.items() if name in members}
            self.chain.record_all(bucket, self._chains[layer].assign(nodes, memory))

    def _record_nodes(
        self, bucket: int, nodes: Mapping[str, NodeView], requested: Mapping[str, Track]
    ) -> None:
        """Record each node's state, height, clock skew and requested facts in a time bucket."""
        # Each track is recorded for all nodes at once, because this runs in every sample.
        states = {name: _state_index(node.status, node.answers) for name, node in nodes.items()}
        # A bucket keeps the worst state of its samples, which has the highest index.
        if bucket == self._last_bucket:
            states = {name: max(state, int(self.state.latest(name) or 0)) for name, state in states.items()}
        self._last_bucket = bucket
        self.state.record_all(bucket, states)
        facts = [(name, node.facts if node.answers else {}) for name, node in nodes.items()]
        heights: dict[str, Value] = {}
        for name, node_facts in facts:
            height = node_facts.get("height")
            # The check for an integer only saves a call in the common case.
            heights[name] = height if type(height) is int else _height(node_facts)
        self.height.record_all(bucket, heights)
        skews = {name: node_facts.get("clock_error") for name, node_facts in facts}
        if skews != self._skews:  # clock skew rarely changes
            self._record_skews(bucket, skews)
        for fact, track in requested.items():
            track.record_all(
                bucket, {name: _track_value(node_facts.get(fact), track) for name, node_facts in facts}
            )

    def _record_skews(self, bucket: int, skews: dict[str, Any]) -> None:
        """Record each node's clock skew in seconds, rounded. Any value but a number counts as missing."""
        self._skews = skews
        rounded = {
            name: round(skew, 2) if isinstance(skew, int | float) else None for name, skew in skews.items()
        }
        self.clock.record_all(bucket, rounded)

    def _record_crashes(self, bucket: int, snapshot: Snapshot, history: History) -> None:
        """Mark the nodes that have crashed and are not shown as down."""
        processes = history.memory.processes
        crashed_nodes = {crash.node for crash in processes.crashes if crash.t <= snapshot.t}
        for name in crashed_nodes & snapshot.nodes.keys():
            node = snapshot.byzantine.get(name) or snapshot.nodes[name]
            if node.status != "down" and processes.was_stopped(name, snapshot.t, slack_s=0.0):
                self.state.record(bucket, name, STATES.index("crashed"))

    def _record_derived(self, bucket: int, snapshot: Snapshot, history: History) -> None:
        """Record the computed facts, and each node's hash at the height of a conflict."""
        steady_t = history.zero or 0.0
        view = view_of(history, snapshot, phase="always", since=steady_t, begun=steady_t, units={})
        if "finalized" in history.memory.known and history.memory.is_built_in(FINALITY_LAG):
            self._record_finality_lag(bucket, view)
        for fact in self.computed:
            track = self._fact_tracks[fact]
            for name, node in snapshot.nodes.items():
                value = _track_value(value_of(view, name, fact), track) if node.answers else None
                track.record(bucket, name, value)
        # A ledger has the block hashes that each node reported for a fact, by height.
        for fact, height in self.conflicts.items():
            if ledger := history.memory.ledgers.get(fact):
                ledger.flush()
                for name, hash_by_height in ledger.latest.items():
                    if height in hash_by_height:
                        self._hashes[fact].record(bucket, name, hash_by_height[height])

    def _record_edges(
        self, bucket: int, graphs: Mapping[str, graph_algorithms.Edges | None], helpers: frozenset[str]
    ) -> None:
        """Record the edges that each graph gained and lost, ignoring those of helpers."""
        for kind, edges in graphs.items():
            previous = self._graphs.get(kind)
            if edges is None or edges is previous:
                continue
            old = {edge for edge in previous or () if helpers.isdisjoint(edge)}
            new = {edge for edge in edges if helpers.isdisjoint(edge)}
            if old != new:
                self.edges.setdefault(kind, []).append(
                    [bucket, self._edge_indexes(new - old), self._edge_indexes(old - new)]
                )
            self._graphs[kind] = edges

    def _edge_indexes(self, edges: Iterable[tuple[str, str]]) -> list[int]:
        """Flatten edges to a sorted list of node indexes, two per edge. Drop edges to unknown nodes."""
        index_pairs = ((self._index.get(node), self._index.get(peer)) for node, peer in edges)
        known_pairs = sorted((i, j) for i, j in index_pairs if i is not None and j is not None)
        return [index for pair in known_pairs for index in pair]

    def _record_partitions(self, bucket: int, snapshot: Snapshot) -> None:
        """Record how many nodes each node is partitioned from, in at least one direction.

        Observed reachability takes precedence over the commanded partition.
        """
        cuts = snapshot.model.get("cuts")
        reach = snapshot.reach or (graph_algorithms.as_reach(cuts) if cuts else None)
        if reach == self._cuts:
            return
        self._cuts = reach
        # ``blocks`` are groups of nodes, and ``cut`` holds the index pairs of groups that cannot communicate.
        blocks, cut = reach or ((), frozenset())
        cut_block_pairs = {frozenset(pair) for pair in cut}
        cut_off_counts = dict.fromkeys(self.names, 0)
        for i, members in enumerate(blocks):
            cut_off_blocks = (j for j in range(len(blocks)) if frozenset((i, j)) in cut_block_pairs)
            # If a group is cut off from itself, a node counts all its members but itself.
            cut_off_count = sum(len(members) - 1 if j == i else len(blocks[j]) for j in cut_off_blocks)
            cut_off_counts.update(dict.fromkeys(members & cut_off_counts.keys(), cut_off_count))
        self.cut.record_all(bucket, cut_off_counts)

    def tracks(self) -> list[Track]:
        """Return the per-node time series that have data, starting with the node states."""
        reported = [track for track in self._fact_tracks.values() if track.has_data][:MAX_FACTS]
        facts = (*reported, *self._hashes.values(), *self._builtin.values())
        optional_tracks = (self.chain, self.height, *facts, self.clock, self.cut)
        return [self.state, *(track for track in optional_tracks if track.has_data)]


def record(
    scenario: Scenario,
    journal: Iterable[Event],
    index: JournalIndex,
    *,
    violated: Sequence[str] = (),
    conflicts: Mapping[str, int] | None = None,
) -> dict[str, Any]:
    """Replay a run's journal, and return the data for the report's charts. Raises JournalError.

    Times count from the steady state. ``violated`` names the facts of violated expectations, which come first
    because only a limited number of facts are charted. ``conflicts`` maps a fact to a height at which nodes
    disagreed; each node's hash at that height is charted too.
    """
    requested = required_facts(scenario)
    names = tuple(node.name for node in index.nodes)
    # The facts in ``_CHAIN`` have dedicated charts, and need no generic track.
    facts = tuple(fact for fact in dict.fromkeys([*violated, *sorted(requested)]) if fact not in _CHAIN)
    computed = tuple(
        fact for fact in facts if fact in violated and fact in COMPUTED_FACTS and fact not in UNITS
    )
    history = History(index, requested, groups=declarations(scenario.network))
    recording = Recording(names, facts, computed, conflicts or {})
    _replay(journal, index, history, recording)
    tracks = [track.encoded(names) for track in recording.tracks()]
    kind = "overlay" if "overlay" in recording.edges else "sockets"
    return {
        "names": names,
        "times": recording.times,
        "states": STATES,
        "blocks": sorted(history.memory.ledgers),
        "tracks": [*tracks, *_version_track(scenario.network, index, names)],
        "graph": kind if kind in recording.edges else "",
        "edges": recording.edges.get(kind, []),
        **_membership(history.roster),
    }


def _replay(journal: Iterable[Event], index: JournalIndex, history: History, recording: Recording) -> None:
    """Feed a journal to ``history``, and record its samples in at most ``MAX_BUCKETS`` time buckets."""
    samples_per_bucket = max(1, (len(index.samples) + MAX_BUCKETS - 1) // MAX_BUCKETS)  # rounded up
    sample_count = 0
    for event in journal:
        for snapshot in history.feed(event):
            if sample_count % samples_per_bucket == 0:
                recording.times.append(0.0)
            sample_count += 1
            # A bucket has the time of its last sample.
            recording.times[-1] = round(snapshot.t - index.start, 2)
            recording.add_snapshot(len(recording.times) - 1, snapshot, history)
        if event["event"] == "sample" and "resources" in event:
            recording.add_resources(len(recording.times) - 1, event["resources"], history)


def _version_track(network: Network, index: JournalIndex, names: Sequence[str]) -> Iterator[dict[str, Any]]:
    """Yield each node's version over time, as the verdict names it, if the nodes ran several.

    The track has ``times`` of its own, because a process may start and exit between two samples.
    """
    changed: dict[float, set[str]] = defaultdict(set, {0.0: set(names)})
    events = [(one["t"], one["node"]) for one in (*index.lifecycle_events, *index.replacements)]
    events += ((t, node) for node, reports in index.reports.items() for t, _ in reports)
    for t, node in events:
        changed[t].add(node)
    track, seen = Track("running_version", "Running version", "text"), set[str]()
    for at, t in enumerate(times := sorted(changed)):
        versions = versions_at(index, network, dict.fromkeys(changed[t], t))
        track.record_all(at, versions)
        seen.update(versions.values())
    if len(seen) > 1:
        yield {**track.encoded(names), "times": [round(t - index.start, 3) for t in times]}


def _membership(roster: Roster) -> dict[str, Any]:
    """Return the helpers and the participants' clients as node indexes, and the nodes that carry no votes."""
    index = {name: i for i, name in enumerate(roster.names)}
    participants = roster.participants
    return {
        "helpers": sorted(index[name] for name in roster.helpers),
        "participants": [
            [name, [index[client] for client in clients]] for name, clients in participants.members.items()
        ],
        "voteless": [i for name, i in index.items() if not participants.carries_votes(name)],
    }


@cache
def _state_index(status: str, responds: bool | None) -> int:
    """Return a node's index in ``STATES``, from its process status and whether it responds."""
    if status != "running":
        return STATES.index(status) if status in STATES else STATES.index("down")
    if responds is None:
        return STATES.index("not observed")
    return STATES.index("up" if responds else "silent")


def _height(facts: Mapping[str, Any]) -> Value:
    """Return a node's ``height`` fact, or else the height of its ``head``."""
    height, head = facts.get("height"), facts.get("head")
    if height is None and head is not None and is_point(head):
        height = head[0]  # a point is (height, hash)
    return height if isinstance(height, int | float) else None


def _track_value(value: Any, track: Track) -> Value:
    """Convert a fact to a chart value: a block becomes its height, and text makes the series textual."""
    if is_point(value):
        return int(value[0])
    if value is None or isinstance(value, float):
        return value
    # Very large integers become text, because they would lose digits in a browser.
    if isinstance(value, int) and not isinstance(value, bool) and abs(value) < _MAX_EXACT:
        return value
    track.kind = "text"
    return str(value).lower() if isinstance(value, bool) else str(value)
