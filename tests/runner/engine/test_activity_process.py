"""Every request to the activity worker gets a reply, even if the worker fails."""

from __future__ import annotations

import os
import queue
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from runner.engine import activity_process
from runner.engine.activity_process import ActivityProcess
from runner.engine.clock import RunClock

pytestmark = pytest.mark.long


class WorkerHarness:
    """The worker with an event queue and a minimal event loop."""

    def __init__(self, tmp_path: Path) -> None:
        self._clock = RunClock()
        self._events: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        settings = {"folder": str(tmp_path)}
        self.program = ActivityProcess(settings, tmp_path / "activities.log", self._clock, self._events.put)

    def until(self, responses: list[Any], count: int = 1, within_s: float = 20) -> None:
        """Process events until this many replies have arrived."""
        until = self._clock.now() + within_s
        while len(responses) < count:
            assert self._clock.now() < until, f"{responses} after {within_s} s"
            try:
                self.program.handle_event(self._events.get(timeout=0.05))
            except queue.Empty:
                self.program.kill_if_overdue()

    def run(self, *arguments: str, within_s: float = 10) -> list[Any]:
        """Request a command, and return the container for its reply."""
        responses: list[Any] = []
        provider = {"type": "process", "path": arguments[0], "arguments": list(arguments[1:])}
        activity = {"name": arguments[0], "type": "action", "provider": provider}
        self.program.ask("run", responses.append, within_s, activity=activity, within_s=within_s)
        return responses


@pytest.fixture
def worker(tmp_path: Path) -> Iterator[WorkerHarness]:
    """A worker that has not been started."""
    one = WorkerHarness(tmp_path)
    yield one
    one.program.close()


def pid_of(worker: WorkerHarness, hangs: list[Any]) -> int:
    """Return the worker's PID, queried while another activity hangs."""
    parent = "cut -d' ' -f4 /proc/%s/stat"
    found = worker.run("sh", "-c", parent % f"$({parent % '$PPID'})")  # its own parent is the guard
    worker.until(found)
    assert not hangs
    return int(found[0]["output"]["stdout"])


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("number", "name"), [(signal.SIGKILL, "SIGKILL"), (signal.SIGRTMIN + 2, f"signal {signal.SIGRTMIN + 2}")]
)
def test_killed_worker_is_restarted(worker, number, name):
    hangs = worker.run("sleep", "300", within_s=400)
    os.kill(pid_of(worker, hangs), number)
    worker.until(hangs)
    assert hangs[0]["status"] == "failed"
    assert f"was killed by {name}; see " in hangs[0]["why"]
    again = worker.run("echo", "here")
    worker.until(again)
    assert again[0]["output"]["stdout"] == "here\n"


def test_unresponsive_worker_is_killed(worker, monkeypatch):
    monkeypatch.setattr(activity_process, "GRACE_S", 0.5)
    worker.until(worker.run("true"))
    hangs = worker.run("sleep", "300", within_s=1.5)
    os.kill(pid_of(worker, hangs), signal.SIGSTOP)
    worker.until(hangs)
    assert "was killed by SIGKILL" in hangs[0]["why"]


def test_crashing_worker_is_restarted_a_limited_number_of_times(worker, monkeypatch):
    monkeypatch.setattr(activity_process, "ARGV", [sys.executable, "-c", "raise SystemExit(7)"])
    reasons = []
    for _ in range(activity_process.MAX_STARTS + 1):
        responses = worker.run("true")
        worker.until(responses)
        reasons.append(responses[0]["why"])
    assert "exited with code 7" in reasons[0]
    assert reasons[-1] == f"the activity worker process exited {activity_process.MAX_STARTS} times"


def test_pending_requests_return_unfinished_when_the_worker_is_closed(worker):
    hangs = worker.run("sleep", "300", within_s=400)
    pid = pid_of(worker, hangs)
    worker.program.close()
    assert hangs == [{"status": "unfinished", "why": "the run ended"}]
    assert not Path(f"/proc/{pid}").exists()


def test_sending_requests_never_blocks_on_the_worker(worker):
    """This also applies to a worker that does not read its requests."""
    worker.until(worker.run("true"))
    pid = pid_of(worker, [])
    os.kill(pid, signal.SIGSTOP)
    responses = [worker.run("echo", "x" * 100_000) for _ in range(10)]
    os.kill(pid, signal.SIGCONT)
    for one in responses:
        worker.until(one)
        assert one[0]["status"] == "succeeded"
