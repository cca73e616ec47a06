"""Ends a fault that interrupts starts, once each of its targets has completed one."""

from __future__ import annotations

from math import inf

from faults.interrupt_start import CLAIM
from runner.engine.scheduler import LEAD_S
from runner.evidence.observed.snapshot import NodeView, Snapshot
from runner.judge.live.live_judge import LiveJudge
from runner.plan import planner
from runner.plan.model import Plan

MIN_AGE_S = 2.0
"""A node may respond at once, and go on with its migration in the background."""


class CompletedStarts:
    """Follows the samples of a run."""

    def __init__(self, watch: LiveJudge) -> None:
        self._watch = watch
        self._heights: dict[str, float] = {}
        """Node → the height that it last reported."""
        self._awaited: dict[str, dict[str, float]] = {}
        """Occurrence → each target that has yet to complete a start → its height before the fault."""

    def with_ended_faults(self, plan: Plan, now_s: float) -> Plan:
        """Return the plan without the rest of those faults. Raises PlanError."""
        snapshot = self._watch.history.snapshot
        if snapshot is None or not any(CLAIM in step.fault.claims() for step in plan.scenario.timeline):
            return plan
        for fault in (one for one in plan.occurrences if CLAIM in one.fault.claims()):
            if not fault.start_s <= now_s < (fault.end_s or inf) - LEAD_S or fault.name in plan.finished:
                continue
            former = {node: self._heights.get(node, -inf) for node in fault.chosen.targets}
            since = (self._watch.history.zero or 0.0) + fault.start_s
            self._awaited[fault.name] = {
                node: height
                for node, height in self._awaited.get(fault.name, former).items()
                if not self._has_started(snapshot, node, since, height)
            }
            if not self._awaited[fault.name]:
                plan = planner.finish(plan, fault.name, now_s + LEAD_S)
        self._heights |= {name: own for name, node in snapshot.nodes.items() if (own := _height(node)) > -inf}
        return plan

    def _has_started(self, snapshot: Snapshot, name: str, since: float, former_height: float) -> bool:
        node, started = snapshot.nodes[name], max(self._watch.history.memory.restarts.get(name, [-inf]))
        is_up = node.status == "running" and bool(node.answers) and node.unready is None
        return is_up and since <= started <= snapshot.t - MIN_AGE_S and _height(node) >= former_height


def _height(node: NodeView) -> float:
    height = node.facts.get("height")
    return height if isinstance(height, int | float) else -inf
