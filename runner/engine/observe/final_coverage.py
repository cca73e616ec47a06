"""After the last window has closed: drain the logs, and confirm that processes were watched to the end."""

from __future__ import annotations

from contextlib import suppress

from runner.engine.interfaces import EventLoop
from runner.engine.observe.logs import LogFollower
from runner.networks.agents.link import LinkError
from runner.records.events.nodes import WatchedEvent
from runner.records.events.writing import emit

DRAIN_WITHIN_S = 10.0


def confirm_coverage(live: EventLoop, logs: LogFollower, until: float) -> None:
    """Journal that logs and process exits were monitored up to the time ``until``.

    A failed request leaves a gap, which the verdict reports.
    """
    reached_steady_state = live.clock.zero is not None
    # A stop is urgent after a second signal.
    if live.agent_lost or live.stop.urgent or not reached_steady_state or not live.driver.link.reachable:
        return
    # Each step is attempted even if an earlier one fails. First, ask which nodes' processes are watched.
    with suppress(LinkError):
        emit(live.write, WatchedEvent, **live.driver.link.request("watched", within_s=5.0))
    # Read the logs up to ``until``, for a limited time.
    with suppress(LinkError):
        while not logs.drain(until):
            if live.stop.is_requested or live.clock.now() > until + DRAIN_WITHIN_S:
                break
            live.process_events(0)
    with suppress(LinkError):
        logs.fetch_excerpts()
    with suppress(LinkError):
        live.process_events(0)  # handle the events that have arrived, without waiting
