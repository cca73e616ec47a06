"""Restarting discovered nodes through a host command or their own supervisor.

A node's ``awaited`` callback receives the new pid when ``Nodes.watch_main`` sees the process, or the reason
why it did not start. Another command stops a supervisor from restarting a node that must stay down. Commands
for one node run in sequence, and those that have become obsolete are skipped.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from faults.agent.discovery.host_command import CommandRun
from faults.agent.event_loop import Loop, now
from faults.agent.node_state import DOWN, Awaited, Node, QueuedCommand

_DONE_WITHIN_S, _SEEN_WITHIN_S = 30.0, 20.0
"""Timeouts for a command, and for the node's process to appear after a restart command."""
_LATER = ("systemctl",)
"""Commands that are retried on failure: systemd's start rate limit lasts a few seconds."""
_SUPERVISOR_S, _ONCE_MORE_S = 1.0, 1.0
_POLL_S = 0.1
_POLICY_S = 5.0
"""The time for a container's restart policy to start it, before ``back`` does."""


def run_restart_command(
    loop: Loop,
    node: Node,
    awaited: Awaited,
    crashed: Callable[[int], None] | None = None,
    *,
    delegate: Callable[[], None] | None = None,
) -> None:
    """Restart a node by running its ``back`` command on the host.

    If the node exits before any of its processes is seen, ``crashed`` receives the exit code instead.
    """

    def over(why: str) -> None:
        if node.awaited is awaited:
            node.awaited = None
            awaited(None, f"{node.name} was not restarted: {why}")

    def ended(why: str | None) -> None:
        if why and node.spec.back[0] in _LATER and now() < last:
            loop.after(_ONCE_MORE_S, order)
        elif why:
            over(why)
        else:
            loop.after(_SEEN_WITHIN_S, partial(over, "none of its processes appeared"))
            if node.spec.state and crashed:
                _poll_state(loop, node, awaited, partial(_report_exit, node, crashed), _POLL_S)

    def order() -> None:
        _enqueue(
            loop,
            node,
            QueuedCommand(node.spec.back, lambda: node.awaited is awaited, ended, delegate=delegate),
        )

    last = now() + _SEEN_WITHIN_S
    node.awaited = awaited
    if not node.spec.state:
        order()
        return
    patience = now() + _POLICY_S

    def start_if_stopped(status: str, code: int) -> bool:
        """Leave the container to its restart policy, if any: ``back`` would kill the policy's instance."""
        if status in ("running", "restarting") and now() < patience:
            return False
        order()
        return True

    _poll_state(loop, node, awaited, start_if_stopped, 0.0)


def _report_exit(node: Node, crashed: Callable[[int], None], status: str, code: int) -> bool:
    """End the wait for a started container if it has exited unseen; return whether it has."""
    if status not in ("exited", "restarting") or node.pid is not None or node.unwanted:
        return False
    node.awaited = None
    crashed(code)
    return True


def _poll_state(
    loop: Loop, node: Node, awaited: Awaited, handle: Callable[[str, int], bool], delay_s: float
) -> None:
    """Run the node's ``state`` command with backoff, until ``handle`` returns True or the wait ends.

    ``handle`` receives the status and the exit code. The status is empty if the command failed.
    """
    output = [""]

    def ended(why: str | None) -> None:
        status, _, code = output[-1].partition(" ")
        if node.awaited is awaited and not handle(status, int(code) if code.isdecimal() else 0):
            _poll_state(loop, node, awaited, handle, min(max(2 * delay_s, _POLL_S), _ONCE_MORE_S))

    command = QueuedCommand(node.spec.state, lambda: node.awaited is awaited, ended, output.append)
    loop.after(delay_s, partial(_enqueue, loop, node, command))


def run_stop_command(loop: Loop, node: Node, complain: Callable[[str], None]) -> None:
    """Run the node's ``down`` command, if any, so that its supervisor does not restart it."""

    def ended(why: str | None) -> None:
        if why:
            complain(
                f"{node.name} might be restarted by its supervisor, because its stop command failed: {why}"
            )

    if node.spec.down:
        _enqueue(loop, node, QueuedCommand(node.spec.down, lambda: node.want.status == DOWN, ended))


def await_supervisor(loop: Loop, node: Node, seen: Awaited, otherwise: Callable[[], None]) -> None:
    """Wait for the node's supervisor to restart it; call ``otherwise`` on timeout.

    A late restart is better than two instances. To allow for backoff, the timeout is 1 s plus twice the
    supervisor's last delay, up to ``_SEEN_WITHIN_S``.
    """

    def over() -> None:
        if node.awaited is seen:
            node.awaited = None
            otherwise()

    node.awaited = seen
    loop.after(min(_SUPERVISOR_S + 2 * (node.supervisor_s or 0.0), _SEEN_WITHIN_S), over)


def _enqueue(loop: Loop, node: Node, order: QueuedCommand) -> None:
    node.orders.append(order)
    if len(node.orders) == 1:
        _run_next(loop, node)


def _run_next(loop: Loop, node: Node) -> None:
    """Start the node's first queued command that is still needed."""
    while node.orders and not node.orders[0].wanted():
        node.orders.pop(0)
    if not node.orders:
        return
    order = node.orders[0]

    def ended() -> None:
        loop.forget(running.pidfd)
        late.cancel()
        why = running.failure()
        if why is None and order.printed:
            order.printed(running.last_line)
        over(why)

    def over(why: str | None) -> None:
        order.ended(why)  # first, so that a command that it queues does not start twice
        node.orders.pop(0)
        _run_next(loop, node)

    if order.delegate:  # the runner limits its time
        node.delegated, node.is_start_interrupted = over, False
        order.delegate()
        return
    try:
        running = CommandRun(order.argv)
    except OSError as problem:
        over(str(problem.strerror))
        return
    late = loop.after(_DONE_WITHIN_S, running.end)
    loop.when_readable(running.pidfd, ended)


def is_stopping(node: Node) -> bool:
    """Return whether a replacement or the ``down`` command is running, and so will stop any new process."""
    if node.replacement is not None:
        return True
    return bool(node.spec.down and node.orders and node.orders[0].argv == node.spec.down)


def finish_wait(node: Node, pid: int | None) -> None:
    """Complete the wait for a node with its new pid, or with None to cancel the wait.

    A process is ignored while the ``down`` command is running: that command will stop it, and the node would
    stay down permanently.
    """
    if node.awaited and (pid is None or not is_stopping(node)):
        awaited, node.awaited = node.awaited, None
        awaited(pid, None)
