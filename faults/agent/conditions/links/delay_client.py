"""The agent's client for the delay engine, which sends commands and detects the engine's exit."""

from __future__ import annotations

import contextlib
import json
import os
import socket
from collections.abc import Callable, Collection, Mapping
from typing import Any, Optional

from faults.agent.conditions.links import delay_engine
from faults.agent.conditions.links.impairments import Impairment
from faults.agent.event_loop import Loop
from faults.agent.kernel import syscalls

_BATCH_SIZE = 500
"""Maximum number of traffic classes per message."""
_TIMEOUT_S = 1.0

Opened = Callable[[Optional[str]], None]
"""A callback that is called once, with an error message or None."""


class DelayEngineClient:
    """Handle of a delay engine process, which the constructor forks."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self.pid, self._socket = delay_engine.start()
        self._pidfd = syscalls.pidfd_open(self.pid)
        self._socket.setblocking(False)
        self._open_callbacks: dict[str, Opened] = {}
        self._ping_sent_at: float | None = None
        self._socket_full = False
        self.ended = False
        self.lost = 0
        """Packets that the kernel dropped because the engine fell behind, since the last reset."""
        loop.when_readable(self._socket.fileno(), self._receive)
        loop.when_readable(self._pidfd, self._on_exit)

    def open(self, key: str, namespace: int, opened: Opened) -> None:
        """Ask the delay engine to serve the NFQUEUE queues of a network namespace, given by descriptor.

        ``key`` names the namespace in later requests. ``opened`` receives an error message or None.
        """
        self._open_callbacks[key] = opened
        self._send({"open": key}, [namespace])

    def shut(self, key: str) -> None:
        """Ask the delay engine to stop serving the namespace ``key`` and to release its packets at once."""
        self._send({"shut": key})

    def classes(self, new: Mapping[int, Impairment]) -> None:
        """Register traffic classes before their packets arrive."""
        pairs = list(new.items())
        for start in range(0, len(pairs), _BATCH_SIZE):
            self._send({"classes": pairs[start : start + _BATCH_SIZE]})

    def forget(self, numbers: Collection[int]) -> None:
        """Unregister traffic classes that no longer receive packets."""
        removed = sorted(numbers)
        for start in range(0, len(removed), _BATCH_SIZE):
            self._send({"forget": removed[start : start + _BATCH_SIZE]})

    def check(self, now: float) -> str | None:
        """Describe any failure of the engine, and send a ping whose reply a later call checks."""
        if self.ended:
            return "the delay engine has exited: link faults no longer affect packets"
        if self._socket_full or (self._ping_sent_at is not None and now - self._ping_sent_at > _TIMEOUT_S):
            return "the delay engine does not respond"
        if self._ping_sent_at is None:
            self._ping_sent_at = now
            self._send({"ping": 1})
        if self.lost:
            lost, self.lost = self.lost, 0
            return f"{lost} packets were lost: the delay engine did not keep up"
        return None

    def close(self) -> None:
        """Stop the engine, which releases all queued packets."""
        if not self.ended:
            self._loop.forget(self._pidfd)
            self._loop.forget(self._socket.fileno())
            self._socket.close()
            with contextlib.suppress(ChildProcessError):
                os.waitpid(self.pid, 0)
            os.close(self._pidfd)
            self.ended = True

    def _send(self, message: dict[str, Any], fds: list[int] | None = None) -> None:
        """Send a command without blocking. A full socket marks the engine as unresponsive."""
        if self.ended:
            return
        data = json.dumps(message).encode()
        try:
            socket.send_fds(self._socket, [data], fds or [])
        except BlockingIOError:
            self._socket_full = True
        except (BrokenPipeError, ConnectionResetError):
            return  # the pidfd reports the engine's exit

    def _receive(self) -> None:
        """Handle the engine's pending messages: lost packets, ping replies and replies to ``open``."""
        while True:
            try:
                data = self._socket.recv(delay_engine.LARGEST)
            except (BlockingIOError, ConnectionResetError):
                return
            if not data:
                self._loop.forget(self._socket.fileno())
                return
            message = json.loads(data)
            if "lost" in message:
                self.lost += message["lost"]
            elif "pong" in message:
                self._ping_sent_at = None
            elif on_open := self._open_callbacks.pop(message["open"], None):
                on_open(message["error"])

    def _on_exit(self) -> None:
        """Reap the engine after its exit, and fail the ``open`` requests that await a reply."""
        self._loop.forget(self._pidfd)
        self._loop.forget(self._socket.fileno())
        os.waitpid(self.pid, 0)
        os.close(self._pidfd)
        self._socket.close()
        self.ended = True
        callbacks, self._open_callbacks = self._open_callbacks, {}
        for callback in callbacks.values():
            callback("the delay engine has exited")
