"""Restarting discovered nodes through a host command or their own supervisor.

A node's ``on_external_start`` receives the new pid when ``Nodes.watch_main`` sees the process, or the reason
why it did not start. Another command stops a supervisor from restarting a node that must stay down. Commands
for one node run in sequence, and those that have become obsolete are skipped.

A ``back`` command must tolerate a running node, and exit with 0 within 30 s. If the node then exits before
any of its processes was seen, ``started`` and an unexpected ``exited`` are emitted without a ``pid``.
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
    _CommandRestart(loop, node, awaited, crashed, delegate=delegate, overdue=overdue).begin()


class _CommandRestart:
    """One restart of a node by its ``back`` command. ``run_restart_command`` describes the callbacks."""

    def __init__(
        self,
        loop: Loop,
        node: Node,
        awaited: Awaited,
        crashed: Callable[[int], None] | None,
        *,
        delegate: Callable[[], None] | None,
        overdue: Callable[[], None] | None,
    ) -> None:
        self._loop, self._node = loop, node
        self._on_result, self._on_crash, self._on_overdue = awaited, crashed, overdue
        # The supervisor's state and the node's exit count at the time when the command is queued.
        self._state_before_start = SupervisorState()
        self._exits_before_start = 0
        # Until this time, the supervisor's restart policy may restart the node itself.
        self._policy_deadline = now() + _POLICY_S
        self._latest_policy_deadline = now() + _COMMAND_TIMEOUT_S
        self._start_command = QueuedCommand(
            argv=node.spec.back, wanted=self._is_pending, ended=self._on_command_ended, delegate=delegate
        )

    def begin(self) -> None:
        """Queue the restart command. If the node's supervisor can be queried, first wait for the stop."""
        loop, node = self._loop, self._node
        node.on_external_start = self._on_result  # marks this restart as pending
        self._overdue_timer = loop.after(_OVERDUE_S, self._report_overdue)
        if node.spec.state:
            _poll_state(loop, node, self._on_result, self._start_if_stopped, delay_s=0.0)
        else:
            enqueue(loop, node, self._start_command)

    def _is_pending(self) -> bool:
        """Return whether the node still waits for this restart, which has neither ended nor been replaced."""
        return self._node.on_external_start is self._on_result

    def _report_overdue(self) -> None:
        """Report that the restart is taking long, if it is still pending."""
        if self._on_overdue and self._is_pending():
            self._on_overdue()

    def _start_if_stopped(self, state: SupervisorState) -> bool:
        """Queue the restart command and return True, or return False to poll the supervisor's state again.

        A running or restarting node is left to its restart policy until the deadline, because the command
        would kill the policy's instance.
        """
        node = self._node
        if state.status == "running":  # a slow engine has yet to notice the exit, or is starting the node
            self._policy_deadline = min(now() + _POLICY_S, self._latest_policy_deadline)
        is_active = state.status in ("running", "restarting")
        if is_active and now() < self._policy_deadline:
            return False
        self._state_before_start, self._exits_before_start = state, node.exit_count
        # The supervisor's restart counter can reveal a crash that the agent missed, but the command resets
        # it. Note if that may destroy such evidence.
        if node.restart_offset is not None and is_active:
            # The counter's value if the agent has seen every exit. ``restart_offset`` aligns the two counts.
            expected_restarts = node.restart_offset + self._exits_before_start
            has_unseen_exit = (state.restarts or 0) > expected_restarts
            node.is_counter_lost = has_unseen_exit or state.status == "running"
        enqueue(self._loop, node, self._start_command)
        return True

    def _on_command_ended(self, error: str | None) -> None:
        """Wait for the process. After an error, first query the supervisor, if it has a ``state`` command."""
        if not error:
            self._await_process()
        elif self._node.spec.state:
            on_state = partial(self._after_command_error, error)
            _poll_state(self._loop, self._node, self._on_result, on_state, delay_s=0.0)
        else:
            self._fail(error, CommandFailure)

    def _after_command_error(self, error: str, state: SupervisorState) -> bool:
        """Fail the restart with the command's ``error``, unless the node did run; return True to end polling.

        A command such as ``systemctl start`` also fails if the node starts and then crashes.
        """
        before = self._state_before_start
        # ``instance`` changes with each start of the node. An empty ``status`` means an unknown state.
        if before.status and state.instance not in ("", before.instance):
            self._await_process()
        else:
            self._fail(error, CommandFailure)
        return True

    def _await_process(self) -> None:
        """Wait for the node's process after the command has run, and watch for an early exit."""
        loop, node = self._loop, self._node
        self._overdue_timer.cancel()
        # To detect missed crashes, the agent compares its own count of exits with the supervisor's restart
        # counter. The command has reset that counter, so store the new difference between the two.
        if node.restart_offset is not None:
            # A restart that was still pending may raise the counter from 0 to 1.
            counter_after_reset = 0 if self._state_before_start.status == "exited" else 1
            node.restart_offset = counter_after_reset - self._exits_before_start
        loop.after(_APPEAR_TIMEOUT_S, partial(self._fail, "none of its processes appeared"))
        if node.spec.state and self._on_crash:
            on_state = partial(_report_exit, node, self._on_crash)
            _poll_state(loop, node, self._on_result, on_state, delay_s=_POLL_S)

    def _fail(self, error: str, error_type: type[str] = str) -> None:
        """End the restart, if it is still pending, with no pid and a message of the class ``error_type``."""
        if self._is_pending():
            self._node.on_external_start = None
            self._on_result(None, error_type(f"{self._node.name} was not restarted: {error}"))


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
    """Poll a node's supervisor with the ``state`` command, until ``handle`` returns True for a state.

    The first poll comes after ``delay_s``, and the delay then doubles up to a limit.

    The polls serve one pending start of the node, which its callback ``awaited`` identifies. They also stop
    when that start has finished or was cancelled: ``node.on_external_start`` then no longer holds that
    callback.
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
    enqueue(loop, node, command)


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
        enqueue(loop, node, stop_command)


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


def enqueue(loop: Loop, node: Node, command: QueuedCommand) -> None:
    """Queue a host command for the node, and start it if no other is queued."""
    node.command_queue.append(command)
    if len(node.command_queue) == 1:
        _run_next(loop, node)


def _run_next(loop: Loop, node: Node) -> None:
    """Start the first command in the node's queue that is still needed.

    The command stays at the front of the queue while it runs. When it ends, the next one is started.
    """
    while node.command_queue and not node.command_queue[0].wanted():
        node.command_queue.pop(0)
    if not node.command_queue:
        return
    command = node.command_queue[0]
    within_s = command.within_s or _COMMAND_TIMEOUT_S

    def on_exit() -> None:
        """Reap the host command, pass on its last line of output if it succeeded, and finish it."""
        loop.forget(running.pidfd)
        timeout_timer.cancel()
        error = running.failure()
        if error and now() >= deadline:
            error = f"{' '.join(command.argv)}: it timed out after {within_s:g} s"
        if error is None and command.printed:
            command.printed(running.last_line)
        finish(error)

    def finish(error: str | None) -> None:
        # Call back before dequeuing: a command that the callback adds to an empty queue would start twice.
        command.ended(error)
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
    deadline = now() + within_s
    timeout_timer = loop.at(deadline, running.end)
    loop.when_readable(running.pidfd, on_exit)


def is_stopping(node: Node) -> bool:
    """Return whether a replacement or the ``down`` command is running, and so will stop any new process."""
    if node.replacement is not None:
        return True
    # The first command in the queue is the one that is running.
    return bool(node.spec.down and node.command_queue and node.command_queue[0].argv == node.spec.down)


def finish_wait(node: Node, pid: int | None) -> None:
    """End the wait for a node's start, by passing the new ``pid`` to the waiting callback, if any.

    A ``pid`` of None cancels the wait. A process that appears while the node is still being stopped is
    ignored, and the wait goes on. That process is about to be killed, so accepting it would leave the node
    down for good.
    """
    on_started = node.on_external_start
    if not on_started:
        return
    if pid is not None and is_stopping(node):
        return
    node.on_external_start = None
    on_started(pid, None)  # no error
