"""The state of a process, as read from /proc."""

import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from faults.agent.kernel.members import ExcludedProcesses, read

pytestmark = pytest.mark.root


def kill_and_read(pid):
    """Read the process before it can act on SIGKILL, by occupying its only CPU at real-time priority."""
    cpu = {min(os.sched_getaffinity(0))}
    os.sched_setaffinity(pid, cpu)
    os.sched_setaffinity(0, cpu)
    try:
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    except PermissionError:
        pytest.skip("real-time scheduling is not permitted")
    os.kill(pid, signal.SIGKILL)
    return read(pid, ExcludedProcesses())


def paused_then_killed():
    """Return a process's state when paused and when killed. The latter is None if it exited too soon."""
    with subprocess.Popen(["sleep", "60"], start_new_session=True) as child, ThreadPoolExecutor(1) as thread:
        child.send_signal(signal.SIGSTOP)
        os.waitpid(child.pid, os.WUNTRACED)
        try:
            return read(child.pid, ExcludedProcesses()), thread.submit(kill_and_read, child.pid).result()
        finally:
            child.kill()


def test_a_stopped_process_is_reported_as_exiting_as_soon_as_it_is_killed():
    """A killed process becomes runnable in order to exit, which must not count as a lapse of a pause."""
    attempts = [paused_then_killed() for _ in range(50)]  # the process sometimes gets the CPU first
    assert {(paused.stopped, paused.exiting) for paused, _ in attempts} == {(True, False)}
    assert {killed.exiting for _, killed in attempts if killed} == {True}
