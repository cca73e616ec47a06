"""Execution of commands on the host, even if the agent runs in a container on that host."""

from __future__ import annotations

import contextlib
import os
import select
import signal
from collections.abc import Sequence

from faults.agent.kernel import syscalls
from faults.agent.kernel.spawn import result_of, spawn

_ENV = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}
_MAX_OUTPUT_BYTES = 4096


class CommandRun:
    """A running host command. Raises OSError if it cannot be forked.

    ``pidfd`` becomes readable when the command exits; then call ``failure`` exactly once.
    """

    def __init__(self, argv: Sequence[str]) -> None:
        """Start the command on the host, with its stdout and stderr captured in an in-memory file."""
        self._argv = argv
        self._output_fd = syscalls.memfd_create("said")
        # The command enters the namespaces of this process. It is None if the agent is not in a container.
        host_pid = host_ancestor()
        outputs = (self._output_fd, self._output_fd)
        self._child = spawn(argv, env=_ENV, cwd="/", stdio=outputs, namespace=None, host=host_pid)
        self.pidfd = self._child.pidfd
        self.last_line = ""
        """The last line of output, which ``failure`` reads."""

    def end(self) -> None:
        """Send SIGKILL to the command's process group."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._child.pid, signal.SIGKILL)

    def failure(self) -> str | None:
        """Reap the command and return an error message, or None if it succeeded."""
        _, wait_status = os.waitpid(self._child.pid, 0)
        exit_code = os.waitstatus_to_exitcode(wait_status)
        os.close(self.pidfd)
        spawn_error = result_of(self._child.status)  # ``status`` is the pipe that reports a failed start
        os.close(self._child.status)
        tail_offset = max(0, os.fstat(self._output_fd).st_size - _MAX_OUTPUT_BYTES)
        tail = os.pread(self._output_fd, _MAX_OUTPUT_BYTES, tail_offset)
        lines = tail.decode(errors="replace").strip().splitlines()
        os.close(self._output_fd)
        self.last_line = lines[-1] if lines else ""
        if spawn_error:
            return spawn_error
        if exit_code == 0:
            return None
        reason = self.last_line or f"it ended with code {exit_code}"
        return f"{' '.join(self._argv)}: {reason}"


def run(argv: Sequence[str], within_s: float) -> str | None:
    """Run a command, killing it after ``within_s``; return an error or None. Raises OSError."""
    command = CommandRun(argv)
    poll = select.poll()
    poll.register(command.pidfd, select.POLLIN)
    if not poll.poll(within_s * 1000):
        command.end()
    return command.failure()


def host_ancestor() -> int | None:
    """Return the nearest ancestor process in another mount namespace, taken to be the host's.

    Returns None if there is none, which means that the agent runs directly on the host.
    """
    own_namespace = os.stat("/proc/self/ns/mnt").st_ino
    pid = os.getppid()
    while pid > 0:
        try:
            if os.stat(f"/proc/{pid}/ns/mnt").st_ino != own_namespace:
                return pid
            with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
                pid = int(file.read(1024).rpartition(b")")[2].split()[1])  # the parent's pid
        except OSError:
            return None
    return None
