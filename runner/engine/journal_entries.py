"""Builds the journal's ``run`` and ``step`` events and the reply to the ``begun`` control request."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

import runner
from faults.fault import NodeInfo
from runner.engine.clock import RunClock
from runner.evidence.observed.visibility import STARTUP_GRACE_S
from runner.networks.description import Network
from runner.plan.membership import waiting_nodes
from runner.plan.model import Plan, PlannedOccurrence
from runner.records.events.run import Node, RunEvent, StepEvent
from runner.records.migration.journals import REVISION
from runner.state.desired_state import AppliedState
from runner.state.occurrences import Occurrence as Hit


def header(plan: Plan, nodes: Iterable[NodeInfo], run: str) -> RunEvent:
    """Return the fields of ``run``, the first event; ``run`` is the run directory's name.

    ``audits``, ``records_effects``, ``narrow_excuses`` and ``passive_checks`` mark features of this journal,
    and ``undisturbed`` a control trial.
    """
    scenario = plan.scenario
    graces = startup_graces(scenario.network)
    waiting = waiting_nodes(scenario)
    fields: RunEvent = {
        "schema": 0,
        "revision": REVISION,
        "seatrial": runner.__version__,
        "run": run,
        "scenario": {"name": scenario.name, "sha256": scenario.sha256},
        "seed": plan.seed,
        "audits": True,
        "records_effects": True,
        "narrow_excuses": True,
        "passive_checks": True,
        "nodes": [_node(node, grace_s=graces.get(node.name), waits=node.name in waiting) for node in nodes],
        "quorum": scenario.network.quorum,
        "units": dict(scenario.network.units),
        "versions": {"seatrial": runner.__version__},
    }
    byzantine = {node for group in scenario.network.groups if group.byzantine for node in group.members}
    for node in (node for node in fields["nodes"] if node["name"] in byzantine):
        node["byzantine"] = True
    if scenario.plugins:
        fields["plugins"] = [plugin._asdict() for plugin in scenario.plugins]
    return {**fields, "undisturbed": True} if scenario.undisturbed else fields


def startup_graces(network: Network) -> dict[str, float]:
    """Return how many seconds each node with a readiness check may take to respond after a restart.

    This grace is at least ``STARTUP_GRACE_S``. The check's timeout, ``within``, extends it only if the
    scenario sets that explicitly.
    """
    graces: dict[str, float] = {}
    for group in network.groups:
        if group.ready is None:
            continue
        is_within_explicit = "within" in group.ready.model_fields_set
        for name in group.members:
            graces[name] = max(STARTUP_GRACE_S, group.ready.within.seconds() if is_within_explicit else 0.0)
    return graces


def step(occurrence: PlannedOccurrence, zero: float) -> StepEvent:
    """Return the fields of ``step``; ``zero`` is the timeline's origin on the run clock."""

    def to_run_clock(at_s: float | None) -> float | None:
        return None if at_s is None else at_s + zero

    awaits_halts = occurrence.pending and occurrence.fault.awaits_halts()
    return {
        "step": occurrence.step,
        "trial": occurrence.name,
        "kind": occurrence.kind,
        "targets": list(occurrence.chosen.targets),
        "sides": {name: list(members) for name, members in occurrence.chosen.sides.items()},
        "draws": {name: dict(draw) for name, draw in occurrence.chosen.draws.items()},
        "claims": sorted(occurrence.fault.claims()),
        "start": occurrence.start_s + zero,
        "end": None if awaits_halts else to_run_clock(occurrence.end_s),
        "spans": [
            [to_run_clock(span.start_s), to_run_clock(span.end_s), _units(span.units)]
            for span in occurrence.spans
        ],
        "permanent": occurrence.permanent,
    }


def fault_started_reply(occurrence: Hit, change: AppliedState, clock: RunClock) -> dict[str, Any]:
    """Describe a fault's targets and times: ``*_s`` in timeline seconds, ``began`` in wall time.

    ``in_force_s`` and ``began`` both give the time at which the agents finished applying the change.
    """
    times = {"starts_s": occurrence.start, "in_force_s": change.done, "ends_s": occurrence.end}
    return {
        "trial": occurrence.name,
        "kind": occurrence.kind,
        "targets": list(occurrence.targets),
        "sides": {name: list(members) for name, members in occurrence.sides.items()},
        "began": clock.wall(change.done),
        **{
            name: None if run_time is None else round(clock.timeline(run_time), 3)
            for name, run_time in times.items()
        },
        "problems": list(change.problems),
    }


def lease_expired_message(lease_s: float) -> str:
    """Return the message for an expired lease, with the load average and a remedy."""
    load, _, _ = os.getloadavg()  # over the last minute
    cpu_count = len(os.sched_getaffinity(0))
    return (
        f"the runner did not renew its lease for {lease_s:g} s, so the agents healed all faults (load"
        f" average {load:.0f} on {cpu_count} CPUs; 'run --lease {4 * lease_s:.0f}s' tolerates longer"
        " stalls)"
    )


def _node(node: NodeInfo, *, grace_s: float | None, waits: bool) -> Node:
    """Return a node's journal entry.

    ``grace_s`` is the time that the node may take to respond after a restart, or None if it has no readiness
    check. ``waits`` means that it stays down until a ``start`` step starts it.
    """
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
    if node.participant:
        fields["participant"] = node.participant
    if node.consensus:
        fields["consensus"] = True
    if waits:
        fields["waits"] = True
    return fields if grace_s is None else {**fields, "ready": True, "grace_s": grace_s}


def _units(units: Any) -> Any:
    """Convert a span's units (nodes or node pairs) to a sorted JSON list; None stays None."""
    return (
        None if units is None else sorted(list(unit) if isinstance(unit, tuple) else unit for unit in units)
    )
