"""After the last window has closed: drain the logs, and confirm that processes were watched to the end."""

from __future__ import annotations

from contextlib import suppress
from math import inf

from runner.engine.interfaces import EventLoop
from runner.engine.observe.logs import LogFollower
from runner.networks.agents.link import LinkError
from runner.records.events.nodes import WatchedEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import emit

STALLED_S = 20.0
"""A backlog is given up only if no byte has been read for this long."""
PROGRESS_S = 5.0
_RETRY_S = 0.05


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
    drain_logs(live, logs, until)
    logs.journal_missing(until)
    with suppress(LinkError):
        logs.fetch_excerpts()
    with suppress(LinkError):
        live.process_events(0)  # handle the events that have arrived, without waiting


def drain_logs(live: EventLoop, logs: LogFollower, until: float) -> None:
    """Search all that was logged before the time ``until``, however long that takes. A signal ends it."""
    advanced_at = announced_at = live.clock.now()
    is_drained = False
    while not is_drained:
        searched = inf
        with suppress(LinkError):  # a busy host may answer the next request
            is_drained, searched = logs.drain(until), logs.bytes_read()
        with suppress(LinkError):
            live.process_events(0 if is_drained else _RETRY_S)
            live.if_reachable(live.lease.renew_if_due)
        now = live.clock.now()
        advanced_at = now if logs.bytes_read() > searched else advanced_at
        if live.stop.is_requested or live.agent_lost or now > advanced_at + STALLED_S:
            return
        if not is_drained and now > announced_at + PROGRESS_S:
            announced_at = now
            text = f"searching the rest of the logs: {logs.bytes_read() / 1e6:.0f} MB so far"
            emit(live.write, ProgressEvent, text=text)
