"""Starting, killing, pausing, resuming and restarting processes, including detached children."""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path

import pytest

from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import host_pid, wait_for

pytestmark = pytest.mark.lab

HIDING = "(setsid sleep 1001 &) ; (setsid sh -c 'sleep 1002 & sleep 1003' &) ; exec sleep 1000"
"""Leaves three orphaned children in other sessions, outside the node's process tree."""


def status(**nodes: str) -> dict:
    return {"status": {n: {"is": s, "signal": "kill", "wipe": False} for n, s in nodes.items()}}


def running(agent: Agent, *nodes: dict) -> dict[str, int]:
    agent.ask("create", nodes=list(nodes))
    started = agent.ask("start", nodes=[n["name"] for n in nodes])
    assert started["errors"] == {}
    for n in nodes:
        assert agent.event("started", node=n["name"])["why"] == "first"
    return started["pids"]


def hiding(agent: Agent) -> int:
    """Start node ``a``, wait for all its children, and return its PID."""
    pid = running(agent, node("a", "sh", "-c", HIDING), node("b"))["a"]
    assert wait_for(lambda: [m["comm"] for m in agent.members("a")].count("sleep") == 4)
    return pid


def test_kill_includes_detached_children(anyones: Agent) -> None:
    pid = hiding(anyones)
    before = {m["pid"] for m in anyones.members("a")}
    host_pids = [host_pid(anyones, p) for p in before]
    anyones.change(1, status(a="down"))
    down = anyones.event("down", node="a")
    assert set(down["gone"]) == before
    assert 0 <= down["leaked_s"] < 5
    assert not [p for p in host_pids if Path(f"/proc/{p}/ns/net").exists()]
    assert anyones.members("a") == []
    assert len(anyones.members("b")) == 1
    exited = anyones.event("exited", node="a", pid=pid)
    assert exited["code"] == -signal.SIGKILL
    assert exited["expected"] is True
    anyones.change(2)
    again = anyones.event("started", node="a", why="heal")
    assert again["pid"] != pid


def test_pause_includes_detached_children(anyones: Agent) -> None:
    hiding(anyones)
    all_pids = {m["pid"] for m in anyones.members("a")}
    anyones.change(1, status(a="paused"))
    assert set(anyones.event("paused", node="a")["pids"]) == all_pids
    assert {m["state"] for m in anyones.members("a")} == {"T"}
    assert {m["state"] for m in anyones.members("b")} == {"S"}
    anyones.change(2)
    assert set(anyones.event("resumed", node="a")["pids"]) == all_pids
    assert wait_for(lambda: {m["state"] for m in anyones.members("a")} == {"S"})


def test_kill_overrides_pause_and_the_pause_reapplies_when_the_kill_ends(agent: Agent) -> None:
    running(agent, node("a"))
    agent.change(1, status(a="paused"))
    agent.event("paused", node="a")
    agent.change(2, status(a="down"))
    agent.event("down", node="a")
    agent.change(3, status(a="paused"))
    agent.event("started", node="a", why="heal")
    assert wait_for(lambda: [m["state"] for m in agent.members("a")] == ["T"])
    agent.change(4)
    agent.event("resumed", node="a")
    assert wait_for(lambda: [(m["state"], m["comm"]) for m in agent.members("a")] == [("S", "sleep")])


def test_starting_a_node_during_a_kill_fault_is_deferred_until_the_heal(agent: Agent) -> None:
    agent.ask("create", nodes=[node("a")])
    agent.change(1, status(a="down"))
    assert agent.ask("start", nodes=["a"]) == {"pids": {}, "errors": {}}
    assert agent.members("a") == []
    agent.change(2)
    agent.event("started", node="a", why="heal")


def test_healing_a_kill_does_not_start_a_node_that_was_never_started(agent: Agent) -> None:
    agent.ask("create", nodes=[node("a")])
    agent.change(1, status(a="down"))
    agent.event("down", node="a")
    agent.change(2)
    agent.listen(0.2)
    assert not [e for e in agent.events if e["event"] == "started"]


def test_sigterm_lets_a_node_shut_down_gracefully(agent: Agent, tmp_path: Path) -> None:
    farewell = tmp_path / "farewell"
    ready = tmp_path / "ready"
    script = f"trap 'echo done > {farewell}; exit 7' TERM; echo > {ready}; while true; do sleep 0.01; done"
    running(agent, node("a", "sh", "-c", script))
    assert wait_for(ready.exists)
    state = {"status": {"a": {"is": "down", "signal": "term", "wipe": False}}}
    agent.change(1, state)
    agent.event("down", node="a")
    assert farewell.read_text() == "done\n"
    assert agent.event("exited", node="a")["code"] == 7


def test_node_that_ignores_sigterm_is_killed_after_the_grace_period(agent: Agent, tmp_path: Path) -> None:
    ready = tmp_path / "ready"
    running(agent, node("a", "sh", "-c", f"trap '' TERM; echo > {ready}; while true; do sleep 0.01; done"))
    assert wait_for(ready.exists)
    agent.ask("stop", nodes=["a"], signal="term", within=0.2)
    assert agent.members("a") == []
    assert agent.event("exited", node="a")["code"] == -signal.SIGKILL


def test_nodes_do_not_inherit_ignored_signals_from_the_agent() -> None:
    """The agent inherits ignored signals under nohup, or as a background job of a script."""
    with Agent(prefix=["env", "--ignore-signal=HUP,QUIT,INT,USR1"]) as agent:
        pid = host_pid(agent, running(agent, node("a"))["a"])
        status = dict(line.split(":\t") for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        deaf = int(status["SigIgn"], 16) | int(status["SigBlk"], 16)
        # The C library reserves two signals, which programs cannot configure.
        assert [s for s in signal.valid_signals() if deaf >> (s - 1) & 1] == []
        agent.change(1, {"status": {"a": {"is": "down", "signal": "quit", "wipe": False}}})
        assert agent.event("exited", node="a")["code"] == -signal.SIGQUIT


def test_wipe_empties_the_data_folder_and_nothing_else(agent: Agent, tmp_path: Path) -> None:
    data, outside = tmp_path / "data", tmp_path / "outside"
    (data / "deep" / "deeper").mkdir(parents=True)
    (data / "deep" / "deeper" / "file").write_text("x")
    outside.mkdir()
    (outside / "kept").write_text("x")
    (data / "link").symlink_to(outside)
    running(agent, node("a", data=str(data)))
    agent.change(1, {"status": {"a": {"is": "down", "signal": "kill", "wipe": True}}})
    agent.event("down", node="a")
    assert list(data.iterdir()) == []
    assert (outside / "kept").exists()


def test_restart_starts_a_new_process_even_without_a_restart_policy(agent: Agent, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("x")
    pids = running(agent, node("a", data=str(tmp_path)), node("b"))
    event = {"do": "restart", "nodes": ["a"], "signal": "term", "wipe": True}
    agent.change(1, events=[event])
    assert agent.event("exited", node="a") | {"at": 0} == {
        "event": "exited",
        "at": 0,
        "node": "a",
        "pid": pids["a"],
        "code": -signal.SIGTERM,
        "expected": True,
    }
    assert agent.event("started", node="a", why="restart")["pid"] != pids["a"]
    assert list(tmp_path.iterdir()) == []
    assert [m["pid"] for m in agent.members("b")] == [pids["b"]]


def test_a_wipe_that_arrives_during_a_slow_stop_is_reported_as_unverified(
    agent: Agent, tmp_path: Path
) -> None:
    script = f"trap '' TERM; : > {tmp_path}/file; exec sleep 1000"
    running(agent, node("a", "sh", "-c", script, data=str(tmp_path)))
    assert wait_for((tmp_path / "file").exists)
    agent.change(1, events=[{"do": "restart", "nodes": ["a"], "signal": "term"}])
    agent.change(2, events=[{"do": "restart", "nodes": ["a"], "wipe": True}])
    assert agent.event("wiped", node="a")["gone"] is None
    assert (tmp_path / "file").exists()


def test_crash_is_reported_and_handled_by_the_restart_policy(agent: Agent) -> None:
    pids = running(agent, node("a", restarts="always"), node("b"))
    for name, pid in pids.items():
        os.kill(host_pid(agent, pid), signal.SIGSEGV)
        exited = agent.event("exited", node=name)
        assert (exited["code"], exited["expected"]) == (-signal.SIGSEGV, False)
    assert agent.event("started", node="a")["why"] == "supervisor"
    agent.listen(0.3)
    assert agent.members("b") == []


def test_restart_policy_does_not_start_a_node_during_a_kill_fault(agent: Agent) -> None:
    running(agent, node("a", restarts="always"))
    agent.change(1, status(a="down"))
    agent.event("down", node="a")
    agent.listen(0.4)
    assert agent.members("a") == []


def test_pause_does_not_cancel_a_pending_supervisor_restart(agent: Agent) -> None:
    """The pause begins and ends between the crash and the supervisor's restart."""
    pid = running(agent, node("a", restarts="always"))["a"]
    os.kill(host_pid(agent, pid), signal.SIGKILL)
    agent.event("exited", node="a")
    agent.change(1, status(a="paused"))
    agent.change(2)
    assert agent.event("started", node="a")["why"] == "supervisor"
    assert [m["state"] in "Tt" for m in agent.members("a")] == [False]


def test_stopped_node_is_not_restarted_by_its_policy(agent: Agent) -> None:
    running(agent, node("a", restarts="always"), node("b"))
    assert agent.ask("stop", nodes=["a"], signal="term", within=5) == {}
    agent.listen(0.3)
    assert agent.members("a") == []
    assert len(agent.members("b")) == 1


def test_start_reports_a_missing_program_directory_or_log_per_node(agent: Agent) -> None:
    nodes = [
        node("a", "/no/such/program"),
        node("b", cwd="/no/such/folder"),
        node("c", log="/no/such/log"),
        node("d"),
    ]
    agent.ask("create", nodes=nodes)
    started = agent.ask("start", nodes=["a", "b", "c", "d"])
    assert list(started["pids"]) == ["d"]
    assert started["errors"] == {
        "a": "cannot run /no/such/program: No such file or directory",
        "b": "cannot enter /no/such/folder for sleep: No such file or directory",
        "c": "cannot open the files of sleep: No such file or directory",
    }
    assert not [e for e in agent.events if e["event"] == "exited"]


def test_node_starts_with_its_configured_environment_working_directory_and_log_file(
    agent: Agent, tmp_path: Path
) -> None:
    log = tmp_path / "log"
    code = (
        "import os, sys; print(os.environ['X'], os.getcwd(), os.getsid(0) == os.getpid());"
        "print('e', file=sys.stderr)"
    )
    agent.ask(
        "create",
        nodes=[node("a", sys.executable, "-c", code, env={"X": "y"}, cwd=str(tmp_path), log=str(log))],
    )
    assert list(agent.ask("start", nodes=["a"])["pids"]) == ["a"]
    assert agent.event("exited", node="a")["code"] == 0
    assert sorted(log.read_text().splitlines()) == ["e", f"y {tmp_path} True"]


def test_short_lived_node_emits_both_started_and_exited_in_order(agent: Agent) -> None:
    agent.ask("create", nodes=[node(f"n{i}", "true") for i in range(20)])
    assert len(agent.ask("start", nodes=[f"n{i}" for i in range(20)])["pids"]) == 20
    for i in range(20):
        exited = agent.event("exited", node=f"n{i}")
        assert (exited["code"], exited["expected"]) == (0, False)
        assert agent.event("started", node=f"n{i}")["at"] <= exited["at"]


def test_starting_a_running_node_returns_a_per_node_error(agent: Agent) -> None:
    running(agent, node("a"))
    assert agent.ask("start", nodes=["a"])["errors"] == {"a": "a is already running"}


def test_externally_resumed_process_is_reported_and_not_paused_again(agent: Agent) -> None:
    pid = running(agent, node("a"))["a"]
    agent.change(1, status(a="paused"))
    agent.event("paused", node="a")
    settled = agent.ask("hello")["now"]
    os.kill(host_pid(agent, pid), signal.SIGCONT)
    lapsed = agent.event("lapsed", what="paused", node="a")
    assert lapsed["to"] is None
    assert settled - 0.5 < lapsed["from"] < settled + 2
    assert str(pid) in lapsed["detail"]
    agent.listen(0.4)
    assert agent.members("a")[0]["state"] == "S"
    agent.change(2)
    assert agent.event("lapsed", what="paused", node="a")["to"] is not None


def test_resumed_process_is_reported_between_closely_spaced_changes(agent: Agent) -> None:
    pid = running(agent, node("a"))["a"]
    paused = status(a="paused")
    agent.change(1, paused)
    agent.event("paused", node="a")
    start = agent.ask("hello")["now"]
    changes = [{"at": start + i * 0.02, "key": f"dense{i}", "state": paused} for i in range(1000)]
    agent.ask("reconcile", generation=2, changes=changes)
    agent.event("began", key="dense20")
    os.kill(host_pid(agent, pid), signal.SIGCONT)
    agent.event("lapsed", what="paused", node="a", within=30)
    assert changes[-1]["key"] not in [e["key"] for e in agent.events if e["event"] == "began"]


def test_process_that_appears_during_a_kill_fault_is_reported_and_left_running(agent: Agent) -> None:
    running(agent, node("a"))
    agent.change(1, status(a="down"))
    agent.event("down", node="a")
    settled = agent.ask("hello")["now"]
    agent.ask("exec", node="a", argv=["setsid", "-f", "sleep", "1000"])
    lapsed = agent.event("lapsed", what="down", node="a")
    assert lapsed["to"] is None
    assert settled - 0.5 < lapsed["from"] < settled + 2
    assert "sleep" in lapsed["detail"]
    agent.listen(0.4)
    assert len(agent.members("a")) == 1
    assert not [e for e in agent.events if e["event"] == "lapsed"]
    agent.change(2)
    assert agent.event("lapsed", what="down", node="a")["to"] is not None


def test_process_started_by_an_exec_request_is_not_counted_or_killed_as_part_of_the_node(
    agent: Agent, tmp_path: Path
) -> None:
    running(agent, node("a"))
    out = tmp_path / "out"
    pid = agent.ask("exec", node="a", argv=["sh", "-c", "echo hi; sleep 1000"], stdout=str(out))["pid"]
    assert wait_for(lambda: out.exists() and out.read_text() == "hi\n")
    assert [m["comm"] for m in agent.members("a")] == ["sleep"]
    agent.change(1, status(a="down"))
    agent.event("down", node="a")
    agent.listen(0.4)
    assert not [e for e in agent.events if e["event"] in ("lapsed", "exec-exit")]
    os.kill(host_pid(agent, pid), signal.SIGTERM)
    assert agent.event("exec-exit", pid=pid)["code"] == -signal.SIGTERM


def test_command_returns_its_output_and_exit_code(agent: Agent, tmp_path: Path) -> None:
    agent.ask("create", nodes=[node("a")])
    log = tmp_path / "log"
    reply = agent.ask("command", argv=["sh", "-c", "echo out; echo err >&2; exit 3"], log=str(log))
    assert reply == {"code": 3, "out": "out\n"}
    assert sorted(log.read_text().splitlines()) == ["err", "out"]
    much = agent.ask("command", argv=["sh", "-c", "head -c 300000 /dev/zero"], node="a")
    assert len(much["out"]) == 64 << 10
    with pytest.raises(Refused, match=r"sleep did not exit within 0\.2 s"):
        agent.ask("command", argv=["sleep", "1000"], timeout=0.2)
    with pytest.raises(Refused, match="cannot run /no/such: No such file"):
        agent.ask("command", argv=["/no/such"])
    with pytest.raises(Refused, match="cannot run /no/such: No such file"):
        agent.ask("exec", argv=["/no/such"])
    with pytest.raises(Refused, match="no node 'z'"):
        agent.ask("exec", argv=["true"], node="z")
