"""Networks for the standard gate, and the faults that a scenario plans on them."""

import json
from pathlib import Path

from faults.fields import Targets
from faults.node_pool import NodeInfo
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.gate_file import read_gate
from runner.networks.drivers import nodes_of
from runner.plan import planner

SCENARIOS = standard_gate().parents[1]
OLD = {"count": 4, "run": ["old", "$data"]}
NODES = OLD | {"version": "old", "versions": {"new": {"run": ["new", "$data"]}}}
OPERATIONS = {
    "exit": {"http": "/exit", "ports": {"api": 80}, "stake": 0, "undo": "enter"},
    "enter": {"http": "/enter", "ports": {"api": 80}, "stake": 1},
}
COMPLETE = {
    "driver": "local",
    "observe": "cometbft",
    "workload": {"send": "cometbft", "rate": "5/s"},
    "recovery": "20s",
    "units": {"epoch": "20s"},
    "operations": OPERATIONS,
    "nodes": [
        NODES | {"group": "voters", "names": "v"},
        NODES | {"group": "more", "names": "m", "count": 3, "stake": [1, 3, 1]},
        OLD | {"group": "full", "names": "r", "count": 2, "stake": 0},
    ],
}


def survey(network, folder):
    return {
        group.name: [NodeInfo(f"{group.name}-{number}", group.name, number) for number in (1, 2, 3, 4)]
        for group in network.groups
    }


def network_file(folder, network):
    if not isinstance(network, dict):
        return network
    Path(folder, "network.yaml").write_text(json.dumps(network, indent=1))
    return Path(folder, "network.yaml")


def standard_on(folder, network, **params):
    return read_gate(standard_gate(), network=network_file(folder, network), survey=survey, params=params)


def occurrences(scenario, seed):
    """Plan every step, as a run does when the one before it has ended. The first node leads."""
    nodes = nodes_of(scenario.network)
    facts = {one.name: {"proposes": one is nodes[0], "leader": one is nodes[0], "power": 1} for one in nodes}
    plan = planner.make(scenario, nodes, seed)
    for number, step in enumerate(scenario.timeline, 1):
        if step.name in plan.open_steps:
            plan = planner.activate(plan, step.name, 1000.0 * number, facts=facts)
        while roll := next((one for one in plan.occurrences if one.pending), None):
            plan = planner.activate_batch(plan, roll.name, roll.spans[-1].start_s + 10)
    return sorted(plan.occurrences, key=lambda one: one.start_s)


def faults(scenario, seeds=(1, 2)):
    """Describe each step: its fault, its duration, and its targets or sides for each seed."""
    plans = [{one.step: one.chosen for one in occurrences(scenario, seed)} for seed in seeds]
    lines = {}
    for step in scenario.timeline:
        own = step.fault.model_fields_set - Targets.model_fields.keys()
        shown = sorted(own & {"to", "upon", "signal", "wipe", "replace", "stall", "operation", "optional"})
        words = [step.kind, *(f"{key}={getattr(step.fault, key)}" for key in shown)]
        words += [f"for {step.lasting}"] * bool(step.lasting) + ["rolling"] * bool(step.roll)
        chosen = (plan[step.name] for plan in plans)
        targets = ("|".join(map(",".join, one.sides.values() or [one.targets])) for one in chosen)
        lines[step.name] = f"{' '.join(words)}: {' or '.join(dict.fromkeys(targets))}"
    return lines
