"""Reporting how a node's processes end after a signal that they can handle.

``stopping`` reports the signal. A heal waits for the stop, and a pause or a kill ends it with SIGKILL. In
``stopped``, ``others`` has ``[program, code]`` for the processes besides the node's program, and
``interrupted`` means that a kill or the agent's exit caused the SIGKILL. After an abnormal exit, ``text`` has
the panic that was logged since the signal, and ``thread_died`` is whether that text reports a dead thread.
"""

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
from faults.agent.kernel.members import Member, is_alive
from faults.agent.kernel.signal_tasks import TerminateTask
from faults.agent.logs import container_logs
from faults.agent.logs.crash_line import dead_thread_line, final_exception_line, panic_line
from faults.agent.node_state import Emit, Node
from faults.agent.processes import process_info
from faults.agent.processes.process_roles import ProcessRoles
from faults.agent.processes.stop_delivery import StopDelivery

_LOG_DELAY_S = 0.3
"""A container runtime or a pipe copies a process's last output to the log after the exit."""
_KILLED = (None, -signal.SIGKILL)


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
        self._began = now()
        own = [member for member in members if not _is_sidecar(node, member.pid)]
        self._roles = roles = ProcessRoles(node.pid or 0, own)
        self._codes: dict[int, int | None] = {}
        self._watched = [roles.main]
        for pid in (pid for pid in roles.programs if pid != roles.main):
            with contextlib.suppress(OSError):
                pidfd = syscalls.pidfd_open(pid)
                loop.when_readable(pidfd, partial(self._child_exited, pid, pidfd))
                self._watched.append(pid)
        self._stderr = _open_stderr(roles.principals[0], node.spec.log)
        logs = (node.spec.log, None if self._stderr is None else f"/proc/self/fd/{self._stderr}")
        self._log_sizes = {log: container_logs.size(log) for log in logs if log}
        self._delivery = delivery = StopDelivery(loop, emit, node, task, roles, self._codes)
        self._usual_codes = {0, *(code for n in delivery.signal_numbers for code in (-n, 128 + n))}
        emit(
            "stopping",
            node=node.name,
            signal=signal.Signals(task.number).name.removeprefix("SIG").lower(),
            signal_numbers=delivery.signal_numbers,
            timeout_s=node.spec.stop_s,
            limit_s=delivery.limit_s,
            **({"success_codes": node.spec.success_codes} if node.spec.success_codes else {}),
        )
        if task.force_at > now() and not task.is_overruled:
            task.force_at = now() + delivery.limit_s  # the timeout counts from the signal
        if task.number in (signal.SIGTERM, signal.SIGINT):
            task.delivery, task.pids = delivery, [member.pid for member in members]
            delivery.begin()

    def _child_exited(self, pid: int, pidfd: int) -> None:
        if is_alive(pid):  # a stale event for a reused descriptor
            return
        code = process_info.exit_code(pid, pidfd)
        self._loop.forget(pidfd)
        os.close(pidfd)
        self.exited(pid, code)

    def exited(self, pid: int, code: int | None) -> None:
        """Record the exit of one process. ``code`` is negative for a signal, and None if unknown."""
        if pid not in self._watched or pid in self._codes:
            return
        self._codes[pid] = code
        if len(self._codes) < len(self._watched):
            return
        self._node.on_stop_exit = None
        program, main_code, took_s = (
            self._deciding_process(),
            self._codes[self._roles.main],
            now() - self._began,
        )
        code = self._codes[program]
        if code is None and -(main_code or 0) not in self._delivery.signal_numbers:
            code = main_code  # a wrapper that survives the signal passes the code on
        fields: dict[str, Any] = {"at": round(now(), 6), "took_s": round(took_s, 6), "code": code}
        delivery = self._delivery
        if delivery.hooks_s:
            delivery.end_hooks()
            fields["limit_s"] = round(delivery.limit_s, 6)
        has_timed_out = delivery.by_platform and took_s >= delivery.hooks_s + self._node.spec.stop_s
        killed = self._task.killed | ({program, self._roles.main} if has_timed_out else set())
        # A process that had just exited by itself may still have been sent SIGKILL.
        fields["forced"] = any(self._codes.get(pid, 0) in _KILLED for pid in killed)
        if (fields["forced"] and self._task.is_overruled) or is_alive(self._roles.main):
            fields["interrupted"] = True
        if others := [[self._roles.names[pid], code] for pid, code in self._codes.items() if pid != program]:
            fields["others"] = others
        self._report(fields, may_wait=self._node.location.is_discovered or bool(self._roles.log_readers))

    def _deciding_process(self) -> int:
        """Return the process whose exit code stands for the node: preferably one that has failed."""
        roles, codes = self._roles, self._codes
        principals = [pid for pid in roles.principals if pid in codes] or [roles.main]
        # When a container's first process exits, the kernel kills the rest, such as an exporter.
        candidates = [pid for pid in principals if codes[pid] != -signal.SIGKILL] or principals
        if self._delivery.by_platform or roles.main in roles.programs or not roles.servers:
            candidates.append(roles.main)
        unusual = [pid for pid in candidates if codes[pid] not in (None, *self._usual_codes)]
        listed = self._node.spec.success_codes
        accepted = {*listed, *(128 - code for code in listed if code > 128)}
        return min(unusual, key=lambda pid: codes[pid] in accepted, default=candidates[0])

    def _report(self, fields: dict[str, Any], *, may_wait: bool) -> None:
        """Emit ``stopped``, with the panic that was logged since the signal."""
        if logs := [log for log in self._log_sizes if any(map(os.path.isfile, container_logs.files(log)))]:
            panic = max(panic_line(log, self._log_sizes[log]) for log in logs)
            dead_thread = max(dead_thread_line(log, self._log_sizes[log]) for log in logs)
            # A Rust panic's text has its message too, which is in the next line.
            fields["text"] = panic if panic.startswith(dead_thread) else dead_thread
            fields["thread_died"] = bool(dead_thread)
            is_abnormal = not self._usual_codes.issuperset(self._codes.values())
            if is_abnormal and not fields["text"] and not fields["forced"]:
                fields["text"] = max(final_exception_line(log, self._log_sizes[log]) for log in logs)
                if may_wait and not fields["text"]:
                    self._loop.after(_LOG_DELAY_S, partial(self._report, fields, may_wait=False))
                    return
        if self._stderr is not None:
            os.close(self._stderr)
        self._emit("stopped", node=self._node.name, **fields)
        if fields["code"] is None:
            self._on_unknown_code()


def _is_sidecar(node: Node, pid: int) -> bool:
    return isinstance(node.location, NodeLocation) and node.location.is_sidecar(pid, node.spec.container)


def _open_stderr(pid: int, log: str | None) -> int | None:
    """Open a process's standard error, if that is a file other than ``log``."""
    path = f"/proc/{pid}/fd/2"
    with contextlib.suppress(OSError):
        if os.readlink(path) != log and os.path.isfile(path):
            return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    return None
