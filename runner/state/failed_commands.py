"""Commands that failed to stop or start a node, or that held up its start. The network is not to blame.

That is a ``docker`` or ``systemctl`` command, the deletion of a pod, or a ``run`` program that cannot be
executed. The verdict then has the gap ``command``, unless the command was only late (by over 8 s) and
succeeded. Once the node has crashed by itself, the command excuses nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import inf

from runner.evidence.observed.process_index import ProcessIndex
from runner.evidence.observed.visibility import STARTUP_GRACE_S
from runner.records.events.nodes import LifeEvent, ProblemEvent
from runner.state.desired_state import ModelTimeline

REMEDY = "repair the node's stop or start command, or run fewer trials at once, and repeat the run"


@dataclass(frozen=True)
class FailedCommand:
    """A command's problem, and the time (run clock) in which it may explain liveness failures.

    A command that ``is_pending`` was only slow when it was reported, so it does not prevent *held*.
    """

    text: str
    since: float
    until: float
    is_pending: bool


def failed_commands(
    problems: Iterable[ProblemEvent], life: Sequence[LifeEvent], line: ModelTimeline, processes: ProcessIndex
) -> Iterator[FailedCommand]:
    """Yield the failed or overdue stop and start commands, each with the period in which it is to blame.

    For example, n1 should restart at 20 s, but its start command fails. If the network makes no progress
    after 20 s, the command may be the cause, and not the network.

    The period begins when the node should have run again. After a failed command, it lasts for the rest of
    the run. After a command that was only slow, it ends once the node has started and had its start-up grace.

    ``life`` holds the nodes' lifecycle events, and ``line`` the commanded network states.
    """
    for event in problems:
        command = event.get("command")
        if not command or "node" not in event:
            continue
        node, t = event["node"], float(event["t"])
        is_pending = bool(event.get("pending"))
        node_events = [
            (life_event["event"], float(life_event["t"]))
            for life_event in life
            if life_event.get("node") == node
        ]
        stopped_at = _last_stop(node_events, command, t)
        if stopped_at == -inf:  # the node never stopped, so count from the problem itself
            stopped_at = t
        since = _should_run_at(line, node, stopped_at)
        # The stop may still take effect late, which must not count as a crash.
        if command == "stop":
            processes.doubt_next_kill(node, since)
        until = inf
        if is_pending:  # the command was overdue, but had not failed
            until = min((at for kind, at in node_events if kind == "started" and at >= t), default=inf)
        # If the node also crashed by itself, the command is not to blame.
        if any(crash.node == node and crash.t >= since for crash in processes.crashes):
            since = inf  # an empty period
        yield FailedCommand(event["text"], since, until + STARTUP_GRACE_S, is_pending)


def _last_stop(node_events: Sequence[tuple[str, float]], command: str, t: float) -> float:
    """Return when a node last stopped before the problem of its ``command`` at ``t``; -inf if it never did.

    ``node_events`` has the node's lifecycle events as (kind, time).
    """
    # A restart has no ``down`` event, so for a start command an exit counts too.
    stop_kinds = ("down", "exited") if command == "start" else ("down",)
    return max((at for kind, at in node_events if kind in stop_kinds and at <= t), default=-inf)


def _should_run_at(line: ModelTimeline, node: str, stopped: float) -> float:
    """Return the first time from ``stopped`` on at which no fault keeps the node down."""
    times = (stopped, *(change.at for change in line.changes if change.at > stopped))
    return next((t for t in times if line.status(t, node) != "down"), inf)
