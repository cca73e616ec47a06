"""Restarting discovered nodes through a host command or their own supervisor.

A node's ``on_external_start`` receives the new pid when ``Nodes.watch_main`` sees the process, or the reason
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

_COMMAND_TIMEOUT_S, _APPEAR_TIMEOUT_S = 30.0, 20.0
"""Timeouts for a command, and for the node's process to appear after a restart command."""
_SUPERVISOR_S, _MAX_POLL_S = 1.0, 1.0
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

    The stages are: poll the node's supervisor, if it has a ``state`` command, until it reports the node as
    stopped; run the command; wait for the node's process. With ``delegate``, the runner performs the start
    instead of the command.

    ``awaited`` receives the result as (pid, error). It is stored in ``node.on_external_start`` for as long as
    this start is pending. If the node exits before any of its processes is seen, ``crashed`` receives the
    exit code instead. ``overdue`` is called if the commands still hold up the start after several seconds.
    """
    # ``start_if_stopped`` sets these two when it queues the command.
    state_before_start = SupervisorState()
    exit_count = 0
    deadline = now() + _POLICY_S  # until then, the supervisor's restart policy may restart the node itself

    def finish(error: str, error_type: type[str] = str) -> None:
        """Fail the start, unless the wait has already ended."""
        if node.on_external_start is awaited:
            node.on_external_start = None
            awaited(None, error_type(f"{node.name} was not restarted: {error}"))

    def await_process() -> None:
        """Wait for the node's process after the command has run, and watch for an early exit."""
        overdue_timer.cancel()
        # ``restart_offset`` is the supervisor's restart counter minus the exits that the agent has seen. The
        # command has reset that counter to 0, and a restart that was still pending may raise it to 1.
        if node.restart_offset is not None:
            pending_restarts = int(state_before_start.status != "exited")
            node.restart_offset = pending_restarts - exit_count
        loop.after(_APPEAR_TIMEOUT_S, partial(finish, "none of its processes appeared"))
        if node.spec.state and crashed:
            _poll_state(loop, node, awaited, partial(_report_exit, node, crashed), delay_s=_POLL_S)

    def after_failure(error: str, state: SupervisorState) -> bool:
        """Blame the command only if the node did not run: ``systemctl start`` also fails if it crashes.

        ``state.instance`` changes with each start of the node. Always return True, to end the polling.
        """
        if state_before_start.status and state.instance not in ("", state_before_start.instance):
            await_process()
        else:
            finish(error, CommandFailure)
        return True

    def on_command_ended(error: str | None) -> None:
        """Wait for the process. After an error, first query the supervisor, if it has a ``state`` command."""
        if not error:
            await_process()
        elif node.spec.state:
            _poll_state(loop, node, awaited, partial(after_failure, error), delay_s=0.0)
        else:
            finish(error, CommandFailure)

    def start_if_stopped(state: SupervisorState) -> bool:
        """Queue the restart command and return True, or return False to poll the state again.

        A running or restarting node is left to its restart policy until the deadline, because the command
        would kill the policy's instance. Also set ``node.is_counter_lost`` if the command may erase the
        supervisor's evidence of a failed start.
        """
        nonlocal state_before_start, exit_count
        is_active = state.status in ("running", "restarting")
        if is_active and now() < deadline:
            return False
        state_before_start, exit_count = state, node.exit_count
        # The command resets the supervisor's restart counter, which may have shown a failed start.
        if node.restart_offset is not None and is_active:
            # ``restart_offset`` is the supervisor's restart counter minus the exits that the agent has seen.
            expected_restarts = node.restart_offset + exit_count
            has_failed = (state.restarts or 0) > expected_restarts
            node.is_counter_lost = has_failed or state.status == "running"
        _enqueue(loop, node, start_command)
        return True

    def report_if_pending() -> None:
        if overdue and node.on_external_start is awaited:
            overdue()

    start_command = QueuedCommand(
        argv=node.spec.back,
        wanted=lambda: node.on_external_start is awaited,
        ended=on_command_ended,
        delegate=delegate,
    )
    node.on_external_start = awaited
    overdue_timer = loop.after(_OVERDUE_S, report_if_pending)
    if node.spec.state:
        _poll_state(loop, node, awaited, start_if_stopped, delay_s=0.0)
    else:
        _enqueue(loop, node, start_command)


def _report_exit(node: Node, crashed: Callable[[int], None], state: SupervisorState) -> bool:
    """End the wait for a started node if it has exited unseen; return whether it has.

    ``crashed`` receives the exit code. An exit does not count if a process of the node is known, or if the
    node is meant to be down.
    """
    if state.status not in ("exited", "restarting") or node.pid is not None or node.must_stop:
        return False
    node.on_external_start = None
    crashed(state.code)
    return True


def _poll_state(
    loop: Loop, node: Node, awaited: Awaited, handle: Callable[[SupervisorState], bool], delay_s: float
) -> None:
    """Run the node's ``state`` command with backoff, until ``handle`` returns True or the wait ends.

    The wait has ended once ``node.on_external_start`` is no longer the callback ``awaited``.
    """

    def on_state(state: SupervisorState) -> None:
        if node.on_external_start is awaited and not handle(state):
            next_delay_s = min(max(2 * delay_s, _POLL_S), _MAX_POLL_S)
            _poll_state(loop, node, awaited, handle, next_delay_s)

    loop.after(delay_s, partial(read_state, loop, node, on_state, lambda: node.on_external_start is awaited))


def read_state(
    loop: Loop,
    node: Node,
    received: Callable[[SupervisorState], None],
    is_wanted: Callable[[], bool] = lambda: True,
) -> None:
    """Queue the host command that queries the node's supervisor, and pass the parsed state to ``received``.

    The command is skipped, without a callback, if ``is_wanted()`` is false when its turn comes.
    """
    output = [""]  # a successful command appends its last line; a failure gives an empty state
    command = QueuedCommand(
        argv=node.spec.state,
        wanted=is_wanted,
        ended=lambda _: received(parse_state(output[-1])),
        printed=output.append,
    )
    _enqueue(loop, node, command)


def run_stop_command(loop: Loop, node: Node, complain: Callable[[str], None]) -> None:
    """Run the node's ``down`` command, if any, so that its supervisor does not restart it.

    ``complain`` receives a warning if the command fails.
    """

    def on_command_ended(error: str | None) -> None:
        if error:
            complain(
                f"{node.name} might be restarted by its supervisor, because its stop command failed: {error}"
            )

    if node.spec.down:
        stop_command = QueuedCommand(
            argv=node.spec.down, wanted=lambda: node.desired.status == DOWN, ended=on_command_ended
        )
        _enqueue(loop, node, stop_command)


def await_supervisor(loop: Loop, node: Node, seen: Awaited, otherwise: Callable[[], None]) -> None:
    """Wait for the node's supervisor to restart it; call ``otherwise`` on timeout.

    A late restart is better than two instances. To allow for backoff, the timeout is 1 s plus twice the
    supervisor's last delay, up to ``_APPEAR_TIMEOUT_S``.

    ``seen`` is the callback for the new process, and stays in ``node.on_external_start`` during the wait.
    """

    def on_timeout() -> None:
        if node.on_external_start is seen:
            node.on_external_start = None
            otherwise()

    node.on_external_start = seen
    last_restart_delay_s = node.supervisor_s or 0.0
    loop.after(min(_SUPERVISOR_S + 2 * last_restart_delay_s, _APPEAR_TIMEOUT_S), on_timeout)


def _enqueue(loop: Loop, node: Node, command: QueuedCommand) -> None:
    """Queue a host command for the node, and start it if no other is queued."""
    node.command_queue.append(command)
    if len(node.command_queue) == 1:
        _run_next(loop, node)


def _run_next(loop: Loop, node: Node) -> None:
    """Start the first command in the node's queue that is still needed."""
    while node.command_queue and not node.command_queue[0].wanted():
        node.command_queue.pop(0)
    if not node.command_queue:
        return
    command = node.command_queue[0]

    def on_exit() -> None:
        """Reap the host command, pass on its last line of output if it succeeded, and finish it."""
        loop.forget(running.pidfd)
        timeout_timer.cancel()
        error = running.failure()
        if error and now() >= deadline:
            error = f"{' '.join(command.argv)}: it timed out after {_COMMAND_TIMEOUT_S:g} s"
        if error is None and command.printed:
            command.printed(running.last_line)
        finish(error)

    def finish(error: str | None) -> None:
        command.ended(error)  # first, so that a command that it queues does not start twice
        node.command_queue.pop(0)
        _run_next(loop, node)

    if command.delegate:  # the runner performs the command, and enforces its timeout
        node.delegated, node.is_start_interrupted = finish, False
        command.delegate()
        return
    try:
        running = CommandRun(command.argv)
    except OSError as problem:
        finish(str(problem.strerror))
        return
    deadline = now() + _COMMAND_TIMEOUT_S
    timeout_timer = loop.at(deadline, running.end)
    loop.when_readable(running.pidfd, on_exit)


def is_stopping(node: Node) -> bool:
    """Return whether a replacement or the ``down`` command is running, and so will stop any new process."""
    if node.replacement is not None:
        return True
    # The first command in the queue is the one that is running.
    return bool(node.spec.down and node.command_queue and node.command_queue[0].argv == node.spec.down)


def finish_wait(node: Node, pid: int | None) -> None:
    """Pass a started node's new pid to its waiting callback; None cancels the wait.

    A process is ignored while the ``down`` command is running: that command will stop it, and the node would
    stay down permanently.
    """
    if node.on_external_start and (pid is None or not is_stopping(node)):
        awaited, node.on_external_start = node.on_external_start, None
        awaited(pid, None)
