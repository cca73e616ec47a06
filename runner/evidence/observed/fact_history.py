"""The history that predicates query: fact values, reported blocks, crashes and log lines.

It is updated incrementally with each sample. Times are seconds on the run clock.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any
from weakref import proxy

from faults.fields import Bound
from runner.evidence.finality.blocks.block_ledger import Ledger, Replaced
from runner.evidence.finality.blocks.confirmations import Confirmations, MissingBlock
from runner.evidence.finality.blocks.points import EMPTY, Point, point_of
from runner.evidence.finality.blocks.stray_heads import Stray, StrayHeads
from runner.evidence.findings.evidence import Observed
from runner.evidence.observed.block_interval import Interval, IntervalEstimator
from runner.evidence.observed.builtin_facts import COUNTER_FACTS, UNITS, measurements
from runner.evidence.observed.layers import Layers
from runner.evidence.observed.log_index import LogIndex
from runner.evidence.observed.node_states import NodeStates
from runner.evidence.observed.placement import Placement
from runner.evidence.observed.process_index import ProcessIndex
from runner.evidence.observed.proposals import Proposals
from runner.evidence.observed.quorum_period import FaultQuorum, QuorumPeriod
from runner.evidence.observed.reorgs import Reorgs
from runner.evidence.observed.sample_changes import Change, PointGroup, SampleChanges
from runner.evidence.observed.snapshot import GraphBaseline, Snapshot
from runner.evidence.observed.time_series import COUNTER_SUFFIX, Column, Series
from runner.evidence.observed.visibility import Visibility, resolution_s
from runner.workload.history import WorkloadHistories

LINE_STEP_S = 1e-7
"""The time between the values of one sample's log lines, which only keeps them in order."""


@dataclass(frozen=True)
class Decrease:
    """A decrease of a fact at a node, or the replacement of a block."""

    t: float
    node: str
    text: str
    is_replacement: bool = False


@dataclass(frozen=True)
class Reply:
    """A probe result, requested at ``requested_at`` and received at ``t``.

    ``met`` is whether the output is within the tolerance, or None if the probe failed with the error ``why``.
    """

    t: float
    requested_at: float
    met: bool | None
    output: Any = None
    why: str = ""

    @property
    def took_s(self) -> float:
        """The duration of the probe call."""
        return self.t - self.requested_at


@dataclass
class Replies:
    """All results of one probe, in time order."""

    entries: list[Reply] = field(default_factory=list)
    until: float = 0.0
    """The time until which a reply would have been recorded, if known in advance."""

    def count(self, since: float, until: float) -> int:
        """Count the replies that were requested from ``since`` on and had arrived by ``until``."""
        first = bisect_left(self.entries, since, key=lambda reply: reply.requested_at)
        return bisect_right(self.entries, until, key=lambda reply: reply.t) - first

    def around(self, t: float) -> tuple[Reply | None, Reply | None]:
        """Return the latest reply at ``t`` and the next reply; each is None if there is none."""
        next_index = bisect_right(self.entries, t, key=lambda reply: reply.t)
        latest = self.entries[next_index - 1] if next_index else None
        following = self.entries[next_index] if next_index < len(self.entries) else None
        return latest, following


class HistoryNotRetained(LookupError):
    """The history of this fact was not retained, so it is unknown rather than empty."""


class ByFact[Value](dict[str, Value]):
    """History by fact name, restricted to the retained facts."""

    def __init__(self, about: frozenset[str] | None) -> None:
        super().__init__()
        self._tracked_facts = about

    def get(self, fact: str, default: Any = None) -> Any:
        """Return a fact's history, or ``default``. Raise HistoryNotRetained if the fact is not retained."""
        if self._tracked_facts is not None and fact not in self._tracked_facts:
            raise HistoryNotRetained(f"the history of '{fact}' was not retained")
        return super().get(fact, default)


class FactHistory:
    """All past observations that predicates need. ``History`` feeds it in time order.

    ``about`` names the facts whose history is retained (None: all).
    """

    def __init__(self, about: frozenset[str] | None = None) -> None:
        """Start an empty history that retains only the facts in ``about``, or all facts if that is None."""
        self._tracked_facts = about
        self._columns = ByFact[Column](about)
        """Numbers, and the heights of points, by fact."""
        self.texts = ByFact[dict[str, Series[str]]](about)
        self.interval_estimators = ByFact[IntervalEstimator](about)
        self.ledgers = ByFact[Ledger](about)
        self.known: set[str] = set()
        """Every fact that any node has reported."""
        self.last_two_sample_times = (0.0, 0.0)
        """The times of the previous and the latest sample."""
        self.sample_s = 0.5
        """The usual sampling interval."""
        self.visibility = Visibility()
        self.first_fault = inf
        self.late_intervals: Mapping[str, Interval] = {}
        """Intervals that only the whole journal shows, because the steady state was too short."""
        self.possible_gaps_s: Mapping[str, float] = {}
        """Fact → its longest normal pause between rises, if the whole journal shows irregular rises."""
        self.random_facts: frozenset[str] = frozenset()
        """The facts that are declared to rise at random intervals."""
        self.has_final_audit = False
        """Whether the journal's version has a final audit."""
        self.audited: set[str] = set()
        self.fact_errors: dict[str, Mapping[str, str] | None] = {}
        """Node → missing fact → the current error of its query. None: the node's ``why`` covers all facts."""
        self.audit_failures: dict[tuple[str, str], str] = {}
        """Fact and node → why the final audit read no block."""
        self.missing_blocks: dict[tuple[str, str], list[MissingBlock]] = {}
        """Fact and node → the blocks that it had reported, and denied in the final audit, highest first."""
        self.selections: dict[tuple[Bound, float], dict[str, Observed]] = {}
        """A ``where`` and the start of its window → whether each node has met it since."""
        self.slot_lapses: dict[tuple[Any, ...], Any] = {}
        """The state of ``missed_slots`` for each limit, ``after`` window and node."""
        self._before_wipe: dict[tuple[str, str], list[tuple[float, Any]]] = {}
        """Fact and node → the (time, value) reports from before the node's disk was wiped."""
        self.decreases = ByFact[list[Decrease]](about)
        self.confirmations: defaultdict[tuple[str, str], Confirmations] = defaultdict(Confirmations)
        """By fact and node."""
        self.processes = ProcessIndex()
        self.logs = LogIndex()
        self.replies: dict[str, Replies] = {}
        """Probe results by key. With a stored journal, this includes future results."""
        self.loads = WorkloadHistories()
        """The outcomes of workload requests. With a stored journal, this includes future requests."""
        self.quorum_at: Callable[..., QuorumPeriod] = lambda t, without=(): QuorumPeriod(t)
        """Returns the fault model's healthy quorum at a time."""
        self.quorum_by_fault: Callable[[float, float], Mapping[str, FaultQuorum]] = lambda start, end: {}
        """Returns the longest unchanged period with a healthy quorum of each fault in a time range."""
        self.changed_stakes: Callable[[float], Mapping[str, float]] = lambda t: {}
        """Returns the lowest stake that each node may have, if a membership change has touched it."""
        self.byzantine_since: Mapping[str, float] = {}
        """Node → when it ceases to be honest. Of its later reports, only logs and exits are recorded."""
        self.proposals = Proposals()
        self.disk_faults: list[tuple[float, float]] = []
        """Those of ``faults`` that may take data from a disk."""
        self.unfollowed: Mapping[str, str] = {}
        """Nodes whose processes are unobserved because their host has no agent yet, with the reason."""
        self.restarts: dict[str, list[float]] = {}
        self.placement = Placement(proxy(self))  # judging must create no reference cycle
        self.reorgs = Reorgs(self.restarts, self.placement)
        self.states = NodeStates()
        self.down: dict[str, list[tuple[float, float | None]]] = {}
        """Node → the periods of ``states`` so far in which it owed no response. None: it has not ended."""
        self.faults: list[tuple[float, float]] = []
        """The start and end of each scheduled fault occurrence, in order."""
        self.steps: Callable[[], list[tuple[str, float, float]]] = list
        """Returns the step, start and end of each fault. A stored run knows them all from its start."""
        self.faults_with_starts: set[tuple[float, float]] = set()
        """Those of ``faults`` that start processes."""
        self.disturbances: list[tuple[frozenset[str], float, float]] = []
        """The nodes, start and end of each part of a fault. No nodes means any."""
        self.graph_baselines: list[GraphBaseline] = []
        self.steady_samples: Sequence[Snapshot] | None = None
        self.samples_before_fault: Sequence[Snapshot] | None = None
        """The last samples before the first fault; None until it has begun."""
        self.has_steps = False
        """Whether the run is known to have a fault."""
        self.fact_baselines: dict[Hashable, Any] = {}
        self.lost_heights: dict[Hashable, float] = {}
        """The cached final height that each past restart of all nodes lost, or 0."""
        self.recent_samples: Sequence[Snapshot] = ()
        self.logged: Mapping[str, Sequence[Mapping[str, Any]]] = {}
        """Node → the facts of its log lines between the previous and the latest sample."""
        self.skipped_lines: dict[tuple[str, str], float] = {}
        """Fact and node → when log lines with that fact were last dropped."""
        self.rates: dict[str, float] = {}
        """Fact → its speed in the steady state (per s), the median over nodes."""
        self.layers = Layers()
        self.by_layer: Mapping[str, FactHistory] = {}
        """The history of each layer, if there are several. This one then mixes their blocks and intervals."""
        self.prefix = ""
        """The prefix of a fact's key in the full history's ``late_intervals`` and ``possible_gaps_s``."""
        self._pairs: dict[tuple[str, str], Pairs] = {}
        """Fact and counter → the state of ``paired``."""
        self._stray_heads = StrayHeads()
        self._until = 0.0
        """The time up to which the history is recorded."""
        self._highest: dict[tuple[tuple[str, ...], float], float | None] = {}
        """Facts and time → the cached result of ``highest``."""

    def whole(self) -> FactHistory:
        """Return the history of all layers' nodes."""
        return self

    def with_layers(self) -> tuple[FactHistory, ...]:
        """Return this history and those of its layers."""
        return self, *self.by_layer.values()

    def record(self, t: float, changes: Sequence[Change], *, sampled: bool = True) -> None:
        """Record the changed facts of one sample: absent facts, texts, blocks and numbers, and any decreases.

        Values shared by several nodes are processed once. ``sampled`` is false for facts from log lines.
        """
        self._until = t  # the time up to which the history is recorded
        for layer in self.by_layer.values():
            layer.record(t, changes, sampled=sampled)
        grouped = SampleChanges(changes, self._tracked_facts)
        for _, facts, _ in grouped.distinct.values():
            if not self.known.issuperset(facts):
                self.known.update(fact for fact, value in facts.items() if value is not None)
        for fact, node in grouped.gone:
            self._record_absence(t, node, fact)
        for fact, node, text in grouped.texts():
            self.texts.setdefault(fact, {}).setdefault(node, Series()).add(t, text)
        self._record_blocks_and_numbers(t, grouped, sampled=sampled)
        self._record_stray_heads(t, grouped)

    def _record_blocks_and_numbers(self, t: float, grouped: SampleChanges, *, sampled: bool) -> None:
        """Record the blocks and the numeric facts of a sample, and note each number that fell.

        A block fact is also recorded as a number: its tip's height. For example, ``head = [7, hash]`` gives
        the number 7 for ``head``. ``sampled`` is false for facts from log lines.
        """
        nodes_by_number = grouped.numbers()  # (fact, number) → the nodes that reported it
        for group in grouped.points():  # each group of nodes reported the same blocks of one fact
            self._record_points(t, group)
            if group.tip:
                tip_height, _ = group.tip
                block_fact = group.name
                key = block_fact, tip_height
                if key in nodes_by_number:
                    nodes_by_number[key] = [*nodes_by_number[key], *group.nodes]
                else:
                    nodes_by_number[key] = group.nodes
        decreases = []
        for (fact, number), nodes in nodes_by_number.items():
            for node, previous in self._record_number(t, fact, number, nodes, sampled):
                decreases.append((node, fact, f"fell from {previous:.15g} to {number:.15g}"))
        # Record the decreases in the sample's order of nodes.
        for node, fact, text in sorted(decreases, key=lambda decrease: grouped.order[decrease[0]]):
            self._record_decrease(t, node, fact, text)

    def is_built_in(self, fact: str) -> bool:
        """Return whether a fact is one of the unreserved built-in facts, and no query replaces it."""
        return fact in UNITS and fact not in self.known and fact not in self.layers.declared_facts

    def record_measurements(self, t: float, sample: Mapping[str, Any]) -> None:
        """Record the measured facts of a sample. They are no response, so they stay out of ``known``."""
        for fact, rows, index in measurements(sample):
            if not self.is_built_in(fact) or fact not in (self._tracked_facts or UNITS):
                continue
            column = self._columns.setdefault(fact, Column(is_counter=fact in COUNTER_FACTS))
            for memory in self.by_layer.values():
                memory._columns[fact] = column
            for node, row in rows.items():
                if row is None or row[index] is None:
                    column.gone(t, node)
                    continue
                for _, previous in column.record(t, row[index], (node,)):
                    for memory in self.with_layers():
                        memory._record_decrease(t, node, fact, f"fell from {previous:g} to {row[index]:g}")

    def record_logged(self, t: float, lines: Mapping[str, Sequence[Mapping[str, Any]]]) -> None:
        """Record the facts of each node's log lines, in order and just before the sample at ``t``."""
        self.logged = lines
        # Each line gets an artificial time that preserves the order: a node's last line is recorded
        # ``LINE_STEP_S`` before ``t``, its second last line twice that before ``t``, and so on.
        most_lines = max(map(len, lines.values()), default=0)
        for from_end in range(most_lines, 0, -1):
            # A change is (node, facts, blocks). Log lines report no blocks.
            changes: list[Change] = [
                (node, node_lines[-from_end], {})
                for node, node_lines in lines.items()
                if len(node_lines) >= from_end
            ]
            self.record(t - from_end * LINE_STEP_S, changes, sampled=False)

    def confirm(self, t: float, node: str, confirmed: Mapping[str, Sequence[Sequence[Any]]]) -> None:
        """Record the blocks, by fact, that were read again at a node and found unchanged."""
        for layer in self.by_layer.values():
            layer.confirm(t, node, confirmed)
        for fact, points in confirmed.items():
            for point in map(point_of, points):
                self.confirmations[fact, node].confirm(t, point, self, node)
                if fact == "head":
                    self.reorgs.record(t, (node,), (point,))

    def deny(self, t: float, node: str, denied: Mapping[str, Sequence[Sequence[Any]]]) -> None:
        """Record the blocks, by fact, that a node had reported and now lacks."""
        for layer in self.with_layers():
            for fact, blocks in denied.items():
                if fact in layer.ledgers and node in layer.ledgers[fact].tip:
                    for block in map(point_of, blocks):
                        layer.confirmations[fact, node].deny(t, block, layer, fact, node)

    def forget(self, node: str) -> None:
        """Reset the history of a node whose disk a fault wiped, so that it may start over."""
        for layer in self.by_layer.values():
            layer.forget(node)
        # Set the node's numbers and texts aside, because ``values`` still returns them after the wipe.
        for fact in (*self._columns, *self.texts):
            self._before_wipe[fact, node] = self.values(fact, node, -inf)
        # These ledgers compare facts at equal counter values; see ``paired``.
        paired_ledgers = [pairs.ledger for pairs in self._pairs.values()]
        for ledger in (*self.ledgers.values(), *paired_ledgers):
            ledger.forget(node)
        self.reorgs.forget(node)
        for pairs in self._pairs.values():
            pairs.until.pop(node, None)
        for fact, column in self._columns.items():
            if not self.is_built_in(fact):
                column.forget(node)
        for series_by_node in self.texts.values():
            series_by_node.pop(node, None)

    def _record_absence(self, t: float, node: str, name: str) -> None:
        """Record that a node stopped reporting a fact."""
        if name in self._columns:
            self._columns[name].gone(t, node)
        if name in self.texts and node in self.texts[name]:
            self.texts[name][node].add(t, None)

    def _record_number(
        self, t: float, fact: str, value: float, nodes: Sequence[str], sampled: bool
    ) -> list[tuple[str, float]]:
        """Record a number for several nodes. Return (node, previous value) for each decrease.

        Only a value from a regular sample (``sampled``) updates the fact's block interval estimate.
        """
        if fact not in self._columns:
            self._columns[fact] = Column(is_counter=fact.endswith(COUNTER_SUFFIX))
            self.interval_estimators[fact] = IntervalEstimator(disturbed=t > self.first_fault)
        estimator = self.interval_estimators[fact]
        if sampled and (estimator.top is None or value > estimator.top):
            estimator.record(t, value)
        return self._columns[fact].record(t, value, nodes)

    def _record_points(self, t: float, group: PointGroup) -> None:
        """Record the blocks that a group of nodes reported, and each replaced block as a decrease.

        Blocks of ``head`` also go to the reorg tracker.
        """
        fact = group.name
        if fact not in self.ledgers:
            self.ledgers[fact] = Ledger()
        points = group.points()
        if fact == "head":
            self.reorgs.record(t, group.nodes, points, group.tip)
        self._record_replaced(t, fact, self.ledgers[fact].record_all(t, group.nodes, points, group.tip))

    def _record_stray_heads(self, t: float, grouped: SampleChanges) -> None:
        if not self.ledgers.keys() >= {"head", "finalized"}:
            return
        heads, final = self.ledgers["head"], self.ledgers["finalized"]
        settled = t - resolution_s(self.sample_s) - self.visibility.poll_interval_s("head")
        for group in (one for one in grouped.points() if one.name in ("head", "finalized")):
            if not self.layers.of(group.nodes[0]).rereads_finality:
                self._stray_heads.compare(group, final if group.name == "head" else heads)
            if group.name == "head":
                for stray in list(self._stray_heads.find(group, heads, final, settled)):
                    self._record_stray_head(t, stray, final)

    def _record_stray_head(self, t: float, stray: Stray, final: Ledger) -> None:
        node, height, old, new = stray
        final.flush()
        if final.latest.get(node, {}).get(height) == old:
            self._record_replaced(t, "finalized", [(node, [(height, old, new)])])
        is_final = height <= (self.number("finalized", node, t) or -1)
        if is_final and not self.layers.of(node).rereads_finality:
            final.record(t, node, [(height, new)], None)

    def _record_replaced(self, t: float, fact: str, by_node: Iterable[tuple[str, Replaced]]) -> None:
        for node, replaced in by_node:
            for height, old, new in replaced:
                if old == EMPTY and self.ledgers[fact].merely_lacked(node, height, new):
                    continue
                text = f"replaced {old[:8]} by {new[:8]} at height {height}"
                self._record_decrease(t, node, fact, text, is_replacement=True)

    def _record_decrease(
        self, t: float, node: str, fact: str, text: str, is_replacement: bool = False
    ) -> None:
        self.decreases.setdefault(fact, []).append(Decrease(t, node, text, is_replacement))

    def series(self, fact: str) -> Mapping[str, Series[float]]:
        """Return each node's time series of a numeric fact, or of a point's height."""
        column = self._columns.get(fact)
        return column.series() if column else {}

    def highs(self, fact: str) -> Mapping[str, Series[float]]:
        """Return each node's running maximum of a numeric fact, which a replay does not raise."""
        column = self._columns.get(fact)
        return column.highs() if column else {}

    def totals(self, fact: str) -> Mapping[str, Series[float]]:
        """Return each node's series of a numeric fact without its falls."""
        column = self._columns.get(fact)
        return column.totals() if column else {}

    def values(self, fact: str, node: str, since: float) -> list[tuple[float, Any]]:
        """Return a node's last value up to ``since`` and all later ones, with their times, across wipes."""
        timed_values = set(self._before_wipe.get((fact, node), ()))
        for series in (self.series(fact).get(node), self.texts.get(fact, {}).get(node)):
            if series:
                timed_values.update(zip(series.times, series.values, strict=True))
        reports = sorted(
            ((t, value) for t, value in timed_values if value is not None), key=lambda pair: pair[0]
        )
        first_later = bisect_right(reports, since, key=lambda pair: pair[0])
        return reports[max(0, first_later - 1) :]

    def interval(self, fact: str) -> Interval | None:
        """Return how often a fact usually rises; None if that is unknown.

        An estimate from the whole journal takes precedence over the running one.
        """
        estimator = self.interval_estimators.get(fact)
        return self.late_intervals.get(fact) or (estimator.interval() if estimator else None)

    def number(self, fact: str, node: str, t: float) -> float | None:
        """Return a node's numeric value, or point height, for ``fact`` at ``t``."""
        series = self.series(fact).get(node)
        return series.at(t) if series else None

    def highest(self, facts: Iterable[str], t: float) -> float | None:
        """Return the highest value of any of ``facts`` at any node up to ``t``."""
        fact_names = tuple(facts)
        key = (fact_names, t)
        if key in self._highest:
            return self._highest[key]
        maximum: float | None = None
        for fact in fact_names:
            for series in self.series(fact).values():
                count_up_to_t = bisect_right(series.times, t)
                for value in series.values[:count_up_to_t]:
                    if value is not None and (maximum is None or value > maximum):
                        maximum = value
        # Only a result for the past is final, and can be cached.
        if t < self._until:
            self._highest[key] = maximum
        return maximum

    def paired(self, fact: str, per: str) -> Ledger:
        """Return a ledger that treats the counter ``per`` as a block height, and ``fact`` as its hash.

        Nodes can then be compared at equal counter values, such as their state at each layer.
        """
        pairs = self._pairs.setdefault((fact, per), Pairs())
        values: Mapping[str, Series[Any]] = {**self.series(fact), **self.texts.get(fact, {})}
        pairs.take(values, self.series(per))
        return pairs.ledger

    def started_up(self, node: str, since: float, until: float = inf) -> float:
        """Return when a node was ready and responding after its starts in a period; -inf without a start."""
        starts = (one for one in self.states.starts(node) if since < one.commanded < until)
        ends = (self.visibility.first_current(node, "", max(one.end, one.unready_until)) for one in starts)
        return max(ends, default=-inf)

    def was_down(self, node: str, since: float) -> bool:
        """Check whether the node was down, paused or starting at some time after ``since``."""
        return any(end is None or end > since for _, end in self.down.get(node, ()))


@dataclass
class Pairs:
    """Pairs of a counter and the value reported with it, compared like block heights and hashes."""

    ledger: Ledger = field(default_factory=Ledger)
    until: dict[str, float] = field(default_factory=dict)
    """Node → the time up to which its reports have been processed."""

    def take(self, values: Mapping[str, Series[Any]], counts: Mapping[str, Series[float]]) -> None:
        """Add each node's new (counter, value) pairs to the ledger as (height, hash), in time order.

        ``counts`` and ``values`` have the two time series by node.
        """
        new_reports: list[tuple[float, str, Point]] = []
        for node, series in values.items():
            counter = counts.get(node)
            if counter is None:
                continue
            processed_until = self.until.get(node, -inf)
            # A new pair arises whenever the value or the counter has a new entry.
            times = {
                t
                for source in (series, counter)
                for t in source.times[bisect_right(source.times, processed_until) :]
            }
            for t in times:
                height, value = counter.at(t), series.at(t)
                if height is not None and value is not None:
                    new_reports.append((t, node, (int(height), str(value))))
            self.until[node] = max(times, default=processed_until)
        for t, node, point in sorted(new_reports, key=lambda report: report[0]):
            self.ledger.record(t, node, points=[point], tip=point)
