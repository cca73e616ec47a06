"""Reconciliation of the nodes' processes with their desired state.

Callers set the desired state with ``reconcile``. ``start_queue`` creates processes, and ``signal_tasks``
kills, pauses and resumes them.

The state's ``status`` maps a node to ``{"is": "down" or "paused", "signal", "wipe", "disk"}``. Its
``versions`` maps a node to a declared version; other nodes run their initial one. A change of version stops
the node gracefully, and starts the new version on the same data.

Conditions also apply to processes that start later. While an attached node must be down, each of its new
processes is killed, which is a lapse unless it has ``back`` or is ``supervised``. When ``down`` ends, the
agent restarts the node with ``run`` or ``back``, or waits for its supervisor.

Besides the events of the journal reference, the runner receives these:

- ``awaited``: the agent waits for a supervisor or for ``back``. With ``failed``, the command did not restart
  the node, and the wait is over.
- ``hold_due``: the runner should keep the kubelet from restarting the node, until ``awaited`` or ``replace``.
- ``signalled``: a fault is terminating the instance ``id`` of a pod's ``container``.

In ``started`` and ``exited``, ``logged`` is the size of the node's log in bytes. A negative ``code`` is a
signal.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterable, Mapping
from functools import cache, partial
from typing import Optional

from faults.agent.discovery.location import NodeLocation
from faults.agent.discovery.supervisor_state import SupervisorState
from faults.agent.disks.data_folder import write_files
from faults.agent.disks.volumes import Volumes
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.kernel import syscalls
from faults.agent.kernel.members import ExcludedProcesses, Member, all_processes, is_alive, members, read
from faults.agent.kernel.signal_tasks import PauseTask, ResumeTask, Task, TerminateTask
from faults.agent.logs.container_logs import size
from faults.agent.node_state import (
    DOWN,
    PAUSED,
    RUNNING,
    DesiredState,
    Emit,
    Location,
    Node,
    signal_number,
)
from faults.agent.processes import process_info
from faults.agent.processes.graceful_stop import GracefulStop
from faults.agent.processes.pause_records import PausedProcesses
from faults.agent.processes.replacement import request_replacement, start_delegate
from faults.agent.processes.restart_commands import (
    CommandFailure,
    await_supervisor,
    finish_wait,
    is_stopping,
    read_state,
    run_restart_command,
    run_stop_command,
)
from faults.agent.processes.start_audit import StartAudit
from faults.agent.processes.start_queue import ForkServer, ProcessHolder, Starter
from faults.agent.storage.disk_wipe import DiskWiper
from faults.agent.storage.operations import DiskOperations
from faults.agent.undo import UndoLog

_MIN_POLL_S, _MAX_POLL_S = 0.001, 0.05
_LAST_STOP_S = 2.0
"""The time that a stop in progress still gets when the agent lets go of its node."""
_BACK_OFF_S = (0.1, 0.5, 1.0, 2.0, 5.0)
_SETTLED_S = 10.0
_RUNNING = DesiredState()

Started = Callable[[str, Optional[int], Optional[str]], None]
"""Called once with (node, pid, error)."""


class Nodes:
    """The nodes that this agent manages."""

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        foreign: ExcludedProcesses,
        holder: ProcessHolder,
        spawners: Mapping[str, ForkServer],
        undo: UndoLog,
    ) -> None:
        self._loop = loop
        self._emit = emit
        self._paused_processes = PausedProcesses(undo)
        self._excluded = foreign
        self._starter = Starter(loop, emit, holder, spawners, self._on_started, self._paused_processes)
        self.interceptor = self._starter.interceptor
        self._check_timer: Timer | None = None
        self._poll_s = _MIN_POLL_S
        self.all: dict[str, Node] = {}
        self.audit = StartAudit(loop, emit, self.all)
        self.peers: dict[str, NodeLocation] = {}
        """Nodes on other hosts. Only their addresses and ports are known."""
        self.suspended: set[str] = set()
        """Nodes paused by ``suspend``. Once removed from this set, they resume at the next ``reconcile``."""
        self.volumes = Volumes()
        self.storage = DiskOperations(loop, emit, self.volumes)
        self.started: Callable[[str], None] = _ignore_follow
        """A hook that applies the active conditions to a newly started node."""
        self.disks = DiskWiper(emit, self.members)

    def __getitem__(self, name: str) -> Node:
        return self.all[name]

    @property
    def places(self) -> dict[str, Location]:
        """The locations of all nodes, including nodes on other hosts."""
        return {**self.peers, **{name: node.location for name, node in self.all.items()}}

    def members(self, nodes: Iterable[Node]) -> dict[str, list[Member]]:
        """Return the live processes of each node, sharing the scan of /proc between nodes.

        A node's processes are normally all those in its network namespace. For a container, a pod or a node
        in a shared namespace, its location lists them instead.
        """
        node_list = list(nodes)
        shared_locations = {node.name: location for node in node_list if (location := _shared_location(node))}
        inodes = [node.location.inode for node in node_list if node.name not in shared_locations]
        members_by_inode = members(inodes, self._excluded) if inodes else {}
        process_table = cache(partial(all_processes, self._excluded))  # read at most once, on demand
        members_by_node: dict[str, list[Member]] = {}
        for node in node_list:
            if node.name in shared_locations:
                members_by_node[node.name] = shared_locations[node.name].members(
                    self._excluded, process_table
                )
            else:
                members_by_node[node.name] = members_by_inode[node.location.inode]
        return members_by_node

    def listed_pids(self, node: Node) -> list[int] | None:
        """Return a node's PIDs, or None if its network namespace suffices to identify them."""
        return [member.pid for member in self.members([node])[node.name]] if _shared_location(node) else None

    def is_new(self, node: Node, member: Member) -> bool:
        """Return whether a process of an attached node has appeared since the last scan."""
        is_attached = node.location.is_discovered
        # ``known`` maps the pids of the last scan to their start times.
        return is_attached and node.known.get(member.pid) != member.started

    # --- starting

    def start(self, name: str, why: str, done: Started | None = None) -> None:
        """Start a node under its active conditions. During ``down``, defer the start until it ends.

        ``why`` is the reason that events report, such as ``first`` or ``heal``. ``done`` receives the
        node's name, its PID and an error; the last two are None if the start is deferred or cancelled.
        """
        node = self.all[name]
        node.start_requested = True  # until a permanent stop
        callback = done or _ignore_start
        # The node's container has yet to be created.
        if node.absent:
            if not node.must_stop:
                self._bring_up(node, why)
            callback(name, None, None)
        elif not node.startable:
            text = f"{name} was not started by Seatrial and has no 'run' command to start it with"
            callback(name, None, text)
        elif node.must_stop:
            callback(name, None, None)
        # ``on_external_start`` is set while the agent waits for a supervisor or a command to start the node.
        elif _is_running(node) or node.starting or node.on_external_start:
            callback(name, node.pid, f"{name} is already running")
        elif self.storage.is_busy(name):

            def start_unless_stopped() -> None:
                if node.start_requested:
                    self.start(name, why, done)
                else:
                    callback(name, None, None)

            self.storage.when_idle(name, start_unless_stopped)  # after the node's disk operations
        # ``back`` is the host command that restarts an attached node.
        elif node.spec.back:
            self._start_by_command(node, why, callback)
        else:
            self._start_process(node, why, callback)

    def _start_by_command(self, node: Node, why: str, callback: Started) -> None:
        """Start an attached node with its start command, or ask the runner to start it.

        The agent is not the parent of the new process, so it has to wait until that appears. ``callback``
        then receives the result. ``why`` is the reason that events report.
        """
        on_appeared = partial(self._on_start_result, why, callback, node)
        on_crashed = partial(self._exited_unseen, why, callback, node)
        self._emit("awaited", node=node.name, why=why)  # first, because the command may fail at once
        delegate = start_delegate(self._emit, node)  # None if the agent runs the command itself
        # A start by the runner is never overdue, because its hooks may take minutes.
        on_overdue = None if delegate else partial(self._start_overdue, node)
        run_restart_command(self._loop, node, on_appeared, on_crashed, delegate=delegate, overdue=on_overdue)

    def _start_process(self, node: Node, why: str, callback: Started) -> None:
        """Have the agent start a node's process. Before the first start, set up its data directory."""
        name = node.name
        self._stop_timer(node)
        node.log_size_at_start = size(node.spec.log) if node.spec.log else 0
        try:
            if why == "first":
                self.volumes.mount(name, node.spec.data, node.spec.disk)
                write_files(node.spec.data, node.spec.files)
                self.volumes.sync(name)
                self.disks.record_initial_files(node)
        except OSError as problem:
            callback(name, None, f"a file of {name} could not be written: {problem}")
            return
        self.storage.power_on(node)
        node.starting = True
        self._starter.start(node, partial(self._on_start_result, why, callback))

    def _on_start_result(
        self, reason: str, done: Started, node: Node, pid: int | None, error: str | None
    ) -> None:
        """Handle the end of an attempt to start a node, and pass the result to ``done``.

        With a ``pid``, the start succeeded: report it, and apply the active conditions to the new process.
        With an ``error``, it failed. With neither, it was cancelled.

        A failure is also emitted as a ``problem``, except at the node's first start. If the runner creates
        the node's container (``replaceable``), a failed first start is emitted too.
        """
        node.starting = False
        if pid is not None:
            version_field = {} if node.version is None else {"version": node.version}
            log_size_field = {} if node.log_size_at_start is None else {"logged": node.log_size_at_start}
            self._emit("started", node=node.name, pid=pid, why=reason, **log_size_field, **version_field)
            node.ended_at = None
            self.started(node.name)
            # The node runs again, so the undo record for restarting it is no longer needed.
            if node.restart_record:
                node.restart_record.done()
        elif error is not None and (reason != "first" or node.spec.replaceable):
            command_field = {"command": "start"} if isinstance(error, CommandFailure) else {}
            self._emit("problem", text=error, node=node.name, **command_field)
            has_start_command = bool(node.spec.back)
            if has_start_command:  # end the wait that an earlier ``awaited`` event announced
                self._emit("awaited", node=node.name, why=reason, failed=True)
        done(node.name, pid, error)

    def _start_overdue(self, node: Node) -> None:
        """Report that slow host commands are still delaying a node's start."""
        text = f"{node.name} is still waiting for the commands that stop and start it"
        self._emit("problem", text=text, node=node.name, command="start", pending=True)

    def _exited_unseen(self, reason: str, done: Started, node: Node, code: int) -> None:
        """Report the start and the crash of a node that exited before any of its processes was seen."""
        version_field = {} if node.version is None else {"version": node.version}
        self._emit("started", node=node.name, pid=None, why=reason, **version_field)
        node.ended_at = now()
        log_size_field = {"logged": size(node.spec.log)} if node.spec.log else {}
        self._emit("exited", node=node.name, pid=None, code=code, expected=False, **log_size_field)
        # The node was started again, so the undo record for restarting it is no longer needed.
        if node.restart_record:
            node.restart_record.done()
        done(node.name, None, None)

    def _on_started(self, node: Node, pid: int, pidfd: int) -> None:
        """Record a newly forked main process, and watch for its exit unless a spawner reports that."""
        node.pid, node.pidfd = pid, pidfd
        node.failed_before_exec = False
        # The exit is expected if the node must already be down or is being terminated.
        node.is_exit_expected = node.must_stop
        node.started_at = now()
        if isinstance(node.location, NodeLocation):
            node.location.record_start(pid)
        if node.spec.spawner is None:
            self._loop.when_readable(pidfd, partial(self._reap_main, node, pid))

    def watch_main(self, name: str, pid: int) -> None:
        """Watch the externally started main process of an attached node through a pidfd."""
        node = self.all[name]
        if node.pid is not None:
            return
        try:
            node.pidfd = syscalls.pidfd_open(pid)
        except OSError:
            return
        node.is_exit_expected = node.must_stop or is_stopping(node)
        node.pid = pid
        node.failed_before_exec = False
        self._loop.when_readable(node.pidfd, partial(self.exited, name, pid, code=None))
        if not node.must_stop:
            finish_wait(node, pid)

    def leave(self, node: Node) -> None:
        """Let go of the old processes of an attached node that was replaced or has moved.

        Processes that the agent paused are resumed, and the main process is no longer watched.
        """
        node.released_at = now()  # the exits of its current processes are not crashes
        self._paused_processes.resume(node.name)
        if node.pidfd is not None:
            self._end_stop(node, None)
            self._loop.forget(node.pidfd)
            os.close(node.pidfd)
        node.pid = node.pidfd = None

    # --- exit of the main process

    def _reap_main(self, node: Node, pid: int) -> None:
        """Collect the exit status of a main process that the agent forked, retrying until it is available."""
        if node.pid != pid or node.pidfd is None:
            return
        reaped, status = os.waitpid(pid, os.WNOHANG)
        if reaped:
            self.exited(node.name, pid, os.waitstatus_to_exitcode(status))
        else:  # the clock tracer must collect the exit status first
            self._loop.forget(node.pidfd)
            self._loop.after(_MIN_POLL_S, partial(self._reap_main, node, pid))

    def exited(self, name: str, pid: int, code: int | None) -> None:
        """Handle the exit of a node's main process and apply its restart policy.

        ``code`` is negative for a signal, and None if unknown.
        """
        node = self.all.get(name)
        if node is None or node.pid != pid:
            return
        # Handle the pending result of exec first. It sets ``failed_before_exec`` if the program never ran.
        if node.exec_callback:
            node.exec_callback()
        self._end_stop(node, code)
        if node.pidfd is not None:
            self._loop.forget(node.pidfd)
            os.close(node.pidfd)
        node.pid = node.pidfd = None
        node.ended_at = now()
        node.exit_count += 1
        self.audit.explain(pid)  # so that this exit is not also reported as a failed start
        if not node.failed_before_exec:
            log_size_field = {"logged": size(node.spec.log)} if node.spec.log else {}
            self._emit(
                "exited", node=name, pid=pid, code=code, expected=node.is_exit_expected, **log_size_field
            )
            # systemd's watchdog sends SIGABRT. The judge accepts that as the cause only during a pause.
            if node.spec.has_watchdog and not node.is_exit_expected and code in (None, -6):
                probe = "systemd watchdog"
                self._emit("probe_kill", node=name, probe=probe, failing_s=0.0, timeout_s=0.0, certain=False)
        if node.start_requested and not node.must_stop and node.spec.restarts == "always":
            self._schedule_auto_restart(node)

    def _end_stop(self, node: Node, code: int | None) -> None:
        """Pass the exit of the main process to the node's graceful stop, if it has one."""
        if node.on_stop_exit and node.pid is not None:
            if code is None and node.pidfd is not None:
                code = process_info.exit_code(node.pid, node.pidfd)
            node.on_stop_exit(node.pid, code)

    def resume_stop(self, name: str, pid: int) -> bool:
        """Continue a graceful stop after the runner's part; return whether process ``pid`` still runs."""
        task = self.all[name].task
        return isinstance(task, TerminateTask) and task.delivery is not None and task.delivery.resume(pid)

    def _ask_for_stop_code(self, node: Node) -> None:
        """Report the exit code that the node's supervisor has recorded, unless it has restarted the node."""

        def report(state: SupervisorState) -> None:
            if state.status in ("exited", "restarting"):
                self._emit("stop_code", node=node.name, code=state.code)

        if node.spec.state:
            read_state(self._loop, node, report)

    def _schedule_auto_restart(self, node: Node) -> None:
        """Restart an exited node after a delay that grows with each short-lived process in a row.

        ``node.back_off`` is the index of the next delay. A process that outlives ``_SETTLED_S`` resets it.
        """
        lived_s = now() - node.started_at
        if lived_s > _SETTLED_S:
            node.back_off = 0
        delay_s = _BACK_OFF_S[min(node.back_off, len(_BACK_OFF_S) - 1)]
        node.back_off += 1
        node.timer = self._loop.after(delay_s, partial(self._auto_restart, node))

    def _auto_restart(self, node: Node) -> None:
        """Restart a node under its restart policy, unless it was stopped for good or is already started."""
        node.timer = None
        if node.start_requested and node.pid is None and not node.starting:
            self.start(node.name, "supervisor")

    def _stop_timer(self, node: Node) -> None:
        if node.timer:
            node.timer.cancel()
            node.timer = None

    def orphan(self, spawner: str) -> None:
        """Watch the children of an exited spawner through pidfds. Their exit codes will be unknown."""
        for node in self.all.values():
            if node.spec.spawner == spawner and node.pid is not None and node.pidfd is not None:
                on_exit = partial(self.exited, node.name, node.pid, code=None)
                self._loop.when_readable(node.pidfd, on_exit)

    # --- conditions

    def reconcile(self, wanted: Mapping[str, DesiredState], since: float) -> int:
        """Apply the desired states and return how many nodes change. Unlisted nodes should run.

        SIGKILL and SIGSTOP reach the main processes before this returns. Repeated scans of /proc do the rest.
        A node whose version changes is restarted. Any start in the meantime (after a kill fault, or by a
        supervisor) uses the version that is desired at that time. New disk operations are queued.

        ``since`` is when the change was scheduled; events report their delay from that time.
        """
        changed_count = 0
        for node in self.all.values():
            new_state, old_state = wanted.get(node.name, _RUNNING), node.desired
            # A node that a crash point has paused stays paused, unless it must go down.
            if node.name in self.suspended and new_state.status != DOWN:
                new_state = new_state._replace(status=PAUSED)
            if new_state == old_state:
                continue
            node.desired = new_state
            self._queue_disk_operations(node, old_state, new_state)
            if _needs_wipe_task(node, old_state, new_state):
                self._begin_task(node, self._down_task(node, since))
                continue
            if (new_state.status, new_state.version) == (old_state.status, old_state.version):
                continue
            changed_count += 1
            if new_state.status != old_state.status:
                self._change_status(node, old_state.status, since)
            if _needs_upgrade_restart(node, old_state, new_state):
                self._restart_for_upgrade(node, since)
        return changed_count

    def _queue_disk_operations(self, node: Node, old_state: DesiredState, new_state: DesiredState) -> None:
        """Queue the disk operations that the new state adds. If the node is already down, run them now."""
        added_operations = [operation for operation in new_state.disk if operation not in old_state.disk]
        self.storage.request(node, added_operations)
        if old_state.status == DOWN and node.task is None:
            self.storage.perform(node)

    def _restart_for_upgrade(self, node: Node, since: float) -> None:
        """Stop a node gracefully and start its desired version. The upgrade was due at ``since``."""
        wipes = False  # an upgrade keeps the node's data
        on_stopped = partial(self._restart_after_stop, "upgrade", node, wipes)
        self._begin_task(node, _stop_task(node, since, on_stopped, signal.SIGTERM))

    def suspend(self, node: Node) -> None:
        """Pause a node outside the schedule. SIGSTOP reaches all its processes before this returns."""
        self.suspended.add(node.name)
        node.desired = node.desired._replace(status=PAUSED)
        task = self._pause_task(node, now())
        self._begin_task(node, task)
        task.step(self.members([node])[node.name], now())

    def _change_status(self, node: Node, old_status: str, since: float) -> None:
        """Start the task that takes a node from its previous status to the desired one.

        ``since`` is when the change was scheduled. A termination in progress continues instead, and the new
        status applies after it.
        """
        new_status = node.desired.status
        node.down_reported = False
        if isinstance(node.task, TerminateTask):
            _hurry(node, node.task)
        elif new_status == DOWN:
            self._begin_task(node, self._down_task(node, since))
        elif old_status == DOWN:
            self._bring_up(node, "heal")
        elif new_status == PAUSED:
            self._begin_task(node, self._pause_task(node, since))
        else:
            paused_by_agent = partial(self._paused_processes.paused_by_agent, node.name)
            self._begin_task(node, ResumeTask(since, partial(self._on_resumed, node), paused_by_agent))

    def _down_task(self, node: Node, since: float) -> TerminateTask:
        """Create the task that terminates a node for a ``down`` condition that was due at ``since``."""
        signum = signal_number(node.desired.signal)
        on_down = partial(self._on_down, node, node.desired.wipe)
        return _stop_task(node, since, on_down, signum)

    def _on_down(self, node: Node, wipe_requested: bool, task: Task) -> None:
        """Finish a ``down`` condition's termination, once all of the node's processes have ended.

        Run the node's queued disk operations, wipe its data if that was requested, and report it as down. If
        the condition was healed meanwhile, start the node again. Otherwise keep it down.
        """
        self.storage.perform(node)
        if wipe_requested or node.desired.wipe:
            self.storage.when_idle(node.name, partial(self.disks.wipe, node))
        node.down_reported = True
        # ``leaked_s`` is how long after the scheduled time the last process ended.
        self._emit("down", node=node.name, gone=task.pids, leaked_s=task.leaked_s)
        if node.desired.status != DOWN:
            self._bring_up(node, "heal")
        else:
            if node.spec.supervised and node.spec.replaceable:
                self._emit("hold_due", node=node.name)
            # The node's stop command, if it has one, keeps a supervisor from restarting it.
            emit_problem = partial(self._emit, "problem", node=node.name, command="stop")
            run_stop_command(self._loop, node, lambda text: emit_problem(text=text))

    def _bring_up(self, node: Node, reason: str) -> None:
        """Restart a node that the agent terminated, or wait for its supervisor to do so.

        ``reason`` is what events report as the cause of the start, such as ``first`` or ``heal``.
        """
        is_attached = node.location.is_discovered
        can_agent_start = node.startable
        # Only a supervisor, such as systemd, can restart an attached node that the agent cannot start.
        needs_supervisor = is_attached and not can_agent_start
        can_restart = can_agent_start or node.spec.supervised or needs_supervisor
        # ``start_requested`` is false if the node was never started or was stopped for good.
        if not node.start_requested or not can_restart:
            return
        # If the runner must replace the node's container first, this method is called again afterwards.
        if request_replacement(self._emit, node, partial(self._bring_up, node, reason)):
            return
        self._start_or_await(node, reason, is_attached=is_attached, needs_supervisor=needs_supervisor)

    def _start_or_await(self, node: Node, reason: str, *, is_attached: bool, needs_supervisor: bool) -> None:
        """Get a terminated node running again: start it, or wait for its supervisor to do so.

        A supervisor is an external process manager, such as systemd. If one is declared, or the agent has no
        command to start the node (``needs_supervisor``), the agent only waits. If a supervisor was merely
        seen to restart the node before, the agent waits for a while and then starts the node itself.

        ``reason`` is the cause of the start. ``is_attached`` means that the node is part of an existing
        network.
        """
        has_seen_supervisor = node.supervisor_s is not None
        expects_supervisor = node.spec.supervised or needs_supervisor or has_seen_supervisor
        reported_reason = "supervisor" if expects_supervisor and reason != "first" else reason
        on_appeared = partial(self._on_start_result, reported_reason, _ignore_start, node)
        if is_attached and node.pid is not None and is_alive(node.pid) and not is_stopping(node):
            on_appeared(node.pid, None)  # the supervisor has already restarted it
        elif node.spec.supervised:
            node.on_external_start = on_appeared
            self._emit("awaited", node=node.name, why=reason)
        elif needs_supervisor:
            node.on_external_start = on_appeared
        elif expects_supervisor:
            start_after_timeout = partial(self.start, node.name, reason)
            await_supervisor(self._loop, node, on_appeared, start_after_timeout)
        else:
            self.start(node.name, reason)

    def reapply_status(self, node: Node, since: float, done: Callable[[float], None]) -> None:
        """Kill or pause, as the active status requires, the processes that appeared at ``since``.

        ``done`` receives the seconds from ``since`` to completion.
        """
        if node.desired.status == DOWN:
            # This is no stop of the node, but of an instance that should not have started.
            on_down = partial(self._on_down, node, node.desired.wipe)
            task: Task = _stop_task(node, since, on_down, signal.SIGKILL)
        else:
            task = self._pause_task(node, since)
        original_done = task.done

        def on_finished(task: Task) -> None:
            original_done(task)
            done(task.leaked_s)

        task.done = on_finished
        self._begin_task(node, task)

    def when_quiet(
        self, then: Callable[[], None], patience_s: float = 5.0, *, nodes: Iterable[Node] | None = None
    ) -> None:
        """Call ``then`` when attached nodes have no pending operations, or after ``patience_s``.

        Attached nodes outlive the agent, so it must leave them in their desired state. This cuts their
        graceful stops short, so limit ``nodes`` to those that the agent is about to release.
        """

        def has_pending_operation(node: Node) -> bool:
            """Return whether the agent is still signalling or starting a node."""
            # A restart that only a supervisor can perform does not need the agent.
            awaits_agent_restart = node.on_external_start is not None and node.startable
            return node.task is not None or node.starting or awaits_agent_restart

        released = self.all.values() if nodes is None else nodes
        attached_nodes = [node for node in released if node.location.is_discovered]
        for node in attached_nodes:
            if isinstance(node.task, TerminateTask) and node.task.force_at > now() + _LAST_STOP_S:
                node.task.force_at, node.task.is_overruled = now() + _LAST_STOP_S, True
        busy = any(has_pending_operation(node) for node in attached_nodes)
        if busy and patience_s > 0:
            again = partial(self.when_quiet, then, patience_s - _MAX_POLL_S, nodes=attached_nodes)
            self._loop.after(_MAX_POLL_S, again)
        else:
            then()

    def _pause_task(self, node: Node, since: float) -> PauseTask:
        """Create the task for a pause that was due at ``since``. It writes undo records before it signals."""
        return PauseTask(
            since, partial(self._on_paused, node), partial(self._paused_processes.record_undo, node.name)
        )

    def _on_paused(self, node: Node, task: Task) -> None:
        """Report a completed pause, or that it was refused for lack of an undo record."""
        if isinstance(task, PauseTask) and task.refused:
            text = f"{node.name} was not paused: the undo record cannot be written ({task.refused})"
            self._emit("problem", text=text, node=node.name)
        else:
            self._emit("paused", node=node.name, pids=task.pids, leaked_s=task.leaked_s)

    def _on_resumed(self, node: Node, task: Task) -> None:
        self._emit("resumed", node=node.name, pids=task.pids, leaked_s=task.leaked_s)

    # --- events

    def restart(self, names: Iterable[str], name_of_signal: str, wipes: bool, since: float) -> None:
        """End the nodes' processes and start them again, whatever their restart policy.

        ``wipes`` also erases their data. A node that a ``down`` fault keeps down is started when that fault
        ends. Nodes that were never started stay as they are. ``since`` is when the restart was scheduled.
        """
        signum = signal_number(name_of_signal)
        for name in names:
            node = self.all[name]
            if node.start_requested and not isinstance(node.task, TerminateTask):
                on_stopped = partial(self._restart_after_stop, "restart", node, wipes)
                # Unless the agent forks the node itself, processes that start from now on belong to a
                # supervisor's restart, and are spared.
                spare_after = None if node.forked else _boot_ticks()
                self._begin_task(node, _stop_task(node, since, on_stopped, signum, latest=spare_after))
            elif node.start_requested and wipes:
                reason = "not wiped, because an earlier step was still stopping the node"
                self._emit("wiped", node=name, gone=None, why=reason)

    def _restart_after_stop(self, reason: str, node: Node, wipes: bool, task: Task) -> None:
        """Run a terminated node's queued disk operations, erase its data if ``wipes``, and start it again.

        ``task`` is the termination that has finished, and ``reason`` is reported as the cause of the start.
        """
        self.storage.perform(node)
        if wipes:
            self.storage.when_idle(node.name, partial(self.disks.wipe, node))
            is_attached = node.location.is_discovered
            if is_attached and self.members([node])[node.name]:
                # The supervisor restarted the node before the wipe finished. Kill that process too: it may
                # have read the old data or lost files while running.
                retry = partial(self._restart_after_stop, reason, node, wipes)
                self._begin_task(node, TerminateTask(task.since, retry, signal.SIGKILL, force_at=now()))
                return
        self._bring_up(node, reason)

    def stop(
        self, names: Iterable[str], name_of_signal: str, within: float, done: Callable[[], None]
    ) -> None:
        """Stop nodes permanently, with SIGKILL after ``within`` seconds, then call ``done``."""
        remaining = set(names)
        if not remaining:
            done()
        signum = signal_number(name_of_signal)
        for name in sorted(remaining):
            node = self.all[name]
            node.start_requested = False  # prevents any restart
            on_stopped = partial(_count_stopped, name, remaining, done)
            self._begin_task(node, TerminateTask(now(), on_stopped, signum, force_at=now() + within))

    # --- polling until tasks complete

    def _begin_task(self, node: Node, task: Task) -> None:
        """Assign a task to a node, send an immediate SIGKILL or SIGSTOP to its main process, and poll.

        A task terminates, pauses or resumes the node's processes; ``_step_tasks`` polls until it is done.
        A termination is refused if the undo record for restarting the node cannot be written.
        """
        if isinstance(task, TerminateTask) and not self._record_restart_undo(node):
            return
        node.task = task
        if isinstance(task, TerminateTask):
            self._prepare_termination(node)
            if task.number == signal.SIGKILL:  # ``number`` is the task's signal
                self._signal_main(node, signal.SIGKILL, task)
        elif isinstance(task, PauseTask):
            main = self._unstopped_main(node)
            if main and task.may_stop([main.pid]):  # this writes the undo record
                self._signal_main(node, signal.SIGSTOP, task)
        self._poll_s = _MIN_POLL_S
        if self._check_timer is None:
            self._check_timer = self._loop.after(0, self._step_tasks)

    def _record_restart_undo(self, node: Node) -> bool:
        """Record how to restart an attached node, in case the agent dies while the node is down.

        If the node needs such an undo record and it cannot be written, report that and return False.
        """
        if not node.restart_record:
            return True
        try:
            node.restart_record.record_undo()
        except OSError as problem:
            text = (
                f"{node.name} was not killed: the undo record for restarting it cannot be written: {problem}"
            )
            self._emit("problem", text=text, node=node.name)
            return False
        return True

    def _prepare_termination(self, node: Node) -> None:
        """Cancel any pending start of a node, and mark its coming exits as caused by the agent."""
        finish_wait(node, None)  # stop waiting for a new main process to appear
        node.is_start_interrupted = True
        self.audit.stopping(node)  # watch for failed starts until the node runs again
        self._stop_timer(node)
        node.is_exit_expected, node.released_at = True, now()

    def _unstopped_main(self, node: Node) -> Member | None:
        """Return the main process, unless it is already stopped."""
        main = read(node.pid, self._excluded) if node.pid is not None else None
        return None if main is None or main.stopped else main

    def _signal_main(self, node: Node, signum: int, task: Task) -> None:
        """Signal the main process at once. Later scans of /proc find the node's other processes."""
        if node.pidfd is None or node.pid is None:
            return
        task.pids.append(node.pid)
        with contextlib.suppress(ProcessLookupError):
            syscalls.pidfd_send_signal(node.pidfd, signum)

    def _step_tasks(self) -> None:
        """Advance every node's task with one scan of /proc. Poll again, with backoff, while any remains."""
        self._check_timer = None
        nodes_with_task = [candidate for candidate in self.all.values() if candidate.task]
        members_by_node = self.members(nodes_with_task)
        scanned_at = now()
        for node in nodes_with_task:
            task = node.task
            if task is None:
                continue
            if isinstance(task, TerminateTask) and task.is_unannounced:
                task.is_unannounced = False
                if node.pid is not None and not node.on_stop_exit and is_alive(node.pid):
                    ask = partial(self._ask_for_stop_code, node)
                    GracefulStop(self._loop, self._emit, node, task, members_by_node[node.name], ask)
            is_done = task.step(members_by_node[node.name], scanned_at)
            if isinstance(task, TerminateTask) and isinstance(node.location, NodeLocation):
                self._report_containers(node.name, node.location, task)
            if not is_done:
                continue
            # A termination also waits for the exit of the main process to be handled. It does not if it
            # spares the processes that started after ``latest``, because the main process may then be new.
            awaits_main_exit = isinstance(task, TerminateTask) and task.latest is None
            if node.on_stop_exit or (awaits_main_exit and (node.pid is not None or node.starting)):
                continue  # the process is dead, but its exit has not been handled yet
            self._finish_task(node, task, scanned_at)
        if self._check_timer is None and any(candidate.task for candidate in self.all.values()):
            self._check_timer = self._loop.after(self._poll_s, self._step_tasks)
            self._poll_s = min(self._poll_s * 1.5, _MAX_POLL_S)

    def _finish_task(self, node: Node, task: Task, finished_at: float) -> None:
        """Complete a node's termination, pause or resume task, and run the task's ``done`` callback.

        If the desired status became ``down`` while the task was running, begin that termination now.
        """
        node.task = None
        node.settled_at = finished_at  # when the node reached its desired state
        # After a termination or a resume, no process of the node may remain paused.
        if not isinstance(task, PauseTask):
            self._paused_processes.resume(node.name)
        self.audit.explain(*task.pids)  # so that their exits are not reported as failed starts
        task.done(task)
        is_down_pending = node.desired.status == DOWN and not node.down_reported
        if node.task is None and is_down_pending:  # the callback may have begun another task
            self._begin_task(node, self._down_task(node, task.since))

    def _report_containers(self, name: str, location: NodeLocation, task: Task) -> None:
        """Emit ``signalled`` once for each container of a pod whose processes the task has signalled.

        The runner then knows that a fault caused the container's exit, and does not report it as a crash.
        """
        pod_uid = location.what.value  # the identifier by which the node is discovered
        for container in sorted(location.containers.take_unreported(task.pids)):
            self._emit("signalled", node=name, pod=pod_uid, container=container.name, id=container.id)


def _stop_task(
    node: Node, since: float, done: Callable[[Task], None], signum: int, latest: int | None = None
) -> TerminateTask:
    """Create the task with which a fault ends a node's processes: SIGKILL follows after its stop timeout."""
    task = TerminateTask(since, done, signum, now() + node.spec.stop_s, latest)
    task.is_unannounced = signum != signal.SIGKILL
    return task


def _hurry(node: Node, task: TerminateTask) -> None:
    """Send SIGKILL to a node that is stopping, if its new status cannot wait. A heal waits for the exit."""
    status = node.desired.status
    if status == RUNNING or (status == DOWN and signal_number(node.desired.signal) != signal.SIGKILL):
        return
    task.force_at, task.is_overruled = now(), status == DOWN


def _shared_location(node: Node) -> NodeLocation | None:
    """Return the node's location if its network namespace does not identify its processes, otherwise None.

    That is so if the namespace is ``shared``, or if the node is a container or pod (``contained``).
    """
    location = node.location
    if isinstance(location, NodeLocation) and (location.shared or location.contained):
        return location
    return None


def _needs_wipe_task(node: Node, old_state: DesiredState, new_state: DesiredState) -> bool:
    """Return whether a node that stays down needs another ``down`` task, for a newly requested wipe.

    A wipe runs at the end of a ``down`` task, so a task that is still in progress suffices.
    """
    stays_down = new_state.status == old_state.status == DOWN
    is_wipe_added = new_state.wipe and not old_state.wipe
    return stays_down and is_wipe_added and node.task is None


def _needs_upgrade_restart(node: Node, old_state: DesiredState, new_state: DesiredState) -> bool:
    """Return whether a node must be restarted now because its desired version has changed."""
    # A node whose container the runner replaces (``replaceable``) may already run the desired version, if it
    # was upgraded before it moved to this host.
    if node.spec.replaceable and (new_state.version or node.spec.version) == node.version:
        return False
    if new_state.version == old_state.version:
        return False
    # A node that was down, is not started or must stop gets the new version at its next start.
    return old_state.status != DOWN and node.start_requested and not node.must_stop


def _boot_ticks() -> int:
    """Return the current time in clock ticks since boot, the unit of process start times."""
    return int(time.clock_gettime(time.CLOCK_BOOTTIME) * os.sysconf("SC_CLK_TCK"))


def _ignore_start(node: str, pid: int | None, error: str | None) -> None:
    """Ignore the result of a start."""


def _ignore_follow(node: str) -> None:
    """Do nothing. The timeline replaces this default hook."""


def _count_stopped(name: str, remaining: set[str], done: Callable[[], None], task: Task) -> None:
    """Remove a stopped node from ``remaining``, and call ``done`` after the last one."""
    remaining.discard(name)
    if not remaining:
        done()


def _is_running(node: Node) -> bool:
    """Return whether the node counts as running, so that starting it would be an error.

    Normally, a node runs until the exit of its main process is reported. For a container, that report may
    come after its last processes are gone. So a node with a start command stops counting as running as soon
    as it is being terminated.
    """
    if node.pid is None:
        return False
    has_start_command = bool(node.spec.back)
    if not has_start_command:
        return True
    is_being_terminated = node.is_exit_expected or is_stopping(node)
    return not is_being_terminated
