"""The monitor process's view of a node's processes: their state and earliest start time."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator

import pytest

from faults.agent.monitor.process_state import summarize_processes
from faults.agent.worker.node_registry import WatchedNode

pytestmark = [pytest.mark.lab, pytest.mark.root]


@pytest.fixture
def start() -> Iterator[Callable[..., subprocess.Popen[bytes]]]:
    """Start a program in a session of its own, in a new network namespace or in that of another process."""
    started: list[subprocess.Popen[bytes]] = []

    def run(beside: subprocess.Popen[bytes] | None = None, **env: str) -> subprocess.Popen[bytes]:
        enter = ["unshare", "-n"] if beside is None else ["nsenter", f"--net=/proc/{beside.pid}/ns/net"]
        argv = [*enter, "sleep", "100"]
        started.append(subprocess.Popen(argv, start_new_session=True, env={**os.environ, **env}))
        until = time.monotonic() + 10
        while started[-1].poll() is None and time.monotonic() < until:
            with open(f"/proc/{started[-1].pid}/comm") as comm:
                if comm.read() == "sleep\n":
                    break
            time.sleep(0.005)
        return started[-1]

    yield run
    for process in started:
        process.kill()
        process.wait()


def node(process: subprocess.Popen[bytes]) -> WatchedNode:
    found = os.stat(f"/proc/{process.pid}/ns/net")
    return WatchedNode("n1", 0, "10.0.0.1", -1, (found.st_dev, found.st_ino))


def home() -> int:
    return os.stat("/proc/self/ns/net").st_ino


def test_node_start_time_is_that_of_its_oldest_live_process(start):
    before = time.monotonic()
    first = start()
    seen = node(first)
    born = summarize_processes([seen], home())["n1"].start_time()
    assert born is not None
    assert before - 0.05 <= born <= time.monotonic()
    time.sleep(0.05)
    second = start(beside=first)
    assert summarize_processes([seen], home())["n1"].start_time() == pytest.approx(born, abs=1e-3)
    first.kill()
    first.wait()
    later = summarize_processes([seen], home())["n1"].start_time()
    assert later is not None
    assert later > born + 0.03
    second.kill()
    second.wait()
    assert summarize_processes([seen], home())["n1"] == ("none", None)


def test_node_is_running_while_any_of_its_processes_is_running(start):
    first = start()
    second = start(beside=first)
    os.kill(first.pid, signal.SIGSTOP)
    os.waitid(os.P_PID, first.pid, os.WSTOPPED)
    assert summarize_processes([node(first)], home())["n1"].state == "running"
    os.kill(second.pid, signal.SIGSTOP)
    os.waitid(os.P_PID, second.pid, os.WSTOPPED)
    assert summarize_processes([node(first)], home())["n1"].state == "stopped"


def test_process_marked_as_auxiliary_does_not_count_as_a_node_process(start):
    first = start(SEATRIAL_BESIDE="1")
    assert summarize_processes([node(first)], home())["n1"] == ("none", None)
    start(beside=first)
    assert summarize_processes([node(first)], home())["n1"].state == "running"


def test_process_summary_omits_nodes_that_share_a_namespace(start):
    one = node(start())
    other = WatchedNode("n2", 1, "10.0.0.2", -1, one.identity)
    assert summarize_processes([one, other], home()) == {}


def test_state_change_of_a_cached_process_is_detected(start):
    """Older processes are discovered only once, but their state is read on every sample."""
    first = start()
    seen = node(first)
    time.sleep(2.1)
    born = [summarize_processes([seen], home())["n1"].start_time() for _ in range(2)]
    assert born[0] == pytest.approx(born[1], abs=1e-3)
    os.kill(first.pid, signal.SIGSTOP)
    os.waitid(os.P_PID, first.pid, os.WSTOPPED)
    assert summarize_processes([seen], home())["n1"].state == "stopped"


def test_new_process_that_reuses_a_cached_pid_is_reported_with_its_own_start_time(start):
    first = start()
    seen = node(first)
    with open(f"/proc/{first.pid}/ns/net") as netns_file:
        time.sleep(2.1)
        born = summarize_processes([seen], home())["n1"].start_time()
        first.kill()
        first.wait()
        argv = ["nsenter", f"--net=/proc/self/fd/{netns_file.fileno()}", "sleep", "100"]
        for _ in range(50):
            with open("/proc/sys/kernel/ns_last_pid", "w") as last:
                last.write(str(first.pid - 1))
            other = subprocess.Popen(argv, start_new_session=True, pass_fds=[netns_file.fileno()])
            try:
                time.sleep(0.05)
                now = summarize_processes([seen], home())["n1"]
            finally:
                other.kill()
                other.wait()
            if other.pid == first.pid:
                break
    assert other.pid == first.pid
    assert now.state == "running"
    assert now.start_time() > born + 2
