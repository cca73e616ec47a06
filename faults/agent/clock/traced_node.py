"""Tracing, patching and restoring one node's processes, across forks and execs.

Methods that use ptrace must run in the node's tracer thread. Every ptrace stop is passed to
``handle_status``, regardless of which thread waited for it.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator

from faults.agent.clock.architecture import ThreadPosition
from faults.agent.clock.errors import ProcessGone, Refusal
from faults.agent.clock.ptrace_calls import ptrace
from faults.agent.clock.ptrace_stops import (
    CONT,
    EVENT_EXEC,
    EVENT_STOP,
    LISTEN,
    STOP_TIMEOUT_S,
    WALL,
    WNOTHREAD,
    StoppedThreads,
    in_blob,
    seize,
    signal_frames,
    status_field,
    tasks,
)
from faults.agent.clock.skew_parameters import Line
from faults.agent.clock.vdso_patch import Target, patch_plan

_TRIES = 40


class TracedNode:
    """The traced processes of one node.

    While ``skew`` is None they are being restored, as are any children that they fork meanwhile.
    """

    def __init__(self, line: Line | None) -> None:
        self.skew = line
        self.processes: dict[int, Target | None] = {}  # None: traced, but cannot be patched
        self.refused: dict[int, str] = {}
        self._pid_by_tid: dict[int, int] = {}

    # -- requests from the service

    def traces(self, tid: int) -> bool:
        """Return whether this node's tracer is known to trace the thread."""
        return tid in self._pid_by_tid

    def unpatched_pids(self) -> list[int]:
        """Return the pids whose clock is no longer skewed, because another process removed the patch."""
        pids = []
        for pid, target in self.processes.items():
            if not self.skew or not target:
                continue  # no skew is active, or the process could never be patched
            # A process that cannot be read is skipped. If it has called exec, it is patched again anyway.
            with contextlib.suppress(ProcessGone, Refusal):
                is_patch_intact = target.patched() and target.has_jumps()
                if not is_patch_intact:
                    pids.append(pid)
        return pids

    def attach(self, pid: int) -> None:
        """Trace all threads of a process and apply the skew. Raises Refusal or ProcessGone."""
        self._seize(pid)
        self._apply_skew(pid)

    def update(self, pid: int, line: Line) -> None:
        """Change the skew of a traced process. Raises Refusal or ProcessGone.

        ``line`` holds the new skew parameters.
        """
        self.skew = line
        self._apply_skew(pid)

    def restore(self, pid: int) -> None:
        """Remove the patch from a process, which stays traced until the tracer thread exits.

        Raises Refusal or ProcessGone.
        """
        self._seize(pid)
        target = self.processes.get(pid) or Target(pid)
        self.processes[pid] = target
        self.refused.pop(pid, None)
        if target.patched():
            self._remove_patch(pid, target)

    def close(self) -> None:
        """Forget all processes. The kernel detaches them when the tracer thread exits."""
        for target in self.processes.values():
            if target:
                target.close()
        self.processes.clear()
        self._pid_by_tid.clear()

    # -- ptrace stops

    def handle_status(self, tid: int, status: int) -> None:
        """Handle a thread's wait status, then let the thread continue as if it were not traced."""
        if not os.WIFSTOPPED(status):
            self._forget_thread(tid)
            return
        # The upper bits hold the ptrace event, which is 0 if the thread stopped to receive a signal.
        event, stop_signal = status >> 16, os.WSTOPSIG(status)
        with contextlib.suppress(ProcessLookupError):
            if event == EVENT_EXEC:
                # An exec ends the other threads and replaces the address space, including the patch.
                self._forget_process(tid)
                self._pid_by_tid[tid] = tid
                self._patch_stopped(tid)
            elif tid not in self._pid_by_tid:
                self._register_child(tid)
            if event == EVENT_STOP and stop_signal != signal.SIGTRAP:
                ptrace(LISTEN, tid)  # group-stop: stay stopped until SIGCONT
            else:
                ptrace(CONT, tid, 0, 0 if event else stop_signal)  # deliver the signal, if it was one

    def _register_child(self, tid: int) -> None:
        """Register a new thread that ptrace attached automatically, and patch it if it is a new process."""
        # The thread group ID is the thread's process ID. It is unreadable (0) if the thread has exited.
        pid = int(status_field(tid, "Tgid") or 0)
        self._pid_by_tid[tid] = pid or tid
        if pid == tid and pid not in self.processes:
            self._patch_stopped(pid)

    def _patch_stopped(self, pid: int) -> None:
        """Patch a process whose only thread is stopped after an exec or fork.

        If the node has no active skew, remove any patch that the process inherited instead.
        """
        with contextlib.suppress(ProcessGone, Refusal):  # a refusal is kept in ``refused``
            if self.skew is None:
                with Target(pid) as target:
                    if target.patched():
                        self._remove_patch(pid, target, only_thread_stopped=True)
            else:
                self._apply_skew(pid, only_thread_stopped=True)

    def _forget_thread(self, tid: int) -> None:
        """Forget a thread that has exited, and its whole process if it was the main thread."""
        pid = self._pid_by_tid.pop(tid, tid)
        if pid == tid:
            self._forget_process(pid)

    def _forget_process(self, pid: int) -> None:
        """Forget a process and all its threads, and close its memory file."""
        target = self.processes.pop(pid, None)
        self.refused.pop(pid, None)
        if target:
            target.close()
        for tid in [thread for thread, owner_pid in self._pid_by_tid.items() if owner_pid == pid]:
            del self._pid_by_tid[tid]

    def _seize(self, pid: int) -> None:
        """Attach to every thread of a process with ptrace. Raises ProcessGone if it has none, or Refusal.

        Threads that start meanwhile attach automatically or are found in the next pass.
        """
        while untraced := [thread for thread in tasks(pid) if self._pid_by_tid.get(thread) != pid]:
            for tid in untraced:
                if seize(tid):
                    self._pid_by_tid[tid] = pid
                elif status_field(tid, "State")[:1] in ("Z", "X"):
                    # A zombie or dead main thread cannot be traced, but stays listed while other threads
                    # live. Record it, so that the loop ends.
                    self._pid_by_tid[tid] = pid
        if pid not in self._pid_by_tid.values():
            raise ProcessGone

    # -- patching

    def _apply_skew(self, pid: int, *, only_thread_stopped: bool = False) -> None:
        """Apply the skew to a traced process, and record the outcome in ``processes`` and ``refused``.

        ``only_thread_stopped`` means that the process has one thread, which is already stopped after a fork
        or exec. Raises Refusal, or ProcessGone after forgetting the process.
        """
        assert self.skew is not None
        target = self.processes.get(pid)  # the process's open address space, if it is cached
        try:
            # Try twice: after an exec, the cached address space is stale and must be opened again.
            for _ in range(2):
                target = target or Target(pid)
                try:
                    self._install(pid, target, self.skew, only_thread_stopped)
                    break
                except ProcessGone:  # it exited, or has an exec stop that is not yet handled
                    target.close()
                    target = None
            else:  # both tries failed, so the process has really exited
                raise ProcessGone
        except Refusal as e:
            self.refused[pid] = str(e)
            if target:
                target.close()
            # None marks a process that is traced but cannot be patched.
            self.processes[pid] = None
            raise
        except ProcessGone:
            self._forget_process(pid)
            raise
        self.processes[pid] = target
        self.refused.pop(pid, None)

    def _install(self, pid: int, target: Target, skew: Line, only_thread_stopped: bool) -> None:
        """Write the skew parameters, and the injected code and entry jumps where they are missing.

        The entry jumps redirect the vDSO's clock functions to the injected code. ``only_thread_stopped``
        means that the process's only thread is already stopped after a fork or exec, so the jumps can be
        written at once. Raises Refusal or ProcessGone.
        """
        # A complete patch needs only the new parameters.
        if target.patched():
            target.update(skew)
            if target.has_jumps():
                return
        # Unlike ``patched``, ``check`` compares the whole vDSO, and refuses one with other modifications.
        has_injected_code = target.check()
        if has_injected_code:
            target.update(skew)
        else:
            target.write_blob(skew)
        if only_thread_stopped:
            target.install_jumps()
            return
        for _ in self._attempts():
            if self._install_jumps(pid, target):
                return
        raise Refusal("its vDSO cannot be patched safely: a thread was reading the clock at every attempt")

    def _install_jumps(self, pid: int, target: Target) -> bool:
        """Write the entry jumps if that is safe, and return whether it was.

        The jumps overwrite the first instructions of the vDSO's clock functions. No thread may be executing
        those bytes, or return to them from a signal handler. A thread that is executing them is moved to the
        relocated copy of its instruction, if there is one and ptrace has stopped (``is_held``) the thread.
        """
        # Address within the overwritten bytes → offset of its relocated instruction, or None if it has none.
        relocated_offsets = {
            target.base + old_offset: new_offset
            for old_offset, new_offset in patch_plan().relocated_boundaries.items()
        }
        with StoppedThreads(pid, self.handle_status) as stopped:
            positions = stopped.positions()
            for tid, position in positions.items():
                if any(frame.ip in relocated_offsets for frame in signal_frames(target, position.sp)):
                    return False
                if position.ip in relocated_offsets:
                    new_offset = relocated_offsets[position.ip]
                    if new_offset is None or not stopped.is_held(tid):
                        return False
                    stopped.move(tid, target.base + new_offset)
            target.install_jumps()
            return True

    def _remove_patch(self, pid: int, target: Target, *, only_thread_stopped: bool = False) -> None:
        """Restore a process's real clock by removing the patch from its vDSO.

        The patch consists of injected code, and of jumps to it from the vDSO's clock functions. The jumps are
        removed first, so that no thread can enter the code again. The code is erased once each thread has
        been seen outside it. Raises Refusal if a thread never leaves it.

        ``only_thread_stopped`` means that the process's only thread is stopped after a fork or exec. Both
        parts can then be removed at once.
        """
        extent, vdso_size = target.extent(), len(patch_plan().image)

        def is_in_injected_code(position: ThreadPosition) -> bool:
            return in_blob(target, extent, vdso_size, position)

        if only_thread_stopped:
            target.remove_jumps()
            target.wipe()
            return
        seen_outside: set[int] = set()
        for attempt in self._attempts():
            with StoppedThreads(pid, self.handle_status) as stopped:
                positions = stopped.positions()
                if attempt == 0:
                    target.remove_jumps()
                for tid, position in positions.items():
                    if tid in seen_outside:
                        continue
                    if _ensure_outside(stopped, tid, position, is_in_injected_code):
                        seen_outside.add(tid)
                if seen_outside >= positions.keys():
                    target.wipe()
                    return
        raise Refusal(
            "its clock is restored, but the vDSO patch cannot be erased: a thread is still executing it"
        )

    def _attempts(self) -> Iterator[int]:
        """Yield attempt numbers with backoff, letting all tracees run between attempts.

        Stops only when both ``STOP_TIMEOUT_S`` and ``_TRIES`` are exceeded, so a slow host gets enough
        attempts. Ptrace stops are handled during the backoff; otherwise a thread that receives many signals
        would never advance.
        """
        deadline = time.monotonic() + STOP_TIMEOUT_S
        backoff_s = 0.001
        attempt = 0
        while True:
            yield attempt
            attempt += 1
            retry_at = time.monotonic() + backoff_s
            if retry_at > deadline and attempt > _TRIES:
                return
            while time.monotonic() < retry_at:
                self._handle_pending()
                time.sleep(0.0001)
            backoff_s = min(backoff_s * 1.5, 0.05)

    def _handle_pending(self) -> None:
        """Handle all pending ptrace stops and exits of this thread's tracees, without blocking."""
        while True:
            try:
                tid, status = os.waitpid(-1, WALL | WNOTHREAD | os.WNOHANG)
            except ChildProcessError:
                return
            if tid == 0:
                return
            self.handle_status(tid, status)


def _ensure_outside(
    stopped: StoppedThreads,
    tid: int,
    position: ThreadPosition,
    is_in_injected_code: Callable[[ThreadPosition], bool],
) -> bool:
    """Return whether a stopped thread is outside the injected clock code, so that the code can be erased.

    A thread that is inside normally leaves by itself once it runs again. But a thread of a paused process
    (SIGSTOP) never would, so it is moved out here by running it briefly.
    """
    if not is_in_injected_code(position):
        return True
    is_in_ptrace_stop = stopped.is_held(tid)  # only then can the thread be controlled
    if is_in_ptrace_stop and stopped.paused(tid):
        return stopped.step_out(tid, is_in_injected_code)
    return False
