"""Runs third-party code in a worker process, under a guard that kills its whole process tree.

The guard is a separate process between the server and the worker, so it can clean up even if the server is
killed. This module is independent of Chaos Toolkit.
"""

from __future__ import annotations

import json
import math
import os
import select
import signal
import sys
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple, NoReturn

from runner.chaostoolkit.activities.process_tree import (
    become_subreaper,
    descendants,
    kill_and_reap,
    pidfd_open,
    reap,
    set_parent_death_signal,
    signal_name,
)

MAX_LINE_BYTES = 16_384
"""The byte limit for a buffered line. Longer lines are dropped: a split secret escapes redaction."""
MAX_LOGGED_CHARS = 200_000
"""The maximum number of characters logged per task."""
MAX_REASON_CHARS = 500
"""The maximum length of a failure reason, in characters."""
NICE = 10
GONE_WITHIN_S = 2.0
IDLE_S = 0.5
MEMORY_POLL_S = 0.25
"""The interval between checks of the worker's memory use."""
MEMORY_MB = 500
"""The worker's RSS limit, which does not cover its child processes."""
_MB = 1 << 20
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
_CHUNK = 1 << 16

Response = dict[str, Any]


class ActivityError(Exception):
    """An activity or setting is unusable. The message is shown to the user without a prefix.

    ``about`` names the offending item, if it has a name.
    """

    def __init__(self, text: str, about: str = "") -> None:
        super().__init__(text)
        self.about = about


@dataclass(frozen=True)
class Task:
    """A task whose ``work`` function returns the response.

    Output lines are prefixed with ``name`` and redacted by ``hide``. After success, background processes
    survive until the server exits with ``stay``, or indefinitely with ``keep``. ``yields`` lowers the
    worker's priority.
    """

    name: str
    work: Callable[[], Mapping[str, Any]]
    within_s: float
    hide: Callable[[str], str] = str
    stay: bool = False
    keep: bool = False
    yields: bool = False


class RunningTask(NamedTuple):
    """A running task, identified by the ``pid`` of its guard.

    Descriptor ``answer`` delivers the JSON response, then EOF. Writing a byte to ``stop`` cancels the task.
    """

    pid: int
    answer: int
    stop: int


def start(task: Task, life: int, close: tuple[int, ...]) -> RunningTask:
    """Fork a guard that runs the task and kills it when descriptor ``life`` reaches EOF.

    ``close`` lists server descriptors that the guard must not keep.
    """
    result_read, result_write = os.pipe()
    stop_read, stop_write = os.pipe()
    pid = os.fork()
    if pid == 0:
        code = 1
        try:
            for descriptor in (result_read, stop_write, *close):
                os.close(descriptor)
            _Guard(task, life, result_write, stop_read).supervise()
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(code)
    os.close(result_write)
    os.close(stop_read)
    return RunningTask(pid, result_read, stop_write)


class _Guard:
    def __init__(self, task: Task, life: int, answers: int, stops: int) -> None:
        self._task, self._liveness_fd, self._response_fd, self._stop_fd = task, life, answers, stops
        self._result = b""
        self._output_logger = _OutputLogger(task)

    def supervise(self) -> None:
        """Run the worker, send its response, and clean up its process tree."""
        for signal_number in _SIGNALS:
            signal.signal(signal_number, signal.SIG_IGN)
        set_parent_death_signal(signal.SIGCONT)  # resumes a stopped guard, so that it can clean up
        become_subreaper()  # orphans of the worker become children of the guard

        started_at = time.monotonic()
        worker_pid = self._fork_worker()
        worker_pidfd = pidfd_open(worker_pid)
        response = self._wait(worker_pid, worker_pidfd, started_at + self._task.within_s)

        # After a success, the task's background processes may outlive it: indefinitely (``keep``), or until
        # the server exits (``stay``).
        succeeded = response.get("status") == "succeeded"
        keep_forever = self._task.keep and succeeded
        keep_until_exit = self._task.stay and succeeded and not keep_forever
        if keep_forever:
            os.waitid(os.P_PID, worker_pid, os.WEXITED)  # reap the worker, so that it is not listed
            response["kept"] = descendants(os.getpid())
        elif not keep_until_exit:
            self._kill_process_tree(worker_pid)

        response |= {"from": started_at, "to": time.monotonic()}
        with suppress(BrokenPipeError), open(self._response_fd, "w") as file:
            file.write(json.dumps(response))

        if keep_until_exit:
            self._linger()
            self._kill_process_tree(worker_pid)
        # Log the remaining output.
        while self._output_fd in self._poll(0):
            pass
        self._output_logger.finish()

    def _fork_worker(self) -> int:
        """Fork the worker with pipes for its result and its output, and return its PID."""
        result_read, result_write = os.pipe()
        output_read, output_write = os.pipe()
        child = os.fork()
        if child == 0:
            for descriptor in (result_read, output_read, self._liveness_fd, self._response_fd, self._stop_fd):
                os.close(descriptor)
            _run_worker(self._task, result_write, output_write)
        os.close(result_write)
        os.close(output_write)
        self._result_fd, self._output_fd = result_read, output_read
        return child

    def _wait(self, worker_pid: int, worker_pidfd: int, deadline: float) -> Response:
        """Return the worker's response, or report a timeout, cancellation, crash or memory limit."""
        while not self._result.endswith(b"\n"):
            remaining_s = deadline - time.monotonic()
            if remaining_s <= 0:
                return {
                    "status": "timeout",
                    "why": f"it timed out after {self._task.within_s:g} s and was killed",
                }
            ready = self._poll(min(remaining_s, MEMORY_POLL_S), worker_pidfd, self._stop_fd)
            if {self._liveness_fd, self._stop_fd} & ready:
                return {"status": "unfinished", "why": "it was cancelled"}
            if worker_pidfd in ready and self._result_fd not in ready:
                return {"status": "failed", "why": f"{_describe_exit(worker_pid)} before returning a result"}
            if _memory_mb(worker_pid) > MEMORY_MB:
                reason = f"its process used more than {MEMORY_MB} MB of memory and was killed"
                return {"status": "failed", "why": reason}
        response: Response = json.loads(self._result)
        return response

    def _poll(self, within_s: float, *extra_fds: int) -> set[int]:
        """Wait up to ``within_s`` for a descriptor to become readable, and return all that are.

        Any data in the worker's result and output pipes is read here. The server's liveness pipe and
        ``extra_fds`` are only watched, and the caller must handle them.
        """
        poll = select.poll()
        # The descriptor of a worker's pipe is set to -1 below, once the pipe has reached EOF.
        open_worker_pipes = [fd for fd in (self._result_fd, self._output_fd) if fd >= 0]
        for descriptor in (self._liveness_fd, *extra_fds, *open_worker_pipes):
            poll.register(descriptor, select.POLLIN)
        ready = {fd for fd, _ in poll.poll(math.ceil(within_s * 1000))}
        if self._result_fd in ready:
            result_chunk = os.read(self._result_fd, _CHUNK)
            self._result += result_chunk
            if not result_chunk:
                self._result_fd = -1
        if self._output_fd in ready:
            output_chunk = os.read(self._output_fd, _CHUNK)
            self._output_logger.take(output_chunk)
            if not output_chunk:
                self._output_fd = -1
        return ready

    def _linger(self) -> None:
        """Wait until the server exits or the task has no processes left."""
        while True:
            _, has_children = reap()
            # The liveness pipe becomes readable (EOF) when the server exits.
            if not has_children or self._liveness_fd in self._poll(IDLE_S):
                return

    def _kill_process_tree(self, worker_pid: int) -> None:
        """Kill the worker's process group and all other descendants; log it if any survive."""
        with suppress(OSError):
            os.killpg(worker_pid, signal.SIGKILL)  # atomic, so no group member can escape by forking
        if not kill_and_reap(GONE_WITHIN_S):
            self._output_logger.take(b"something of it could not be ended\n")


def _describe_exit(child: int) -> str:
    """Describe how the child process with this PID exited, without reaping it."""
    status = os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
    if status is None or status.si_code == os.CLD_EXITED:
        return f"its process exited with code {status.si_status if status else '?'}"
    oom_hint = " (possibly by the OOM killer)" if status.si_status == signal.SIGKILL else ""
    return f"its process was killed by {signal_name(status.si_status)}{oom_hint}"


def _memory_mb(pid: int) -> float:
    """Return a process's resident memory in MiB, or 0 if it cannot be read."""
    with suppress(OSError, IndexError), open(f"/proc/{pid}/statm") as statm:
        resident_pages = int(statm.read().split()[1])
        return resident_pages * os.sysconf("SC_PAGE_SIZE") / _MB
    return 0.0


def _run_worker(task: Task, response_fd: int, output_fd: int) -> NoReturn:
    """Run the task in a new session, write its response, and exit."""
    os.setsid()
    pid = os.getpid()
    if task.yields:  # the task must give way to the network under test
        _lower_priority()
    # Restore the default handling of the signals that the guard ignores.
    for signal_number in _SIGNALS:
        handler = signal.default_int_handler if signal_number == signal.SIGINT else signal.SIG_DFL
        signal.signal(signal_number, handler)
    os.dup2(output_fd, 1)
    os.dup2(output_fd, 2)
    response = _perform(task)
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()
    if os.getpid() == pid:  # if the task forked, only the original process responds
        with suppress(OSError), open(response_fd, "w") as file:
            file.write(response + "\n")
    os._exit(0)


def _perform(task: Task) -> str:
    """Call the task's ``work`` function, and return its result or its redacted error as a JSON response."""
    try:
        return json.dumps({"status": "succeeded", **task.work()})
    except BaseException as error:  # includes SystemExit: third-party code may raise anything
        if isinstance(error, ActivityError):
            subject = error.about
        else:
            traceback.print_exc()
            subject = ""
        reason = format_error(error, task.hide)[:MAX_REASON_CHARS]
        return json.dumps({"status": "failed", "why": reason, "about": subject})


def _lower_priority() -> None:
    """Lower this process's CPU priority and make it the OOM killer's first choice.

    This protects the network under test and the runner. With autogroup scheduling, the session's nice value
    must be set as well.
    """
    os.setpriority(os.PRIO_PROCESS, 0, max(NICE, os.getpriority(os.PRIO_PROCESS, 0)))
    with suppress(OSError), open("/proc/self/autogroup", "w") as group:
        group.write(str(NICE))
    with suppress(OSError), open("/proc/self/oom_score_adj", "w") as oom_score:
        oom_score.write("1000")


def format_error(error: BaseException, hide: Callable[[str], str] = str) -> str:
    """Format an exception as one redacted line."""
    text = " ".join(hide(str(error)).split())
    if isinstance(error, ActivityError):
        return text
    return type(error).__name__ + (f": {text}" if text else "")


class _OutputLogger:
    """Forwards a task's output to stderr as whole, redacted lines, up to a size limit."""

    def __init__(self, task: Task) -> None:
        self._task = task
        self._partial_line = b""
        self._written = 0
        self._skipping_long_line = False

    def take(self, data: bytes) -> None:
        """Log the lines that this chunk of output completes, and buffer the rest.

        If the buffer outgrows ``MAX_LINE_BYTES``, a notice is logged, and that line is skipped to its end.
        """
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            if not self._skipping_long_line:
                self._log_line(line)
            self._skipping_long_line = False
        if len(self._partial_line) > MAX_LINE_BYTES:
            if not self._skipping_long_line:
                self._log_line(b"(a line that is too long was left out)")
            self._partial_line, self._skipping_long_line = b"", True

    def finish(self) -> None:
        """Flush the last line, even if it has no newline."""
        if self._partial_line and not self._skipping_long_line:
            self._log_line(self._partial_line)
        self._partial_line = b""

    def _log_line(self, line: bytes) -> None:
        """Write a line to stderr, redacted and prefixed with the task's name, until the log limit is hit."""
        if self._written > MAX_LOGGED_CHARS:
            return
        text = f"{self._task.name}: {self._task.hide(line.decode(errors='replace'))}\n"
        self._written += len(text)
        if self._written > MAX_LOGGED_CHARS:
            text += f"{self._task.name}: (further output is omitted)\n"
        with suppress(OSError):
            os.write(2, text.encode())
