"""Stops one node of each version gracefully before the teardown, so that the stop can be judged."""

from __future__ import annotations

from math import inf
from typing import Protocol

from runner.engine.agent_events import AgentEvents
from runner.engine.interfaces import EventLoop
from runner.engine.observe.final_coverage import drain_logs
from runner.engine.observe.logs import LogFollower
from runner.engine.scheduler import Scheduler
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.run_so_far import STOP_REPORT_S
from runner.judge.standard.unstopped_versions import unstopped_versions
from runner.networks.drivers import is_created
from runner.records.events.nodes import FinalStopEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import emit
from runner.scenario.checks.waivers import waivers_of
from runner.scenario.model import Scenario

CODE_REPORT_S = 2.0
"""How long after a stop a supervisor may take to report the exit code."""


class FinalStopContext(EventLoop, Protocol):
    """The parts of a run that the final stop uses."""

    agent_events: AgentEvents
    logs: LogFollower
    scheduler: Scheduler
    watch: LiveJudge

    def interrupt(self) -> None:
        """Record that a signal ended the run, although its timeline was complete."""


def stop_each_version(live: FinalStopContext, scenario: Scenario) -> None:
    """Stop the versions that no step has stopped, if the network is the run's own. Raises LinkError."""
    network = scenario.network
    if "graceful_stop" not in scenario.standard or not is_created(network):
        return
    nodes = [
        running[-1]
        for unstopped in unstopped_versions(live.watch.history.index, network, waivers_of(scenario))
        if (running := [node for node in unstopped.nodes if live.agent_events.runs.get(node)])
    ]
    if not nodes:
        return
    live.agent_events.is_in_final_stop = True
    emit(live.write, ProgressEvent, text=f"stopping {', '.join(nodes)} gracefully")
    emit(live.write, FinalStopEvent, nodes=nodes)
    live.scheduler.stop_for_good(nodes)
    sent_at = live.clock.now()
    while live.clock.now() < _wait_until(live, len(nodes), sent_at) and not live.agent_lost:
        if live.stop.is_requested:
            live.interrupt()
            return
        live.process_events()
        live.if_reachable(live.lease.renew_if_due)
    drain_logs(live, live.logs, live.clock.now())


def _wait_until(live: FinalStopContext, count: int, sent_at: float) -> float:
    stops = [stop for stop in live.watch.history.memory.processes.stops if stop.is_final]
    ends = [
        stop.began + stop.limit_s + STOP_REPORT_S
        if stop.end == inf
        else stop.end + CODE_REPORT_S * (stop.code is None)
        for stop in stops
    ]
    return max(*ends, -inf, sent_at + STOP_REPORT_S * (len(stops) < count))
