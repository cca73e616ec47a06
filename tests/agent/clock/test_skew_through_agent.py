"""Clock skew through the agent reaches running, new and restarted processes, and is then removed."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from faults.agent.clock.vdso_patch import Target, patch_plan
from tests.builders.agent_client import Agent, node
from tests.builders.agent_lab import host_pid, started_as, unprivileged_python, wait_for

pytestmark = pytest.mark.lab

NS = 10**9


@pytest.fixture(params=["root", "nobody"])
def bending(request: pytest.FixtureRequest):
    with started_as(request.param) as agent:
        if not agent.ask("hello")["capabilities"]["vdso"]:
            pytest.skip("clock skew is unavailable on this machine")
        yield agent


def clocks(**conditions: dict) -> dict:
    whole = {"offset_s": 0.0, "drifts": [], "strobes": [], "frozen_since": None}
    return {"clocks": {n: whole | c for n, c in conditions.items()}}


def measured_offsets(agent: Agent, name: str) -> dict[int, int]:
    """Return each process's clock offset in nanoseconds, by PID."""
    return {row["pid"]: row["offset_ns"] for row in agent.ask("clock", nodes=[name])[name]}


def program() -> list[str]:
    return [unprivileged_python(), "-I", "-S", "-c", "import time; time.sleep(1000)"]


def test_skew_applies_to_running_new_and_restarted_processes(bending: Agent) -> None:
    agent = bending
    agent.ask("renew", lease=60)
    agent.ask("create", nodes=[node("a", *program()), node("b", *program())])
    first = agent.ask("start", nodes=["a", "b"])["pids"]
    began = agent.change(1, clocks(a={"offset_s": 30.0}))
    assert began["problems"] == []
    event = agent.event("clock", node="a")
    assert event["problems"] == []
    assert event["expected_ns"] == 30 * NS
    assert [pid for pid, _ in event["offset_ns"]] == [first["a"]]
    assert abs(event["offset_ns"][0][1] - 30 * NS) < NS // 100
    assert abs(measured_offsets(agent, "a")[first["a"]] - 30 * NS) < NS // 100
    agent.change(2, clocks(a={"offset_s": 30.0}), events=[{"do": "restart", "nodes": ["a"]}])
    again = agent.event("started", node="a", why="restart")["pid"]
    assert abs(measured_offsets(agent, "a")[again] - 30 * NS) < NS // 100
    agent.change(3)
    event = agent.event("clock", node="a")
    assert (event["restored"], event["problems"], event["expected_ns"]) == (True, [], 0)
    assert abs(measured_offsets(agent, "a")[again]) < NS // 100
    assert not [e for e in agent.events if e["event"] == "problem"]


def test_clock_is_skewed_from_the_first_instruction_of_a_program(agent: Agent, tmp_path: Path) -> None:
    """The process is stopped at exec, so even a program that exits at once never sees the real time."""
    if not agent.ask("hello")["capabilities"]["vdso"]:
        pytest.skip("clock skew is unavailable on this machine")
    log = tmp_path / "log"
    code = "import time; print(time.time_ns())"
    agent.ask("create", nodes=[node("a", sys.executable, "-I", "-S", "-c", code, log=str(log))])
    agent.change(1, clocks(a={"offset_s": -7200.0}))
    true = agent.ask("hello")["wall_ns"]
    assert agent.ask("start", nodes=["a"])["errors"] == {}
    agent.event("exited", node="a")
    assert abs(int(log.read_text()) - true + 7200 * NS) < 30 * NS


def test_clock_skew_stays_in_effect_while_nodes_are_paused_killed_and_restarted(agent: Agent) -> None:
    if not agent.ask("hello")["capabilities"]["vdso"]:
        pytest.skip("clock skew is unavailable on this machine")
    names = ["a", "b", "c"]
    agent.ask("create", nodes=[node(n, *program()) for n in names])
    agent.ask("start", nodes=names)
    every = clocks(**{n: {"offset_s": 5.0} for n in names})
    paused = {"a": {"is": "paused", "signal": "kill", "wipe": False}}
    down = {"b": {"is": "down", "signal": "kill", "wipe": False}}
    assert agent.change(1, every)["problems"] == []
    assert agent.change(2, every | {"status": paused | down})["problems"] == []
    agent.event("paused", node="a")
    agent.event("down", node="b")
    assert agent.event("exited", node="b")["code"] == -9
    assert agent.change(3, every)["problems"] == []
    agent.event("resumed", node="a")
    new = agent.event("started", node="b", why="heal")["pid"]
    assert wait_for(lambda: abs(measured_offsets(agent, "b").get(new, 0) - 5 * NS) < NS // 100)
    assert agent.change(4)["problems"] == []
    agent.listen(0.4)
    assert not [e for e in agent.events if e["event"] in ("problem", "lapsed")]
    assert all(abs(ns) < NS // 100 for n in names for ns in measured_offsets(agent, n).values())
    assert agent.ask("bye") == {"left": []}


def test_externally_restored_clock_is_reported_as_lapsed(agent: Agent) -> None:
    """The lapse is detected even if the clock is never measured during the fault."""
    if not agent.ask("hello")["capabilities"]["vdso"]:
        pytest.skip("clock skew is unavailable on this machine")
    names = ["a", "b"]
    agent.ask("create", nodes=[node(n, *program()) for n in names])
    pids = agent.ask("start", nodes=names)["pids"]
    agent.change(1, clocks(a={"offset_s": 5.0}, b={"offset_s": 5.0}))
    skewed_at = agent.event("clock", node="a")["at"]
    with Target(host_pid(agent, pids["a"])) as target:
        target.write(0, patch_plan().image)
    agent.change(2)
    lapsed = agent.event("lapsed", what="clock", node="a")
    assert f"process {pids['a']}" in lapsed["detail"]
    assert abs(lapsed["from"] - skewed_at) < 0.1
    assert lapsed["from"] < lapsed["to"]
    agent.listen(0.2)
    assert not [e for e in agent.events if e["event"] == "lapsed"]
