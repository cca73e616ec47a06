"""Journal replay: builds the snapshots and the memory that predicates evaluate.

Events are fed one at a time, in the same way for a stored journal and for a live run.
"""

from __future__ import annotations

import itertools
import statistics
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf

from runner.evidence.decision.targets import Roster
from runner.evidence.finality.blocks.confirmations import missing_blocks
from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.block_interval import INTERVALS, Interval, IntervalEstimator
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.layer_history import LayerHistory
from runner.evidence.observed.layers import Declaration, Layers
from runner.evidence.observed.log_index import LOG_EVENTS
from runner.evidence.observed.process_index import PROCESS_EVENTS
from runner.evidence.observed.snapshot import Snapshot
from runner.records.events.nodes import PlaceEvent, ProblemEvent
from runner.records.events.observations import AuditEvent, MissedEvent, SampleEvent
from runner.records.events.run import AnewEvent, ModelEvent, RunEvent, SteadyEvent, StepEvent
from runner.records.events.union import typed
from runner.records.participants import with_stakes
from runner.scenario.checks.windows import HOLD_S
from runner.state.byzantine_samples import ByzantineSamples
from runner.state.desired_state import model_of
from runner.state.graph_baselines import GraphBaselines
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.host_outages import UnlocatedNodes
from runner.state.index import JournalIndex, node_of
from runner.state.layer_graphs import LayerGraphs
from runner.state.node_timeline import NODE_EVENTS
from runner.state.nodes import NodeTracker
from runner.state.occurrences import Event
from runner.state.step_targets import StepTargets, targets_of
from runner.state.timeline import Timeline
from runner.state.workload_writes import record_baseline_period

GAP = 2.5
"""The number of sampling intervals beyond which a gap between samples counts as unobserved."""
MIN_GAP_S = 1.5
BASELINE_SAMPLES = 60
CHAIN_FACTS = ("height", "head", "finalized")
AHEAD = frozenset(
    ["model", "probe", "link", "place", "workload", "load", "found", "read", "sought", "load_control"]
)
"""The events for which a snapshot may need to look ahead in the journal."""
AHEAD |= LOG_EVENTS | PROCESS_EVENTS | {"membership", "step", "probe_kill", "storage", "executed"}
_TIMELINE_EVENTS = frozenset(["run", "steady", "step", "anew", "model", "activity", "audit"])


class History(Timeline):
    """The state of a run up to the latest event.

    ``ahead`` is the index of the whole journal, if stored; a live run builds its index incrementally.
    ``about`` names the facts whose history is kept (None: all). ``groups`` has what the queries of each
    group declare.
    """

    def __init__(
        self,
        ahead: JournalIndex | None = None,
        about: frozenset[str] | None = None,
        *,
        groups: Mapping[str, Declaration] | None = None,
    ) -> None:
        super().__init__()
        self._groups = groups
        self._whole_run = ahead
        self._has_full_index = ahead is not None
        self._index = ahead if ahead is not None else JournalIndex()
        self.model_timeline = self._index.model_timeline
        self.roster = Roster(())
        self._step_targets: StepTargets | None = None
        self._reported = LayerGraphs(self.roster, Layers())
        self.memory = FactHistory(about)
        self.memory.replies, self.memory.loads = self._index.replies, self._index.loads
        self.memory.logs, self.memory.processes = self._index.logs, self._index.processes
        self.units: Mapping[str, float] = {}
        self.snapshot: Snapshot | None = None
        self.first_sample: float | None = None
        self._unlocated_nodes = UnlocatedNodes()
        self.memory.states = self._index.states
        self.memory.byzantine_since = self._index.byzantine.since
        self._byzantine = ByzantineSamples(self.model_timeline)
        self._nodes = NodeTracker(self.model_timeline, self.memory, self._index.start)
        self._learned_in_steady_state: set[str] = set()
        """The facts whose interval the steady state showed."""
        self._hidden: set[str] = set()
        """The nodes that could not be observed at the last sample."""
        self._last_sampled: Snapshot | None = None
        self._recent: deque[Snapshot] = deque(maxlen=BASELINE_SAMPLES)
        self.memory.recent_samples = self._recent
        self._sample_times: deque[float] = deque(maxlen=24)
        self._baselines: list[tuple[GraphBaselines, tuple[str, ...]]] = []
        self._reach: graph_algorithms.Reach | None = None

    @property
    def index(self) -> JournalIndex:
        """The index of the journal. In a live run, it has only the kinds of event in ``AHEAD``."""
        return self._index

    # -- events

    def feed(self, record: Event) -> tuple[Snapshot, ...]:
        """Process one event and return its snapshots. A sampling gap adds an unobserved snapshot."""
        kind = record["event"]
        if kind == "sample":
            return self._sample(typed(record))
        # A live run has no index of the whole journal, so it builds one as the events arrive.
        if kind in AHEAD and not self._has_full_index:
            self._index.feed(record)
        if kind == "missed":
            return self._missed(typed(record))
        if kind in _TIMELINE_EVENTS:
            getattr(self, f"_{kind}")(record)
        elif kind in NODE_EVENTS:
            getattr(self._nodes, kind)(record)
        elif kind in ("problem", "place"):
            self._record_location(typed(record))
        return ()

    def _run(self, event: RunEvent) -> None:
        self._set_nodes(self._index.header if self._index.derived.stakes else event)
        self._set_up_layers()
        self.units = event.get("units") or {}
        self.memory.has_final_audit = bool(event.get("audits"))

    def _set_nodes(self, header: RunEvent) -> None:
        self.roster = Roster(tuple(map(node_of, header.get("nodes", ()))))
        self._nodes.record_header(header)
        self.quorums = HealthyQuorums(header, self, self.model_timeline, self.memory.states, self._whole_run)
        self.memory.quorum_at, self.memory.quorum_by_fault = self.quorums.at, self.quorums.by_fault
        known = self._whole_run or self
        self.memory.steps = lambda: [
            (one.step, one.start, one.end or inf) for one in known.occurrences.values()
        ]
        membership = self.model_timeline.membership
        self.memory.changed_stakes = lambda t: membership.at(t).lowest

    def _set_up_layers(self) -> None:
        """Create the state that is kept per layer: the history of its facts, and its peer graphs."""
        layers = self.memory.layers = Layers(self.roster.nodes, self._groups)
        self.memory.by_layer = {
            name: LayerHistory(self.memory, name, members) for name, members in layers.members.items()
        }
        self._reported = LayerGraphs(self.roster, layers)
        # Baselines describe the healthy peer graphs. Keep (baselines, nodes) for the network and each layer.
        self._baselines = [(GraphBaselines(self.memory), self.roster.members)]
        for name, layer_memory in self.memory.by_layer.items():
            layer_nodes = tuple(node for node in self.roster.members if node in layers.members[name])
            self._baselines.append((GraphBaselines(layer_memory), layer_nodes))

    def _steady(self, event: SteadyEvent) -> None:
        """Record that the steady state is reached, and save what the healthy network looks like.

        That is its peer graphs (the baselines) and its block intervals. An interval that is not reliable yet
        is not saved.
        """
        super()._steady(event)
        if self.derived.stakes and not self._has_full_index:
            self._set_nodes(with_stakes(self._index.header, self.derived.stakes))
        steady_at = float(event["zero"])
        self._add_steady_state(steady_at)
        for estimator in self._estimators().values():
            estimator.freeze(steady_at)
        self._learned_in_steady_state = {
            key for key, estimator in self._estimators().items() if estimator.learned
        }

    def _add_steady_state(self, t: float) -> None:
        self.memory.steady_samples, self.memory.samples_before_fault = self._samples_before(t), None
        self.memory.has_steps = bool(self._index.occurrences)
        self.memory.fact_baselines.clear()
        for baselines, nodes in self._baselines:
            baselines.add_steady_state(t, self.hold_s(), nodes)

    def _samples_before(self, t: float) -> list[Snapshot]:
        """Return the latest samples before ``t``, but none from before the steady state's hold."""
        oldest = (self.begun or 0.0) - self.hold_s()
        earlier = [sample for sample in self._recent if sample.t < t]
        return [sample for sample in earlier if sample.t >= oldest] or earlier[-1:]

    def _keep_for_baselines(self, sample: Snapshot) -> None:
        memory = self.memory
        if self.begun is not None and memory.samples_before_fault is None:
            first = next((start for start, _ in memory.faults if start >= self.begun - MIN_GAP_S), inf)
            if first <= sample.t:
                memory.samples_before_fault = self._samples_before(first)
                memory.fact_baselines.clear()
        self._recent.append(sample)

    def _step(self, event: StepEvent) -> None:
        super()._step(event)
        self.memory.has_steps = True
        self._update_fault_periods()
        occurrence = self.occurrences[event["trial"]]  # the journal calls an occurrence a trial
        targets_by_name = {**self.roster.hits, **targets_of(occurrence)}
        self.roster = Roster(self.roster.nodes, targets_by_name)

    def _update_fault_periods(self) -> None:
        """Copy the (start, end) times of the known faults to the memory that predicates read."""
        self.memory.faults = sorted(
            (occurrence.start, inf if occurrence.end is None else occurrence.end)
            for occurrence in self.occurrences.values()
        )
        self.memory.faults_with_starts = {
            (one.start, one.end or inf) for one in self.occurrences.values() if one.starts_processes
        }
        self.memory.disturbances = [
            (one.nodes_in(part), part.start, inf if part.end is None else part.end)
            for one in self.occurrences.values()
            for part in one.disturbances
        ]
        self.memory.disk_faults = [
            (one.start, one.end or inf) for one in self.occurrences.values() if one.may_lose_data
        ]
        is_live_run = not self._has_full_index
        if is_live_run:
            # Workloads are compared with the period from the start of the experiment to its first fault.
            experiment_start = self.begun
            record_baseline_period(self.memory.loads, self.occurrences.values(), experiment_start)

    def _anew(self, event: AnewEvent) -> None:
        super()._anew(event)
        self._add_steady_state(float(event["t"]))
        self._update_fault_periods()
        targets_by_name = {
            name: nodes
            for occurrence in self.occurrences.values()
            for name, nodes in targets_of(occurrence).items()
        }
        self.roster = Roster(self.roster.nodes, targets_by_name)

    def roster_at(self, t: float, begun: float, occurrence: str = "") -> Roster:
        """Return the nodes, with the targets that step names select at ``t`` in an expectation's window.

        ``occurrence`` names the window's fault, and ``begun`` is that fault's start time.
        """
        if self._step_targets is None or self._step_targets.roster is not self.roster:
            self._step_targets = StepTargets(self.roster, self.occurrences)
        return self._step_targets.roster_at(t, begun, occurrence)

    def _model(self, event: ModelEvent) -> None:
        """Process a ``model`` event, which lists the faults that should be active from now on.

        Faults can slow down the chain. So at the first fault, the block intervals that were measured so far
        are saved as the normal ones.
        """
        change = model_of(event)
        has_reached_steady_state = self.zero is not None
        is_earliest_fault = change.at < self.memory.first_fault
        has_faults = bool(change.state or change.events)
        if has_reached_steady_state and has_faults and is_earliest_fault:
            self.memory.first_fault = change.at
            for estimator in self._estimators().values():
                estimator.freeze(change.at)
                estimator.disturbed = True
        self._nodes.changed(change)

    def _audit(self, event: AuditEvent) -> None:
        """Compare the blocks that were read again at the end with all earlier reports."""
        fact, byzantine = event["fact"], self._index.byzantine.at(event["t"])
        nodes = {node: audit for node, audit in event["nodes"].items() if node not in byzantine}
        self.memory.audited.add(fact)
        self.memory.record(
            float(event["t"]), [(node, {}, {fact: audit["points"]}) for node, audit in nodes.items()]
        )
        for node, audit in nodes.items():
            if fact != "head":  # a head block that is read again has been recorded as kept or replaced
                self.memory.confirm(float(event["t"]), node, {fact: audit["points"]})
            if missing := missing_blocks(self.memory, fact, node, audit):
                self.memory.missing_blocks[fact, node] = missing
            if not audit["points"] and audit.get("why"):
                self.memory.audit_failures[fact, node] = str(audit["why"])

    def _record_location(self, event: ProblemEvent | PlaceEvent) -> None:
        self._unlocated_nodes.record(event)
        if event["event"] == "place":
            self._reported.add_addresses(event["node"], event.get("addresses") or ())
        self.memory.unfollowed = self._unlocated_nodes.reasons()

    # -- samples

    def _missed(self, event: MissedEvent) -> tuple[Snapshot, ...]:
        if event.get("what", "sample") != "sample":
            return ()
        return (self._unobserved_snapshot(float(event["t"])),)

    def _unobserved_snapshot(self, t: float) -> Snapshot:
        """Build the snapshot of a time at which no node was observed, and record the interruption."""
        _, last_sample_at = self.memory.last_two_sample_times
        self.memory.visibility.interrupt(last_sample_at)
        previous_views = self._last_sampled.nodes if self._last_sampled else {}
        nodes = self._nodes.unobserved_views(t, self.roster.names, previous_views)
        self.snapshot = self._byzantine.masked(Snapshot(t, nodes, model=self.model_timeline.state(t)))
        return self.snapshot

    def _sample(self, event: SampleEvent) -> tuple[Snapshot, ...]:
        """Apply a sample and return its snapshot, preceded by an unobserved one if it ends a sampling gap."""
        t = float(event["t"])
        snapshots = []
        if len(self._sample_times) > 1:
            gap_s = t - self._sample_times[-1]
            if gap_s > max(GAP * self.memory.sample_s, MIN_GAP_S):
                middle_of_gap = t - gap_s / 2
                snapshots.append(self._unobserved_snapshot(middle_of_gap))
        self._record_sample_time(t)
        event = self._byzantine.honest_part(event, self._last_sampled)
        self._last_sampled = self._sampled_snapshot(event, t)
        self.snapshot = self._byzantine.masked(self._hide_unreachable(self._last_sampled))
        if reported := self._reported.update(self.snapshot.nodes, self.memory.known, t):
            self.snapshot = replace(self.snapshot, reported=reported)
        for baselines, members in self._baselines:
            baselines.add_sample(self.snapshot, members)
        self.memory.record_measurements(t, event)
        self._keep_for_baselines(self.snapshot)
        snapshots.append(self.snapshot)
        return tuple(snapshots)

    def _record_sample_time(self, t: float) -> None:
        self._sample_times.append(t)
        self.memory.sample_s = self._sampling_interval_s()
        self.memory.visibility.resume(t)
        _, previous_sample_at = self.memory.last_two_sample_times
        self.memory.last_two_sample_times = previous_sample_at, t
        if self.first_sample is None:
            self.first_sample = t

    def _sampled_snapshot(self, event: SampleEvent, t: float) -> Snapshot:
        """Build the snapshot at ``t`` by applying a sample, which has only changes, to the previous one."""
        previous = self._last_sampled
        nodes = self._nodes.apply_sample(event, self.roster.names, previous.nodes if previous else {})
        last_reachability_scan_at = float(event.get("swept", t))
        unattributed = previous.unattributed if previous and not event.get("key") else ()
        return Snapshot(
            t,
            nodes,
            overlay=self._edges(event, "overlay", previous.overlay if previous else None),
            sockets=self._edges(event, "sockets", previous.sockets if previous else None),
            reach=self._current_reach(event, t),
            model=self.model_timeline.state(t),
            escaped=self._escaped(last_reachability_scan_at, t),
            udp=event.get("udp", previous.udp if previous else None),
            took_s=float(event.get("took_s", 0.0)),
            unattributed=tuple((a, b) for a, b in event.get("unattributed", unattributed)),
        )

    def _hide_unreachable(self, snapshot: Snapshot) -> Snapshot:
        """Mark the nodes that the runner cannot observe, so that they are not mistaken for failed nodes.

        An example is a node whose host is unreachable. The peer graphs are incomplete without such a node, so
        the returned snapshot then has none.
        """
        if host_loss := self._index.outages.excuses(snapshot.t):
            snapshot = replace(snapshot, lost=host_loss.text(self.zero or 0.0))
        hidden = self._unobservable_nodes(snapshot)
        self._record_hidden(snapshot, hidden)
        if not hidden:
            return snapshot
        nodes = dict(snapshot.nodes)
        for name, reason in hidden.items():
            nodes[name] = nodes[name]._replace(answers=None, why=reason)
        return replace(snapshot, nodes=nodes, overlay=None, sockets=None, reach=None)

    def _unobservable_nodes(self, snapshot: Snapshot) -> dict[str, str]:
        """Return the nodes that the runner cannot observe at the snapshot's time, each with the reason.

        Either the node's host is unreachable, or the node has moved and has not been found on its new host.
        """
        steady_at = self.zero or 0.0
        reasons: dict[str, str] = {}
        if any(self._index.outages):  # skip the scan of the nodes if no host has had an outage
            for node in self.roster.nodes:
                if outage := self._index.outages.hides(node.host, snapshot.t):
                    reasons[node.name] = outage.text(steady_at)
        for name, reason in self._unlocated_nodes.reasons().items():
            view = snapshot.nodes.get(name)
            # A moved node counts only if it should be running, but does not respond.
            if view and reason and (view.status, view.answers) == ("running", False):
                reasons.setdefault(name, reason)
        return reasons

    def _record_hidden(self, snapshot: Snapshot, hidden: Mapping[str, str]) -> None:
        """Track the periods in which single nodes could not be observed.

        ``hidden`` has the nodes that cannot be observed in this snapshot. Their periods begin at the previous
        sample. A node's period ends here if the node is no longer hidden and responds.
        """
        previous_sample_at, _ = self.memory.last_two_sample_times
        for name in hidden:
            self.memory.visibility.interrupt(previous_sample_at, node=name)
        no_longer_hidden = self._hidden - hidden.keys()
        for name in no_longer_hidden:
            if snapshot.nodes[name].answers:
                self.memory.visibility.resume(snapshot.t, node=name)
        self._hidden = set(hidden)

    def _escaped(self, start: float, end: float) -> frozenset[str]:
        """Return the nodes to which active faults temporarily did not apply in the time range.

        A ``place`` event reports that a node was found again, after evading the faults for ``leaked_s``
        seconds.
        """
        return frozenset(
            str(event["node"])
            for event in self._index.location_events
            if (leaked_s := float(event.get("leaked_s") or 0.0))
            and event["t"] >= start
            and event["t"] - leaked_s <= end
        )

    def _current_reach(self, event: SampleEvent, t: float) -> graph_algorithms.Reach | None:
        """Return which nodes can reach each other at ``t``, according to the latest reachability scan.

        Not every sample has a new scan, so the latest one is kept. Return None if it is outdated, because a
        fault has added or removed a cut since then.
        """
        if event.get("reach"):
            self._reach = graph_algorithms.as_reach(event["reach"])
        scanned_at = float(event.get("swept", t))
        cuts_since_scan = [state.get("cuts") for state in self.model_timeline.states(scanned_at, t)]
        cuts_have_changed = any(cuts != cuts_since_scan[0] for cuts in cuts_since_scan)
        return None if cuts_have_changed else self._reach

    @staticmethod
    def _edges(
        event: SampleEvent, kind: str, before: graph_algorithms.Edges | None
    ) -> graph_algorithms.Edges | None:
        """Return one graph of a sample: the new edges, ``before`` if unchanged, or None if unobserved."""
        graph = event.get("graph", {})
        if graph is None:  # The graph could not be observed.
            return None
        if graph.get(kind) is None:
            return before
        return graph_algorithms.Edges((a, b) for a, b in graph[kind])

    # -- learned values

    def _sampling_interval_s(self) -> float:
        """Return the median time between the recent samples; 0.5 s until there are two."""
        times = list(self._sample_times)
        gaps = [b - a for a, b in itertools.pairwise(times)]
        return statistics.median(gaps) if gaps else 0.5

    def _estimators(self, facts: Iterable[str] | None = None) -> dict[str, IntervalEstimator]:
        """Return the block interval estimators of the network and of each layer, by layer prefix and fact."""
        selected = None if facts is None else set(facts)
        return {
            memory.prefix + fact: estimator
            for memory in self.memory.with_layers()
            for fact, estimator in memory.interval_estimators.items()
            if selected is None or fact in selected
        }

    def interval_s(self) -> float | None:
        """Return the usual time between two blocks, or None if too few blocks were observed so far.

        If the network has several layers, such as execution and consensus, return that of the slowest layer.
        """
        intervals_s = []
        layer_memories = self.memory.by_layer.values() or (self.memory,)
        for memory in layer_memories:
            candidates = map(memory.interval_estimators.get, CHAIN_FACTS)
            estimator = next(filter(None, candidates), None)
            if estimator and (interval := estimator.interval()):
                intervals_s.append(interval.unit_s)
        return max(intervals_s, default=None)

    def learned_late(self, facts: Iterable[str]) -> dict[str, Interval]:
        """Return the block intervals of these facts that became known only after the steady state.

        A fact's block interval is the usual time between its increases. The judge replays the journal a
        second time with the result in ``late_intervals``, so that early windows can use it too. During that
        replay, those values take precedence over the current estimates.
        """
        intervals: dict[str, Interval] = {}
        for key, estimator in self._estimators(facts).items():
            if key in self._learned_in_steady_state:
                continue
            interval = self.memory.late_intervals.get(key) or estimator.interval()
            if interval:
                intervals[key] = interval
        return intervals

    def irregular_in_hindsight(self, facts: Iterable[str]) -> dict[str, float]:
        """Return, for each fact that rises at irregular times, the longest pause that chance can explain.

        On a proof-of-work chain, for example, a long pause between two blocks need not be a halt. The steady
        state may be too short to show this, so the blocks of the whole run are used. The pauses are in
        seconds. Facts that rise regularly are left out.
        """
        pauses_s = {
            key: estimator.longest_gap_in_run_s(self.memory.sample_s)
            for key, estimator in self._estimators(facts).items()
        }
        return {key: pause_s for key, pause_s in pauses_s.items() if pause_s}

    def hold_s(self) -> float:
        """Return the default time for which a condition must stay met to count as recovered.

        Use the value learned in the steady state, otherwise the larger of 3 s and 3 block intervals.
        """
        learned = self.learnt.get("hold_s")
        if isinstance(learned, int | float):
            return float(learned)
        return max(HOLD_S, INTERVALS * (self.interval_s() or 0.0))
