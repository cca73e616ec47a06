"""The journal of a simulated run: samples from the real observation code, and faults that are verified."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from runner.engine.observe.polling import Observation
from runner.judge.live.live_judge import LiveJudge
from runner.judge.signals.expressions import patterns, probes
from runner.networks.description import UdpPeering
from runner.scenario.model import Scenario
from tests.truth.faults import Event, event, fault_events, stall_events
from tests.truth.logs import read_logs
from tests.truth.monitor import Monitor
from tests.truth.scenarios import driver_of
from tests.truth.store import Store
from tests.truth.timeline import time_of
from tests.truth.visibility import Visibility
from tests.truth.workload import run_workload
from tests.truth.world import Script, World


def record(scenario: Scenario, world: World, store: Store, visibility: Visibility) -> list[Event]:
    """Return the events that the engine would journal for this world."""
    script = world.script
    faults = list(fault_events(script))
    events = [_header(scenario, script), *_samples(scenario, world, visibility, faults)]
    events.append(_steady(scenario, script, events))
    events += [*faults, *stall_events(script), *_crashes(script), *_probes(scenario, script, visibility)]
    end = time_of(script.last) + 0.1
    events.append(event(end, "heal", why="plan"))
    events.append(event(end + 0.05, "healed", left=[]))
    events.append(event(end + 0.05, "watched", nodes=list(script.nodes), missing={}))
    if scenario.workload:
        events += run_workload(scenario, store, visibility, end + 0.05)
    if script.topic == "log":
        events += read_logs(scenario, script, visibility)
    events.sort(key=lambda one: one["t"])
    return [*events, event(events[-1]["t"] + 0.01, "end", why="plan", detail="", kept=False, over=end)]


def _header(scenario: Scenario, script: Script) -> Event:
    nodes = [{"name": name, "group": "nodes", "index": i + 1} for i, name in enumerate(script.nodes)]
    nodes += [{"name": name, "group": name, "stake": 0.0, "helper": True} for name in script.helpers]
    watched = {"audits": True, "watches_processes": True, "log_patterns": list(patterns(scenario))}
    return event(0, "run", schema=0, run="simulated", seed=0, nodes=nodes, quorum=0.5, **watched)


def _samples(
    scenario: Scenario, world: World, visibility: Visibility, faults: list[Event]
) -> Iterator[Event]:
    names, monitor = world.script.nodes, Monitor(world, visibility)
    if world.script.udp:
        scenario = replace(scenario, network=replace(scenario.network, udp=UdpPeering(idle="1s")))
    driver = driver_of(scenario, monitor)
    observation = Observation(scenario, names)
    observation.begin(driver, swept=True)
    timeline = [event(time_of(world.script.steady) + 0.01, "steady"), *faults]
    timeline.sort(key=lambda one: -one["t"])
    for tick in range(world.script.last + 1):
        t, outages = time_of(tick), visibility.monitor_outages(tick)
        while timeline and timeline[-1]["t"] < t:
            observation.follow(timeline.pop())
        if "missed samples" in outages:
            yield event(t, "missed", why="the monitor did not respond")
        elif "no samples" not in outages:
            yield event(t, "sample", **observation.convert_sample(monitor.sample(tick), t, monitor, None, {}))
            observation.update_queries(driver, swept=True)
    for fact, nodes in observation.audit(names, monitor.fetch).items():
        yield event(t + 0.05, "audit", fact=fact, nodes=nodes)


def _steady(scenario: Scenario, script: Script, events: list[Event]) -> Event:
    zero, watch = time_of(script.steady) + 0.01, LiveJudge(scenario)
    for one in events:
        if script.topic == "chain" and one["t"] < zero:
            watch.feed(one)
    return event(zero, "steady", zero=zero, learnt=watch.learnt())


def _crashes(script: Script) -> Iterator[Event]:
    for defect in script.defects:
        if defect.kind == "crash":
            at_once = any(period.start == defect.start for period in script.periods)
            t = time_of(defect.start) - (0.3 if at_once else 0.01)
            yield event(t, "exited", node=defect.nodes[0], pid=7, code=-6, expected=False)


def _probes(scenario: Scenario, script: Script, visibility: Visibility) -> Iterator[Event]:
    for key in probes(scenario):
        for tick in range(0, script.last + 1, 2):
            if visibility.monitor_outages(tick):
                continue
            why, t = visibility.outage("n1", tick), time_of(tick)
            met = None if why else not script.defect("api_down", "n1", tick)
            yield event(t - 0.01, "probe", key=key, **{"from": t - 0.02}, met=met, output=None, why=why)
