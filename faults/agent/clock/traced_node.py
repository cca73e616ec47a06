"""Tracing, patching and restoring one node's processes, across forks and execs.

Methods that use ptrace must run in the node's tracer thread. Every ptrace stop is passed to
``handle_status``, regardless of which thread waited for it.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator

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

    While ``line`` is None they are being restored, as are any children that they fork meanwhile.
    """

    def __init__(self, line: Line | None) -> None:
        self.line = line
        self.processes: dict[int, Target | None] = {}  # None: traced, but cannot be patched
        self.refused: dict[int, str] = {}
        self._threads: dict[int, int] = {}

    # -- requests from the service

    def traces(self, tid: int) -> bool:
        """Return whether this node's tracer is known to trace the thread."""
        return tid in self._threads

    def unpatched_pids(self) -> list[int]:
        """Return the pids that should be skewed but whose patch another process has removed."""
        pids = []
        for pid, target in self.processes.items():
            with contextlib.suppress(ProcessGone, Refusal):  # Gone: an exec, after which it is patched again
                if self.line and target and not (target.patched() and target.has_jumps()):
                    pids.append(pid)
        return pids

    def attach(self, pid: int) -> None:
        """Trace all threads of a process and apply the skew. Raises Refusal or ProcessGone."""
        self._seize(pid)
        self._apply_skew(pid)

    def update(self, pid: int, line: Line) -> None:
        """Change the skew of a traced process. Raises Refusal or ProcessGone."""
        self.line = line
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
        self._threads.clear()

    # -- ptrace stops

    def handle_status(self, tid: int, status: int) -> None:
        """Handle a thread's wait status, then let the thread continue as if it were not traced."""
        if not os.WIFSTOPPED(status):
            self._forget(tid)
            return
        event, number = status >> 16, os.WSTOPSIG(status)
        with contextlib.suppress(ProcessLookupError):
            if event == EVENT_EXEC:
                self._forget_all(tid)
                self._threads[tid] = tid
                self._patch_stopped(tid)
            elif tid not in self._threads:
                self._register_child(tid)
            if event == EVENT_STOP and number != signal.SIGTRAP:
                ptrace(LISTEN, tid)  # group-stop: stay stopped until SIGCONT
            else:
                ptrace(CONT, tid, 0, 0 if event else number)

    def _register_child(self, tid: int) -> None:
        """Register an automatically attached thread or process at its first stop."""
        pid = int(status_field(tid, "Tgid") or 0)
        self._threads[tid] = pid or tid
        if pid == tid and pid not in self.processes:
            self._patch_stopped(pid)

    def _patch_stopped(self, pid: int) -> None:
        """Patch, or restore, a process that is stopped after an exec or fork."""
        with contextlib.suppress(ProcessGone, Refusal):  # a refusal is kept in ``refused``
            if self.line is None:
                with Target(pid) as target:
                    if target.patched():
                        self._remove_patch(pid, target, still=True)
            else:
                self._apply_skew(pid, still=True)

    def _forget(self, tid: int) -> None:
        pid = self._threads.pop(tid, tid)
        if pid == tid:
            self._forget_all(pid)

    def _forget_all(self, pid: int) -> None:
        target = self.processes.pop(pid, None)
        self.refused.pop(pid, None)
        if target:
            target.close()
        for tid in [t for t, p in self._threads.items() if p == pid]:
            del self._threads[tid]

    def _seize(self, pid: int) -> None:
        """Attach to every thread. New threads attach automatically or are found in the next pass."""
        while fresh := [t for t in tasks(pid) if self._threads.get(t) != pid]:
            for tid in fresh:
                if seize(tid):
                    self._threads[tid] = pid
                elif status_field(tid, "State")[:1] in ("Z", "X"):
                    self._threads[tid] = pid  # zombie leader of a live thread group
        if pid not in self._threads.values():
            raise ProcessGone

    # -- patching

    def _apply_skew(self, pid: int, *, still: bool = False) -> None:
        """Apply the skew to a traced process. ``still`` means that its only thread is stopped."""
        assert self.line is not None
        target = self.processes.get(pid)
        try:
            for _ in range(2):
                target = target or Target(pid)
                try:
                    self._install(pid, target, self.line, still)
                    break
                except ProcessGone:  # it exited, or has an exec stop that is not yet handled
                    target.close()
                    target = None
            else:
                raise ProcessGone
        except Refusal as e:
            self.refused[pid] = str(e)
            if target:
                target.close()
            self.processes[pid] = None
            raise
        except ProcessGone:
            self._forget_all(pid)
            raise
        self.processes[pid] = target
        self.refused.pop(pid, None)

    def _install(self, pid: int, target: Target, line: Line, still: bool) -> None:
        if target.patched():
            target.update(line)
            if target.has_jumps():
                return
        if target.check():
            target.update(line)
        else:
            target.write_blob(line)
        if still:
            target.install_jumps()
            return
        for _ in self._attempts():
            if self._install_jumps(pid, target):
                return
        raise Refusal("its vDSO cannot be patched safely: a thread was reading the clock at every attempt")

    def _install_jumps(self, pid: int, target: Target) -> bool:
        """Write the entry jumps if that is safe, and return whether it was.

        No thread may be executing the overwritten bytes or return to them from a signal handler. Stopped
        threads are moved to the trampoline if possible.
        """
        inside = {target.base + old: new for old, new in patch_plan().inside.items()}
        with StoppedThreads(pid, self.handle_status) as hold:
            positions = hold.positions()
            for tid, position in positions.items():
                if any(frame.ip in inside for frame in signal_frames(target, position.sp)):
                    return False
                if position.ip in inside:
                    new = inside[position.ip]
                    if new is None or not hold.is_held(tid):
                        return False
                    hold.move(tid, target.base + new)
            target.install_jumps()
            return True

    def _remove_patch(self, pid: int, target: Target, *, still: bool = False) -> None:
        """Remove the entry jumps, then erase the injected code once each thread has been seen outside it.

        Without the jumps, no thread can enter the injected code again.
        """
        extent, size = target.extent(), len(patch_plan().image)

        def inside(position: ThreadPosition) -> bool:
            return in_blob(target, extent, size, position)

        if still:
            target.remove_jumps()
            target.wipe()
            return
        cleared: set[int] = set()
        for attempt in self._attempts():
            with StoppedThreads(pid, self.handle_status) as hold:
                positions = hold.positions()
                if attempt == 0:
                    target.remove_jumps()
                for tid, position in positions.items():
                    if tid not in cleared and (
                        not inside(position)
                        or (hold.is_held(tid) and hold.paused(tid) and hold.step_out(tid, inside))
                    ):
                        cleared.add(tid)
                if cleared >= positions.keys():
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
        end, pause, count = time.monotonic() + STOP_TIMEOUT_S, 0.001, 0
        while True:
            yield count
            count += 1
            until = time.monotonic() + pause
            if until > end and count > _TRIES:
                return
            while time.monotonic() < until:
                self._handle_pending()
                time.sleep(0.0001)
            pause = min(pause * 1.5, 0.05)

    def _handle_pending(self) -> None:
        while True:
            try:
                tid, status = os.waitpid(-1, WALL | WNOTHREAD | os.WNOHANG)
            except ChildProcessError:
                return
            if tid == 0:
                return
            self.handle_status(tid, status)
