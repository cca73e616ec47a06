"""Fork servers: copies of the activity server that have preloaded a probe's modules.

Probes are polled repeatedly, and importing usually takes longer than the probe itself. The main server
imports no activity modules, so import side effects such as ``chdir`` affect only the activities that use
them. Modules that are not fork-safe get no fork server (see ``ImportSideEffects``).
"""

from __future__ import annotations

import importlib
import json
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from runner.chaostoolkit.activities.process_tree import become_subreaper, reap, set_parent_death_signal

_READY = b"\n"
_CHUNK = 1 << 16


class ImportSideEffects:
    """Detects import side effects that are not fork-safe: threads, child processes, connections."""

    def __init__(self) -> None:
        self._before = _connections()

    def anything(self) -> bool:
        """Return whether there are extra threads, children, or connections new since construction."""
        # /proc/self/task has one entry per thread. reap()[1] is whether any child process remains.
        return len(os.listdir("/proc/self/task")) > 1 or reap()[1] or bool(_connections() - self._before)


def _connections() -> set[str]:
    """Return the open descriptors that are not files, such as sockets and pipes."""
    targets = set()
    for name in os.listdir("/proc/self/fd"):
        with suppress(OSError):  # listdir's own descriptor is already closed
            targets.add(os.readlink(f"/proc/self/fd/{name}"))
    return {target for target in targets if not target.startswith("/")}


@dataclass
class ForkServer:
    """A handle to a fork server. ``unanswered_ids`` identifies its outstanding ``run`` requests."""

    pid: int
    request_fd: int
    response_fd: int
    ready: bool = False
    unanswered_ids: set[Any] = field(default_factory=set)
    _partial_line: bytes = b""

    def ask(self, message: Any) -> None:
        """Write a request to the fork server's pipe."""
        if message["do"] == "run":
            self.unanswered_ids.add(message["id"])
        with suppress(BrokenPipeError):  # the server just exited, which ``read_responses`` will detect
            os.write(self.request_fd, json.dumps(message).encode() + b"\n")

    def read_responses(self) -> list[dict[str, Any]] | None:
        """Return the responses received, or None if the server has exited."""
        data = os.read(self.response_fd, _CHUNK)
        if not data:
            os.close(self.response_fd)
            os.close(self.request_fd)
            return None
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        self.ready = True  # the server writes nothing until its imports are done
        responses = [json.loads(line) for line in lines if line]
        self.unanswered_ids -= {response["id"] for response in responses}
        return responses


def start_fork_server(modules: tuple[str, ...], serve: Callable[[int, int], None]) -> ForkServer:
    """Fork a server that imports ``modules``, then calls ``serve(request_fd, response_fd)``."""
    request_read, request_write = os.pipe()
    response_read, response_write = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            # An import may hang, so until the imports are done, the parent's exit kills this process.
            set_parent_death_signal(signal.SIGKILL)
            for fd in map(int, os.listdir("/proc/self/fd")):
                if fd not in (0, 1, 2, request_read, response_write):
                    with suppress(OSError):  # listdir's own descriptor is already closed
                        os.close(fd)
            become_subreaper()
            _import(modules)
            # From now on it must survive its parent, and even resume if stopped, to clean up its activities.
            set_parent_death_signal(signal.SIGCONT)
            os.write(response_write, _READY)
            serve(request_read, response_write)
        finally:
            os._exit(0)
    os.close(request_read)
    os.close(response_write)
    return ForkServer(pid, request_write, response_read)


def _import(modules: tuple[str, ...]) -> None:
    """Import modules with output suppressed, since the ``check`` request already logged it."""
    saved_stdout, saved_stderr, null_fd = os.dup(1), os.dup(2), os.open(os.devnull, os.O_WRONLY)
    for fd in (1, 2):
        os.dup2(null_fd, fd)
    for module in modules:
        importlib.import_module(module)
    for fd, stream, saved_fd in ((1, sys.stdout, saved_stdout), (2, sys.stderr, saved_stderr)):
        stream.flush()
        os.dup2(saved_fd, fd)
    for descriptor in (saved_stdout, saved_stderr, null_fd):
        os.close(descriptor)
