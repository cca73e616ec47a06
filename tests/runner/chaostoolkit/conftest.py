"""Fixtures that call the Chaos Toolkit activity server as the engine does."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from runner.engine.activity_process import ARGV

BESIDE = Path(__file__).parent / "sample_extensions"


class Asked:
    """The program and its log."""

    def __init__(self, log: Path, env: dict[str, str]) -> None:
        self._log = log
        with log.open("ab") as errors:
            self.process = subprocess.Popen(
                ARGV,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                env={**os.environ, **env},
            )
        self._number = 0

    def ask(self, do: str, **fields: Any) -> int:
        """Send a request; its number."""
        assert self.process.stdin is not None
        self._number += 1
        self.process.stdin.write(json.dumps({"do": do, "id": self._number, **fields}).encode() + b"\n")
        self.process.stdin.flush()
        return self._number

    def hear(self) -> dict[str, Any]:
        """The next answer, whichever it is."""
        assert self.process.stdout is not None
        return json.loads(self.process.stdout.readline())

    def open(self, **fields: Any) -> str:
        """What is wrong with these settings."""
        number = self.ask("open", **{"folder": str(BESIDE), **fields})
        answer = self.hear()
        assert answer["id"] == number
        return answer["problem"]

    def check(self, activity: dict[str, Any]) -> str:
        """What is wrong with an activity."""
        self.ask("check", activity=activity)
        return self.hear()["problem"]

    def run(self, activity: dict[str, Any], within_s: float = 20, **fields: Any) -> dict[str, Any]:
        """What came of an activity."""
        number = self.ask("run", activity=activity, within_s=within_s, **fields)
        answer = self.hear()
        assert answer["id"] == number
        return answer

    def end(self) -> int:
        """Ask for nothing more; how it ends."""
        assert self.process.stdin is not None
        self.process.stdin.close()
        return self.process.wait(20)

    @property
    def log(self) -> str:
        """What was printed and logged so far."""
        return self._log.read_text()


def deed(func: str, /, *, type: str = "action", **arguments: Any) -> dict[str, Any]:
    """An activity that calls a function of ``sample_extensions/misbehaving.py``."""
    provider = {"type": "python", "module": "misbehaving", "func": func, "arguments": arguments}
    return {"name": func, "type": type, "provider": provider}


def runs(pid: int) -> bool:
    """Whether a process is there and no zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] not in "ZX"
    except OSError:
        return False


def gone(pids: list[int], within_s: float = 5) -> bool:
    """Whether all of them end within that time."""
    until = time.monotonic() + within_s
    while any(map(runs, pids)) and time.monotonic() < until:
        time.sleep(0.01)
    return not any(map(runs, pids))


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Callable[..., Asked]]:
    """Start the program, with more in its environment."""
    started: list[Asked] = []

    def start(**env: str) -> Asked:
        started.append(Asked(tmp_path / "activities.log", env))
        return started[-1]

    yield start
    for one in started:
        if one.process.poll() is None:
            one.end()


@pytest.fixture
def opened(program: Callable[..., Asked]) -> Asked:
    """The program, open without any settings."""
    asked = program()
    assert asked.open() == ""
    return asked
