"""Finds and stops local agents whose runner has exited, and removes their cgroups."""

from __future__ import annotations

import os
import signal
import time
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from faults.agent.conditions.limits.cgroups import leftovers, remove_leftover
from faults.agent.kernel import syscalls

MARK = os.path.join("faults", "agent", "__main__.py").encode()
DAEMONS = (b"attach", b"heal")
"""Agent subcommands that keep a state directory, through which they are found instead."""
TERM_WITHIN_S = 8.0
KILL_WITHIN_S = 3.0


@dataclass(frozen=True)
class LocalAgent:
    """A local agent's outermost process. ``runner`` is the runner's PID, or None if it has exited."""

    pid: int
    started: int
    runner: int | None


def local_agents() -> list[LocalAgent]:
    """Find the running agents of the ``local`` driver that this user may stop. Root may stop them all.

    An agent's child processes can have the same command line, so a process counts only if its parent is not
    an agent too. Each result has the PID of its runner, or None if the runner has exited.
    """
    agent_processes: dict[int, tuple[int, int]] = {}  # PID → (parent PID, start time)
    for entry in Path("/proc").iterdir():
        pid = int(entry.name) if entry.name.isdigit() else 0  # no process has PID 0, so the entry is skipped
        if _is_local(_cmdline(pid)) and _may_signal(entry) and (stat := _stat(pid)) is not None:
            agent_processes[pid] = stat
    return [
        LocalAgent(pid, started, parent if _is_runner(parent) else None)
        for pid, (parent, started) in sorted(agent_processes.items())
        if parent not in agent_processes
    ]


def is_within(agent: LocalAgent, folder: Path) -> bool:
    """Return whether an agent belongs to a run in this absolute folder, judging by its stderr (its log)."""
    try:
        return Path(f"/proc/{agent.pid}/fd/2").readlink().is_relative_to(folder)
    except OSError:
        return False


def stop_agent(agent: LocalAgent) -> bool:
    """Stop an agent with SIGTERM, then SIGKILL; return whether it has exited.

    A pidfd and the process start time guard against PID reuse.
    """
    for signal_number, within_s in ((signal.SIGTERM, TERM_WITHIN_S), (signal.SIGKILL, KILL_WITHIN_S)):
        with suppress(ProcessLookupError):
            try:
                descriptor = syscalls.pidfd_open(agent.pid)
            except ProcessLookupError:
                return True
            try:
                # Check after opening the pidfd, so that it is known to refer to the agent.
                if _has_exited(agent):
                    return True
                syscalls.pidfd_send_signal(descriptor, signal_number)
            except PermissionError:
                return False
            finally:
                os.close(descriptor)
        if _await_exit(agent, within_s):
            return True
    return False


def _await_exit(agent: LocalAgent, within_s: float) -> bool:
    """Wait for an agent to exit; return False if it is still running after ``within_s`` seconds."""
    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        if _has_exited(agent):
            return True
        time.sleep(0.05)
    return False


def _has_exited(agent: LocalAgent) -> bool:
    """Return whether an agent's process is gone, or its PID now belongs to another process."""
    stat = _stat(agent.pid)
    if stat is None:
        return True
    _parent_pid, start_ticks = stat
    return start_ticks != agent.started


def remove_leftover_groups() -> dict[str, str | None]:
    """Remove the cgroups of dead agents; return path → error, or None if removed."""
    return {group: remove_leftover(group) for group in leftovers()}


def _is_local(cmdline: bytes) -> bool:
    """Return whether a command line belongs to a local agent rather than a daemon."""
    arguments = cmdline.split(b"\0")
    # ``MARK`` is the agent's script, and ``DAEMONS`` are the subcommands that may follow it.
    return any(
        MARK in argument and next_argument not in DAEMONS for argument, next_argument in pairwise(arguments)
    )


def _may_signal(entry: Path) -> bool:
    """Return whether this user may signal the process of a ``/proc`` entry."""
    with suppress(OSError):
        return os.geteuid() == 0 or entry.stat().st_uid == os.geteuid()
    return False


def _is_runner(pid: int) -> bool:
    """Return whether an agent's parent is a runner rather than an init process that adopted it."""
    if pid <= 1:
        return False
    arguments = _cmdline(pid).split(b"\0")
    is_python = b"python" in os.path.basename(arguments[0])
    program_and_script = arguments[:2]
    return is_python or any(b"seatrial" in argument for argument in program_and_script)


def _cmdline(pid: int) -> bytes:
    with suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""


def _stat(pid: int) -> tuple[int, int] | None:
    """Return a process's parent PID and start time (ticks), or None if it is gone or a zombie."""
    with suppress(OSError, ValueError, IndexError):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        # These fields follow the command name, which may itself contain spaces and parentheses.
        state = fields[0]
        if state == "Z":
            return None
        parent_pid, start_ticks = int(fields[1]), int(fields[19])
        return parent_pid, start_ticks
    return None
