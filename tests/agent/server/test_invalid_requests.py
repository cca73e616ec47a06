"""The agent replies exactly once to any invalid request, and its state is unchanged."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from faults.agent.server.handlers import Server
from tests.builders.agent_client import Agent, Refused, node
from tests.system.conftest import descendants

pytestmark = [pytest.mark.lab, pytest.mark.full]

STATE = {
    "status": {"a": {"is": "paused", "disk": []}},
    "limits": {},
    "dns": {},
    "syscalls": {},
    "clocks": {},
    "cuts": {"blocks": [], "cut": []},
}
CHANGE = {
    "at": 0,
    "key": "k",
    "state": STATE,
    "events": [{"do": "restart", "nodes": ["a"], "signal": "term"}],
}
GOOD: dict[str, dict[str, Any]] = {
    "hello": {"run": "r", "seen": 0},
    "create": {
        "nodes": [{**node("z", "true"), "env": {"A": "b"}, "disk": {"bytes": 1 << 25}, "versions": {}}]
    },
    "describe": {"nodes": [{**node("a", "sleep", "99"), "files": {}, "config": {}}]},
    "spawner": {"name": "s", "argv": ["true"], "cwd": "/", "log": os.devnull, "env": {}},
    "command": {"argv": ["true"], "cwd": "/", "log": os.devnull, "env": {}, "node": "a", "timeout": 5},
    "exec": {
        "argv": ["true"],
        "cwd": "/",
        "env": {},
        "node": "a",
        "stdin": None,
        "stdout": None,
        "stderr": None,
    },
    "start": {"nodes": ["a"]},
    "stop": {"nodes": ["b"], "signal": "term", "within": 0.1},
    "resume_stop": {"node": "b", "pid": 0},
    "members": {"nodes": ["a"]},
    "programs": {"nodes": ["a"]},
    "invocations": {"nodes": ["a"], "details": True},
    "watched": {},
    "clock": {"nodes": ["a"]},
    "usage": {"nodes": ["a"], "speeds": {"a": 1000}},
    "renew": {"lease": 60},
    "reconcile": {"generation": 1, "changes": [CHANGE]},
    "peers": {"peers": {}, "ports": {}},
    "attach": {"nodes": []},
    "replaced": {"node": "a", "gone": None, "why": ""},
    "start_ended": {"node": "a", "error": ""},
    "refind": {"nodes": {}},
    "leave": {"nodes": []},
    "protect": {"folder": "/nonexistent"},
    "share": {"node": "z", "snapshot": "/nonexistent", "upper": ""},  # a real node's would create folders
    "mount": {"node": "a"},
}
ODD = (
    None,
    0,
    -0.0,
    -1,
    1e999,
    float("nan"),
    True,
    "",
    "\0",
    "é\ud800",
    [],
    [0],
    [[]],
    [None],
    {},
    {"a": 0},
    {"": []},
)


def spoilt(good: Any) -> Iterator[Any]:
    """Replace a value, or one of its parts, by an invalid one."""
    yield from ODD
    if isinstance(good, dict):
        for key, part in good.items():
            yield {k: v for k, v in good.items() if k != key}
            yield from ({**good, key: bad} for bad in spoilt(part))
    elif isinstance(good, list):
        for i, part in enumerate(good):
            yield from ([*good[:i], bad, *good[i + 1 :]] for bad in spoilt(part))


def test_every_request_handler_has_a_test_case() -> None:
    handlers = {name.removeprefix("_do_") for name in dir(Server) if name.startswith("_do_")}
    assert handlers - {"bye"} == set(GOOD)


@pytest.mark.parametrize("do", GOOD)
def test_request_with_invalid_fields_gets_a_reply_and_the_agent_keeps_working(
    do: str, tmp_path: Path
) -> None:
    with Agent() as agent:
        agent.ask("renew", lease=60)
        agent.ask("create", nodes=[node(n, "sleep", "99", data=str(tmp_path)) for n in ("a", "b")])
        agent.ask("start")
        before = len(descendants(agent.process.pid))
        for fields in spoilt(GOOD[do]):
            if isinstance(fields, dict):
                number = agent.send(do, **fields)
                with contextlib.suppress(Refused):
                    agent.reply(number, 30, f"{do} {fields}")
        again = {"do": "restart", "nodes": ["a"], "signal": "term"}
        agent.change(9, {}, events=[again])  # what was taken over must do no harm later either
        assert agent.ask("hello")["pid"]
        agent.ask("stop")
        assert len(descendants(agent.process.pid)) <= before
