"""Transports to a host's daemon agent, and cleanup after an agent becomes unreachable.

``local_transport`` is the transport for this machine. Remote hosts use another command or a driver-specific
transport.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from runner.networks.agents import state_directories
from runner.networks.agents.reconnecting_link import Pipe

UPLOAD_TIMEOUT_S = 40.0
"""The handshake timeout when the agent's code has to be uploaded first."""


class AgentWay(Protocol):
    """The transport to one host's agent."""

    def pipe(self) -> Pipe:
        """Open a stdio proxy to the host's daemon, starting the daemon if needed. Raises OSError."""

    def left(self, within_s: float) -> list[str]:
        """Describe the run's leftovers on a host whose agent no longer responds.

        Wait up to ``within_s`` for an agent that is still healing.
        """


def subprocess_pipe(argv: Sequence[str], complaints: Path) -> Pipe:
    """Open a pipe through a subprocess, appending its stderr to ``complaints``. Raises OSError."""
    child_stdin, write_fd = os.pipe()
    read_fd, child_stdout = os.pipe()
    try:
        with complaints.open("ab") as errors:
            child = subprocess.Popen(
                argv,
                stdin=child_stdin,
                stdout=child_stdout,
                stderr=errors,
                start_new_session=True,
                cwd="/",
            )
    except OSError:
        for fd in (write_fd, read_fd):
            os.close(fd)
        raise
    finally:
        os.close(child_stdin)
        os.close(child_stdout)
    return Pipe(read_fd, write_fd, lambda: _kill_proxy(child))


def _kill_proxy(child: subprocess.Popen[bytes]) -> None:
    """Kill a stdio proxy process; the daemon keeps running."""
    with contextlib.suppress(OSError):
        child.kill()
    with contextlib.suppress(subprocess.TimeoutExpired):
        child.wait(5)


@dataclass(frozen=True)
class CommandTransport:
    """A transport that runs commands.

    ``attach`` relays bytes to the daemon whose state directory is ``state``. ``heal`` applies that
    directory's undo records.
    """

    attach: Sequence[str]
    heal: Sequence[str]
    state: Path
    run: str
    complaints: Path
    sent: bytes = b""
    """The bytes written first to the stdin of both commands."""

    def pipe(self) -> Pipe:
        """Start the ``attach`` command, write ``sent`` (the agent's code) to it, and return its pipe."""
        pipe = subprocess_pipe(self.attach, self.complaints)
        if not self.sent:
            return pipe
        unsent = memoryview(self.sent)
        with contextlib.suppress(BrokenPipeError):  # the proxy exited, which the handshake will detect
            while unsent:
                unsent = unsent[os.write(pipe.write_fd, unsent) :]
        return replace(pipe, greets_within_s=UPLOAD_TIMEOUT_S)

    def left(self, within_s: float) -> list[str]:
        """Heal from the daemon's undo records and describe the leftovers."""
        return heal_and_list_leftovers(
            lambda: state_directories.run_heal_command(self.heal, self.state, self.sent), self.run, within_s
        )


def heal_and_list_leftovers(
    heal: Callable[[], state_directories.HealResult], run: str, within_s: float
) -> list[str]:
    """Heal a host, and describe the faults that could not be undone.

    While the agent of ``run`` still holds the host's lock, retry for up to ``within_s``.
    """
    deadline = time.monotonic() + within_s
    while True:
        healed = heal()
        if healed.holder is None or healed.holder.get("run") != run:
            return list(healed.left)
        if time.monotonic() > deadline:
            pid = healed.holder.get("pid")
            return [f"the agent (pid {pid}) keeps the network locked until its lease expires"]
        time.sleep(0.2)


def local_transport(state: Path, run: str, complaints: Path) -> CommandTransport:
    """Return the transport to the agent daemon on this machine. ``complaints`` collects its stderr."""
    agent, folder = [sys.executable, "-E", "-s", str(state_directories.AGENT)], ["--state", str(state)]
    return CommandTransport(
        attach=[*agent, "attach", *folder, "--run", run],
        heal=[*agent, "heal", *folder],
        state=state,
        run=run,
        complaints=complaints,
    )
