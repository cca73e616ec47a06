"""Disk wipes: which files are deleted, kept and restored."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.builders.agent_client import Agent, node
from tests.builders.agent_lab import wait_for

pytestmark = pytest.mark.lab

WIPED = {"status": {"a": {"is": "down", "signal": "kill", "wipe": True}}}


def writes(path: Path | str, then: str = "exec sleep 1000") -> tuple[str, str, str]:
    return "sh", "-c", f"echo mine > {path}; {then}"


def started(agent: Agent, *nodes: dict) -> None:
    agent.ask("create", nodes=list(nodes))
    assert agent.ask("start", nodes=[n["name"] for n in nodes])["errors"] == {}


def test_wipe_deletes_node_data_and_restores_setup_files(agent, tmp_path):
    data, kept = tmp_path / "data", tmp_path / "kept"
    for folder in (data, kept):
        (folder / "keys").mkdir(parents=True)
        (folder / "keys" / "key").write_text("secret")
        (folder / "keys" / "key").chmod(0o600)
    own = data / "chain"
    command = (*writes(own, "cat $0/keys/key $0/genesis > $0/read; exec sleep 1000"), str(data))
    started(agent, node("a", *command, data=str(data), kept=str(kept), files={"genesis": "first\n"}))
    assert wait_for((data / "read").exists)
    agent.change(1, WIPED)
    lost = agent.event("wiped", node="a")
    assert (lost["gone"], "2 were left" in lost["why"]) == (True, True)
    assert [p.name for p in data.iterdir()] == ["genesis"]
    agent.change(2)
    agent.event("started", node="a", why="heal")
    assert wait_for(lambda: (data / "read").exists() and (data / "read").read_text() == "secretfirst\n")
    assert (data / "keys" / "key").stat().st_mode & 0o777 == 0o600


def test_wipe_is_not_confirmed_if_the_node_has_no_data_in_its_data_folder(agent, tmp_path):
    data, home = tmp_path / "data", tmp_path / "home"
    data.mkdir()
    home.mkdir()
    (data / "key").write_text("set-up's")
    log = str(home / "log")
    started(
        agent,
        node(
            "a",
            *writes(home / "chain", f"exec sleep 1000 3<>{home}/chain 4>>{home}/other.log"),
            data=str(data),
        ),
        node("b", *writes(home / "closed"), data=str(tmp_path / "b"), log=log),
        node("c", "sleep", "1000"),
    )
    assert wait_for(lambda: (home / "closed").exists() and (home / "chain").exists())
    assert wait_for(lambda: [m["comm"] for m in agent.members("a")] == ["sleep"])
    (tmp_path / "b").mkdir()
    nodes = {n: {"is": "down", "signal": "kill", "wipe": True} for n in "abc"}
    agent.change(1, {"status": nodes})
    lost = {n: agent.event("wiped", node=n) for n in "abc"}
    assert lost["a"]["gone"] is False
    assert lost["a"]["why"].endswith(f": {home}/chain")
    assert (lost["b"]["gone"], "never written" in lost["b"]["why"]) == (None, True)
    assert (lost["c"]["gone"], "data folder is not specified" in lost["c"]["why"]) == (False, True)


def test_wipe_applies_to_a_node_that_is_already_down(agent, tmp_path):
    own = tmp_path / "chain"
    started(agent, node("a", *writes(own), data=str(tmp_path)))
    assert wait_for(own.exists)
    agent.change(1, {"status": {"a": {"is": "down", "signal": "kill", "wipe": False}}})
    agent.event("down", node="a")
    assert own.exists()
    agent.change(2, WIPED)
    assert agent.event("wiped", node="a")["gone"] is True
    assert not own.exists()


def test_second_wipe_is_confirmed_even_if_the_node_wrote_nothing_since_the_first(agent, tmp_path):
    own = tmp_path / "chain"
    started(agent, node("a", "sh", "-c", f"sleep 0.2; echo > {own}; exec sleep 1000", data=str(tmp_path)))
    assert wait_for(own.exists)
    for generation in (1, 3):
        agent.change(generation, WIPED)
        assert agent.event("wiped", node="a")["gone"] is True
        agent.change(generation + 1)
