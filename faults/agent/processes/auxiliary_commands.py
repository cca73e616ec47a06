"""Auxiliary programs: set-up commands with captured output, and commands that a user runs."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Optional

from faults.agent.event_loop import Loop, Timer
from faults.agent.kernel.auxiliary_mark import AUXILIARY_ENV
from faults.agent.kernel.members import ExcludedProcesses
from faults.agent.kernel.spawn import Child, Stdio, result_of, spawn
from faults.agent.node_state import Emit

_MAX_OUTPUT_BYTES = 64 << 10

Callback = Callable[[Any, Optional[str]], None]
"""Called once with (result, None) or (None, error)."""


class Command:
    """A program that runs to completion. Its stdout is captured; stdout and stderr go to the log."""

    def __init__(self, loop: Loop, foreign: ExcludedProcesses, answer: Callback) -> None:
        """Prepare a command. ``answer`` is later called with (result, None) or (None, error).

        ``foreign`` lists the processes that belong to no node; the program is added while it runs.
        """
        self._loop = loop
        self._excluded = foreign
        self._reply = answer
        self._output = bytearray()
        self._log_fd = -1
        self._stdout_fd = -1
        self._timer: Timer | None = None

    def run(
        self,
        argv: Sequence[str],
        *,
        env: Mapping[str, str],
        cwd: str | None,
        namespace: int | None,
        log: str | None,
        timeout: float,
    ) -> None:
        """Start the program asynchronously. Raises OSError if opening the log or forking fails."""
        if log:
            self._log_fd = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._stdout_fd, write_fd = os.pipe2(os.O_CLOEXEC)
        null_fd = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
        try:
            outputs = (write_fd, self._log_fd if self._log_fd >= 0 else null_fd)
            child = spawn(argv, env={**env, **AUXILIARY_ENV}, cwd=cwd, stdio=outputs, namespace=namespace)
        finally:
            os.close(write_fd)
            os.close(null_fd)
        self._excluded.sessions.add(child.pid)  # so that it is not taken for a node's process
        os.set_blocking(self._stdout_fd, False)
        self._loop.when_readable(self._stdout_fd, self._read)
        self._loop.when_readable(child.pidfd, lambda: self._on_exit(child))
        if timeout:
            self._timer = self._loop.after(timeout, lambda: self._on_timeout(child, argv, timeout))

    def _read(self) -> None:
        """Capture the available stdout up to the size limit, and copy it to the log."""
        while True:
            try:
                block = os.read(self._stdout_fd, 1 << 16)
            except BlockingIOError:
                return
            if not block:
                self._loop.forget(self._stdout_fd)
                return
            self._output += block[: max(0, _MAX_OUTPUT_BYTES - len(self._output))]
            if self._log_fd >= 0:
                os.write(self._log_fd, block)

    def _on_timeout(self, child: Child, argv: Sequence[str], timeout: float) -> None:
        """Kill the program's process group and reply with an error. Its exit then sends no second reply."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        error = f"{argv[0]} did not exit within {timeout:g} s"
        reply = self._reply
        self._reply = lambda *_: None
        reply(None, error)

    def _on_exit(self, child: Child) -> None:
        """Reap the program, and reply with its exit code and output, or with the reason it did not start."""
        code = _reap(self._loop, self._excluded, child)
        self._read()
        self._loop.forget(self._stdout_fd)
        os.close(self._stdout_fd)
        if self._log_fd >= 0:
            os.close(self._log_fd)
        if self._timer:
            self._timer.cancel()
        # ``child.status`` is the pipe that carries the result of exec.
        error = result_of(child.status)
        os.close(child.status)
        if error:
            self._reply(None, error)
        else:
            self._reply({"code": code, "out": self._output.decode(errors="replace")}, None)


def execute(
    loop: Loop,
    foreign: ExcludedProcesses,
    emit: Emit,
    argv: Sequence[str],
    *,
    env: Mapping[str, str],
    cwd: str | None,
    stdio: Stdio,
    namespace: int | None,
    answer: Callback,
) -> None:
    """Start a user's command. Raises OSError.

    After exec, call ``answer`` once with (``{"pid": PID}``, None) or (None, error). Emit ``exec-exit`` when
    the program exits.
    """
    child = spawn(argv, env={**env, **AUXILIARY_ENV}, cwd=cwd, stdio=stdio, namespace=namespace)
    foreign.sessions.add(child.pid)  # so that it is not taken for a node's process
    has_replied = exec_failed = False

    def reply_exec_result() -> None:
        """Read the result of exec from the child's status pipe, and pass it to ``answer``."""
        nonlocal has_replied, exec_failed
        has_replied = True
        loop.forget(child.status)
        error = result_of(child.status)
        os.close(child.status)
        exec_failed = error is not None
        answer(None if error else {"pid": child.pid}, error)

    def on_exit() -> None:
        if not has_replied:  # the exit may be noticed before the status pipe has been read
            reply_exec_result()
        code = _reap(loop, foreign, child)
        if not exec_failed:
            emit("exec-exit", pid=child.pid, code=code)

    loop.when_readable(child.status, reply_exec_result)
    loop.when_readable(child.pidfd, on_exit)


def _reap(loop: Loop, excluded: ExcludedProcesses, child: Child) -> int:
    """Wait for an exited auxiliary program, stop excluding its session, and return its exit code."""
    loop.forget(child.pidfd)
    os.close(child.pidfd)
    code = os.waitstatus_to_exitcode(os.waitpid(child.pid, 0)[1])
    excluded.sessions.discard(child.pid)
    return code
