"""Restarting discovered nodes through a host command or their own supervisor.

A node's ``awaited`` callback receives the new pid when ``Nodes.watch_main`` sees the process, or the reason
why it did not start. Another command stops a supervisor from restarting a node that must stay down. Commands
for one node run in sequence, and those that have become obsolete are skipped.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from faults.agent.discovery.host_command import CommandRun
from faults.agent.discovery.supervisor_state import SupervisorState, parse_state
from faults.agent.event_loop import Loop, now
from faults.agent.node_state import DOWN, Awaited, Node, QueuedCommand

_DONE_WITHIN_S, _SEEN_WITHIN_S = 30.0, 20.0
"""Timeouts for a command, and for the node's process to appear after a restart command."""
_SUPERVISOR_S, _ONCE_MORE_S = 1.0, 1.0
_POLL_S = 0.1
_POLICY_S = 5.0
"""The time for a container's restart policy to start it, before ``back`` does."""
_OVERDUE_S = 8.0
"""The delay from which commands that hold up a start are reported. It is shorter than the start-up grace."""


class CommandFailure(str):
    """The error of a start command that failed, as opposed to that of a node which did not start."""

    __slots__ = ()


def run_restart_command(
    loop: Loop,
    node: Node,
    awaited: Awaited,
    crashed: Callable[[int], None] | None = None,
    *,
    delegate: Callable[[], None] | None = None,
    overdue: Callable[[], None] | None = None,
) -> None:
    """Restart a node by running its ``back`` command on the host.

    If the node exits before any of its processes is seen, ``crashed`` receives the exit code instead.
    ``overdue`` is called if the commands still hold up the start after several seconds.
    """
    before, exit_count, deadline = SupervisorState(), 0, now() + _POLICY_S

    def finish(why: str, kind: type[str] = str) -> None:
        if node.awaited is awaited:
            node.awaited = None
            awaited(None, kind(f"{node.name} was not restarted: {why}"))

    def await_process() -> None:
        timer.cancel()
        if node.restart_offset is not None:  # ``back`` has reset the counter; a pending restart may follow
            node.restart_offset = int(before.status != "exited") - exit_count
        loop.after(_SEEN_WITHIN_S, partial(finish, "none of its processes appeared"))
        if node.spec.state and crashed:
            _poll_state(loop, node, awaited, partial(_report_exit, node, crashed), _POLL_S)

    def after_failure(why: str, state: SupervisorState) -> bool:
        """Blame the command only if the node did not run: ``systemctl start`` also fails if it crashes."""
        if before.status and state.instance not in ("", before.instance):
            await_process()
        else:
            finish(why, CommandFailure)
        return True

    def ended(why: str | None) -> None:
        if not why:
            await_process()
        elif node.spec.state:
            _poll_state(loop, node, awaited, partial(after_failure, why), 0.0)
        else:
            finish(why, CommandFailure)

    def start_if_stopped(state: SupervisorState) -> bool:
        """Leave the node to its restart policy, if any: ``back`` would kill the policy's instance."""
        nonlocal before, exit_count
        if state.status in ("running", "restarting") and now() < deadline:
            return False
        before, exit_count = state, node.exit_count
        if node.restart_offset is not None and state.status in ("running", "restarting"):
            has_failed = (state.restarts or 0) > node.restart_offset + exit_count
            node.is_counter_lost = has_failed or state.status == "running"
        _enqueue(loop, node, back)
        return True

    back = QueuedCommand(node.spec.back, lambda: node.awaited is awaited, ended, delegate=delegate)
    node.awaited = awaited
    timer = loop.after(_OVERDUE_S, lambda: overdue() if overdue and node.awaited is awaited else None)
    if node.spec.state:
        _poll_state(loop, node, awaited, start_if_stopped, 0.0)
    else:
        _enqueue(loop, node, back)


def _report_exit(node: Node, crashed: Callable[[int], None], state: SupervisorState) -> bool:
    """End the wait for a started node if it has exited unseen; return whether it has."""
    if state.status not in ("exited", "restarting") or node.pid is not None or node.unwanted:
        return False
    node.awaited = None
    crashed(state.code)
    return True


def _poll_state(
    loop: Loop, node: Node, awaited: Awaited, handle: Callable[[SupervisorState], bool], delay_s: float
) -> None:
    """Run the node's ``state`` command with backoff, until ``handle`` returns True or the wait ends."""

    def received(state: SupervisorState) -> None:
        if node.awaited is awaited and not handle(state):
            _poll_state(loop, node, awaited, handle, min(max(2 * delay_s, _POLL_S), _ONCE_MORE_S))

    loop.after(delay_s, partial(read_state, loop, node, received, lambda: node.awaited is awaited))


def read_state(
    loop: Loop,
    node: Node,
    received: Callable[[SupervisorState], None],
    is_wanted: Callable[[], bool] = lambda: True,
) -> None:
    """Queue the node's ``state`` command, and pass its result to ``received``."""
    output = [""]
    command = QueuedCommand(
        node.spec.state, is_wanted, lambda _: received(parse_state(output[-1])), output.append
    )
    _enqueue(loop, node, command)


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

    def finish() -> None:
        if node.awaited is seen:
            node.awaited = None
            otherwise()

    node.awaited = seen
    loop.after(min(_SUPERVISOR_S + 2 * (node.supervisor_s or 0.0), _SEEN_WITHIN_S), finish)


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
        if why and now() >= deadline:
            why = f"{' '.join(order.argv)}: it timed out after {_DONE_WITHIN_S:g} s"
        if why is None and order.printed:
            order.printed(running.last_line)
        finish(why)

    def finish(why: str | None) -> None:
        order.ended(why)  # first, so that a command that it queues does not start twice
        node.orders.pop(0)
        _run_next(loop, node)

    if order.delegate:  # the runner limits its time
        node.delegated, node.is_start_interrupted = finish, False
        order.delegate()
        return
    try:
        running = CommandRun(order.argv)
    except OSError as problem:
        finish(str(problem.strerror))
        return
    deadline = now() + _DONE_WITHIN_S
    late = loop.at(deadline, running.end)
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
