"""Upgrades with ``upon``: each target is upgraded once it has halted or exited by plan."""

from __future__ import annotations

from dataclasses import replace
from math import inf

from faults.upgrade import Upgrade
from runner.engine.clock import RunClock
from runner.engine.scheduler import LEAD_S
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.share import names
from runner.evidence.observed.planned_halts import DATING_S
from runner.judge.live.live_judge import LiveJudge
from runner.judge.signals.expressions import predicates, restrict_to
from runner.plan import planner
from runner.plan.model import Plan
from runner.predicates.logs.log import REPORT_LAG_S
from runner.records.events.nodes import HaltedEvent
from runner.records.events.writing import Write, emit
from runner.scenario.model import Step


class HaltWait:
    """One step's wait for its targets, from the timeline time ``opens_s`` on."""

    def __init__(
        self, plan: Plan, step: Step, opens_s: float, clock: RunClock, watch: LiveJudge, write: Write
    ) -> None:
        """Select the targets. Raises PlanError."""
        assert isinstance(step.fault, Upgrade)
        assert step.when is not None
        self.opens_s, self._step, self._upgrade, self._when = opens_s, step, step.fault, step.when
        self._clock, self._watch, self._write = clock, watch, write
        trial_plan = planner.activate(
            plan, step.name, clock.timeline(), facts=watch.facts(), graphs=watch.graph
        )
        self._chosen = trial_plan.index.by_name(step.name)[0].chosen
        self.awaited = dict.fromkeys(self._chosen.targets, "")
        """Target whose upgrade is not due → the reason."""
        self._patterns = {
            name: one for leaf in predicates(self._when) for name, one in leaf.watched_patterns().items()
        }
        self._counts_from = {node: self._earliest_halt(node) for node in self.awaited}
        self._met_since: dict[str, float] = {}
        self._halted: set[str] = set()

    def advance(self, plan: Plan) -> Plan:
        """Journal the new halts, and return the plan with the upgrades that are due. Raises PlanError."""
        due = [node for node in self.awaited if self._is_due(node)]
        if not due:
            return plan
        for node in due:
            del self.awaited[node]
        plan = replace(plan, choices={**plan.choices, self._step.name: self._chosen})
        return planner.activate_halted(plan, self._step.name, due, self._clock.timeline() + LEAD_S)

    @property
    def reason(self) -> str:
        """The targets that are still awaited, and what the first one lacks."""
        first = next(iter(self.awaited.values()))
        return f"{names(list(self.awaited))} did not {self._upgrade.upon} by plan ({first})"

    @property
    def has_undecided_exit(self) -> bool:
        """Whether a target has just exited, so that the log line which shows its plan may yet arrive."""
        return any(self._first_exit(node, self._clock.now() - REPORT_LAG_S) for node in self.awaited)

    def _earliest_halt(self, node: str) -> float:
        """Return from when a node's log lines count. Its process may have halted before the wait."""
        opens, processes = (self._clock.zero or 0.0) + self.opens_s, self._watch.history.memory.processes
        if not self._patterns or processes.halts.includes(node, self._clock.now()):
            return opens
        return min(opens, processes.started_at.get(node, 0.0))

    def _is_due(self, node: str) -> bool:
        """Return whether to upgrade a target now. Journal its halt once that is certain."""
        logged = self._logged_at(node)
        if node not in self._met_since:
            since_s = self._counts_from[node] - (self._clock.zero or 0.0)
            finding = self._watch.evaluate(restrict_to(self._when, (node,)), since=since_s)
            if finding.answer is not Answer.HELD:
                self.awaited[node] = finding.reason
                return False
            self._met_since[node] = logged or self._watch.history.memory.last_two_sample_times[0] or 0.0
            self.awaited[node] = f"{node} has met the condition, but still runs"
        exited = self._first_exit(node, self._met_since[node] - DATING_S)
        # A bound, unlike a log line, may be met well before the exit that it announces.
        halted = min(self._met_since[node] if logged or self._upgrade.upon == "halt" else inf, exited or inf)
        if halted < inf and node not in self._halted:
            self._halted.add(node)
            t = halted - 1e-3  # sorts before the exit
            emit(
                self._write,
                HaltedEvent,
                t=t,
                node=node,
                step=self._step.name,
                version=self._upgrade.to,
                expressions=list(self._patterns.values()),
            )
        return self._upgrade.upon == "halt" or exited is not None

    def _logged_at(self, node: str) -> float | None:
        """Return the earliest time by which the node may have logged the condition's lines, if any."""
        logs, opens = self._watch.history.memory.logs, self._counts_from[node]
        lines = (next(logs.lines(node, pattern, opens, inf), None) for pattern in self._patterns)
        return max((line.start for line in lines if line), default=None)

    def _first_exit(self, node: str, since: float) -> float | None:
        exits = self._watch.history.memory.processes.halts.exits.get(node, ())
        return min((t for t in exits if t >= since), default=None)
