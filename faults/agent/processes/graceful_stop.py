"""Reporting how a node's processes end after a signal that they can handle."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from faults.agent.discovery.location import NodeLocation
from faults.agent.event_loop import Loop, now
from faults.agent.kernel import syscalls
from faults.agent.monitor.logs import container_logs
from faults.agent.monitor.logs.crash_line import PANIC, crash_line
from faults.agent.node_state import Emit, Node
from faults.agent.processes import process_info
from faults.agent.processes.crash_rules import UTILITIES
from faults.agent.processes.members import Member, is_alive
from faults.agent.processes.signal_tasks import TerminateTask

_LOG_DELAY_S = 0.3
"""A container runtime copies a process's last output to the log after the exit."""


class GracefulStop:
    """Emits ``stopping``, and ``stopped`` once the main process and the programs beside it have ended.

    Shell utilities, a pod's sidecars and instances that a supervisor starts meanwhile are no part of it.
    """

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        node: Node,
        task: TerminateTask,
        members: Sequence[Member],
        on_unknown_code: Callable[[], None],
    ) -> None:
        """Begin to watch a node with a live main process. Call this before ``task`` sends its signal."""
        self._loop, self._emit, self._node, self._task = loop, emit, node, task
        self._on_unknown_code, node.on_stop_exit = on_unknown_code, self.exited
        self._began, self._log = now(), node.spec.log
        self._log_size = container_logs.size(self._log) if self._log else 0
        self._main = self._program = node.pid or 0
        self._names = {self._main: process_info.executable(self._main)}
        self._codes: dict[int, int | None] = {}
        location, is_wrapped = node.location, self._names[self._main] in UTILITIES
        programs = []
        for member in sorted(members, key=lambda member: (member.started, member.pid)):
            name = process_info.executable(member.pid)
            if member.pid == self._main or not name or name in UTILITIES:
                continue
            if isinstance(location, NodeLocation) and location.is_sidecar(member.pid, node.spec.container):
                continue
            with contextlib.suppress(OSError):
                pidfd = syscalls.pidfd_open(member.pid)
                loop.when_readable(pidfd, partial(self._child_exited, member.pid, pidfd))
                self._names[member.pid] = name
                programs.append(member)
        if is_wrapped and programs:  # a shell dies of the signal, whatever becomes of its program
            servers = (member for member in programs if process_info.listens(member.pid, member.parent))
            self._program = next(servers, programs[0]).pid
        name = signal.Signals(task.number).name.removeprefix("SIG").lower()
        emit("stopping", node=node.name, signal=name, timeout_s=node.spec.stop_s)
        if task.force_at > now() and not task.is_overruled:
            task.force_at = now() + node.spec.stop_s  # the timeout counts from the signal

    def _child_exited(self, pid: int, pidfd: int) -> None:
        if is_alive(pid):  # a stale event for a reused descriptor
            return
        code = process_info.exit_code(pid, pidfd)
        self._loop.forget(pidfd)
        os.close(pidfd)
        self.exited(pid, code)

    def exited(self, pid: int, code: int | None) -> None:
        """Record the exit of one process. ``code`` is negative for a signal, and None if unknown."""
        if pid not in self._names or pid in self._codes:
            return
        self._codes[pid] = code
        if len(self._codes) < len(self._names):
            return
        self._node.on_stop_exit = None
        code = self._codes[self._program]
        if code is None and self._codes[self._main] != -self._task.first_signal:
            code = self._codes[self._main]  # a wrapper that survives the signal passes the code on
        fields: dict[str, Any] = {
            "at": round(now(), 6),
            "took_s": round(now() - self._began, 6),
            "code": code,
        }
        # A process that had just exited by itself may still have been sent SIGKILL.
        fields["forced"] = any(
            self._codes.get(pid, 0) in (None, -signal.SIGKILL) for pid in self._task.killed
        )
        if fields["forced"] and self._task.is_overruled:
            fields["interrupted"] = True
        if others := [[self._names[pid], code] for pid, code in self._codes.items() if pid != self._program]:
            fields["others"] = others
        self._report(fields, may_wait=self._node.location.is_discovered)

    def _report(self, fields: dict[str, Any], *, may_wait: bool) -> None:
        """Emit ``stopped``, with the panic that the log has since the signal."""
        usual = (0, -self._task.first_signal, 128 + self._task.first_signal)
        is_abnormal = any(code not in usual for code in (fields["code"], *self._codes.values()))
        if self._log and any(map(os.path.isfile, container_logs.files(self._log))):
            fields["text"] = crash_line(self._log, self._log_size, PANIC)
            if may_wait and is_abnormal and not fields["text"] and not fields["forced"]:
                self._loop.after(_LOG_DELAY_S, partial(self._report, fields, may_wait=False))
                return
        self._emit("stopped", node=self._node.name, **fields)
        if fields["code"] is None:
            self._on_unknown_code()
