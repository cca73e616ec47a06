"""The journal of a hidden network, with the events that a real run has.

The real planner, observers, sampler, final audit and workload code write their parts.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import permutations, product
from math import inf
from typing import Any

from runner.engine import journal_entries
from runner.engine.observe.polling import Observation
from runner.judge.signals.expressions import patterns, probes
from runner.plan.changes import changes
from runner.plan.model import Plan
from runner.scenario.model import Scenario
from tests.truth.faults import Event, event
from tests.truth.matrix.situations import PEER_PORT, Period
from tests.truth.matrix.store import Store
from tests.truth.matrix.world import World
from tests.truth.monitor import Poller
from tests.truth.scenarios import driver_of
from tests.truth.timeline import TICK_S, time_of
from tests.truth.workload import send_workload

ZERO = 7.1
"""The steady state on the run's clock. A change on a whole second is sampled 0.4 s later."""
HELPER = "db1"
PORT_PROBES = ("tcp to", "tcp from", "udp to", "udp from")


def at(t: float, name: str, /, **fields: Any) -> Event:
    """Return an event at a time on the timeline."""
    return event(ZERO + t, name, **fields)


def record(scenario: Scenario, plan: Plan, world: World) -> list[Event]:
    """Return the events that the engine would journal."""
    names, over = [node.name for node in plan.nodes], world.situation.over
    watched = {"watches_processes": True, "log_patterns": list(patterns(scenario))}
    events = [
        event(0, "run", **journal_entries.header(plan, plan.nodes, "matrix"), **watched),
        at(0, "steady", zero=ZERO, learnt={"hold_s": 3.0, "interval_s": 1.0}),
        *_faults(plan, world),
        *_processes(plan, world),
        *_logs(scenario, world, names),
        *_probes(scenario, world),
        at(over + 0.1, "heal", why="plan"),
        _model(over + 0.1, {}, "heal"),
        at(over + 0.2, "watched", nodes=names, missing={}),
        at(over + 0.25, "healed", left=[]),
    ]
    events += _samples(scenario, plan, world, events)
    if scenario.workload:
        events += send_workload(scenario, Store(world, ZERO), ZERO, ZERO + over + 0.25)
    events.sort(key=lambda one: one["t"])
    end = {"why": "plan", "detail": "", "cause": "", "kept": False, "over": ZERO + over + 0.2}
    return [*events, event(events[-1]["t"] + 0.01, "end", **end)]


# -- faults


def _model(t: float, state: dict[str, Any], key: str, events: Any = ()) -> Event:
    times = {"asked": ZERO + t, "at": ZERO + t + 0.001, "done": ZERO + t + 0.002}
    return at(t + 0.003, "model", state=state, **times, key=key, events=list(events), problems=[])


def _faults(plan: Plan, world: World) -> Iterator[Event]:
    for change in changes(plan):
        yield _model(change.at_s, change.model.describe(), change.key, change.events)
    for occurrence in plan.occurrences:
        step = journal_entries.step(occurrence, ZERO)
        yield at(0.01, "step", **step)
        start, end, trial = occurrence.start_s, occurrence.end_s or inf, occurrence.name
        if occurrence.kind == "request":
            member = {"change": 1, "trial": trial, "nodes": step["targets"], "stake": 0.0, "leaves": True}
            yield at(start + 0.004, "membership", **member, done=False)
            yield at(start + 0.05, "membership", **member, done=True)
            result = {"of": "step", "status": "succeeded", "from": ZERO + start, "output": {}, "why": ""}
            yield at(start + 0.051, "activity", trial=trial, name=trial, **result)
            yield at(start + 0.06, "step", **{**step, "end": ZERO + start + 0.051})
        elif occurrence.kind == "link":
            yield from _link_checks(world, trial, start, end)
        elif occurrence.kind in ("isolate", "cut"):
            yield from _heartbeats(world, start, end, of_port=occurrence.kind == "cut")
            span = {"from": ZERO + start + 0.4, "to": ZERO + end - 0.15}
            yield at(end - 0.14, "streams", trial=trial, moved=[], idle=0, **span)
            if occurrence.kind == "cut":
                yield at(start + 0.07, "traffic", trial=trial, senders=list(world.voters))


def _heartbeats(world: World, start: float, end: float, *, of_port: bool) -> Iterator[Event]:
    subject = world.situation.subject
    pairs = [list(pair) for pair in permutations(world.voters, 2) if subject in pair]
    probes = [{"port": PEER_PORT, "way": way} for way in PORT_PROBES] if of_port else [{}]
    for pair in pairs if of_port else ():
        yield event(0.7, "beat", pair=pair, through=True, since=0.69)
    name = "port_beat" if of_port else "beat"
    for pair, probe in product(pairs, probes):
        yield event(0.7, name, pair=pair, **probe, through=True, since=0.69)
        for t, through in ((start, False), (end, True)):
            yield at(t + 0.35, name, pair=pair, **probe, through=through, since=ZERO + t + 0.05)


def _link_checks(world: World, trial: str, start: float, end: float) -> Iterator[Event]:
    pairs = [f"{a} {b}" for a, b in permutations(world.voters, 2) if world.situation.subject in (a, b)]
    for t, name, is_active in ((0, None, False), (start + 0.4, trial, True), (end + 0.4, trial, False)):
        is_lost = is_active and bool(world.of("cut"))
        delay_s = None if is_lost else 1e-4 + 0.02 * is_active
        counts = {"sent": 400, "received": 0 if is_lost else 400, "duplicated": 0, "reordered": 0}
        stats = counts | {"corrupted": 0, "doubt": None, "counts_valid": True}
        stats["delay_s"] = dict.fromkeys(("min", "median", "p90", "max"), delay_s)
        without: dict[str, Any] = {pair: {} for pair in pairs if is_active}
        fields = {"from": ZERO + t, "to": ZERO + t + 1, "over": 1.0, "late_s": 0.001, "by": "nfqueue"}
        yield at(
            t + 1.05, "links_check", trial=name, pairs=dict.fromkeys(pairs, stats), without=without, **fields
        )


# -- processes


def _pauses(plan: Plan) -> list[Period]:
    paused = (one for one in plan.occurrences if one.kind == "pause")
    return [Period("paused", tuple(one.chosen.targets), one.start_s, one.end_s or inf) for one in paused]


def _processes(plan: Plan, world: World) -> Iterator[Event]:
    for node in (node.name for node in plan.nodes if not world.has(node.name, -ZERO, "waiting")):
        yield event(0.2, "started", node=node, pid=7, why="first", logged=0)
        if node != HELPER:
            yield event(0.45, "ready", node=node, up=True, why="port 8000 is listening")
    for pause in _pauses(plan):
        for node in pause.nodes:
            yield at(pause.start + 0.005, "paused", node=node, pids=[7], leaked_s=0.003)
            yield at(pause.end + 0.005, "resumed", node=node, pids=[7], leaked_s=0.003)
    for stop in world.of("killed", "waiting", "crash", "bounce"):
        for node in stop.nodes:
            yield from _stop_and_start(world, node, stop)


def _stop_and_start(world: World, node: str, stop: Period) -> Iterator[Event]:
    why = {"waiting": "first", "bounce": "supervisor"}.get(stop.kind, "heal")
    if stop.kind in ("crash", "bounce"):
        yield at(stop.start, "exited", node=node, pid=7, code=-6, expected=False, logged=0)
    elif stop.kind == "killed":
        stopping = world.has(node, stop.start - 0.01, "stopping")
        yield at(stop.start + 0.006, "exited", node=node, pid=7, code=0 if stopping else -9, expected=True)
        if stop.end - stop.start < 0.1:
            why = "restart"
        else:
            leaked_s = 0.006 + (stop.start - stopping.start if stopping else 0)
            yield at(stop.start + 0.008, "down", node=node, gone=[7], leaked_s=leaked_s)
            yield at(stop.start + 0.31, "processes", nodes={node: "none"}, at=ZERO + stop.start + 0.309)
        if world.of("wiped"):
            yield at(stop.start + 0.01, "wiped", node=node, gone=True, why="")
    if stop.kind != "crash":
        back = min(stop.end, world.situation.over + 0.1)
        yield at(back + 0.012, "started", node=node, pid=7, why=why, logged=0)
        ready = max(p.end for p in world.of("starting") if p.affects(node, back))
        if ready < world.situation.over and not world.is_gone(node, ready):
            yield at(ready + 0.05, "ready", node=node, up=True, why="port 8000 is listening")


# -- observations


class _Monitor(Poller):
    def __init__(self, plan: Plan, world: World, last_tick: int) -> None:
        super().__init__(last_tick)
        self._world, self._names, self._pauses = world, [node.name for node in plan.nodes], _pauses(plan)
        self._states: dict[str, tuple[str, float | None]] = {}
        self._cuts_packets = not any(one.kind == "cut" for one in plan.occurrences)

    def _respond(self, name: str, path: str, tick: int) -> tuple[bool | str, str | None]:
        world, t = self._world, time_of(tick) - ZERO
        if not world.listens(name, t):
            return "refused", None
        if world.has(name, t, "paused"):
            return "timeout", None
        if outage := world.has(name, t, "silent", "rate_limited"):
            return "status 503" if outage.kind == "silent" else "status 429", ""
        document = world.document(name, path, t)
        return ("status 404", '{"code": 404}') if document is None else (True, json.dumps(document))

    def _scan(self, tick: int, sample: dict[str, Any]) -> dict[str, Any]:
        world, t = self._world, time_of(tick) - ZERO
        processes, born = {}, {}
        for name in self._names:
            is_gone, is_paused = world.is_gone(name, t), any(p.affects(name, t) for p in self._pauses)
            processes[name] = "none" if is_gone else "stopped" if is_paused else "running"
            born[name] = None if is_gone else max(0.19, ZERO + world.born(name, t) + 0.01)
        reach: dict[str, Any] = {"blocks": [self._names], "cut": []}
        if (cut := world.has("n4", t, "cut")) and self._cuts_packets:
            others = [name for name in self._names if name not in (*cut.nodes, "e4", HELPER)]
            both_sides = [[name] for name in ("e4", HELPER) if name in self._names]
            reach = {"blocks": [others, list(cut.nodes), *both_sides], "cut": [[0, 1], [1, 0]]}
        edges = [[a, b, 10, 1] for a, b in world.sockets(t)]
        states = {name: (processes[name], born[name]) for name in self._names}
        if changed := [name for name in self._names if states[name] != self._states.get(name)]:
            sample["processes"] = {name: processes[name] for name in changed}
            sample["born"] = {name: born[name] for name in changed}
        self._states = states
        return {"reach": reach, "sockets": {"edges": edges}}


def _samples(scenario: Scenario, plan: Plan, world: World, events: list[Event]) -> list[Event]:
    names = tuple(node.name for node in plan.nodes)
    last = int((ZERO + world.situation.over - time_of(0)) / TICK_S)
    monitor = _Monitor(plan, world, last)
    driver, observation = driver_of(scenario, monitor), Observation(scenario, names)
    observation.begin(driver, swept=True)
    timeline, samples = sorted(events, key=lambda one: -one["t"]), []
    for tick in range(last + 1):
        t = time_of(tick)
        while timeline[-1]["t"] < t:
            observation.follow(timeline.pop())
        if world.has("", t - ZERO, "unsampled"):
            samples.append(event(t, "missed", why="the monitor did not respond"))
            continue
        fields = observation.convert_sample(monitor.sample(tick), t, monitor, None, {HELPER: True})
        samples.append(event(t, "sample", **fields))
        observation.update_queries(driver, swept=True)
    running = [name for name in names if not world.has(name, t - ZERO, "killed")]
    audits = observation.audit(running, monitor.fetch)
    return [*samples, *(event(t + 0.05, "audit", fact=fact, nodes=nodes) for fact, nodes in audits.items())]


def _logs(scenario: Scenario, world: World, names: list[str]) -> Iterator[Event]:
    """Yield a line for each ``panic``, and one for each message that a node receives, once a second."""
    seconds = range(1 - int(ZERO), int(world.situation.over) + 1)
    for pattern, regex in patterns(scenario).items():
        if "received" not in regex:
            for panic in world.of("panic"):
                span = {"from": ZERO + panic.start}
                yield at(
                    panic.start + 0.05, "log", **span, node=panic.nodes[0], pattern=pattern, text="panic"
                )
            continue
        for second, node in product(seconds[:-1], world.voters):
            t = second + 0.3
            if world.is_in_touch(node, t) and not world.has(node, t, "deaf"):
                fields = {"from": ZERO + t, "text": "", "ids": [f"m{second}"]}
                yield at(t + 0.05, "log", node=node, pattern=pattern, **fields)
    for second in seconds if patterns(scenario) else ():
        yield at(second + 0.22, "log_read", nodes=dict.fromkeys(names, 1000 + 100 * second), behind={})


def _probes(scenario: Scenario, world: World) -> Iterator[Event]:
    for key, second in product(probes(scenario), range(1 - int(ZERO), int(world.situation.over))):
        t = second + 0.3
        if not world.has("", t, "unsampled"):
            result = {"met": not world.has("n1", t, "api_down"), "output": None, "why": ""}
            yield at(t + 0.01, "probe", key=key, name="api", **{"from": ZERO + t}, **result)
