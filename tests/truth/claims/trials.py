"""Random scenarios on the devnet's simulation, and a real defect for each of some of their claims."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import Any, NamedTuple
from unittest.mock import patch

from runner.devnet.simulation import Simulation
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.records.blind_spots import CaughtDefect
from runner.scenario import load
from runner.scenario.model import Scenario
from tests.builders.formats import OWN_CHECKS
from tests.builders.journals import EVERY, ZERO, Journal, World, names
from tests.builders.workload_events import Load
from tests.truth.claims.defects import WHOLE_NETWORK, Switch, defective

NODES = names(5)
RATE = 10
PER_SEED = 6
RECOVERY_S = 8
LIVENESS = (
    "up",
    "connected",
    "synced",
    "serves",
    {"progress": "height"},
    {"progress": "finalized"},
    {"progress": {"fact": "height", "rate": "50%"}},
    {"progress": {"fact": "height", "gain": 3}},
    {"progress": {"fact": "height", "share": "80%"}},
    {"progress": {"fact": "height", "but": "n2"}},
    {"agree": "head"},
    {"agree": {"fact": "head", "lag": 8}},
    {"agree": "finalized"},
    "peers >= 1",
)
SAFETY = ("no_crash", {"no_conflict": "finalized"}, {"never_back": "finalized"}, {"never_back": "height"})


class Fault(NamedTuple):
    name: str
    kind: str
    nodes: list[str]
    start: float
    end: float


@dataclass
class Plan:
    seed: int
    faults: list[Fault]
    expect: list[dict[str, Any]]
    until: float
    has_workload: bool
    has_standard_checks: bool


class Trial(NamedTuple):
    """The verdict on a run that had a claimed defect."""

    plan: Plan
    claim: CaughtDefect
    switch: Switch
    verdict: str


def trials(seed: int) -> Iterator[Trial]:
    """Yield the trials of one random scenario; none if it does not hold on the healthy network."""
    rng = Random(seed)
    plan = _plan(rng, seed)
    scenario, events = _scenario(plan), simulate(plan, Switch())
    # Keep the expectations that the healthy network meets.
    held = {one.name for one in judge(scenario, events).expectations if one.verdict == "held"}
    plan.expect = [one for one, read in zip(plan.expect, scenario.explicit, strict=True) if read.name in held]
    scenario = _scenario(plan)
    verdict = with_blind_spots(judge(scenario, events), scenario, events, requested=True)
    assert verdict.blind_spot_analysis != "failed"
    claims = rng.sample(verdict.would_have_caught, len(verdict.would_have_caught))
    switches = [(claim, switch) for claim in claims if (switch := _switch(rng, plan, claim))]
    for claim, switch in switches[:PER_SEED]:
        yield Trial(plan, claim, switch, judge(scenario, simulate(plan, switch)).verdict)


def _plan(rng: Random, seed: int) -> Plan:
    faults, expect, t = [], [], ZERO + rng.uniform(2, 3)
    has_workload = rng.random() < 0.4
    conditions = [one for one in LIVENESS if has_workload or one != "serves"]
    for name in ("one", "two")[: rng.randint(1, 2)]:
        kind, length_s = rng.choice(["kill", "partition"]), rng.choice([3, 5, 8, 12])
        nodes = rng.sample(NODES, rng.choice([1, 1, 2]) if kind == "partition" else 1)
        faults.append(Fault(name, kind, nodes, t, t + length_s))
        within_s, hold_s = rng.choice([3, 5, 8]), rng.choice([3, 3, 6])
        expect.append({"after": name, "within": f"{within_s}s", "hold": f"{hold_s}s"})
        expect.append({"during": name, **rng.choice([{}, {}, {"within": "1s"}, {"tolerate": "2s"}])})
        t += length_s + within_s + hold_s + (0.6 if name == "two" else rng.choice([0.6, 0.6, 4]))
    expect = [one | {"that": rng.sample(conditions, rng.randint(1, 3))} for one in expect]
    expect.append({"always": rng.choice(conditions), **rng.choice([{}, {"tolerate": "3s"}])})
    safety = rng.sample(SAFETY, 2)
    expect.append(rng.choice([{"always": safety}, {"during": "one", "that": safety}]))
    expect += [{"always": "nothing_lost"}] * has_workload
    for one in expect:  # a total cannot have a tolerance
        if "gain" in str(one):
            one.pop("tolerate", None)
    has_standard_checks = seed % 2 == 0 and not has_workload  # the load begins too late for a baseline
    if has_standard_checks:
        t = max(t, faults[-1].end + RECOVERY_S + RECOVERY_HOLD_S + 0.6)
    return Plan(seed, faults, expect, t, has_workload, has_standard_checks)


def _scenario(plan: Plan) -> Scenario:
    """The judge takes the faults from the journal, so the timeline only names them."""
    timeline = [
        {"at": f"{20 * i}s", "for": "12s", "kill": "n1", "name": f.name} for i, f in enumerate(plan.faults)
    ]
    workload = {"workload": {"send": "transactions", "rate": f"{RATE}/s"}} if plan.has_workload else {}
    network = {"driver": "local", "nodes": {"count": len(NODES), "use": "devnet"}}
    head = {"seatrial": 2, "recovery": f"{RECOVERY_S}s"} if plan.has_standard_checks else OWN_CHECKS
    loaded = load({**head, "network": network, "timeline": timeline, "expect": plan.expect, **workload})
    assert loaded.scenario is not None, loaded.problems
    return loaded.scenario


def _switch(rng: Random, plan: Plan, claim: CaughtDefect) -> Switch | None:
    """Choose a node and a time that the manual says a claim covers; None if the defect does not fit."""
    edges = [t for fault in plan.faults for t in (fault.start, fault.end)] + [plan.until - EVERY]
    periods = [f"{phase} {fault.name}" for fault in plan.faults for phase in ("during", "after")]
    i = periods.index(claim.period) if claim.period in periods else None
    start, end = (edges[0], edges[-1]) if i is None else edges[i : i + 2]
    for _ in range(20):
        # A single event keeps clear of the edges, and of the first polls of a restarted node.
        margin_s, length_s = (0.0, claim.min_s) if claim.min_s else (1.0, EVERY)
        length_s = min(end - start, length_s) if length_s < end - start + 0.1 else length_s
        first, last = start + margin_s, end - length_s - 2 * margin_s
        if last < first - 1e-6:
            return None
        at = rng.choice([first, last, rng.uniform(first, last)])
        until = rng.choice([at + length_s, at + length_s, end if claim.min_s else at + length_s])
        switch = Switch(claim.defect, rng.choice(NODES), at, until)
        if not any(_is_exempt(switch, fault, margin_s) for fault in plan.faults):
            return switch
    return None


def _is_exempt(switch: Switch, fault: Fault, margin_s: float) -> bool:
    if switch.end + margin_s <= fault.start or switch.start - margin_s >= fault.end:
        return False
    is_target = switch.node in fault.nodes and switch.defect not in WHOLE_NETWORK
    if fault.kind == "kill" or switch.defect in ("silence", "crash", "rollback", "lost_write"):
        return is_target and fault.kind == "kill"
    return is_target or len(fault.nodes) > 1  # three of five nodes have no quorum


def simulate(plan: Plan, switch: Switch) -> list[dict[str, Any]]:
    """Run a plan on the devnet's simulation, and return its journal."""
    net = Simulation(len(NODES), seed=plan.seed)
    name = dict(zip(NODES, net.names, strict=True))
    facts: dict[tuple[float, str], Any] = {}
    edges: dict[float, list[tuple[str, str]]] = {}
    acked: dict[tuple[str, int], bool] = {}
    journal = Journal(World(NODES, lambda t, node: facts[t, node], edges.__getitem__), plan.until)
    journal.learnt = {"hold_s": 3.0, "interval_s": 0.5}
    load = Load(NODES, plan.until, rate=RATE)

    def sample(t: float) -> None:
        for node in NODES:
            machine = net.machines[name[node]]
            if machine.crashed:  # a wrapper restarts it
                journal.add(
                    "crashed", switch.victim, node=node, pid=None, code=2, program="node", certain=True
                )
                net.start(name[node])
            facts[t, node] = net.facts_or_empty(name[node]) or ("timeout" if machine.core else "refused")
        edges[t] = sorted((f"n{a[1:]}", f"n{b[1:]}") for a, b in map(sorted, net.edges()))

    def write(node: str, number: int) -> None:
        acked[node, number] = bool(net.submit(name[node], f"{node}-{number}"))
        if (
            switch.defect == "lost_write"
            and not switch.victim
            and net.t >= switch.start
            and acked[node, number]
        ):
            switch.victim = f"{node}-{number}"

    agenda: list[tuple[Any, ...]] = [
        (n * EVERY, sample, n * EVERY) for n in range(2, int(plan.until / EVERY) + 1)
    ]
    for stream, node in enumerate(NODES if plan.has_workload else ()):
        agenda += [
            (load.due(stream, n), write, node, n) for n in range(int((plan.until - ZERO) / load.every) + 1)
        ]
    for fault in plan.faults:
        targets, rest = [name[node] for node in fault.nodes], [n for n in NODES if n not in fault.nodes]
        if fault.kind == "kill":
            agenda += [(fault.start, net.kill, *targets), (fault.end, net.start, *targets)]
            journal.kill(fault.start, fault.end, fault.nodes, fault.name)
        else:
            agenda += [(fault.start, net.partition, targets, [name[n] for n in rest]), (fault.end, net.heal)]
            journal.split(fault.start, fault.end, [fault.nodes, rest], fault.name)
    core = defective(switch, lambda: net.t)
    with patch("runner.devnet.simulation.build", lambda config: core):
        net.start()
        for t, action, *arguments in sorted(agenda, key=lambda entry: entry[0]):
            net.run(t)
            action(*arguments)
        if plan.has_workload:
            net.run(plan.until + 5)
            applied = {node: net.applied(name[node]) for node in NODES}
            load.answer = lambda node, due: (
                ("ok", 4.0)
                if acked[node, round((due - load.due(NODES.index(node), 0)) / load.every)]
                else ("refused", "status 503")
            )
            load.stored = lambda reader, node, number, due: applied[reader][f"{node}-{number}"]
            load.write(journal)
    return _with_recent_blocks(journal.events())


def _with_recent_blocks(events: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Journal the list of recently finalized blocks as the sampler does: as the blocks that are new."""
    seen: dict[str, list[Any]] = {node: [] for node in NODES}
    for event in events:
        for node, entry in event["nodes"].items() if event["event"] == "sample" else ():
            recent = entry.get("facts", {}).pop("recent", ())
            if new := [block for block in recent if block not in seen[node]]:
                entry["points"], seen[node] = {"finalized": new}, recent
    events.sort(key=lambda event: event["event"] == "end")  # the read-back precedes the end
    return events
