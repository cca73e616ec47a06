"""New processes are found, also where the kernel does not report its last PID."""

import os
import subprocess

import pytest

from faults.agent.processes import new_processes

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("reports_last_pid", [True, False])
def test_each_new_process_is_reported_only_once(monkeypatch, reports_last_pid):
    if not reports_last_pid:
        monkeypatch.setattr(new_processes, "_last_pid", bytes)
    finder = new_processes.NewProcesses()
    assert os.getpid() in finder.since_last_call()
    assert os.getpid() not in finder.since_last_call() + finder.since_last_call()
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        assert child.pid in finder.since_last_call()
        assert child.pid not in finder.since_last_call()


def test_new_processes_are_found_within_a_second_even_if_the_kernel_pid_counter_never_changes(monkeypatch):
    clock, listing = [0.0], ["self", "1"]
    monkeypatch.setattr(new_processes, "_last_pid", lambda: b"7")
    monkeypatch.setattr(new_processes.time, "monotonic", lambda: clock[0])
    monkeypatch.setattr(new_processes.os, "listdir", lambda path: listing)
    finder = new_processes.NewProcesses()
    assert finder.since_last_call() == [1]
    listing.append("7")  # it appears after it got its PID
    assert finder.since_last_call() == [7]
    listing.append("8")
    assert finder.since_last_call() == []
    clock[0] = 1.0
    assert finder.since_last_call() == [8]
