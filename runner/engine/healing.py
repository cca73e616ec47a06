"""Heals the network at the end of the timeline, whatever ended it, and verifies the result."""

from __future__ import annotations

from contextlib import suppress
from typing import Protocol

from runner.engine.activities import Activities
from runner.engine.agent_events import AgentEvents
from runner.engine.interfaces import EventLoop
from runner.engine.observe.reachability import ReachabilityMonitor
from runner.engine.scheduler import Scheduler
from runner.networks.agents.link import LinkError

HEAL_WITHIN_S = 5.0
MIN_OBSERVATION_S = 0.6
SEEN_AFTER_S = 0.2
"""A sample taken this long after a node starts or resumes includes its processes."""
MEASURED_WITHIN_S = 10.0
"""Time limit for the measurements after the final heal."""


class HealContext(EventLoop, Protocol):
    """The parts of a run that the final heal uses."""

    activities: Activities
    agent_events: AgentEvents
    scheduler: Scheduler
    reachability: ReachabilityMonitor


def heal(live: HealContext) -> list[str]:
    """Heal all faults at the end of a run, and return descriptions of whatever could not be healed.

    A disconnected host cannot be healed. If some hosts may still reconnect (``link.awaited``), wait for one
    of them and then heal again, until no host is awaited.
    """
    link = live.driver.link
    unhealed: list[str] = []
    while _can_continue(live):
        try:
            if link.reachable:
                unhealed = _heal_and_watch(live)
            if not link.awaited:
                return unhealed
        except LinkError as error:
            with suppress(LinkError):
                live.process_events()  # if the agent has exited, an event gives the reason
            # ``away`` is a disconnect that may be temporary. Any other error ends the attempt.
            if error.kind != "away":
                # The loss of an agent is already recorded in ``loss_reason``, so do not repeat it.
                return [] if live.agent_events.loss_reason else [str(error)]
        try:
            _await_hosts(live, link.awaited)
        except LinkError as error:
            return [str(error)]
    return unhealed


def _can_continue(live: HealContext) -> bool:
    """Return whether healing can go on: no agent is permanently lost, and no stop is urgent."""
    return not live.agent_events.loss_reason and not live.stop.urgent


def _await_hosts(live: HealContext, hosts: frozenset[str]) -> None:
    """Wait until one of these disconnected hosts is no longer awaited, or healing cannot continue.

    A host is no longer awaited once it has reconnected, or has healed itself because its lease expired.
    """
    if not hosts:
        return
    while hosts.issubset(live.driver.link.awaited) and _can_continue(live):
        live.process_events()
        live.if_reachable(live.lease.renew_if_due)


def _heal_and_watch(live: HealContext) -> list[str]:
    """Heal all faults, wait for the agents' confirmation, and observe the result; return any problems."""
    live.reachability.end()
    heal_key = live.scheduler.heal()
    deadline = live.clock.now() + HEAL_WITHIN_S
    while not live.scheduler.has_begun(heal_key):  # until the agents report the heal as applied
        if not _can_continue(live):
            return []
        # Check the deadline first, so that every report that arrived before it is processed below.
        was_past_deadline = live.clock.now() > deadline
        live.process_events()  # the report may be waiting behind a backlog
        if was_past_deadline and not live.scheduler.has_begun(heal_key):
            return [f"the agent did not report a healthy network within {HEAL_WITHIN_S:g} s"]
        live.lease.renew_if_due()
    healed_at = live.clock.now()
    while _can_continue(live) and _keep_observing(live, live.clock.now() - healed_at):
        live.process_events()
        live.activities.poll_probes()
        live.lease.renew_if_due()
        live.reachability.run_due()
    return []


def _keep_observing(live: HealContext, since_s: float) -> bool:
    """Return whether to keep observing, ``since_s`` seconds after the heal.

    Observation lasts at least ``MIN_OBSERVATION_S``. It continues, up to ``MEASURED_WITHIN_S``, while a
    measurement is unfinished or no sample shows a node that has just started.
    """
    events = live.agent_events
    timeline_has_started = live.clock.zero is not None
    is_sampling = timeline_has_started and not events.drops_samples
    # A sample shows a node's processes only if it was taken at least ``SEEN_AFTER_S`` after the node's start.
    awaits_sample_of_started_node = (
        is_sampling and events.sample_taken_at < events.node_started_at + SEEN_AFTER_S
    )
    if since_s < MIN_OBSERVATION_S:
        return True
    return (live.reachability.busy or awaits_sample_of_started_node) and since_s < MEASURED_WITHIN_S
