"""Resource-hungry programs for tests of limits, and external measurement of their usage."""

from __future__ import annotations

import os
import time
from pathlib import Path

from tests.builders.agent_client import Agent, node
from tests.builders.agent_lab import host_pid, unprivileged_python

_TICKS = os.sysconf("SC_CLK_TCK")

BUSY = "while True: pass"
FORKING = """
import os, time
while True:
    if os.fork() == 0:
        until = time.monotonic() + 0.2
        while time.monotonic() < until: pass
        os._exit(0)
    time.sleep(0.05)
    try:
        while os.waitpid(-1, os.WNOHANG)[0]: pass
    except ChildProcessError: pass
"""
GREEDY = """
import sys, time
held = []
while True:
    held.append(bytearray(b"x") * (1 << 20))
    print(len(held), flush=True)
    time.sleep(0.01)
"""
IDLE = """
import os, time
held = bytearray(b"x") * (100 << 20)
for _ in range(CHILDREN):
    if os.fork() == 0: break
print("full", flush=True)
time.sleep(999)
"""
"""Holds 100 MiB and wants no more; its children share them."""
WRITING = """
import os, time
while True:
    before = time.monotonic()
    try:
        with open("data", "ab") as file: file.write(os.urandom(1 << 17))
        print("ok", round(time.monotonic() - before, 3), flush=True)
    except OSError as problem:
        print(problem.strerror, flush=True)
    time.sleep(0.05)
"""

STREAMING = """
import os, time
data = os.urandom(1 << 18)
while True:
    began, count = time.monotonic(), 0
    with open("data", "wb") as file:
        while time.monotonic() < began + 1.5 and count < 1 << 26:
            file.write(data); count += len(data)
            file.flush()
    print(int(count / (time.monotonic() - began)), flush=True)
    time.sleep(0.5)
"""
"""Repeatedly prints its write throughput in bytes per second over 1.5 s, never flushing to the disk."""


def program(name: str, folder: Path, text: str, **fields: object) -> dict[str, object]:
    """A NODE that runs a Python text in its data folder ``folder/NAME``, with ``folder/NAME.log``."""
    data = folder / name
    data.mkdir(exist_ok=True)
    log = str(folder / f"{name}.log")
    argv = [unprivileged_python(), "-I", "-S", "-c", text]
    return node(name, *argv, data=str(data), cwd=str(data), log=log, **fields)


def share(pid: int, seconds: float = 1.5) -> float:
    """The share of a core that a process uses, by the host's pid, measured over some seconds."""
    before, used = time.monotonic(), _time(pid)
    time.sleep(seconds)
    return (_time(pid) - used) / (time.monotonic() - before)


def _time(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / _TICKS


def host_pids(agent: Agent, name: str) -> list[int]:
    """The host's pids of a node of a lab."""
    return [host_pid(agent, m["pid"]) for m in agent.members(name)]


def group_of(pid: int, controller: str) -> str:
    """A process's group in the hierarchy of version 1 of a controller."""
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, names, group = line.split(":", 2)
        if controller in names.split(","):
            return group
    raise LookupError(controller)


def log_lines(folder: Path, name: str) -> list[str]:
    """The lines of a node's log."""
    path = folder / f"{name}.log"
    return path.read_text().splitlines() if path.exists() else []
