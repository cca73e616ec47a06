"""Changing a running node's version; every later start uses the new version."""

from __future__ import annotations

import os
import signal
from pathlib import Path
from typing import Any

import pytest

from tests.agent.processes.test_life_cycle import status
from tests.agent.processes.test_spawner import warm
from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import wait_for

pytestmark = pytest.mark.lab

LOG_VERSION = "echo $0 $COLOUR >> {log}; exec sleep 1000"


def versions(**of: str) -> dict[str, Any]:
    return {"versions": dict(of)}


def two(tmp_path: Path, name: str = "a", script: str = LOG_VERSION, **more: Any) -> dict[str, Any]:
    """A node of two versions, which append their own name and colour to a log when they are started."""
    script = script.replace("{log}", str(tmp_path / f"{name}.txt"))
    return node(
        name, "sh", "-c", script, "one",
        env={"PATH": os.environ["PATH"], "COLOUR": "red"},
        version="v1",
        versions={"v2": {"run": ["sh", "-c", script, "two"]}, "v3": {"env": {"COLOUR": "blue"}}},
        **more,
    )  # fmt: skip


def lines(tmp_path: Path, name: str = "a") -> list[str]:
    path = tmp_path / f"{name}.txt"
    return path.read_text().splitlines() if path.exists() else []


def ran(tmp_path: Path, *output: str, name: str = "a") -> bool:
    """Whether a node has been started so, in this order; waited for."""
    return bool(wait_for(lambda: lines(tmp_path, name) == list(output)))


def started(agent: Agent, tmp_path: Path, *nodes: dict[str, Any]) -> dict[str, int]:
    agent.ask("renew", lease=60)
    agent.ask("create", nodes=list(nodes))
    pids: dict[str, int] = agent.ask("start", nodes=[n["name"] for n in nodes])["pids"]
    for n in nodes:
        assert agent.event("started", node=n["name"])["version"] == "v1"
        assert wait_for(lambda n=n: lines(tmp_path, n["name"]))  # else it might be ended before it writes
    return pids


def test_upgrade_keeps_node_data_and_heal_restores_the_original_version(agent: Agent, tmp_path: Path) -> None:
    data = tmp_path / "data"
    data.mkdir()
    (data / "kept").write_text("x")
    pids = started(agent, tmp_path, two(tmp_path, data=str(data)), two(tmp_path, "b"))
    agent.change(1, versions(a="v2"))
    ended = agent.event("exited", node="a", pid=pids["a"])
    assert (ended["code"], ended["expected"]) == (-signal.SIGTERM, True)
    up = agent.event("started", node="a")
    assert (up["why"], up["version"]) == ("upgrade", "v2")
    assert ran(tmp_path, "one red", "two red")
    agent.change(2)
    up = agent.event("started", node="a")
    assert (up["why"], up["version"]) == ("upgrade", "v1")
    assert ran(tmp_path, "one red", "two red", "one red")
    assert (data / "kept").exists()
    assert [m["pid"] for m in agent.members("b")] == [pids["b"]]


def test_upgrade_to_a_version_that_differs_only_in_environment_variables_restarts_the_node(
    agent: Agent, tmp_path: Path
) -> None:
    started(agent, tmp_path, two(tmp_path))
    agent.change(1, versions(a="v3"))
    agent.event("started", node="a", version="v3")
    assert ran(tmp_path, "one red", "one blue")


def test_upgraded_node_can_switch_directly_to_another_version(agent: Agent, tmp_path: Path) -> None:
    started(agent, tmp_path, two(tmp_path))
    agent.change(1, versions(a="v2"))
    agent.event("started", node="a", version="v2")
    assert ran(tmp_path, "one red", "two red")
    agent.change(2, versions(a="v3"))
    agent.event("started", node="a", version="v3")
    assert ran(tmp_path, "one red", "two red", "one blue")


def test_upgrade_to_the_current_version_does_not_restart_the_node(agent: Agent, tmp_path: Path) -> None:
    pid = started(agent, tmp_path, two(tmp_path))["a"]
    agent.change(1, versions(a="v1"))
    agent.listen(0.3)
    assert [m["pid"] for m in agent.members("a")] == [pid]


def test_upgrade_with_an_unknown_version_or_node_is_rejected(agent: Agent, tmp_path: Path) -> None:
    started(agent, tmp_path, two(tmp_path))
    with pytest.raises(Refused, match="a has no version 'v9'"):
        agent.change(1, versions(a="v9"))
    with pytest.raises(Refused, match="there is no node 'z'"):
        agent.change(2, versions(z="v2"))


def test_node_upgraded_while_down_restarts_in_the_new_version(agent: Agent, tmp_path: Path) -> None:
    started(agent, tmp_path, two(tmp_path))
    agent.change(1, status(a="down"))
    agent.event("down", node="a")
    agent.change(2, status(a="down") | versions(a="v2"))
    agent.listen(0.3)
    assert agent.members("a") == []
    agent.change(3, versions(a="v2"))
    up = agent.event("started", node="a")
    assert (up["why"], up["version"]) == ("heal", "v2")
    agent.listen(0.3)
    assert ran(tmp_path, "one red", "two red")


def test_kill_and_upgrade_that_end_together_restart_the_original_version_once(
    agent: Agent, tmp_path: Path
) -> None:
    started(agent, tmp_path, two(tmp_path))
    agent.change(1, status(a="down") | versions(a="v2"))
    agent.event("down", node="a")
    agent.change(2)
    assert agent.event("started", node="a")["version"] == "v1"
    agent.listen(0.3)
    assert ran(tmp_path, "one red", "one red")


def test_a_supervisor_starts_the_upgraded_version(agent: Agent, tmp_path: Path) -> None:
    started(agent, tmp_path, two(tmp_path, restarts="always"))
    agent.change(1, versions(a="v2"))
    agent.event("started", node="a", version="v2")
    agent.change(2, versions(a="v2"), events=[{"do": "restart", "nodes": ["a"], "signal": "kill"}])
    assert agent.event("started", node="a", why="restart")["version"] == "v2"
    assert wait_for(lambda: agent.members("a"))
    short = two(tmp_path, "b", script="echo $0 $COLOUR >> {log}; sleep 0.3; exit 1", restarts="always")
    started(agent, tmp_path, short)
    agent.change(3, versions(a="v2", b="v2"))
    agent.event("started", node="b", version="v2", why="upgrade")
    assert agent.event("started", node="b", version="v2", why="supervisor")


def test_a_paused_node_is_upgraded_and_stays_paused(agent: Agent, tmp_path: Path) -> None:
    pid = started(agent, tmp_path, two(tmp_path))["a"]
    agent.change(1, status(a="paused"))
    agent.event("paused", node="a")
    agent.change(2, status(a="paused") | versions(a="v2"))
    assert agent.event("started", node="a")["version"] == "v2"
    assert wait_for(lambda: [m["state"] for m in agent.members("a")] == ["T"])
    assert agent.members("a")[0]["pid"] != pid
    agent.change(3, versions(a="v2"))
    agent.event("resumed", node="a")
    assert ran(tmp_path, "one red", "two red")


def test_a_node_that_was_never_started_is_not_started_by_an_upgrade(agent: Agent, tmp_path: Path) -> None:
    agent.ask("create", nodes=[two(tmp_path)])
    agent.change(1, versions(a="v2"))
    agent.listen(0.3)
    assert agent.members("a") == []
    assert agent.ask("start", nodes=["a"])["errors"] == {}
    assert agent.event("started", node="a")["version"] == "v2"


def test_upgrade_kills_a_node_that_ignores_sigterm(agent: Agent, tmp_path: Path) -> None:
    started(
        agent,
        tmp_path,
        two(tmp_path, script="trap '' TERM; echo $0 >> {log}; while true; do sleep 0.01; done")
        | {"stop_s": 3},
    )
    assert ran(tmp_path, "one")
    agent.change(1, versions(a="v2"))
    agent.listen(0.3)
    assert not [e for e in agent.events if e["event"] == "exited"]
    agent.ask("renew", lease=60)
    assert agent.event("started", node="a", within=30)["version"] == "v2"
    assert agent.event("exited", node="a")["code"] == -signal.SIGKILL


def test_upgrade_to_a_missing_program_is_reported_as_a_problem(agent: Agent) -> None:
    agent.ask("create", nodes=[node("a", version="v1", versions={"v2": {"run": ["/no/such"]}})])
    agent.ask("start", nodes=["a"])
    agent.change(1, versions(a="v2"))
    assert "/no/such" in agent.event("problem", node="a")["text"]
    agent.change(2)
    assert agent.event("started", node="a", why="upgrade")["version"] == "v1"


def test_lease_expiry_keeps_the_new_version(agent: Agent, tmp_path: Path) -> None:
    started(agent, tmp_path, two(tmp_path))
    agent.ask("renew", lease=3)
    agent.change(1, versions(a="v2"))
    upgraded = agent.event("started", node="a", version="v2")
    agent.event("lease")
    agent.ask("renew", lease=30)
    assert [member["pid"] for member in agent.members("a")] == [upgraded["pid"]]


def test_node_forked_by_the_spawner_gets_the_configuration_of_its_version(
    agent: Agent, tmp_path: Path
) -> None:
    warm(agent, "x", tmp_path=tmp_path)
    forked = {
        "name": "a", "spawner": "tiny", "log": str(tmp_path / "a.log"), "config": {"sleep": 1000},
        "versions": {"v2": {"config": {"sleep": 0.05}}},
    }  # fmt: skip
    agent.ask("create", nodes=[forked])
    agent.ask("start", nodes=["a"])
    assert "version" not in agent.event("started", node="a")
    agent.change(1, versions(a="v2"))
    assert agent.event("started", node="a")["version"] == "v2"
    assert agent.event("exited", node="a", expected=False)["code"] == 5
