"""A run in a subprocess, which heals and exits however its parent ends.

The child reads its task from stdin as one JSON line. Any further input is a stop reason, and EOF means that
the parent has finished or died. It writes JSON lines: ``run`` (the directory), ``note`` (a line for the user)
and ``over`` (the outcome). It has its own session, so only the parent receives Ctrl-C.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import runner
from runner.engine.control.client import ControlClient, ControlError, is_listening
from runner.engine.stop_signals import LEADER, Stop
from runner.records.ci_logs import without_commands
from runner.redaction import placeholders

POLL_INTERVAL_S = 0.05
FINISH_WITHIN_S = 60.0
_ROOT = str(Path(runner.__file__).parents[1])


def child_command(module: str) -> list[str]:
    """Return the command that runs a module of this installation, whatever the working directory holds."""
    # ``-P`` keeps the working directory off ``sys.path``. The script puts this installation (``_ROOT``) first
    # on the path, and then runs the module as ``python -m`` would.
    start = (
        "import runpy, sys; sys.path.insert(0, sys.argv[2]); runpy.run_module(sys.argv[1], {}, '__main__')"
    )
    return [sys.executable, "-P", "-c", start, module, _ROOT]


class RunProcess(ControlClient):
    """The parent's handle to a subprocess whose ``module`` calls ``serve``."""

    def __init__(self, module: str, task: Mapping[str, Any]) -> None:
        """Start ``module`` in a subprocess, send it the ``task``, and read its messages in a thread."""
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 - it lives as long as the program
        path = os.pathsep.join([_ROOT, *filter(None, [os.environ.get("PYTHONPATH")])])
        self._process = subprocess.Popen(
            child_command(module),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            env={**os.environ, **placeholders.environment(), "PYTHONPATH": path},
            start_new_session=True,
        )
        super().__init__(run=Path())  # empty until the subprocess reports its run directory
        self.outcome: Mapping[str, Any] = {}
        """The run's outcome: exit code, verdict, reasons and errors."""
        self._last_error_line = "the process that runs the network exited"
        self._exited = threading.Event()
        assert self._process.stdin is not None
        self._stdin = self._process.stdin
        with contextlib.suppress(BrokenPipeError):
            self._stdin.write(json.dumps(task).encode() + b"\n")
            self._stdin.flush()
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        """Handle the child's messages until it exits, then keep the last line of its stderr."""
        assert self._process.stdout is not None
        try:
            for line in self._process.stdout:
                with contextlib.suppress(ValueError, TypeError, OSError):  # stray output, or a closed stderr
                    self._receive(dict(json.loads(line)))
            self._process.wait()
            with self._stderr, self._process.stdout:
                self._stderr.seek(0)
                text = self._stderr.read().decode(errors="replace").strip()
            self._last_error_line = text.rpartition("\n")[2] or self._last_error_line
        finally:
            self.stop("")  # closes the pipe to the child's stdin
            self._exited.set()

    def _receive(self, message: Mapping[str, Any]) -> None:
        """Record the run directory or the outcome (``over``) from a child's message, and print its note."""
        self.run = Path(message.get("run", self.run))
        self.outcome = message.get("over", self.outcome)
        if "note" in message:
            print(without_commands(message["note"]), file=sys.stderr, flush=True)

    def wait(self, timeout_s: float | None = None) -> bool:
        """Wait until the subprocess has exited and its outcome is known; return False on timeout."""
        return self._exited.wait(timeout_s)

    def stop(self, why: str) -> None:
        """Make the subprocess heal and exit, without waiting for it. Repeated calls are safe."""
        with contextlib.suppress(OSError, ValueError), self._stdin:
            self._stdin.write(why.encode() + b"\n")

    @property
    def exit_reason(self) -> str:
        """The reason that the subprocess ended; empty while it is running and has reported no outcome."""
        if not self.wait(0) and not self.outcome:
            return ""
        return "; ".join(self.reasons) or self._last_error_line

    @property
    def reasons(self) -> list[str]:
        """The messages that explain the run's outcome: its problems, then its reasons.

        The outcome's own message comes first, unless one of the others already contains it.
        """
        reasons = [str(reason) for key in ("problems", "reasons") for reason in self.outcome.get(key, ())]
        message = str(self.outcome.get("message") or "")
        return (
            [message, *reasons] if message and not any(message in reason for reason in reasons) else reasons
        )

    def await_steady(self) -> str:
        """Wait for the steady state; return an error message, or an empty string on success."""
        # ``run`` is an empty path until the subprocess has reported its run directory.
        while not (self.run.name and is_listening(self.run)):
            if self.wait(POLL_INTERVAL_S):
                return self.exit_reason
        try:
            self.ask("steady")
        except ControlError as error:
            return self.exit_reason or str(error)
        return ""

    def finish(self, why: str = "", *, within_s: float | None = FINISH_WITHIN_S, **more: Any) -> None:
        """Heal and judge the run. Repeated calls are safe.

        ``why`` is the reason for ending early, if any. ``more`` holds additional inputs to the verdict.
        """
        with contextlib.suppress(ControlError):
            self.ask("finish", within_s=within_s, why=why, **more)


def serve(work: Callable[[Mapping[str, Any], Stop], Mapping[str, Any]], *, orphaned: str) -> None:
    """Run the subprocess's side: read a task from stdin, pass it to ``work``, and report the outcome.

    A further line on stdin stops the run, with that line as the reason. If the parent closes stdin instead,
    the reason is ``orphaned``, which the task may override.
    """
    sys.stdout = sys.stderr  # keep stray output out of the protocol
    # Not sys.stdin: a thread that is still reading it would abort the interpreter's shutdown.
    parent = os.fdopen(os.dup(0), "rb")
    if not (line := parent.readline()):
        return
    task, stop = json.loads(line), Stop()
    orphaned = task.pop("orphaned", orphaned)

    def await_stop_request() -> None:
        reason = parent.readline().decode().strip()
        stop.ask(reason or orphaned)

    # A campaign puts its PID in the variable ``LEADER``, and stops its trials with signals instead of stdin.
    parent_is_campaign = os.environ.get(LEADER) == str(os.getppid())
    if not parent_is_campaign:
        threading.Thread(target=await_stop_request, daemon=True).start()
    outcome = work(task, stop)
    emit(over=outcome)
    sys.exit(outcome.get("exit_code"))


def emit(**message: Any) -> None:
    """Send a message to the parent."""
    with contextlib.suppress(OSError):
        print(json.dumps(message), file=sys.__stdout__, flush=True)
