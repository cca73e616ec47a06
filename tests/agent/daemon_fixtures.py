"""Fixtures for agent daemons: a private state folder, clients and complete clean-up."""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from faults.agent.host.state_folder import StateFolder
from faults.agent.undo import start_ticks
from tests.builders.agent_client import AGENT, Agent

RUN = "run-1"


def lives(pid: int) -> bool:
    """Return whether a process is alive. A zombie counts as exited."""
    try:
        os.stat(f"/proc/{pid}/ns/net")
    except OSError:
        return False
    return True


def wait_for(met: Callable[[], object], within: float = 10.0) -> bool:
    """Wait until it is so; False where it never was."""
    until = time.monotonic() + within
    while not met():
        if time.monotonic() > until:
            return False
        time.sleep(0.005)
    return True


def kill(*pids: int) -> None:
    """SIGKILL, where they still are."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


class Client(Agent):
    """A client that has sent ``hello``; ``greeting`` is the reply."""

    def __init__(self, state: Path, run: str = RUN, seen: int = 0, *, hello: bool = True) -> None:
        super().__init__(arguments=("attach", "--state", str(state), "--run", run))
        self.greeting: dict[str, Any] = {}
        if hello:
            self.greeting = self.ask("hello", run=run, seen=seen)

    def cut(self) -> None:
        """End as a pipe does that is cut: at once, with no word."""
        self.process.kill()
        self.close()


class Host:
    """A folder for daemons. Leaving it ends every process that held it."""

    def __init__(self, state: Path) -> None:
        self.state = state
        self.seen: set[tuple[int, int]] = set()
        self._clients: list[Client] = []

    def __enter__(self) -> Host:
        return self

    def __exit__(self, *_: object) -> None:
        for client in self._clients:
            if client.process.poll() is None:
                client.process.kill()
            client.close()
        self.processes()
        for pid, began in self.seen:
            if start_ticks(pid) == began:
                kill(pid)
        self.heal()

    def client(self, run: str = RUN, seen: int = 0, *, hello: bool = True) -> Client:
        """Connect a new client through its own proxy."""
        client = Client(self.state, run, seen, hello=hello)
        self._clients.append(client)
        self.processes()
        return client

    def daemon(self) -> int:
        """The pid of the daemon; 0 where there is none."""
        try:
            folder = StateFolder(str(self.state), make=False)
        except FileNotFoundError:
            return 0
        holder = folder.holder()
        folder.close()
        return int(holder["pid"]) if holder and holder.get("since") else 0

    def processes(self) -> dict[str, int]:
        """Return the daemon, watcher, clock tracer and monitor, by process name.

        The tracer shares the daemon's name.
        """
        daemon = self.daemon()
        found = {"daemon": daemon} if daemon else {}
        for name in filter(str.isdecimal, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                stat = Path(f"/proc/{name}/stat").read_text()
                comm, rest = (
                    stat[stat.index("(") + 1 : stat.rindex(")")],
                    stat[stat.rindex(")") + 2 :].split(),
                )
                if daemon and int(rest[1]) == daemon and rest[0] not in "ZX":
                    known = {"seatrial-watch": "watcher", "seatrial-mon": "monitor"}.get(comm, "tracer")
                    found[known] = int(name)
        self.seen |= {(pid, start_ticks(pid)) for pid in found.values()}
        return found

    def heal(self) -> dict[str, Any]:
        """Run ``heal`` and return its output."""
        done = subprocess.run(
            [sys.executable, "-I", "-S", str(AGENT), "heal", "--state", str(self.state)],
            capture_output=True,
            text=True,
            timeout=90,
        )
        assert done.returncode == 0, done.stderr
        result: dict[str, Any] = json.loads(done.stdout)
        return result

    def ended(self, within: float = 15.0) -> bool:
        """Return whether every agent process seen so far exits in time."""
        return wait_for(lambda: not any(start_ticks(p) == s and lives(p) for p, s in self.seen), within)


def ready(fd: int, within: float) -> bool:
    """Whether something can be read in time."""
    return bool(select.select([fd], [], [], within)[0])
