"""Builds the journal's ``run`` and ``step`` events and the reply to the ``begun`` control request."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

import runner
from faults.fault import NodeInfo
from runner.engine.clock import RunClock
from runner.judge.state.desired_state import AppliedState
from runner.judge.state.occurrences import Occurrence as Hit
from runner.plan.membership import waiting_nodes
from runner.plan.model import Plan, PlannedTrial
from runner.records.events.run import Node, RunEvent, StepEvent


def header(plan: Plan, nodes: Iterable[NodeInfo], run: str) -> RunEvent:
    """Return the fields of ``run``, the first event; ``run`` is the run directory's name."""
    scenario = plan.scenario
    checked = {name for g in scenario.network.groups if g.ready is not None for name in g.members}
    waiting = waiting_nodes(scenario)
    fields: RunEvent = {
        "schema": 0,
        "seatrial": runner.__version__,
        "run": run,
        "scenario": {"name": scenario.name, "sha256": scenario.sha256},
        "seed": plan.seed,
        "audits": True,
        "records_effects": True,
        "nodes": [_node(n, ready=n.name in checked, waits=n.name in waiting) for n in nodes],
        "quorum": scenario.network.quorum,
        "units": dict(scenario.network.units),
        "versions": {"seatrial": runner.__version__},
    }
    if scenario.plugins:
        fields["plugins"] = [plugin._asdict() for plugin in scenario.plugins]
    return {**fields, "undisturbed": True} if scenario.undisturbed else fields


def step(trial: PlannedTrial, zero: float) -> StepEvent:
    """Return the fields of ``step``; ``zero`` is the timeline's origin on the run clock."""

    def moved(at_s: float | None) -> float | None:
        return None if at_s is None else at_s + zero

    return {
        "step": trial.step,
        "trial": trial.name,
        "kind": trial.kind,
        "targets": list(trial.chosen.targets),
        "sides": {k: list(v) for k, v in trial.chosen.sides.items()},
        "draws": {k: dict(v) for k, v in trial.chosen.draws.items()},
        "claims": sorted(trial.fault.claims()),
        "start": trial.start_s + zero,
        "end": moved(trial.end_s),
        "spans": [[moved(s.start_s), moved(s.end_s), _units(s.units)] for s in trial.spans],
        "permanent": trial.permanent,
    }


def fault_started_reply(trial: Hit, change: AppliedState, clock: RunClock) -> dict[str, Any]:
    """Describe a fault's targets and times: ``*_s`` in timeline seconds, ``began`` in wall time."""
    moments = {"starts_s": trial.start, "in_force_s": change.done, "ends_s": trial.end}
    return {
        "trial": trial.name,
        "kind": trial.kind,
        "targets": list(trial.targets),
        "sides": {k: list(v) for k, v in trial.sides.items()},
        "began": clock.wall(change.done),
        **{k: None if t is None else round(clock.timeline(t), 3) for k, t in moments.items()},
        "problems": list(change.problems),
    }


def lease_expired_message(lease_s: float) -> str:
    """Return the message for an expired lease, with the load average and a remedy."""
    load, processors = os.getloadavg()[0], len(os.sched_getaffinity(0))
    return (
        f"the runner did not renew its lease for {lease_s:g} s, so the agents healed all faults (load"
        f" average {load:.0f} on {processors} CPUs; use '--lease {4 * lease_s:.0f}s' to tolerate longer"
        " stalls)"
    )


def _node(node: NodeInfo, *, ready: bool, waits: bool) -> Node:
    """Return a node's journal entry, with whether it has a readiness check and waits for a step."""
    fields: Node = {
        "name": node.name,
        "group": node.group,
        "index": node.index,
        "zone": node.zone,
        "host": node.host,
        "stake": node.stake,
        "labels": dict(node.labels),
        "address": node.address,
    }
    if node.helper:
        fields["helper"] = True
    if waits:
        fields["waits"] = True
    return {**fields, "ready": True} if ready else fields


def _units(units: Any) -> Any:
    return None if units is None else sorted(list(u) if isinstance(u, tuple) else u for u in units)
