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

EXTENSIONS = Path(__file__).parent / "sample_extensions"


class ActivityProgram:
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
        """Send a request and return its ID."""
        assert self.process.stdin is not None
        self._number += 1
        self.process.stdin.write(json.dumps({"do": do, "id": self._number, **fields}).encode() + b"\n")
        self.process.stdin.flush()
        return self._number

    def hear(self) -> dict[str, Any]:
        """Return the next response to any request."""
        assert self.process.stdout is not None
        return json.loads(self.process.stdout.readline())

    def open(self, **fields: Any) -> str:
        """Load these settings and return the problem, if any."""
        number = self.ask("open", **{"folder": str(EXTENSIONS), **fields})
        answer = self.hear()
        assert answer["id"] == number
        return answer["problem"]

    def check(self, activity: dict[str, Any]) -> str:
        """Validate an activity and return the problem, if any."""
        self.ask("check", activity=activity)
        return self.hear()["problem"]

    def run(self, activity: dict[str, Any], within_s: float = 20, **fields: Any) -> dict[str, Any]:
        """Run an activity and return its result."""
        number = self.ask("run", activity=activity, within_s=within_s, **fields)
        answer = self.hear()
        assert answer["id"] == number
        return answer

    def end(self) -> int:
        """Close the request stream and return how the program exits."""
        assert self.process.stdin is not None
        self.process.stdin.close()
        return self.process.wait(20)

    @property
    def log(self) -> str:
        """Return the output and log so far."""
        return self._log.read_text()


def sample_activity(func: str, /, *, type: str = "action", **arguments: Any) -> dict[str, Any]:
    """An activity that calls a function of ``sample_extensions/misbehaving.py``."""
    provider = {"type": "python", "module": "misbehaving", "func": func, "arguments": arguments}
    return {"name": func, "type": type, "provider": provider}


def runs(pid: int) -> bool:
    """Return whether a process exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] not in "ZX"
    except OSError:
        return False


def all_exit(pids: list[int], within_s: float = 5) -> bool:
    """Whether all of them end within that time."""
    until = time.monotonic() + within_s
    while any(map(runs, pids)) and time.monotonic() < until:
        time.sleep(0.01)
    return not any(map(runs, pids))


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Callable[..., ActivityProgram]]:
    """Start the program, with more in its environment."""
    started: list[ActivityProgram] = []

    def start(**env: str) -> ActivityProgram:
        started.append(ActivityProgram(tmp_path / "activities.log", env))
        return started[-1]

    yield start
    for one in started:
        if one.process.poll() is None:
            one.end()


@pytest.fixture
def opened(program: Callable[..., ActivityProgram]) -> ActivityProgram:
    """The program, open without any settings."""
    worker = program()
    assert worker.open() == ""
    return worker
