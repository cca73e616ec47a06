"""Crashes of a node's program under a wrapper script, and helpers that are not crashes."""

import os
import subprocess
import sys

import pytest

from faults.agent.kernel import syscalls
from faults.agent.processes.crash_rules import CRASH, HELPER, UNCERTAIN, Exit, classify
from faults.agent.processes.process_info import exit_code
from tests.builders.agent_client import node


@pytest.mark.parametrize(
    ("ended", "kind"),
    [
        pytest.param(Exit(0, 9, listened=True), CRASH, id="a server exits"),
        pytest.param(Exit(0, 9, listened=True, has_server_parent=True), HELPER, id="a state transfer ends"),
        pytest.param(Exit(1, 9, listened=True, has_server_parent=True), CRASH, id="a server's server fails"),
        pytest.param(Exit(None, 9, listened=True), CRASH, id="a server exits on an old kernel"),
        pytest.param(Exit(1, 0.2, known=True, node_listens=True), CRASH, id="a restarted server fails"),
        pytest.param(Exit(1, 9), CRASH, id="the only program fails"),
        pytest.param(Exit(-11, 9, early=False, node_listens=True), CRASH, id="a worker segfaults"),
        pytest.param(Exit(None, 9), UNCERTAIN, id="the only program exits on an old kernel"),
        pytest.param(Exit(1, 9, alone=False, node_listens=True), UNCERTAIN, id="a companion fails"),
        pytest.param(Exit(1, 1, repeated=True), UNCERTAIN, id="the only program keeps failing early"),
        pytest.param(Exit(-11, 9, utility=True), CRASH, id="a shell segfaults"),
        pytest.param(Exit(-15, 9, utility=True), HELPER, id="a script kills its sleep"),
        pytest.param(Exit(0, 9), HELPER, id="a slow init step"),
        pytest.param(Exit(1, 1), HELPER, id="an init step fails"),
        pytest.param(Exit(1, 9, node_listens=True), HELPER, id="a slow init step fails after a restart"),
        pytest.param(Exit(0, 0.3, listened=True), HELPER, id="a server daemonizes"),
        pytest.param(Exit(1, 30, early=False, alone=False), HELPER, id="a CLI call times out"),
    ],
)
def test_process_exits_are_classified_as_crashes_by_process_role_and_exit_status(ended, kind):
    assert classify(ended) == kind


def test_the_exit_code_of_an_unreaped_process_can_be_read():
    with subprocess.Popen(["sh", "-c", "exit 7"]) as process:
        pidfd = syscalls.pidfd_open(process.pid)
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert exit_code(process.pid, pidfd) == 7
        os.close(pidfd)


def server(seconds):
    code = f"import socket, time; s = socket.create_server(('127.0.0.1', 8000)); time.sleep({seconds}); 1 / 0"
    return f'{sys.executable} -S -c "{code}"'


@pytest.mark.lab
def test_crash_watch_reports_a_server_exit_under_a_wrapper_script_but_ignores_helpers_and_injected_kills(
    agent,
):
    helper = f"{sys.executable} -S -c 'import time; time.sleep(0.3); 1 / 0'"
    scripts = {
        "once": f"{server(3)}; sleep 999",
        "loop": f"while true; do {server(3)}; done",
        "daemon": f"({server(3)} &); sleep 999",
        "helpers": f"{server(999)} & while sleep 2.1; do {helper}; done",
        "killed": f"{server(999)}; sleep 999",
    }
    agent.ask("create", nodes=[node(name, "sh", "-c", script) for name, script in scripts.items()])
    agent.ask("renew", lease=60)
    agent.ask("start", nodes=list(scripts))
    for name in ("once", "loop", "daemon"):
        assert agent.event("crashed", node=name)["certain"]
    agent.change(1, {"status": {"killed": {"is": "down"}}})
    agent.event("down", node="killed")
    agent.event("crashed", node="loop")
    assert agent.ask("watched")["nodes"] == list(scripts)
    assert {e["node"] for e in agent.events if e["event"] == "crashed"} <= {"loop"}
