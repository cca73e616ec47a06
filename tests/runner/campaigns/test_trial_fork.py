"""Forked trial processes. Each test has a process of its own, because pytest's may have threads."""

import json
import signal
import subprocess
import sys

PARENT = """
import atexit, json, os, signal, sys, threading, time
from runner.api import trial_process
from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_fork import ForkedTrial
from runner.campaigns.trials.trial_processes import Processes
from runner.engine.trial_request import TrialRequest

def describe(task, stop):
    time.sleep(float(task["scenario"]))
    files = [os.path.realpath(f"/proc/self/fd/{number}") for number in os.listdir("/proc/self/fd")]
    print("a warning")
    return {"exit_code": 3, "document": {
        "files": sorted(os.path.basename(file) for file in files if file.endswith(".lock")),
        "has_session": os.getsid(0) == os.getpid(),
        "has_leader": os.environ["SEATRIAL_LEADER"] == str(os.getppid()),
    }}

def trial(seconds, then=lambda processes: None):
    with Processes() as processes, open("own.lock", "w"), open("shared.lock", "w") as shared:
        processes.inherited = (shared.fileno(),)
        processes.submit(GateTrial("s", 1), TrialRequest(seconds, "out"))
        then(processes)
        (ended,) = processes.wait(60)
    print(json.dumps([ended.code, json.loads(ended.out or "null"), ended.err.strip()]))

trial_process._run, ForkedTrial.is_allowed = describe, True
atexit.register(lambda: open("exits", "a").write("x"))
"""


def run(folder, script):
    done = subprocess.run(
        [sys.executable, "-c", PARENT + script], cwd=folder, capture_output=True, check=True
    )
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_a_fork_has_its_own_session_and_output_and_only_the_inherited_files(tmp_path):
    described = {"files": ["shared.lock"], "has_session": True, "has_leader": True}
    assert run(tmp_path, "trial('0'); trial('0')") == [[3, described, "a warning"]] * 2
    assert (tmp_path / "exits").read_text() == "x"


def test_a_fork_that_is_stopped_at_once_does_not_run_the_handler_of_its_parent(tmp_path):
    script = "trial('5', lambda processes: processes.stop('a test'))"
    assert run(tmp_path, script) == [[-signal.SIGTERM, None, ""]]


def test_a_process_with_another_thread_or_a_user_s_program_is_not_forked(tmp_path):
    script = """
for ForkedTrial.is_allowed in (False, True):
    print(json.dumps(ForkedTrial.is_possible()))
threading.Thread(target=threading.Event().wait, daemon=True).start()
print(json.dumps(ForkedTrial.is_possible()))
"""
    assert run(tmp_path, script) == [False, True, False]
