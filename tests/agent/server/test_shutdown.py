"""Nothing outlives the agent, however it ends."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from tests.builders.agent_client import AGENT, Agent, node
from tests.builders.agent_lab import alive, host_pid, process_tree, wait_for

pytestmark = pytest.mark.lab


def all_gone(pids: set[int]) -> bool:
    return wait_for(lambda: not any(map(alive, pids)), 5)


def busy(agent: Agent) -> set[int]:
    """An agent with nodes whose children hid themselves, one of them paused; returns all its processes."""
    script = "(setsid sleep 1001 &) ; exec sleep 1000"
    agent.ask("create", nodes=[node("a", "sh", "-c", script), node("b", "sh", "-c", script)])
    agent.ask("start", nodes=["a", "b"])
    agent.ask("exec", argv=["sleep", "1002"])
    assert wait_for(lambda: sum(len(agent.members(n)) for n in "ab") == 4)
    agent.change(1, {"status": {"b": {"is": "paused", "signal": "kill", "wipe": False}}})
    agent.event("paused", node="b")
    all_pids = process_tree(agent)
    assert len(all_pids) >= 8
    return all_pids


def test_closing_stdin_terminates_all_processes(anyones: Agent) -> None:
    all_pids = busy(anyones)
    anyones.close()
    assert all_gone(all_pids)
    assert anyones.process.returncode == 0


def test_closing_stdin_terminates_all_processes_even_if_the_agent_is_stopped(agent: Agent) -> None:
    all_pids = busy(agent)
    os.kill(host_pid(agent, agent.ask("hello")["pid"]), signal.SIGSTOP)
    agent.process.stdin.close()
    assert all_gone(all_pids)


def test_killing_the_agent_terminates_all_processes(anyones: Agent) -> None:
    all_pids = busy(anyones)
    os.kill(host_pid(anyones, anyones.ask("hello")["pid"]), signal.SIGKILL)
    assert all_gone(all_pids)


def test_killing_the_outer_process_terminates_all_processes(anyones: Agent) -> None:
    all_pids = busy(anyones)
    anyones.process.kill()
    assert all_gone(all_pids)


def test_killing_the_runner_terminates_all_processes(tmp_path: Path) -> None:
    """The runner is a program that starts an agent with one node and then receives SIGKILL."""
    found = tmp_path / "found"
    program = f"""
        import time
        from tests.builders.agent_client import Agent, node
        from tests.builders.agent_lab import process_tree as family
        agent = Agent()
        agent.ask("create", nodes=[node("a")])
        agent.ask("start", nodes=["a"])
        open({str(found)!r}, "w").write(" ".join(map(str, family(agent))))
        print("ready", flush=True)
        time.sleep(1000)
    """
    runner = subprocess.Popen([sys.executable, "-c", textwrap.dedent(program)], stdout=subprocess.PIPE)
    assert runner.stdout
    assert runner.stdout.readline() == b"ready\n"
    all_pids = set(map(int, found.read_text().split()))
    assert all(map(alive, all_pids))
    runner.kill()
    runner.wait()
    runner.stdout.close()
    assert all_gone(all_pids)


def test_bye_request_makes_the_agent_heal_report_any_leftovers_and_exit(anyones: Agent) -> None:
    all_pids = busy(anyones)
    assert anyones.ask("bye") == {"left": []}
    assert anyones.event("began", key="bye")["problems"] == []
    assert anyones.process.wait(5) == 0
    assert all_gone(all_pids)


def test_agent_processes_are_outside_the_runners_terminal_session(agent: Agent) -> None:
    """Ctrl-C goes to the session's foreground process group, so only the runner receives it."""
    all_pids = busy(agent)
    mine = os.getsid(0)
    assert mine not in {os.getsid(p) for p in all_pids}


def test_disabled_user_namespaces_give_a_one_line_error_with_the_fix() -> None:
    """An ordinary user inside a user namespace that allows no further ones."""
    forbid = "echo 0 > /proc/sys/user/max_user_namespaces; exec setpriv --bounding-set -all --inh-caps -all"
    inner = f"{forbid} {sys.executable} -I -S {AGENT}"
    result = subprocess.run(
        ["unshare", "-Ur", "sh", "-c", inner],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=20,
    )
    assert result.returncode == 69, result
    assert result.stderr.count("\n") == 1
    assert "sysctl user.max_user_namespaces" in result.stderr
