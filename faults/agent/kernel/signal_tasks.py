"""Tasks that terminate, pause or resume all processes of a node.

Each step receives the members from one scan of /proc, sends the necessary signals and reports completion.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from faults.agent.kernel.members import Member

_IDLE_SCANS = 2
"""The consecutive idle scans that complete a task. A single scan can miss a concurrent fork."""


class Task:
    """The base class of tasks."""

    def __init__(self, since: float, done: Callable[[Task], None]) -> None:
        """Create a task that was scheduled for the time ``since``. ``done`` is called on its completion."""
        self.since = since
        self.done = done
        self.pids: list[int] = []
        """The processes that the task has handled."""
        self.finished_at = 0.0
        self._idle_scans = 0
        self._idle_since = 0.0

    @property
    def leaked_s(self) -> float:
        """The seconds from the scheduled time to completion."""
        return round(max(0.0, self.finished_at - self.since), 6)

    def step(self, members: Sequence[Member], now: float) -> bool:
        """Send any outstanding signals to a node's processes, and return whether the task is complete.

        One scan can miss a concurrent fork, so completion needs consecutive scans with nothing to do. The
        first of them gives the completion time.
        """
        if self._work(members, now):
            self._idle_scans = 0
            return False
        if not self._idle_scans:
            self._idle_since = now
        self._idle_scans += 1
        self.finished_at = self._idle_since
        return self._idle_scans >= _IDLE_SCANS

    def _work(self, members: Sequence[Member], now: float) -> bool:
        """Send the signals that are still needed, and return whether any work remains."""
        raise NotImplementedError

    def _signal(self, member: Member, signum: int) -> None:
        if member.pid not in self.pids:
            self.pids.append(member.pid)
        with contextlib.suppress(ProcessLookupError):
            os.kill(member.pid, signum)


class Delivery(Protocol):
    """The rules of a graceful stop, which does not signal every process at once."""

    is_pending: bool
    """Whether the platform's stop command still runs."""

    def signals(self, members: Sequence[Member]) -> Mapping[int, int]:
        """Return PID → the signal that is due."""

    def resume(self, pid: int) -> bool:
        """Continue after the runner's part of the stop."""


class TerminateTask(Task):
    """Terminates every process of a node."""

    def __init__(
        self,
        since: float,
        done: Callable[[Task], None],
        number: int,
        force_at: float,
        latest: int | None = None,
    ) -> None:
        """Create a task that sends the signal ``number``, and SIGKILL from the time ``force_at`` on.

        Processes that started after ``latest``, in ticks since boot, are spared.
        """
        super().__init__(since, done)
        self.number = number
        self.force_at = force_at
        self.latest = latest
        self.killed: set[int] = set()
        """The processes that were sent SIGKILL after a milder signal was due."""
        self.is_overruled = False
        """Whether a later fault or the agent's exit asked for SIGKILL, rather than the timeout."""
        self.is_unannounced = False
        """Whether its next step begins a ``GracefulStop``."""
        self.delivery: Delivery | None = None
        self._signalled: set[int] = set()

    def _work(self, members: Sequence[Member], now: float) -> bool:
        """Signal the processes, escalating to SIGKILL when due, and return whether any is still alive."""
        first_signal, latest_start = self.number, self.latest
        if latest_start is not None:
            # Spare newer processes: they come from an external restart of the node.
            members = [process for process in members if process.started <= latest_start]
        due = self.delivery.signals(members) if self.delivery else {one.pid: first_signal for one in members}
        for member in members:
            if first_signal == signal.SIGKILL or now >= self.force_at:
                self.killed.add(member.pid)
                self._signal(member, signal.SIGKILL)
            elif member.pid not in self._signalled:
                if member.pid in due:
                    self._signalled.add(member.pid)
                    self._signal(member, due[member.pid])
                if member.stopped:
                    self._signal(member, signal.SIGCONT)  # a stopped process cannot handle the signal
        return bool(members or (self.delivery and self.delivery.is_pending))


class PauseTask(Task):
    """Stops every process of a node with SIGSTOP."""

    def __init__(
        self, since: float, done: Callable[[Task], None], note: Callable[[Sequence[int]], None]
    ) -> None:
        """Create the task. ``note`` writes the undo records for PIDs before they are stopped."""
        super().__init__(since, done)
        self._record_undo = note
        self.refused = ""
        """The OSError that ``note`` raised, as text. Once it is set, no further process is stopped."""

    def may_stop(self, pids: Sequence[int]) -> bool:
        """Write undo records for these processes, and return whether they may be stopped."""
        if not self.refused:
            try:
                self._record_undo(pids)
            except OSError as problem:
                self.refused = str(problem.strerror)
        return not self.refused

    def _work(self, members: Sequence[Member], now: float) -> bool:
        """Stop the processes that are still running, and return whether there were any."""
        running = [process for process in members if not process.stopped]
        if not self.may_stop([process.pid for process in running]):
            return False  # without undo records, a process could stay stopped if the agent died
        # ``pids`` lists all the node's processes, including those that were already stopped.
        for member in members:
            if member.pid not in self.pids:
                self.pids.append(member.pid)
        for member in running:
            self._signal(member, signal.SIGSTOP)
        return bool(running)


class ResumeTask(Task):
    """Sends SIGCONT to the processes that the agent stopped (``by_us``), and to no others."""

    def __init__(self, since: float, done: Callable[[Task], None], by_us: Callable[[Member], bool]) -> None:
        super().__init__(since, done)
        self._paused_by_agent = by_us

    def _work(self, members: Sequence[Member], now: float) -> bool:
        """Resume the processes that the agent paused, and return whether any may still be stopped."""
        members = [process for process in members if self._paused_by_agent(process)]
        # ``pids`` has the processes that were already signalled. Each other one is signalled whatever its
        # state, because a stopped process that is being traced does not show the state T (stopped).
        unsignalled = [process for process in members if process.pid not in self.pids]
        for member in unsignalled:
            self._signal(member, signal.SIGCONT)
        return bool(unsignalled) or any(process.state == "T" for process in members)
