"""Asynchronous client of the worker process that runs Chaos Toolkit activities.

Replies arrive through the run's queue, and every request gets one. A worker that exits is restarted; a worker
that misses a deadline is killed.
"""

from __future__ import annotations

import json
import os
import queue
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from runner.engine.clock import RunClock
from runner.redaction import redact
from runner.redaction.placeholders import reveal

MODULE = "runner.chaostoolkit.activities"
_ROOT = str(Path(__file__).parents[2])
_START = f"import runpy, sys; sys.path.append({_ROOT!r}); runpy.run_module({MODULE!r}, run_name='__main__')"
ARGV = [sys.executable, "-P", "-c", _START]
"""The worker's command. It works in any directory; ``-P`` keeps that directory off ``sys.path``."""
OPEN_WITHIN_S = 130.0
RUN = "SEATRIAL_RUN"
"""Environment variable with the run directory; the default ``--run`` of live-network commands."""
_KEYWORDS = frozenset({"status", "about"})
GRACE_S = 5.0
"""Grace period after an activity's deadline, after which the worker is killed."""
EXIT_TIMEOUT_S = 8.0
MAX_STARTS = 4
"""Maximum number of worker starts, to bound a crash loop."""

Reply = Mapping[str, Any]


@dataclass(frozen=True)
class _PendingRequest:
    then: Callable[[Reply], None]
    until: float


class ActivityProcess:
    """A handle on the worker process.

    ``settings`` are the fields of the ``open`` request. ``put`` queues ``beside`` events from any thread, and
    the run's thread passes them to ``handle_event``. ``run`` is the run directory, exported to activities.
    """

    def __init__(
        self,
        settings: Mapping[str, Any],
        log: Path,
        clock: RunClock,
        put: Callable[[Mapping[str, Any]], None],
        *,
        run: Path | None = None,
    ) -> None:
        """Create the handle without starting the worker.

        ``settings`` are the fields of its ``open`` request, and the file ``log`` gets its stderr. ``put``
        queues an event for the engine, and ``run`` is the run directory.
        """
        self._run_directory = run
        self._settings, self._log, self._clock, self._queue_event = settings, log, clock, put
        self._process: subprocess.Popen[bytes] | None = None
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._pending: dict[int, _PendingRequest] = {}
        self._last_request_id = 0
        self._start_count = 0
        self._unavailable_reason = ""
        """Why the worker is permanently unavailable."""

    @property
    def busy(self) -> bool:
        """Whether a reply is pending."""
        return bool(self._pending)

    def open(self, then: Callable[[Reply], None]) -> None:
        """Start the worker; ``then`` receives its reply to ``open``."""
        self._start_count += 1
        with self._log.open("ab") as errors:
            process = subprocess.Popen(
                ARGV,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                env=self._environment(),
                start_new_session=True,
            )
        assert process.stdin is not None
        self._process, self._requests = process, queue.SimpleQueue()
        threading.Thread(target=_write, args=(self._requests, process.stdin), daemon=True).start()
        threading.Thread(target=self._read, args=(process,), daemon=True).start()
        self._send("open", then, OPEN_WITHIN_S, self._settings)

    def _environment(self) -> dict[str, str]:
        """Return the worker's environment, in which ``seatrial exec NODE -- …`` works."""
        path = os.pathsep.join([os.environ.get("PATH", os.defpath), os.path.dirname(sys.executable)])
        run = {} if self._run_directory is None else {RUN: str(self._run_directory.absolute())}
        return {**os.environ, "PATH": path, **run}

    def ask(self, do: str, then: Callable[[Reply], None], limit_s: float, **fields: Any) -> None:
        """Send the request ``do`` without blocking, restarting the worker if it has exited.

        The callback ``then`` gets the reply, or ``status: failed`` and a reason.

        ``limit_s`` is the time allowed for the reply; ``GRACE_S`` after that, the worker counts as overdue.
        """
        if self._process is None and not self._unavailable_reason:
            if self._start_count < MAX_STARTS:
                self.open(self._on_reopened)
            else:
                self._unavailable_reason = f"the activity worker process exited {self._start_count} times"
        self._send(do, then, limit_s, fields)

    def _on_reopened(self, reply: Reply) -> None:
        """Mark the worker as permanently unavailable if its restart reported a problem."""
        if reply["problem"] and "status" not in reply:  # replies synthesized after a crash have a status
            self._unavailable_reason = str(reply["problem"])

    def _send(
        self, action: str, callback: Callable[[Reply], None], limit_s: float, fields: Mapping[str, Any]
    ) -> None:
        """Send a request to the worker, and remember the ``callback`` for its reply.

        The reply is due within ``limit_s``, plus a grace period. If the worker is unavailable, a failure is
        queued in place of the reply, so that the callback is still called in the usual way.
        """
        self._last_request_id += 1
        request_id = self._last_request_id
        deadline = self._clock.now() + limit_s + GRACE_S
        self._pending[request_id] = _PendingRequest(callback, deadline)
        if self._unavailable_reason:
            reply = {"id": request_id, **self._failure(self._unavailable_reason)}
            # The engine passes this event to ``handle_event``.
            self._queue_event({"event": "beside", "answer": reply})
        else:
            request = {"do": action, "id": request_id, **fields}
            self._requests.put(json.dumps(reveal(request)).encode() + b"\n")

    def cancel_all(self) -> None:
        """Cancel all running activities; each replies with ``status: unfinished``."""
        self._requests.put(b'{"do": "end", "id": 0}\n')

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Process a queued event: either a reply, or the worker's exit, which fails all pending requests.

        The exit of a worker that has already been closed or replaced is ignored.
        """
        if "answer" in event:
            request = self._pending.pop(event["answer"]["id"], None)
            if request is not None:
                request.then(event["answer"])
        elif event["process"] is self._process:
            self._process = None
            self._reply_to_all(self._failure(event["why"]))

    def kill_if_overdue(self) -> None:
        """Kill the worker if a reply is overdue."""
        now = self._clock.now()
        if self._process is not None and any(request.until < now for request in self._pending.values()):
            self._process.kill()

    def close(self) -> None:
        """Stop the worker and its activities; pending requests get ``status: unfinished``."""
        process, self._process = self._process, None
        if process is not None:
            self._requests.put(None)
            with suppress(subprocess.TimeoutExpired):
                process.wait(EXIT_TIMEOUT_S)
            process.kill()
            process.wait()
        self._reply_to_all({"status": "unfinished", "why": "the run ended"})

    def _reply_to_all(self, reply: Reply) -> None:
        """Complete every pending request by passing ``reply`` to its callback."""
        pending, self._pending = self._pending, {}
        for request in pending.values():
            request.then(reply)

    def _failure(self, reason: str) -> dict[str, Any]:
        """Build the reply for a request that the worker cannot answer."""
        return {"status": "failed", "why": reason, "problem": reason}

    def _read(self, process: subprocess.Popen[bytes]) -> None:
        """Queue each reply from the worker's stdout, and finally the worker's exit. Runs in its own thread.

        Both are queued as ``beside`` events, which the engine passes back to ``handle_event``.
        """
        assert process.stdout is not None
        for line in process.stdout:
            with suppress(ValueError):  # the worker was killed in the middle of a line
                self._queue_event({"event": "beside", "answer": _redacted(json.loads(line))})
        cause = _describe_exit(process.wait())
        short_log_path = os.path.join(*self._log.parts[-2:])
        reason = f"the activity worker process {cause}; see {short_log_path}"
        self._queue_event({"event": "beside", "process": process, "why": reason})


def _redacted(value: Any) -> Any:
    """Mask the run's secrets in a reply. The worker itself knows only those of Chaos Toolkit."""
    if isinstance(value, dict):
        return {key: item if key in _KEYWORDS else _redacted(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_redacted(item) for item in value]
    return redact(value) if isinstance(value, str) else value


def _write(requests: queue.SimpleQueue[bytes | None], pipe: IO[bytes]) -> None:
    """Write queued requests to the worker's stdin; None closes the pipe."""
    with suppress(OSError), pipe:
        while (request := requests.get()) is not None:
            pipe.write(request)
            pipe.flush()


def _describe_exit(code: int) -> str:
    """Describe how a process ended. A negative ``code`` is the signal that killed it."""
    if code >= 0:
        return f"exited with code {code}"
    try:
        return f"was killed by {signal.Signals(-code).name}"
    except ValueError:  # most real-time signals have no name
        return f"was killed by signal {-code}"
