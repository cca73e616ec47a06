"""Command queries: programs that run in a node's network namespace and respond on stdout.

Each command is PID 1 of a new PID namespace, so the kernel kills all its descendants when it exits, even
daemons. It stays in the agent's session, which excludes it from the node's members. A start blocks the
monitor process for some tenths of a millisecond, so starts are spread over time slices.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import resource
import select
import subprocess
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from time import monotonic

from faults.agent.kernel import syscalls
from faults.agent.kernel.auxiliary_mark import AUXILIARY_ENV
from faults.agent.protocol.excerpt import excerpt
from faults.agent.protocol.reply import Refused
from faults.agent.queries.http_parser import MAX_BODY
from faults.agent.queries.model import Exchange, NodeCommand, QueryResult
from faults.agent.worker.event_loop import SLICE_S, MonitorLoop, MonitorTimer, Task
from faults.agent.worker.node_registry import WatchedNodes

_CLONE_NEWPID = 0x20000000  # CLONE_NEWPID
ERRORS = 4096
"""The number of trailing stderr bytes to keep."""
_MAX_ERROR_CHARS = 200  # characters of stderr to report
_FILE_LIMIT = 1024
"""A command's open-file limit. Many programs iterate over all descriptors up to the limit."""
_libc = ctypes.CDLL(None, use_errno=True)


class Commands:
    """Runs programs, any number at a time."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self.loop, self.nodes = loop, nodes
        self.running: set[Run] = set()
        self._waiting: deque[Run] = deque()
        self._starting = False

    def ask(self, command: NodeCommand, timeout: float, done: Callable[[QueryResult], None]) -> Run:
        """Queue a command. ``done`` receives the outcome within ``timeout`` seconds of its start."""
        run = Run(self, command, timeout, done)
        self._waiting.append(run)
        if not self._starting:
            self._starting = True
            self.loop.task(self._start_queued(), lambda _: None, self._start_failed)
        return run

    def _start_queued(self) -> Task[None]:
        """Start the queued commands that are not cancelled, in time slices."""
        slice_end = monotonic() + SLICE_S
        while self._waiting:
            run = self._waiting.popleft()
            if run.done is not None:  # cancelling a command clears its ``done`` callback
                run.start()
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        self._starting = False

    def _start_failed(self, error: Exception) -> None:
        """Fail all queued commands with this error."""
        self._starting = False
        while self._waiting:
            result = QueryResult(monotonic(), why=f"cannot be run: {error}", start_failed=True)
            self._waiting.popleft().settle(result)

    def close(self) -> None:
        """Kill all commands."""
        self._waiting.clear()
        for run in list(self.running):
            run.drop()
            run.ended(0, wait_s=1.0)  # reap it; the first argument, an epoll event mask, is unused


class Run(Exchange):
    """One execution of a command."""

    def __init__(
        self,
        commands: Commands,
        command: NodeCommand,
        timeout: float,
        done: Callable[[QueryResult], None],
    ) -> None:
        super().__init__(command, done)
        self._commands, self._timeout = commands, timeout
        self._child: subprocess.Popen[bytes] | None = None
        self._pidfd = -1
        self._timer: MonitorTimer | None = None
        self._stdout, self._stderr = bytearray(), bytearray()
        self._pipes: dict[int, bytearray] = {}

    def start(self) -> None:
        """Start the command, or complete the query with the reason for the failure."""
        loop, program = self._commands.loop, self.query.argv[0]
        self.started_at = monotonic()  # the timeout counts from the start, not from the time in the queue
        stdout_fd, child_stdout_fd = _output_pipe()
        stderr_fd, child_stderr_fd = _output_pipe()
        try:
            self._child = spawn(
                self._commands.nodes, self.query, subprocess.DEVNULL, child_stdout_fd, child_stderr_fd
            )
        except (OSError, Refused) as error:
            os.close(stdout_fd)
            os.close(stderr_fd)
            if isinstance(error, Refused):  # the node's namespace cannot be entered
                self.settle(QueryResult(monotonic(), why="unreachable", start_failed=False))
            else:
                reason = f"{program} cannot be run: {error.strerror}"
                self.settle(QueryResult(monotonic(), why=reason, start_failed=True))
            return
        finally:
            os.close(child_stdout_fd)
            os.close(child_stderr_fd)
        self._commands.running.add(self)
        self._pipes = {stdout_fd: self._stdout, stderr_fd: self._stderr}
        for fd in self._pipes:
            loop.watch(fd, select.EPOLLIN, partial(self._on_readable, fd))
        self._pidfd = syscalls.pidfd_open(self._child.pid)
        loop.watch(self._pidfd, select.EPOLLIN, self.ended)
        self._timer = loop.at(self.started_at + self._timeout, self.expire)

    def _on_readable(self, fd: int, _: int) -> None:
        self._read(fd)

    def _read(self, fd: int) -> bool:
        """Read available output and return whether there may be more."""
        buffer = self._pipes[fd]
        try:
            data = os.read(fd, 1 << 16)
        except BlockingIOError:
            return False
        if not data:  # end of file
            self._commands.loop.forget(fd)
            return False
        buffer += data
        # Keep only the last ``ERRORS`` bytes of stderr. Oversized stdout fails the query.
        if buffer is self._stderr:
            del buffer[:-ERRORS]
        elif len(buffer) > MAX_BODY:
            self.settle(QueryResult(monotonic(), why="too large"))
            self._kill()
            return False
        return True

    def ended(self, _: int, wait_s: float = 0.0) -> None:
        """Reap the command and report its output, which is complete once its PID namespace is gone.

        Do nothing if it has not exited within ``wait_s`` seconds. The unused argument is an epoll event mask.
        """
        if self not in self._commands.running or self._child is None:
            return
        try:
            code = self._child.wait(wait_s)
        except subprocess.TimeoutExpired:
            return
        self._commands.running.discard(self)
        if self._timer is not None:
            self._timer.cancel()
        for fd in self._pipes:
            while self._read(fd):
                pass
            self._commands.loop.forget(fd)
            os.close(fd)
        self._commands.loop.forget(self._pidfd)
        os.close(self._pidfd)
        if code == 0:
            # Success is reported like an HTTP 200 response.
            self.settle(QueryResult(monotonic(), status=200, body=bytes(self._stdout), code=0))
        else:
            self.settle(QueryResult(monotonic(), why=describe_exit(code, self._stderr), code=code))

    def expire(self) -> None:
        """Report a timeout and kill the command."""
        super().expire()
        self._kill()

    def drop(self) -> None:
        """Cancel the query and kill the command."""
        super().drop()
        self._kill()

    def _kill(self) -> None:
        if self._child is not None and self in self._commands.running:
            self._child.kill()


def spawn(
    nodes: WatchedNodes, command: NodeCommand, stdin: int, stdout: int, stderr: int
) -> subprocess.Popen[bytes]:
    """Start a program in a node's network namespace. Raises OSError, or Refused if it has none."""
    with nodes.inside(nodes.get(command.node)), new_pid_namespace(), default_file_limit():
        child = subprocess.Popen(
            command.argv,
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            env={**os.environ, **command.env, **AUXILIARY_ENV},
            cwd=command.cwd,
            close_fds=False,  # all descriptors are close-on-exec
        )
    with contextlib.suppress(OSError):  # drop the inherited priority; the child may have exited
        os.setpriority(os.PRIO_PROCESS, child.pid, 0)
    return child


def _output_pipe() -> tuple[int, int]:
    """Return a new pipe's non-blocking read end, and its blocking write end for a child process."""
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    os.set_blocking(write_fd, True)
    return read_fd, write_fd


def describe_exit(code: int, errors: bytes | bytearray) -> str:
    """Format a program's exit status and its last line of stderr."""
    last_line = excerpt(errors.decode(errors="replace").strip().rpartition("\n")[2].strip(), _MAX_ERROR_CHARS)
    status = f"exit code {code}" if code >= 0 else f"killed by signal {-code}"
    return f"{status}: {last_line}" if last_line else status


@contextlib.contextmanager
def new_pid_namespace() -> Iterator[None]:
    """Make the process started within this context PID 1 of a new PID namespace."""
    own_namespace = os.open("/proc/self/ns/pid", os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _libc.unshare(_CLONE_NEWPID):
            raise OSError(ctypes.get_errno(), "cannot create a PID namespace")
        try:
            yield
        finally:
            if _libc.setns(own_namespace, _CLONE_NEWPID):
                raise OSError(
                    ctypes.get_errno(),
                    "cannot restore the agent's PID namespace after starting a command (setns failed)",
                )
    finally:
        os.close(own_namespace)


@contextlib.contextmanager
def default_file_limit() -> Iterator[None]:
    """Lower the open-file limit to the usual default for programs started within this context."""
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(_FILE_LIMIT, soft_limit), hard_limit))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft_limit, hard_limit))
