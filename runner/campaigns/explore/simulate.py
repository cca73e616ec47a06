"""Runs schedules on the devnet simulation in virtual time, dozens of times faster than live.

A simulated failure is only a candidate; it counts once the live network reproduces it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from faults.conditions.clocks import ClockCondition
from runner.devnet.simulation import Simulation
from runner.plan.changes import changes
from runner.plan.model import Plan, PlannedChange
from runner.scenario.model import Group, Network

BEGIN_S = (5.0, 6.0)
"""Start times by which a live network has converged. A failure must occur with both to count."""
RECOVERY_TIMEOUT_S = 25.0
HEALTHY_S = 4.0
"""How long the network must stay healthy, within ``RECOVERY_TIMEOUT_S``."""
SAMPLE_INTERVAL_S = 0.5
"""The sampling interval, as in live runs."""
KINDS = frozenset(["cuts", "status", "clocks", "versions"])
"""The conditions that the simulation supports."""


def can_simulate(network: Network) -> bool:
    """Return whether the network is a single local devnet group, which the simulation models."""
    return network.driver == "local" and len(network.groups) == 1 and network.groups[0].use == "devnet"


def fails_in_simulation(plan: Plan) -> bool | None:
    """Return whether a plan breaks the simulated network, or None if it cannot be simulated."""
    planned = changes(plan)
    has_unsupported_condition = any(set(change.model.describe()) - KINDS for change in planned)
    if not planned or has_unsupported_condition:
        return None
    # The timeline is simulated once from each start time in ``BEGIN_S``, each with its own seed. A failure
    # counts only if it occurs every time.
    return all(_breaks(plan, planned, begins_s, plan.seed + i) for i, begins_s in enumerate(BEGIN_S))


def _breaks(plan: Plan, planned: Sequence[PlannedChange], begins_s: float, seed: int) -> bool:
    """Simulate the planned changes from ``begins_s``; return whether safety or recovery failed."""
    group = plan.scenario.network.groups[0]
    layer = group.options.get("layer")
    simulation = Simulation(
        len(plan.nodes),
        layer_s=layer.seconds() if layer is not None else 1.0,
        seed=seed,
        bugs=group.bugs,
        stakes=[node.stake for node in plan.nodes],
    )
    simulated_names = dict(zip((node.name for node in plan.nodes), simulation.names, strict=True))
    simulation.start()
    observer = _Observer(simulation)
    previous_state: Mapping[str, Mapping[str, Any]] = {}
    for change in planned:
        observer.sample_until(begins_s + change.at_s)
        state = change.model.describe()
        _cut(simulation, state.get("cuts"), simulated_names)
        wiped_nodes = _apply_node_status(
            simulation, previous_state.get("status", {}), state.get("status", {}), simulated_names
        )
        observer.forget(wiped_nodes)  # a wiped node may lose its finalized blocks
        _upgrade(simulation, group, previous_state.get("versions", {}), state, simulated_names)
        for node, name in simulated_names.items():
            clock = ClockCondition.read(state.get("clocks", {}).get(node, {}))
            simulation.clock(name, partial(_clock_offset, clock, begins_s))
        previous_state = state
    return _fails_to_recover(simulation, observer)


def _fails_to_recover(simulation: Simulation, observer: _Observer) -> bool:
    """Run on after the last change; return whether safety is violated or the network does not recover.

    To recover, the network must stay healthy for ``HEALTHY_S`` within ``RECOVERY_TIMEOUT_S``.
    """
    deadline = simulation.t + RECOVERY_TIMEOUT_S
    while simulation.t + HEALTHY_S <= deadline and not observer.has_safety_violation():
        if observer.stays_healthy():  # this advances the simulation
            return observer.has_safety_violation()
    return True


def _clock_offset(clock: ClockCondition, begins_s: float, t: float) -> float:
    """Return a clock's offset at simulation time ``t``, for a timeline that starts at ``begins_s``."""
    return clock.error_at(t - begins_s)


def _cut(
    simulation: Simulation, cuts: Mapping[str, list[list[str]]] | None, names: Mapping[str, str]
) -> None:
    """Cut the simulated links that the fault model separates; ``names`` maps nodes to simulated names.

    ``cuts["blocks"]`` lists groups of nodes, and ``cuts["cut"]`` the index pairs of the separated groups.
    """
    blocks = cuts["blocks"] if cuts else []
    pairs = cuts["cut"] if cuts else []
    simulation.cut(
        (names[source], names[target])
        for source_block, target_block in pairs
        for source in blocks[int(source_block)]
        for target in blocks[int(target_block)]
        if source != target
    )


def _apply_node_status(
    simulation: Simulation,
    before: Mapping[str, Mapping[str, object]],
    after: Mapping[str, Mapping[str, object]],
    names: Mapping[str, str],
) -> list[str]:
    """Start, pause, resume or kill simulated nodes; return the simulated names of those that were wiped.

    ``before`` and ``after`` have the nodes' status in the model around a change, such as ``{"is": "down"}``.
    A node without an entry is running. ``names`` maps nodes to simulated names.
    """
    wiped = []
    for node, name in names.items():
        previous = before.get(node, {}).get("is", "running")
        current = after.get(node, {}).get("is", "running")
        if previous == current:
            continue
        if previous == "paused":
            simulation.resume(name)
        if previous == "down":
            simulation.start(name)
        if current == "paused":
            simulation.pause(name)
        if current == "down":
            wipe = bool(after[node].get("wipe"))
            simulation.kill(name, wipe=wipe)
            if wipe:
                wiped.append(name)
    return wiped


def _upgrade(
    simulation: Simulation,
    group: Group,
    previous_versions: Mapping[str, str],
    state: Mapping[str, Mapping[str, Any]],
    names: Mapping[str, str],
) -> None:
    """Restart each simulated node whose version has changed, with the deliberate bugs of its new version.

    ``state`` describes the model, in which a node without a version runs its group's. ``names`` maps nodes
    to simulated names. A node that is down or paused in the model is left so.
    """
    versions = state.get("versions", {})
    for node in previous_versions.keys() | versions.keys():
        if previous_versions.get(node) == versions.get(node):
            continue
        machine = simulation.machines[names[node]]
        version = versions.get(node, group.version or machine.config.version)
        version_config = group.versions.get(version)
        bugs = group.bugs if version_config is None or version_config.bugs is None else version_config.bugs
        simulation.kill(names[node])
        machine.config = replace(machine.config, version=version, bugs=tuple(bugs))
        status = state.get("status", {}).get(node, {}).get("is", "running")
        if status != "down":
            simulation.start(names[node])
        if status == "paused":
            simulation.pause(names[node])


class _Observer:
    """Detects the failures that periodic polling of live nodes would reliably detect."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._highest_finalized: dict[str, int] = {}
        self._regressed_nodes: set[str] = set()
        """Nodes whose finalized height had regressed in the last sample."""
        self._has_lost_finalized_block = False

    def sample_until(self, until: float) -> list[Mapping[str, Any]]:
        """Advance to ``until`` while sampling; return each node's last facts, empty if unresponsive."""
        simulation = self._simulation
        facts: list[Mapping[str, Any]] = []
        while simulation.t < until:
            simulation.run(min(until, simulation.t + SAMPLE_INTERVAL_S))
            facts = [simulation.facts_or_empty(name) for name in simulation.names]
            # The fact ``finalized`` is [height, hash].
            heights = {
                name: int(node_facts["finalized"][0])
                for name, node_facts in zip(simulation.names, facts, strict=True)
                if node_facts
            }
            regressed = {
                name for name, height in heights.items() if height < self._highest_finalized.get(name, 0)
            }
            # A finalized block counts as lost once a node is below its highest in two samples in a row.
            if regressed & self._regressed_nodes:
                self._has_lost_finalized_block = True
            self._regressed_nodes = regressed
            for name, height in heights.items():
                if name not in regressed:
                    self._highest_finalized[name] = height
        return facts

    def forget(self, names: Sequence[str]) -> None:
        """Reset the highest finalized height of wiped nodes."""
        for name in names:
            self._highest_finalized.pop(name, None)

    def has_safety_violation(self) -> bool:
        """Return whether a finalized block was lost or contradicted."""
        return self._has_lost_finalized_block or bool(self._simulation.conflicts)

    def stays_healthy(self) -> bool:
        """Run for ``HEALTHY_S``; return whether all nodes respond, connect, agree and finalize blocks."""
        simulation = self._simulation
        start_height = min(self._highest_finalized.values(), default=0)
        end = simulation.t + HEALTHY_S
        agreed = False
        while simulation.t < end:
            facts = self.sample_until(simulation.t + SAMPLE_INTERVAL_S)
            if not all(facts):  # an unresponsive node has no facts
                return False
            # It is enough that all nodes have the same head and state in one sample.
            agreed = agreed or len({(tuple(f["head"]), f["state"]) for f in facts}) == 1
        connected = {name for edge in simulation.edges() for name in edge}
        return (
            agreed
            and connected == set(simulation.names)
            and min(self._highest_finalized.values()) > start_height
        )
