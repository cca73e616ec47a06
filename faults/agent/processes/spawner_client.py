"""The client of a spawner: a preloaded program that forks nodes on request.

The spawner inherits a Unix stream socket, whose descriptor is in ``SEATRIAL_SPAWNER_FD``, and exits at EOF. A
request is a JSON line, ``{"name", "log", "data", "address", "config"}``, with two descriptors attached: the
node's network namespace and the read end of a *gate* pipe.

The forked child enters the namespace, becomes a session leader, redirects its output to ``log`` and blocks on
the gate. It continues at the first byte, or exits at EOF. The spawner replies ``{"name", "pid"}``, with the
PID in the agent's PID namespace. When a child exits, it sends ``{"name", "pid", "exit": code}``, with a
negative code for a signal.
"""

from __future__ import annotations

import json
import os
import socket
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Optional

from faults.agent.event_loop import Loop
from faults.agent.kernel.spawn import Stdio, result_of, spawn
from faults.agent.node_state import Emit, Node
from faults.agent.protocol.json_lines import LineReader

FD_NAME = "SEATRIAL_SPAWNER_FD"

Forked = Callable[[int, Optional[int], Optional[str]], None]


class Spawner:
    """A spawner process. ``exited`` is called when a child exits, ``lost`` when the spawner exits."""

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        name: str,
        *,
        exited: Callable[[str, int, int | None], None],
        lost: Callable[[str], None],
    ) -> None:
        self._loop = loop
        self._emit = emit
        self._name = name
        self._on_child_exit = exited
        self._on_lost = lost
        self._pending_forks: dict[str, tuple[int, Forked]] = {}
        """Node → the write end of its gate (the pipe that releases the forked process), and its callback."""
        self._unsent: deque[tuple[bytes, int, int]] = deque()
        """Queued fork requests, each with the node's network namespace and the read end of its gate."""
        self._socket: socket.socket | None = None
        self.pid = 0

    def start(self, argv: Sequence[str], env: Mapping[str, str], cwd: str | None, log: str | None) -> None:
        """Start the spawner process and connect to it. Raises OSError if it cannot be run.

        The process inherits one end of a socket pair, whose descriptor is in the variable ``FD_NAME``.
        """
        parent_sock, child_sock = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
        with child_sock:
            child_fd = child_sock.fileno()
            child = spawn(
                argv,
                env={**env, FD_NAME: str(child_fd)},
                cwd=cwd,
                stdio=Stdio(stdout=log, stderr=log),
                namespace=None,
                keep=child_fd,
            )
        error = result_of(child.status)  # ``status`` is a pipe that reports a failed exec
        os.close(child.status)
        if error:
            parent_sock.close()
            os.waitpid(child.pid, 0)
            os.close(child.pidfd)
            raise OSError(error)
        self.pid = child.pid
        self._socket = parent_sock
        # The reader registers itself with the event loop, so it needs no reference here.
        LineReader(self._loop, parent_sock.fileno(), self._handle_message, self._disconnect)
        self._loop.when_readable(child.pidfd, lambda: self._reap(child.pid, child.pidfd))

    def ask(self, node: Node, forked: Forked) -> None:
        """Ask the spawner (a fork server) to fork a node's process into the node's network namespace.

        ``forked`` receives the pid, the write end of the pipe that releases the process, and any error.
        """
        if self._socket is None:
            forked(0, None, f"{node.name}: the spawner {self._name} has exited (see its log)")
            return
        gate_read_fd, gate_write_fd = os.pipe2(os.O_CLOEXEC)
        spec = node.spec
        request = {
            "name": node.name,
            "log": spec.log,
            "data": spec.data,
            "address": node.location.address,
            "config": node.program().config,
        }
        self._pending_forks[node.name] = (gate_write_fd, forked)
        self._unsent.append((json.dumps(request).encode() + b"\n", node.location.namespace, gate_read_fd))
        self._send()

    def _send(self) -> None:
        """Send the queued fork requests, each with its namespace and gate descriptors."""
        assert self._socket is not None
        while self._unsent:
            request, namespace_fd, gate_fd = self._unsent[0]
            try:
                sent_bytes = socket.send_fds(self._socket, [request], [namespace_fd, gate_fd])
            except BlockingIOError:
                self._loop.when_writable(self._socket.fileno(), self._send)
                return
            except OSError:
                self._disconnect()
                return
            os.close(gate_fd)
            self._unsent.popleft()
            if sent_bytes < len(request):  # the descriptors are already sent; block for the short remainder
                self._socket.setblocking(True)
                self._socket.sendall(request[sent_bytes:])
                self._socket.setblocking(False)
        self._loop.when_writable(self._socket.fileno(), None)

    def _handle_message(self, line: bytes) -> None:
        """Handle a message from the spawner: a child's exit, or the result of a fork request."""
        try:
            message = json.loads(line)
            name, pid = str(message["name"]), int(message.get("pid") or 0)
        except (ValueError, KeyError, TypeError):
            self._emit("problem", text=f"the spawner {self._name} sent an invalid protocol message")
            return
        if "exit" in message:
            self._on_child_exit(name, pid, message["exit"])
        elif name in self._pending_forks:
            # The gate is the pipe that releases the forked process. The callback takes (pid, gate, error).
            gate_fd, on_forked = self._pending_forks.pop(name)
            error = message.get("error")
            if error:
                os.close(gate_fd)
                on_forked(0, None, f"{name}: {error}")
            else:
                on_forked(pid, gate_fd, None)

    def _disconnect(self) -> None:
        """Close the connection, fail the pending fork requests, and report the spawner as lost.

        Each request has a gate, the pipe that would have released the forked process. Its ends are closed.
        """
        if self._socket is None:
            return
        self._loop.forget(self._socket.fileno())
        self._socket.close()
        self._socket = None
        for _request, _namespace_fd, gate_fd in self._unsent:
            os.close(gate_fd)
        self._unsent.clear()
        pending, self._pending_forks = self._pending_forks, {}
        for name, (gate_fd, on_forked) in pending.items():
            os.close(gate_fd)
            error = f"{name}: the spawner {self._name} exited (see its log)"
            on_forked(0, None, error)  # no pid, and no gate
        self._on_lost(self._name)

    def _reap(self, pid: int, pidfd: int) -> None:
        """Reap the spawner process after it has exited, and disconnect from it."""
        self._loop.forget(pidfd)
        os.close(pidfd)
        os.waitpid(pid, 0)
        self._disconnect()

    def close(self) -> None:
        """Make the spawner exit by closing its socket, without reporting it as lost."""
        if self._socket is not None:
            self._on_lost = lambda _: None
            self._disconnect()
