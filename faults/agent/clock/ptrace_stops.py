"""Transparent ptrace stops, and checks of when it is safe to patch running code.

Each of these rules prevents a crash or disturbance of the target:

- ptrace requests must come from the thread that seized the tracee, which is ``Tracer``. When that thread
  exits, the kernel detaches its tracees without stopping them. PTRACE_DETACH would need a stop, which makes
  epoll_wait, and recv with a timeout, fail with EINTR.
- For the same reason only running threads are stopped, not those blocked in a system call. A thread that
  wakes up sees either the old or the new word at a function entry.
- Any stop consumes a pending PTRACE_INTERRUPT. A stop with another cause (signal, fork, exec) is saved,
  and handled when the thread is resumed.
- A signal handler returns to the code that it interrupted, so the address in each signal frame is treated
  like an instruction pointer.
"""

from __future__ import annotations

import _thread
import ctypes
import errno
import os
import queue
import signal
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

from faults.agent.clock.architecture import Registers, ThreadPosition
from faults.agent.clock.errors import Refusal
from faults.agent.clock.ptrace_calls import SEIZE, get_register_set, ptrace, set_register_set
from faults.agent.clock.supported_architectures import current_architecture
from faults.agent.clock.vdso_patch import Target

T = TypeVar("T")

INTERRUPT, LISTEN = 0x4207, 0x4208
CONT, SINGLESTEP = 7, 9
FOLLOW = 0x02 | 0x04 | 0x08 | 0x10  # PTRACE_O_TRACEFORK, VFORK, CLONE, EXEC
EVENT_EXEC, EVENT_STOP = 4, 128
WALL = 0x40000000  # __WALL: threads too
WNOTHREAD = 0x20000000  # __WNOTHREAD: only tracees of the calling thread

STOP_TIMEOUT_S = 2.0
STACK = 64 * 1024
_VDSO_STACK_BYTES = 1024  # maximum stack use of a vDSO function, in bytes

_NT_PRSTATUS = 1  # NT_PRSTATUS
_MAX_SINGLE_STEPS, _FREE_RUN_S = 400, 0.0001

_libc = ctypes.CDLL(None, use_errno=True)


def registers(tid: int) -> Registers:
    """Read the general registers of a stopped tracee."""
    return get_register_set(tid, _NT_PRSTATUS, current_architecture().registers())


def _ptrace_event(wait_status: int) -> int:
    """Return the ptrace event (``EVENT_…``) that a wait status reports, or 0 if it reports none."""
    return wait_status >> 16


class Tracer:
    """A dedicated OS thread that makes ptrace requests while the caller blocks."""

    def __init__(self) -> None:
        self.tid = 0  # kernel thread ID; set by the time the first call returns
        self._jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        _thread.start_new_thread(self._run, ())  # Thread.start() would block until the thread is scheduled

    def _run(self) -> None:
        self.tid = threading.get_native_id()
        while (job := self._jobs.get()) is not None:
            job()

    def call(self, what: Callable[[], T]) -> T:
        """Run a function in the tracer thread and propagate its result or exception."""
        future: Future[T] = Future()

        def job() -> None:
            try:
                future.set_result(what())
            except BaseException as e:
                future.set_exception(e)

        self._jobs.put(job)
        return future.result()

    def end(self) -> None:
        """End the thread and wait until the kernel has detached its tracees."""
        self._jobs.put(None)
        while self.tid and os.path.exists(f"/proc/self/task/{self.tid}"):
            time.sleep(0.0001)


# -- inspecting threads without stopping them


def tasks(pid: int) -> list[int]:
    """List the thread IDs of a process; empty if it has exited."""
    try:
        return [int(name) for name in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return []


def status_field(tid: int, name: str) -> str:
    """Read a field of /proc/TID/status; empty if the thread has exited."""
    try:
        with open(f"/proc/{tid}/status") as rows:
            for row in rows:
                if row.startswith(f"{name}:"):
                    return row.partition(":")[2].strip()
    except OSError:
        pass
    return ""


def blocked_position(tid: int) -> ThreadPosition | None:
    """Return the position of a thread that is blocked in a system call, otherwise None."""
    try:
        with open(f"/proc/{tid}/syscall") as file:
            fields = file.read().split()
    except OSError:
        return None
    if len(fields) < 9:  # "running", or "-1 sp pc": in the kernel for another reason
        return None
    return ThreadPosition(int(fields[-1], 16), int(fields[-2], 16))  # the line ends with "sp pc"


def signal_frames(target: Target, sp: int) -> list[ThreadPosition]:
    """Return the positions to which the signal handlers on this stack will return."""
    return current_architecture().frames(target.peek(sp, STACK))


def in_blob(target: Target, extent: tuple[int, int], size: int, place: ThreadPosition) -> bool:
    """Return whether a thread is executing the injected code or will return to it.

    ``place`` is the thread's position, and ``extent`` the address range of the injected code (the "blob").
    The thread may return there from a signal handler, or from a function in the vDSO, which starts at
    ``target.base`` and is ``size`` bytes long.
    """

    def needs_blob(position: ThreadPosition) -> bool:
        """Return whether a position is in the injected code, or in a vDSO function that may return to it."""
        blob_start, blob_end = extent
        if blob_start <= position.ip < blob_end:
            return True
        is_in_vdso = target.base <= position.ip < target.base + size
        if not is_in_vdso:
            return False
        stack = target.peek(position.sp, _VDSO_STACK_BYTES)
        return current_architecture().returns(position, stack, extent)

    return needs_blob(place) or any(needs_blob(frame) for frame in signal_frames(target, place.sp))


class StoppedThreads:
    """A context that briefly stops the threads of one process. Use it only in the tracer thread.

    On exit, each saved stop is passed to ``answer(tid, status)``, which resumes the thread.
    """

    def __init__(self, pid: int, answer: Callable[[int, int], None]) -> None:
        """``answer(tid, status)`` handles the wait statuses that this context collects from the threads."""
        self.pid = pid
        self._handle_status = answer
        self._held_stops: dict[int, int] = {}
        """Thread ID → wait status, for the threads that are being kept stopped."""
        self._finished: set[int] = set()
        """The threads that have exited or will never stop."""

    def __enter__(self) -> StoppedThreads:
        return self

    def __exit__(self, *_: object) -> None:
        for tid, status in self._held_stops.items():
            self._handle_status(tid, status)
        self._held_stops.clear()

    def positions(self) -> dict[int, ThreadPosition]:
        """Stop all running threads and return the position of every thread.

        Raises Refusal if a thread cannot be stopped.
        """
        positions: dict[int, ThreadPosition] = {}
        for _ in range(50):  # repeat, because threads may wake up or be created meanwhile
            not_held = [
                thread
                for thread in tasks(self.pid)
                if thread not in self._held_stops and thread not in self._finished
            ]
            # A thread that is blocked in a system call is not stopped: /proc has its position.
            positions = {thread: position for thread in not_held if (position := blocked_position(thread))}
            running = [thread for thread in not_held if thread not in positions]
            if not running:
                break
            self._stop_threads(running)
        for tid in self._held_stops:
            positions[tid] = registers(tid).position
        return positions

    def is_held(self, tid: int) -> bool:
        """Return whether the thread is in a ptrace stop, as opposed to blocked in a system call."""
        return tid in self._held_stops

    def paused(self, tid: int) -> bool:
        """Return whether a thread that this context holds was also stopped by a signal such as SIGSTOP.

        Such a thread is in a group-stop, and stays stopped when it is released.
        """
        status = self._held_stops[tid]
        # PTRACE_INTERRUPT causes the same event as a group-stop, but with SIGTRAP.
        return _ptrace_event(status) == EVENT_STOP and os.WSTOPSIG(status) != signal.SIGTRAP

    def move(self, tid: int, ip: int) -> None:
        """Set the instruction pointer of a held thread."""
        thread_registers = registers(tid)
        thread_registers.set_ip(ip)
        set_register_set(tid, _NT_PRSTATUS, thread_registers)

    def _stop_threads(self, tids: list[int]) -> None:
        """Interrupt those of the threads that are still running, and then wait until they have stopped."""
        interrupted = []
        for tid in tids:
            if not blocked_position(tid):  # check again, to avoid EINTR in a call that just blocked
                self._interrupt(tid)
                interrupted.append(tid)
        for tid in interrupted:
            self._wait_for_stop(tid)

    def _interrupt(self, tid: int) -> None:
        """Request a ptrace stop of the thread. If it is gone, collect its wait status or mark it finished."""
        try:
            ptrace(INTERRUPT, tid)
        except OSError as e:
            if e.errno != errno.ESRCH:
                raise
            if not self._collect(tid):
                self._finished.add(tid)

    def _wait_for_stop(self, tid: int) -> None:
        """Wait until an interrupted thread stops or exits. Raises Refusal after ``STOP_TIMEOUT_S``."""
        start = time.monotonic()
        tries = 0
        while tid not in self._finished and not self._collect(tid):
            tries += 1
            # Spin at first, then sleep between tries. Now and then, check whether the thread can stop at all.
            if tries > 20:
                time.sleep(0.0002)
            if tries % 25 == 0 and self._never_stops(tid):
                self._finished.add(tid)
            elif time.monotonic() - start > STOP_TIMEOUT_S:
                state = status_field(tid, "State") or "gone"
                raise Refusal(f"its thread {tid} did not stop for ptrace (state {state})")

    def _collect(self, tid: int) -> bool:
        """Check without blocking whether a thread has stopped or exited, and record which.

        Return False if it is still running.
        """
        try:
            waited_tid, status = os.waitpid(tid, WALL | os.WNOHANG)
        except ChildProcessError:
            self._finished.add(tid)
            return True
        if waited_tid != tid:
            return False
        if os.WIFSTOPPED(status):
            self._held_stops[tid] = status
            is_interrupt_stop = _ptrace_event(status) == EVENT_STOP and os.WSTOPSIG(status) == signal.SIGTRAP
            if is_interrupt_stop:
                _restart_interrupted_call(tid)
        else:
            self._finished.add(tid)
            self._handle_status(tid, status)
        return True

    def _never_stops(self, tid: int) -> bool:
        """Return whether the thread is dead or an io_uring worker. Neither runs user code."""
        dead = status_field(tid, "State")[:1] in ("", "Z", "X")  # gone, a zombie, or dead
        return dead or status_field(tid, "Name").startswith("iou-")

    def step_out(self, tid: int, inside: Callable[[ThreadPosition], bool]) -> bool:
        """Move a thread of a paused process out of some code by running it briefly; return True on success.

        ``inside`` returns whether a position is in that code. Afterwards the thread is stopped as before.
        Signals that arrive meanwhile are intercepted and then sent again with tgkill, which loses their
        sender.
        """
        intercepted_signals: list[int] = []
        if not self._leave_and_interrupt(tid, inside, intercepted_signals):
            return True  # the thread is gone, so it is no longer inside
        # Resume the thread past any other stops, until it reaches the requested interrupt stop.
        while self._stops_again(tid, intercepted_signals):
            if _ptrace_event(self._held_stops[tid]) == EVENT_STOP:
                break
            ptrace(CONT, tid)
        for signum in intercepted_signals:
            _libc.syscall(current_architecture().tgkill, self.pid, tid, signum)
        has_exited = tid not in self._held_stops
        return has_exited or not inside(registers(tid).position)

    def _leave_and_interrupt(
        self, tid: int, inside: Callable[[ThreadPosition], bool], intercepted_signals: list[int]
    ) -> bool:
        """Single-step a thread out of the code for which ``inside`` is true, then request that it stop.

        Return False if the thread has exited. Otherwise the caller must wait for the requested stop. It must
        also check the position again: if single steps do not get the thread out, the thread runs freely for a
        moment, and may stop anywhere.

        Signals that arrive during the steps are appended to ``intercepted_signals``.
        """
        for _ in range(_MAX_SINGLE_STEPS):
            if not inside(registers(tid).position):
                ptrace(INTERRUPT, tid)
                ptrace(CONT, tid)
                return True
            ptrace(SINGLESTEP, tid)
            if not self._stops_again(tid, intercepted_signals):
                return False
        # The vDSO retries until the kernel's time data is stable, for which single steps are too slow.
        ptrace(CONT, tid)
        time.sleep(_FREE_RUN_S)
        ptrace(INTERRUPT, tid)
        return True

    def _stops_again(self, tid: int, intercepted_signals: list[int]) -> bool:
        """Wait for a resumed thread to stop; return False if it exited.

        Intercepted signals are appended to ``intercepted_signals``.
        """
        _, status = os.waitpid(tid, WALL)
        if not os.WIFSTOPPED(status):
            del self._held_stops[tid]
            self._finished.add(tid)
            self._handle_status(tid, status)
            return False
        self._held_stops[tid] = status
        is_signal_stop = _ptrace_event(status) == 0
        if is_signal_stop and os.WSTOPSIG(status) != signal.SIGTRAP:  # SIGTRAP only ends a single step
            intercepted_signals.append(os.WSTOPSIG(status))
        return True


def _restart_interrupted_call(tid: int) -> None:
    """Restart a system call that failed with EINTR because the thread blocked just before its stop.

    The call restarts with its full timeout. It is not restarted if a signal is pending, because the signal
    would have interrupted it anyway.
    """
    thread_registers = registers(tid)
    # ``again`` prepares the registers to repeat the call, and returns whether there is one to repeat.
    if not _has_pending_signals(tid) and current_architecture().again(tid, thread_registers):
        set_register_set(tid, _NT_PRSTATUS, thread_registers)


def _has_pending_signals(tid: int) -> bool:
    """Return whether an unblocked signal is pending for the thread or its process."""
    pending = int(status_field(tid, "SigPnd") or "0", 16) | int(status_field(tid, "ShdPnd") or "0", 16)
    return bool(pending & ~int(status_field(tid, "SigBlk") or "0", 16))


def seize(tid: int) -> bool:
    """Attach to a thread with PTRACE_SEIZE, without stopping it; return False if it has exited.

    Raises Refusal if permission is denied or the thread has another tracer, which the message names.
    """
    try:
        ptrace(SEIZE, tid, 0, FOLLOW)
        return True
    except OSError as e:
        # The thread is gone, a zombie (Z) or dead (X).
        if e.errno == errno.ESRCH or status_field(tid, "State")[:1] in ("", "Z", "X"):
            return False
        tracer_pid = status_field(tid, "TracerPid")
        if tracer_pid == str(threading.get_native_id()):  # auto-attached; its first stop is not yet handled
            return True
        if tracer_pid not in ("", "0"):
            name = status_field(int(tracer_pid), "Name") or "unknown"
            raise Refusal(f"it is already being traced by process {tracer_pid} ({name})") from None
        raise Refusal(
            f"ptrace was denied ({e.strerror}); run as the same user, or with CAP_SYS_PTRACE"
        ) from None
