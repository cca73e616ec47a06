"""Keeps a network running after its run, for interactive use without a verdict."""

from __future__ import annotations

from dataclasses import replace

from faults.conditions.versions import Version
from runner.engine.interfaces import EventLoop
from runner.engine.observe.reachability import ReachabilityMonitor
from runner.engine.readiness import Readiness
from runner.engine.scheduler import Scheduler
from runner.plan import edits


def keep_running(
    live: EventLoop, scheduler: Scheduler, readiness: Readiness, reachability: ReachabilityMonitor
) -> None:
    """Keep the network up until a signal, ``seatrial down`` or the agent's exit."""
    versions = {node: version.name for node, version in scheduler.model.on_nodes(Version).items()}
    scheduler.set_plan(replace(edits.clear_faults(scheduler.plan, live.clock.timeline()), versions=versions))

    def run_periodic_work() -> None:
        live.lease.renew_if_due()
        readiness.poll()
        scheduler.send_ahead()
        reachability.run_due()

    while not (live.stop.is_requested or live.agent_lost):
        live.process_events()
        live.if_reachable(run_periodic_work)
