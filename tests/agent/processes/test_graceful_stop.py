"""Without a platform, a program gets its stop signal exactly once, whatever is around it."""

from __future__ import annotations

import sys
import time

import pytest

from tests.agent.processes.test_life_cycle import running
from tests.builders import signal_counter as counter
from tests.builders.agent_client import node
from tests.builders.agent_lab import wait_for
from tests.builders.signal_counter import BASE, HOOK, INT, TERM

pytestmark = pytest.mark.lab

FORWARD = "trap 'sleep 0.3; : > a.hook; kill $!' TERM; NODE & wait"
WRAPPERS = {
    "no exec": ("NODE; true", TERM),
    "tee": ("NODE 2>&1 | tee out", TERM),
    "a program reads the log": ("NODE | cut -c 1-80 | while read line; do :; done", TERM),
    "input from a pipe": ("sleep 1000 | NODE", TERM),
    "loop": ("while :; do NODE; done", TERM),
    "timeout": ("exec timeout 1000 NODE", TERM),
    "exit trap": ("trap 'kill $!' EXIT; NODE & wait", TERM),
    "trap that does not forward": ("trap 'exit 0' TERM; NODE & wait", TERM),
    "trap for a helper": ("sleep 1000 & trap 'kill $!; wait' TERM; NODE; true", TERM),
    "function for a helper": ("end() { kill $!; wait; }; sleep 1000 & trap end INT TERM; NODE; true", TERM),
    "function that forwards": ("end() { : > a.hook; kill $!; }; trap end INT TERM; NODE & wait", TERM + HOOK),
    "trap that forwards": (FORWARD + "; wait", TERM + HOOK),
    "trap that forwards and exits": (FORWARD, TERM + HOOK),
    "launcher that forwards": (f'exec ./counter -c "{FORWARD}; wait"'.replace("$", r"\$"), TERM + HOOK),
    "launcher that dies": ("exec ./counter -c 'NODE; true'", TERM),
}


def stop(agent, folder, *argv, **settings):
    running(agent, node("a", *argv, cwd=str(folder), log=str(folder / "log"), **settings))
    assert wait_for((folder / "a.ready").exists)
    agent.change(1, {"status": {"a": {"is": "down", "signal": "term"}}})
    agent.event("down", node="a")
    return agent.event("stopped", node="a")


@pytest.mark.sampled(4)
@pytest.mark.parametrize("shell", ["sh", pytest.param("bash", marks=pytest.mark.full)])
@pytest.mark.parametrize(("script", "received"), WRAPPERS.values(), ids=WRAPPERS)
def test_a_wrapped_program_gets_one_signal_and_finishes(agent, tmp_path, shell, script, received):
    counter.install(tmp_path)
    (tmp_path / "wrapper").write_text(script.replace("NODE", "./counter script a") + "\n")
    assert not stop(agent, tmp_path, shell, "wrapper")["forced"]
    assert (tmp_path / "a.codes").read_text().split() == [str(BASE + received)]


def test_a_slow_stop_gets_no_second_signal_after_its_wrapper_has_exited(agent, tmp_path):
    counter.install(tmp_path)
    (tmp_path / "script").write_text(counter.SCRIPT.replace("sleep 0.4", "sleep 4.2"))
    stop(agent, tmp_path, "sh", "-c", "trap 'kill $!' TERM; ./counter script a & wait", stop_s=8)
    assert (tmp_path / "a.codes").read_text().split() == [str(BASE + TERM)]


def test_a_node_can_have_its_own_stop_signal(agent, tmp_path):
    counter.install(tmp_path)
    assert stop(agent, tmp_path, "./counter", "script", "a", stop_signal="int")["code"] == BASE + INT
    assert agent.event("stopping", node="a")["signal_numbers"] == [2]


@pytest.mark.parametrize("redirection", ["", "2> own.log"])
def test_a_panic_is_found_before_a_long_dump(agent, tmp_path, redirection):
    dump = r"b'panic: closed\n' + b'goroutine 7 [select]:\n' * 50000"
    wait = (
        "import os, signal as s; s.pthread_sigmask(s.SIG_BLOCK, [15]); open('a.ready', 'w'); s.sigwait([15])"
    )
    script = f'exec {sys.executable} -c "{wait}; os.write(2, {dump}); os._exit(2)" {redirection}'
    assert stop(agent, tmp_path, "sh", "-c", script)["text"] == "panic: closed"


@pytest.mark.parametrize(
    ("handler", "text"),
    [
        ("{}[3]", "KeyError: 3"),
        ("raise KeyboardInterrupt", ""),
        ("import asyncio; raise asyncio.CancelledError", ""),
        ("try: {}[3]\nexcept KeyError: traceback.print_exc()", ""),
        ("try: {}[3]\nexcept KeyError: traceback.print_exc(); exit('stopped')", ""),
    ],
)
def test_only_an_uncaught_exception_explains_the_exit_code(agent, tmp_path, handler, text):
    wait = "s.pthread_sigmask(s.SIG_BLOCK, [15]); open('a.ready', 'w'); s.sigwait([15])"
    script = f"import signal as s, traceback; {wait}\n{handler}"
    assert stop(agent, tmp_path, sys.executable, "-c", script)["text"] == text


@pytest.mark.parametrize(("trap", "hook_s", "forced"), [("-", 0.5, False), ("''", 0, True)])
def test_the_timeout_begins_after_compose_hooks(agent, tmp_path, trap, hook_s, forced):
    settings = {"cwd": str(tmp_path), "runner_stops": True, "stop_hooks_s": 300, "platform_stop_s": 0.1}
    running(agent, node("a", "sh", "-c", f"trap {trap} TERM; : > ready; exec sleep 1000", **settings))
    assert wait_for((tmp_path / "ready").exists)
    agent.change(1, {"status": {"a": {"is": "down", "signal": "term"}}})
    pid = agent.event("stop_due", node="a")["pid"]
    time.sleep(hook_s)
    assert agent.ask("resume_stop", node="a", pid=pid)["running"]
    stopped = agent.event("stopped", node="a")
    assert stopped["forced"] == forced
    assert hook_s + 5.2 < stopped["limit_s"] < 300 < agent.event("stopping", node="a")["limit_s"]
