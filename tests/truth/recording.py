"""The journal of a simulated run: samples from the real observation code, and a fault that is proved."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from runner.engine.observe.polling import Observation
from runner.judge.expressions import patterns, probes
from runner.judge.live import LiveJudge
from runner.networks.description import UdpPeering
from runner.scenario.model import Scenario
from tests.truth.expectations import STEP
from tests.truth.logs import read_logs
from tests.truth.monitor import Monitor
from tests.truth.scenarios import driver_of
from tests.truth.store import Store
from tests.truth.visibility import Visibility
from tests.truth.workload import run_workload
from tests.truth.world import LEAD_S, Script, World, time_of

Event = dict[str, Any]

CLAIMS = {"partition": "cut", "kill": "down", "pause": "paused"}


def record(scenario: Scenario, world: World, store: Store, visibility: Visibility) -> list[Event]:
    """Return the events that the engine would journal for this world."""
    script = world.script
    events = [_header(scenario, script), *_samples(scenario, world, visibility)]
    events.append(_steady(scenario, script, events))
    events += [*_fault(script), *_crashes(script), *_probes(scenario, script, visibility)]
    end = time_of(script.last) + 0.1
    events.append(_event(end, "heal", why="plan"))
    events.append(_event(end + 0.05, "healed", left=[]))
    events.append(_event(end + 0.05, "watched", nodes=list(script.nodes), missing={}))
    if scenario.workload:
        events += run_workload(scenario, store, visibility, end + 0.05)
    if script.topic == "log":
        events += read_logs(scenario, script, visibility)
    events.sort(key=lambda event: event["t"])
    return [*events, _event(events[-1]["t"] + 0.01, "end", why="plan", detail="", kept=False, over=end)]


def _event(t: float, event: str, /, **fields: Any) -> Event:
    return {"t": round(t, 6), "event": event, **fields}


def _header(scenario: Scenario, script: Script) -> Event:
    nodes = [{"name": name, "group": "nodes", "index": i + 1} for i, name in enumerate(script.nodes)]
    nodes += [{"name": name, "group": name, "stake": 0.0, "helper": True} for name in script.helpers]
    watched = {"audits": True, "watches_processes": True, "log_patterns": list(patterns(scenario))}
    return _event(0, "run", schema=0, run="simulated", seed=0, nodes=nodes, quorum=0.5, **watched)


def _samples(scenario: Scenario, world: World, visibility: Visibility) -> Iterator[Event]:
    names, monitor = world.script.nodes, Monitor(world, visibility)
    if world.script.udp:
        scenario = replace(scenario, network=replace(scenario.network, udp=UdpPeering(idle="1s")))
    driver = driver_of(scenario, monitor)
    observation = Observation(scenario, names)
    observation.begin(driver, swept=True)
    timeline = [_event(time_of(world.script.steady) + 0.01, "steady"), *_fault(world.script)]
    timeline.sort(key=lambda event: -event["t"])
    for tick in range(world.script.last + 1):
        t, outages = time_of(tick), visibility.monitor_outages(tick)
        while timeline and timeline[-1]["t"] < t:
            observation.follow(timeline.pop())
        if "missed samples" in outages:
            yield _event(t, "missed", why="the monitor did not respond")
        elif "no samples" not in outages:
            yield _event(
                t, "sample", **observation.convert_sample(monitor.sample(tick), t, monitor, None, {})
            )
            observation.update_queries(driver, swept=True)
    for fact, nodes in observation.audit(names, monitor.fetch).items():
        yield _event(t + 0.05, "audit", fact=fact, nodes=nodes)


def _steady(scenario: Scenario, script: Script, events: list[Event]) -> Event:
    zero, watch = time_of(script.steady) + 0.01, LiveJudge(scenario)
    for event in events:
        if script.topic == "chain" and event["t"] < zero:
            watch.feed(event)
    return _event(zero, "steady", zero=zero, learnt=watch.learnt())


def _fault(script: Script) -> Iterator[Event]:
    fault, targets = script.fault, list(script.fault.nodes)
    start, end = (round(time_of(tick) - LEAD_S, 6) for tick in (fault.start, fault.end))
    step = {"step": STEP, "trial": STEP, "kind": fault.kind, "targets": targets, "sides": {}}
    times = {"start": start, "end": end, "spans": [[start, end, None]], "permanent": False}
    yield _event(time_of(script.steady) + 0.02, "step", **step, **times, claims=[CLAIMS[fault.kind]])
    if fault.kind == "partition":
        sides = [[n for n in script.nodes if n not in targets], targets]
        sides += [script.helpers] if script.helpers else []
        state = {"cuts": {"blocks": sides, "cut": [[0, 1], [1, 0]]}}
        for pair in (["n1", targets[0]], [targets[0], "n1"]):
            for since, through in ((0.5, True), (start + 0.04, False), (end + 0.04, True)):
                yield _event(since + 0.2, "beat", pair=pair, through=through, since=since)
    else:
        state = {"status": {n: {"is": CLAIMS[fault.kind], "signal": "kill", "wipe": False} for n in targets}}
        for node in targets:
            yield from _process_fault(fault.kind, node, start, end)
    for t, commanded in ((start, state), (end, {})):
        yield _event(t + 0.02, "model", state=commanded, asked=t, at=t + 0.005, done=t + 0.01, key=str(t))


def _process_fault(kind: str, node: str, start: float, end: float) -> Iterator[Event]:
    if kind == "pause":
        yield _event(start + 0.03, "paused", node=node, pids=[7], leaked_s=0.03)
        yield _event(end + 0.03, "resumed", node=node, pids=[7])
        return
    yield _event(start + 0.025, "exited", node=node, pid=7, code=-9, expected=True)
    yield _event(start + 0.03, "down", node=node, gone=[7], leaked_s=0.03)
    yield _event(end + 0.1, "started", node=node, pid=8, why="heal")


def _crashes(script: Script) -> Iterator[Event]:
    for defect in script.defects:
        if defect.kind == "crash":
            t = time_of(defect.start) - 0.01
            yield _event(t, "exited", node=defect.nodes[0], pid=8, code=-6, expected=False)


def _probes(scenario: Scenario, script: Script, visibility: Visibility) -> Iterator[Event]:
    for key in probes(scenario):
        for tick in range(0, script.last + 1, 2):
            if visibility.monitor_outages(tick):
                continue
            why, t = visibility.outage("n1", tick), time_of(tick)
            met = None if why else not script.defect("api_down", "n1", tick)
            yield _event(t - 0.01, "probe", key=key, **{"from": t - 0.02}, met=met, output=None, why=why)
