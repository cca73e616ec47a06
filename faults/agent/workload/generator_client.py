"""The monitor process's link to the load generator, which it forks on demand and kills on exit."""

from __future__ import annotations

import contextlib
import gc
import json
import os
import select
import signal
import socket
from collections.abc import Callable
from time import monotonic
from typing import Any

from faults.agent.protocol.reply import Refused
from faults.agent.queries.commands import new_pid_namespace
from faults.agent.worker.agent_stream import AgentStream
from faults.agent.worker.dispatch import Request
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.forking import fork
from faults.agent.workload.handlers import WorkloadServer


def serve(connection: socket.socket, parent: int) -> None:
    """Run the load generator until the connection closes or the ``parent`` (a pidfd) exits."""
    gc.set_threshold(50_000)  # thousands of allocations per second, but few reference cycles
    loop = MonitorLoop()
    server = WorkloadServer(loop, connection)
    loop.watch(parent, select.EPOLLIN, lambda _: loop.stop())
    try:
        loop.run()
    finally:
        server.close()


class GeneratorClient:
    """Relays requests to the load generator, and its replies and events back.

    ``nodes`` returns all nodes in the format of the ``nodes`` request.
    """

    def __init__(
        self, loop: MonitorLoop, link: AgentStream, nodes: Callable[[], list[dict[str, Any]]]
    ) -> None:
        """Create the client. ``link`` leads to the agent, and ``nodes`` returns the nodes' descriptions."""
        self._loop, self._link, self._nodes = loop, link, nodes
        self._pid = 0
        self._stream: AgentStream | None = None
        """The connection to the generator; None while the generator does not run."""
        self._socket: socket.socket | None = None
        self._pending: dict[int, Request | None] = {}
        """ID of an unanswered message → the request that receives its reply, if any."""
        self._last_id = 0

    def load(self, request: Request) -> None:
        """Forward a ``load`` request, forking the generator if necessary."""
        if self._stream is None:
            self._start()
        self.ask(request)

    def ask(self, request: Request) -> None:
        """Forward a request about an existing workload. Raises Refused."""
        if self._stream is None:
            raise Refused(f"there is no workload {request.fields.get('load')!r}", "missing")
        self._send(request.fields, request)

    def follow(self, gone: list[str]) -> None:
        """Send the generator the current nodes; ``gone`` names the removed ones."""
        if self._stream is not None:
            # An entry without a network namespace (``ns``) removes its node.
            nodes = [*self._nodes(), *({"name": name, "ns": None} for name in gone)]
            self._send({"do": "nodes", "nodes": nodes}, request=None)

    def _send(self, fields: dict[str, Any], request: Request | None) -> None:
        """Send fields to the generator under a new ID. Its reply goes to ``request``, if there is one."""
        assert self._stream is not None
        self._last_id += 1
        self._pending[self._last_id] = request
        self._stream.send({**fields, "id": self._last_id})

    def _start(self) -> None:
        """Fork the load generator, connect to it, and send it the current nodes."""
        parent_sock, child_sock = socket.socketpair()
        with contextlib.ExitStack() as stack:
            # a PID namespace needs privileges; without one, client programs must exit by themselves
            with contextlib.suppress(OSError):
                stack.enter_context(new_pid_namespace())
            self._pid = fork(child_sock, "seatrial-load", serve)
        self._socket = parent_sock
        self._stream = AgentStream(self._loop, parent_sock, self._on_line, self._on_exit)
        self.follow(gone=[])

    def _on_line(self, line: bytes) -> None:
        """Pass a line from the generator on: a reply to its pending request, and an event to the agent."""
        if not line.startswith(b'{"id":'):
            self._link.send_line(line)
            return
        reply = json.loads(line)
        request = self._pending.pop(reply["id"], None)
        if request is not None:
            request.respond({k: v for k, v in reply.items() if k != "id"})

    def _on_exit(self) -> None:
        """Report an unexpected exit of the generator and fail its pending requests."""
        if self._stream is None:
            return
        self.close()
        text = "the load generator has exited"
        self._link.send({"event": "problem", "at": monotonic(), "text": text})
        pending, self._pending = self._pending, {}
        for request in pending.values():
            if request is not None:
                request.failed(Refused(text, "failed"))

    def close(self) -> None:
        """Kill the generator, which also ends its client programs."""
        if self._stream is None or self._socket is None:
            return
        self._stream = None
        self._loop.forget(self._socket.fileno())
        self._socket.close()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self._pid, signal.SIGKILL)
        os.waitpid(self._pid, 0)
