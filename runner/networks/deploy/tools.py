"""Runs the user's deployment tools, so that a timeout or Ctrl-C stops them."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, NamedTuple

from runner.networks.base import Meanwhile, NetworkError, nothing
from runner.redaction import redact

POLL_S = 0.1
GRACE_S = 5.0
"""The time between SIGTERM and SIGKILL."""
_WATCHDOG = ("/bin/sh", "-c", "trap '' TERM; read finished || kill -KILL 0")
"""Kills the tool's process group if the runner dies, so that nothing is created after ``heal`` has run."""


class ToolResult(NamedTuple):
    """A tool's exit code, stdout and stderr."""

    code: int
    out: str
    err: str

    def checked(self, what: str) -> str:
        """Return stdout. If the tool failed, raise NetworkError with its last line of output."""
        if self.code:
            cause = last_line(self.err) or last_line(self.out) or "no output"
            raise NetworkError(f"{what} failed with code {self.code}: {cause}")
        return self.out


def last_line(output: str) -> str:
    """Return the last line of a program's output, redacted and shortened for a message."""
    return redact(output.strip().rpartition("\n")[2].strip())[:500]


def run_tool(
    argv: Sequence[str],
    *,
    within_s: float,
    folder: Path | None = None,
    env: Mapping[str, str] | None = None,
    stdin: str = "",
    log: Path | None = None,
    meanwhile: Meanwhile = nothing,
    mask: Callable[[str], str] = str,
) -> ToolResult:
    """Run a program with ``env`` added to the environment, and append its output to ``log``.

    ``folder`` is its working directory. ``meanwhile`` is called repeatedly while it runs. ``mask``
    removes secrets from its stderr.

    Raises NetworkError if it cannot start or exceeds ``within_s``. Daemons that it starts keep running.
    """
    with ExitStack() as stack:
        stdin_file, stdout_file, stderr_file = (
            stack.enter_context(tempfile.TemporaryFile()) for _ in range(3)
        )
        os.pwrite(stdin_file.fileno(), stdin.encode(), 0)
        # The program joins the watchdog's process group. The watchdog kills that group if its stdin closes
        # before it has received a line, as happens when the runner dies.
        watchdog = stack.enter_context(subprocess.Popen(_WATCHDOG, stdin=subprocess.PIPE, process_group=0))
        try:
            process = subprocess.Popen(
                argv, cwd=folder, env={**os.environ, **(env or {})},
                stdin=stdin_file, stdout=stdout_file, stderr=stderr_file, process_group=watchdog.pid,
            )  # fmt: skip
        except OSError as error:
            raise NetworkError(f"cannot run '{argv[0]}': {error.strerror}") from None
        try:
            code = _wait(process, watchdog.pid, within_s, meanwhile)
        finally:
            output, errors = _text(stdout_file), mask(_text(stderr_file))
            if log is not None:
                with suppress(OSError), log.open("a", encoding="utf-8") as file:
                    file.write(output + errors)
        if code is None:
            last_output = last_line(errors) or last_line(output) or "no output"
            raise NetworkError(f"'{os.path.basename(argv[0])}' timed out after {within_s:g}s: {last_output}")
        watchdog.communicate(b"\n")  # dismiss the watchdog
    return ToolResult(code, output, errors)


def _wait(
    process: subprocess.Popen[bytes], process_group: int, within_s: float, meanwhile: Meanwhile
) -> int | None:
    """Wait for a process, calling ``meanwhile`` repeatedly; return its exit code, or None after a timeout.

    After a timeout or an exception, its group gets SIGTERM, and the process SIGKILL after a grace period.
    """
    deadline = time.monotonic() + within_s
    try:
        while time.monotonic() < deadline:
            with suppress(subprocess.TimeoutExpired):
                return process.wait(POLL_S)
            meanwhile()
        return None
    finally:
        if process.poll() is None:
            os.killpg(process_group, signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                process.wait(GRACE_S)
            process.kill()
            process.wait()


def _text(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")
