"""Running the final audit on a live network: within a time limit, and without blocking the event loop."""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any, Protocol

from runner.engine.activities import Activities
from runner.engine.agent_events import AgentEvents
from runner.engine.interfaces import EventLoop
from runner.engine.observe.polling import Observation
from runner.engine.scheduler import Scheduler
from runner.networks.agents.link import LinkError
from runner.records.events.observations import AuditEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import emit

BUDGET = 3
"""The time limit, in request timeouts."""
POLL_S = 0.05
SAMPLE_WAIT_S = 1.0
MAX_TRACES = 3


class AuditContext(EventLoop, Protocol):
    """The parts of a run that the final audit uses."""

    activities: Activities
    agent_events: AgentEvents
    observation: Observation
    scheduler: Scheduler


def trace_last_reorgs(live: AuditContext) -> None:
    """Measure the reorgs that the samples after the final audit reveal.

    This must be the run's last observation, so it starts just after a sample, and repeats if another arrives.
    """
    events = live.agent_events
    sampled_at, until = events.sample_taken_at, live.clock.now() + SAMPLE_WAIT_S
    while events.sample_taken_at == sampled_at and live.clock.now() < until:
        live.process_events()
    for _ in range(MAX_TRACES):
        sampled_at = events.sample_taken_at
        run_audit(live, only_reorgs=True)
        if events.sample_taken_at == sampled_at:
            return


def run_audit(live: AuditContext, *, only_reorgs: bool = False) -> None:
    """Re-read blocks from the running nodes, and write an ``audit`` event for each fact queried by height.

    The audit is cut short by a signal, a lost agent, or a time limit of ``BUDGET`` request timeouts. Requests
    run in a thread, so that events are processed and the lease is renewed meanwhile.
    """
    link = live.driver.link
    started_at = live.clock.now()
    pool = ThreadPoolExecutor(max_workers=1, thread_name_prefix="audit")

    def must_stop(timeout_s: float) -> bool:
        is_over_budget = live.clock.now() - started_at > BUDGET * timeout_s
        return is_over_budget or live.stop.is_requested or live.agent_lost

    def fetch(requests: list[dict[str, Any]], timeout_s: float) -> Mapping[str, Any] | None:
        """Have the agents query the nodes; return the responses, or None if the audit stops or fails."""
        if must_stop(timeout_s):
            return None
        within_s = BUDGET * timeout_s
        reply = pool.submit(
            link.request, "fetch", monitor=True, gets=requests, timeout=timeout_s, within_s=within_s
        )
        try:
            while not must_stop(timeout_s):
                _keep_run_alive(live)
                if wait([reply], POLL_S).done:
                    return dict(reply.result())
        except LinkError as error:
            emit(live.write, ProgressEvent, text=f"the final audit failed: {error}")
        return None

    # The model lists a status only for nodes that a fault keeps from running.
    stopped = live.scheduler.model.describe().get("status", {})
    running = [node.name for node in live.driver.nodes if node.name not in stopped]
    try:
        for fact, nodes in live.observation.audit(running, fetch, only_reorgs=only_reorgs).items():
            emit(live.write, AuditEvent, fact=fact, nodes=nodes)
    finally:
        pool.shutdown(wait=False)


def _keep_run_alive(live: AuditContext) -> None:
    """Process pending events, poll the probes and renew the lease, without waiting for new events."""
    live.process_events(0)
    live.activities.poll_probes()
    live.if_reachable(live.lease.renew_if_due)
