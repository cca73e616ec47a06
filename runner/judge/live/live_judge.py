"""Evaluation during a live run: triggers, the steady state and pending expectations.

Feeding is cheap because samples are applied as deltas. Trigger expressions are evaluated on demand, at most
once per sample.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from math import inf
from typing import Any

from faults.node_pool import Adjacency, ChoiceError
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.share import names
from runner.judge.live import run_end
from runner.judge.live.live_recovery import NOTHING_SEEN
from runner.judge.live.live_watch import LiveWatch
from runner.judge.live.recoveries import Recoveries
from runner.judge.live.run_so_far import RunSoFar
from runner.judge.live.statuses import ExpectationStatus, statuses, watch_status
from runner.judge.live.steady_state import SteadyState, SteadyStatus
from runner.judge.signals.expressions import (
    patterns,
)
from runner.judge.standard.obstacles import incomparable_facts, waiver_advice
from runner.judge.standard.switched_off import switched_off
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.predicates.connections.graph import adjacency
from runner.predicates.connections.reported import missing_lists
from runner.predicates.facts.node_bounds import comparable
from runner.scenario.model import Expectation, Scenario, That
from runner.scenario.standard.watch import is_watch
from runner.state.occurrences import Event
from runner.verification.storage import last_crash_restart


class LiveJudge:
    """The evaluator of a live run. Feed it every journaled event."""

    def __init__(self, scenario: Scenario, *, derives: bool = False) -> None:
        """With ``derives``, the standard checks in ``scenario`` adapt to the network until it is steady."""
        self._run = RunSoFar(scenario)
        self.history = self._run.history
        self.recoveries = Recoveries(self._run)
        self.stays_healthy = LiveWatch(self._run)
        self._steady = SteadyState(self._run, derives=derives)
        self._cache: dict[tuple[int, float], tuple[That, Finding]] = {}
        """Results for the latest sample. Each entry keeps its expression so its ``id`` is not reused."""

    @property
    def scenario(self) -> Scenario:
        """The scenario, with the standard checks as adapted so far."""
        return self._run.scenario

    @scenario.setter
    def scenario(self, scenario: Scenario) -> None:
        self._run.scenario = scenario

    def feed(self, event: Event) -> None:
        """Process one journaled event."""
        self.stays_healthy.follow(event)
        for snapshot in self.history.feed(event):
            self._cache.clear()
            if self.history.zero is None:  # the timeline has not begun
                self._steady.feed(snapshot)
            else:
                self.recoveries.feed(snapshot)
                self.stays_healthy.feed(snapshot.t)

    def evaluate(self, that: That, *, since: float = 0.0) -> Finding:
        """Evaluate a trigger, a condition that the engine waits for, on the latest sample.

        ``since`` is when the wait began, in seconds from the timeline's start. The result is cached until the
        next sample.
        """
        snapshot = self.history.snapshot
        if snapshot is None:
            return NOTHING_SEEN
        key = (id(that), since)
        if key not in self._cache:
            timeline_start = self.history.zero or 0.0
            # A trigger has no fault of its own, so the start of the wait serves as the fault's start.
            waiting_since = timeline_start + since
            finding = self._run.evaluate(that, "trigger", since=waiting_since, fault_began_at=waiting_since)
            self._cache[key] = (that, finding)
        _, finding = self._cache[key]
        return finding

    def evaluate_recovery(self, that: That, began_s: float, ended_s: float) -> Finding:
        """Evaluate an ``after`` condition on the latest sample, for faults between these timeline times."""
        timeline_start = self.history.zero or 0.0
        return self._run.evaluate(that, "after", timeline_start + ended_s, timeline_start + began_s)

    def has_open_outage(self, steps: Collection[str], *, worked_by_s: float) -> bool:
        """Return whether the quorum that these active steps leave has an outage within its limit.

        Any pause counts as one if it began before the timeline time ``worked_by_s``.
        """
        finding = self._run.standard_invariant("available", steps)
        if finding.answer is Answer.HELD:
            is_pausing = (finding.confirmed or inf) < (self.history.zero or 0.0) + worked_by_s
            return (is_pausing or finding.failing_period is not None) and not finding.outages
        return finding.answer is Answer.UNKNOWN and bool(finding.outages)

    def idle_from_s(self, name: str) -> float:
        """Return the timeline time from which a fault only waits for its step's end; inf if unknown."""
        occurrence = self.history.occurrences.get(name)
        if occurrence is None or occurrence.end is None:
            return inf
        idle_from = occurrence.end if occurrence.flaps else occurrence.last_planned_start
        if occurrence.restarts_at_crash_point:
            idle_from = last_crash_restart(self.history.index, occurrence)
        return idle_from - (self.history.zero or 0.0)

    def starting(self) -> list[str]:
        """Return the nodes that have not responded since a fault or restart ended."""
        snapshot = self.history.snapshot
        return (
            [name for name, node in snapshot.nodes.items() if node.status == "starting"] if snapshot else []
        )

    def facts(self) -> Mapping[str, Mapping[str, Any]]:
        """Return each responding node's latest facts, in the form that ``where`` bounds compare.

        A Byzantine node has only its identity, by which the honest nodes may name it.
        """
        snapshot = self.history.snapshot
        if snapshot is None:
            return {}
        view = self._run.timeline_view(snapshot)
        return {name: comparable(view, name) for name in snapshot.identifiable}

    def honest_facts(self) -> Mapping[str, Mapping[str, Any]]:
        """Return ``facts`` without the Byzantine nodes."""
        byzantine = self.history.snapshot.byzantine if self.history.snapshot else {}
        return {name: facts for name, facts in self.facts().items() if name not in byzantine}

    def possibly_halted(self, is_alive: Mapping[str, bool], *, is_aborted: bool) -> list[str]:
        """Return the live nodes, the furthest behind first; none if the run has gone as expected."""
        snapshot = self.history.snapshot
        if snapshot is None:
            return []
        if not is_aborted and all(status.answer is Answer.HELD for status in self.pending(snapshot.t)):
            return []
        alive = (node for node in snapshot.nodes if is_alive.get(node, True))
        return sorted(alive, key=lambda node: self.history.memory.number("height", node, snapshot.t) or 0.0)

    def graph(self, name: str) -> Adjacency:
        """Return the latest graph of the running nodes. Raises ChoiceError if any part is unknown."""
        snapshot = self.history.snapshot
        problem = f"cannot select targets: the graph '{name}' is unknown"
        if snapshot is None:
            raise ChoiceError(f"{problem}: nothing was observed yet")
        view = self._run.timeline_view(snapshot)
        if name not in OBSERVED_GRAPHS and (missing := missing_lists(view, name)):
            raise ChoiceError(f"{problem}: there is no current peer list of {names(list(missing))}")
        edges = adjacency(view, name)
        if edges is None:
            raise ChoiceError(f"{problem}: it was not observed")
        return edges

    def patterns(self) -> dict[str, str]:
        """Map each declared log pattern to the regular expression to watch for."""
        return patterns(self.scenario)

    def pending(self, now: float) -> list[ExpectationStatus]:
        """Return the state of every expectation at ``now`` (run clock), for the live view."""
        return [
            status
            for expectation in self.scenario.expect
            for status in (
                [watch_status(self.stays_healthy, now)]
                if is_watch(expectation)
                else statuses(self._run, self._steady, self.recoveries, expectation, now)
            )
        ]

    def learnt(self) -> dict[str, float]:
        """Return the learned hold time and, if known, the block interval, in seconds."""
        return self._steady.learnt()

    @property
    def all_respond(self) -> bool:
        """Whether every node that should be running responds."""
        return self._steady.all_respond

    def steady(self, now: float) -> SteadyStatus:
        """Check whether all ``before`` expectations have held long enough at ``now`` (run clock)."""
        return self._steady.status(now)

    @property
    def awaits_connections(self) -> bool:
        """Whether it is too early to tell if the nodes keep connections."""
        return self._steady.awaits_connections

    def obstacles(self) -> list[str]:
        """Describe what the steady state showed to be in the way of the standard checks."""
        if self.history.snapshot is None:
            return []
        view = self._run.timeline_view(self.history.snapshot)
        dropped = switched_off(self.scenario, self.history.index)
        return [*waiver_advice(dropped), *incomparable_facts(self.scenario, view)]

    def longest_stop_s(self, now: float) -> float:
        """Return the longest time that a node has spent stopping."""
        return self._run.longest_stop_s(now)

    def stops_end(self, now: float, since: float = -inf, until: float = inf) -> float:
        """Return when the stops that were commanded in a period had ended; inf while one is in progress."""
        return self._run.stops_end(now, since, until)

    @property
    def awaits_progress(self) -> bool:
        """Whether the run must continue to see if the chain keeps growing."""
        return run_end.awaits_progress(self._run, self.recoveries)

    @property
    def awaits_start(self) -> bool:
        """Whether the run must continue to see if a restarted node comes back."""
        return run_end.awaits_start(self._run)

    def awaits_observation(self, expectations: Iterable[Expectation]) -> bool:
        """Return whether the run must continue, because a safety claim has not seen a node since a fault."""
        return run_end.awaits_observation(self._run, expectations)

    def awaits_excess(self, expectations: Iterable[Expectation], *, due_at: float) -> bool:
        """Return whether the run must continue, to see if a value beyond its limit is only a peak."""
        return run_end.awaits_excess(self._run, expectations, due_at)
