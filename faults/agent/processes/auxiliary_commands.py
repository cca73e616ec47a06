"""Auxiliary programs: set-up commands with captured output, and commands that a user runs."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Optional

from faults.agent.event_loop import Loop, Timer
from faults.agent.node_state import Emit
from faults.agent.processes.members import ExcludedProcesses
from faults.agent.processes.spawn import Child, Stdio, result_of, spawn

_MOST_OUTPUT = 64 << 10
_AUXILIARY_ENV = {"SEATRIAL_BESIDE": "1"}
"""The environment marker by which the monitor process recognises auxiliary programs."""

Callback = Callable[[Any, Optional[str]], None]
"""Called once with (result, None) or (None, error)."""


class Command:
    """A program that runs to completion. Its stdout is captured; stdout and stderr go to the log."""

    def __init__(self, loop: Loop, foreign: ExcludedProcesses, answer: Callback) -> None:
        self._loop = loop
        self._foreign = foreign
        self._reply = answer
        self._output = bytearray()
        self._log = -1
        self._pipe = -1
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
            self._log = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._pipe, write_fd = os.pipe2(os.O_CLOEXEC)
        null = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
        try:
            outputs = (write_fd, self._log if self._log >= 0 else null)
            child = spawn(argv, env={**env, **_AUXILIARY_ENV}, cwd=cwd, stdio=outputs, namespace=namespace)
        finally:
            os.close(write_fd)
            os.close(null)
        self._foreign.sessions.add(child.pid)
        os.set_blocking(self._pipe, False)
        self._loop.when_readable(self._pipe, self._read)
        self._loop.when_readable(child.pidfd, lambda: self._ended(child))
        if timeout:
            self._timer = self._loop.after(timeout, lambda: self._on_timeout(child, argv, timeout))

    def _read(self) -> None:
        while True:
            try:
                block = os.read(self._pipe, 1 << 16)
            except BlockingIOError:
                return
            if not block:
                self._loop.forget(self._pipe)
                return
            self._output += block[: max(0, _MOST_OUTPUT - len(self._output))]
            if self._log >= 0:
                os.write(self._log, block)

    def _on_timeout(self, child: Child, argv: Sequence[str], timeout: float) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        error = f"{argv[0]} did not exit within {timeout:g} s"
        reply, self._reply = self._reply, lambda *_: None
        reply(None, error)

    def _ended(self, child: Child) -> None:
        code = _reap(self._loop, self._foreign, child)
        self._read()
        self._loop.forget(self._pipe)
        os.close(self._pipe)
        if self._log >= 0:
            os.close(self._log)
        if self._timer:
            self._timer.cancel()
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

    Reply with the PID after exec, and emit ``exec-exit`` when the process exits.
    """
    child = spawn(argv, env={**env, **_AUXILIARY_ENV}, cwd=cwd, stdio=stdio, namespace=namespace)
    foreign.sessions.add(child.pid)
    failed = False

    def reached() -> None:
        nonlocal failed
        loop.forget(child.status)
        error = result_of(child.status)
        os.close(child.status)
        failed = error is not None
        answer(None if error else {"pid": child.pid}, error)

    def ended() -> None:
        if child.status in status_open:
            status_open.clear()
            reached()
        code = _reap(loop, foreign, child)
        if not failed:
            emit("exec-exit", pid=child.pid, code=code)

    def first() -> None:
        status_open.clear()
        reached()

    status_open = {child.status}
    loop.when_readable(child.status, first)
    loop.when_readable(child.pidfd, ended)


def _reap(loop: Loop, foreign: ExcludedProcesses, child: Child) -> int:
    loop.forget(child.pidfd)
    os.close(child.pidfd)
    code = os.waitstatus_to_exitcode(os.waitpid(child.pid, 0)[1])
    foreign.sessions.discard(child.pid)
    return code
