"""Trial subprocesses stream their events without ever blocking on the parent."""

import json
import signal
import subprocess
import sys

import pytest

from runner.campaigns.trials.trial_processes import Processes
from runner.exporters.dispatcher import Exports

TRIAL = """
import os, signal, sys
from runner.exporters.dispatcher import Exports
exports = Exports.to_parent(int(sys.argv[sys.argv.index("--events") + 1]))
exports.feed({"event": "run", "run": sys.argv[1], "nodes": ["v" * 100] * 10_000})
exports.feed({"event": "sample"})
exports.feed({"event": "end"})
exports.finish()
if sys.argv[1] == "killed": os.kill(os.getpid(), signal.SIGKILL)
"""


def all_events(*names, **how):
    events = []
    with Processes(events.append, **how) as processes:
        for name in names:
            processes.start_trial(name, [sys.executable, "-c", TRIAL, name])
        while len(processes):
            processes.wait()
    return events


def test_all_events_arrive_including_those_larger_than_the_pipe_buffer():
    events = all_events("a")
    assert [e["event"] for e in events] == ["run", "end", "exit"]
    assert len(json.dumps(events[0])) > 1_000_000
    assert "of" not in events[0]


def test_events_of_parallel_trials_are_tagged_with_their_trial():
    events = all_events("a", "killed", side_by_side=True)
    assert [e["event"] for e in events if e["of"] == "a"] == ["run", "end", "exit"]
    assert [e.get("code") for e in events if e["of"] == "killed"] == [None, None, -9]


@pytest.mark.timeout(60)
def test_trial_is_not_blocked_if_its_parent_process_never_reads_its_events(monkeypatch):
    import os

    monkeypatch.setattr("runner.exporters.dispatcher.DRAIN_TIMEOUT_S", 0.1)
    read, write = os.pipe()
    exports = Exports.to_parent(write)
    for _ in range(10_000):
        exports.feed({"event": "end", "text": "v" * 1000})
    assert "did not reach" in exports.finish()[0]
    os.close(read)


def test_ctrl_c_terminates_a_trial_process_that_is_just_starting(monkeypatch):
    popen = subprocess.Popen

    def interrupted(*arguments, **options):
        process = popen(*arguments, **options)
        signal.raise_signal(signal.SIGINT)
        return process

    monkeypatch.setattr(subprocess, "Popen", interrupted)
    with Processes() as processes:
        processes.start("a", ["sleep", "5"])
        assert [ended.code for ended in processes.wait(30)] == [-signal.SIGTERM]
    assert processes.stopped == "Ctrl-C"
