"""Queries through a long-running client, with the line protocol of workloads.

The program reads ``query KEY PARAMETER…``, and writes ``KEY ok RESPONSE``, ``KEY missing``, ``KEY refused
WHY`` or ``KEY unknown WHY``. A program that responds in order may omit the key. Other lines are ignored.
"""

from __future__ import annotations

import os
import re
import select
import subprocess
from collections.abc import Callable, Collection
from itertools import count
from time import monotonic

from faults.agent.kernel import syscalls
from faults.agent.protocol.excerpt import excerpt
from faults.agent.protocol.reply import Refused
from faults.agent.queries.commands import ERRORS, describe_exit, spawn
from faults.agent.queries.http_parser import MAX_BODY
from faults.agent.queries.model import NOT_SENT, Exchange, ProgramQuery, QueryResult
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes

HUNG_S = 10.0
"""A program is replaced when a response is overdue by this much. Until then, it may still be starting."""
_RESPONSE = re.compile(rb"(?:(q\d+) +)?(ok|found|missing|refused|unknown)(?: +(.*))?")
_MAX_REASON_CHARS = 200


class Programs:
    """Keeps one process for each node and command line."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self._loop, self._nodes = loop, nodes
        self._processes: dict[tuple[str, str], _Process] = {}
        nodes.on_change(self._stop)

    def ask(self, query: ProgramQuery, timeout: float, done: Callable[[QueryResult], None]) -> Exchange:
        """Send a query, after starting its program if necessary. The caller enforces the timeout."""
        exchange, key = Exchange(query, done), (query.node, repr((query.argv, query.env, query.cwd)))
        process = self._processes.get(key)
        if process is not None and process.is_hung:
            process.stop("timeout")
        try:
            if process is None or process.has_ended:
                process = self._processes[key] = _Process(self._loop, self._nodes, query)
        except Refused:
            exchange.settle(QueryResult(monotonic(), why="unreachable"))
        except OSError as error:
            why = f"{query.argv[0]} cannot be run: {error.strerror}"
            exchange.settle(QueryResult(monotonic(), why=why, start_failed=True))
        else:
            process.send(exchange, timeout)
        return exchange

    def _stop(self, nodes: Collection[str]) -> None:
        for key in [key for key in self._processes if key[0] in nodes]:
            self._processes.pop(key).stop("unreachable")

    def close(self) -> None:
        """Kill all programs."""
        self._stop({node for node, _ in self._processes})


class _Process:
    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, query: ProgramQuery) -> None:
        self._loop = loop
        self._child = child = spawn(nodes, query, subprocess.PIPE, subprocess.PIPE, subprocess.PIPE)
        self._pipes = [pipe for pipe in (child.stdin, child.stdout, child.stderr) if pipe]
        self._stdin, self._stdout, self._stderr = descriptors = [pipe.fileno() for pipe in self._pipes]
        for fd in descriptors:
            os.set_blocking(fd, False)
        self._pidfd = syscalls.pidfd_open(child.pid)
        loop.watch(self._pidfd, select.EPOLLIN, self._on_exit)
        loop.watch(self._stdout, select.EPOLLIN, lambda _: self._read_responses())
        loop.watch(self._stderr, select.EPOLLIN, lambda _: self._read_errors())
        self._line = self._errors = b""
        self._numbers = count(1)
        # Expired queries stay, so that a late response without a key is not taken for a newer one.
        self._unanswered: dict[bytes, tuple[Exchange, float]] = {}
        self.has_ended = False

    @property
    def is_hung(self) -> bool:
        return any(monotonic() > deadline + HUNG_S for _, deadline in self._unanswered.values())

    def send(self, exchange: Exchange, timeout: float) -> None:
        key = b"q%d" % next(self._numbers)
        self._unanswered[key] = exchange, exchange.started_at + timeout
        try:
            os.write(self._stdin, b" ".join([b"query", key, *exchange.query.parameters]) + b"\n")
        except BlockingIOError:
            self.stop("timeout")
        except BrokenPipeError:
            pass  # the exit has the reason

    def _read(self, fd: int) -> bytes:
        try:
            data = os.read(fd, 1 << 16)
        except BlockingIOError:
            return b""
        if not data:
            self._loop.forget(fd)
        return data

    def _read_errors(self) -> None:
        self._errors = (self._errors + self._read(self._stderr))[-ERRORS:]

    def _read_responses(self) -> None:
        *lines, rest = (self._line + self._read(self._stdout)).split(b"\n")
        self._line = rest[: MAX_BODY + 1]
        for line in lines:
            if response := _RESPONSE.fullmatch(line.strip()):
                key = response[1] or next(iter(self._unanswered), b"")
                if key in self._unanswered:
                    status, text = (b"", b"too large") if len(line) > MAX_BODY else response.group(2, 3)
                    self._unanswered.pop(key)[0].settle(_result(status, text or b""))

    def _on_exit(self, _: int) -> None:
        self._read_errors()
        self._read_responses()
        if code := self._child.wait():
            self.stop(f"the program has ended: {describe_exit(code, self._errors)}")
        else:
            self.stop(f"{NOT_SENT}the program ended without a response; it must write 'KEY ok RESPONSE'")

    def stop(self, why: str) -> None:
        if self.has_ended:
            return
        self.has_ended = True
        self._child.kill()
        self._child.wait()
        for fd in (self._pidfd, self._stdout, self._stderr):
            self._loop.forget(fd)
        os.close(self._pidfd)
        for pipe in self._pipes:
            pipe.close()
        while self._unanswered:
            _, (exchange, _) = self._unanswered.popitem()
            exchange.settle(QueryResult(monotonic(), why=why))


def _result(status: bytes, text: bytes) -> QueryResult:
    if status in (b"ok", b"found"):
        return QueryResult(monotonic(), status=200, body=text)
    if status == b"missing":
        return QueryResult(monotonic(), status=404)
    # The status keeps a node's timeout apart from a timeout of the program, which is no evidence.
    why = b": ".join(filter(None, (status, text))).decode(errors="replace")
    return QueryResult(monotonic(), why=excerpt(why, _MAX_REASON_CHARS))
