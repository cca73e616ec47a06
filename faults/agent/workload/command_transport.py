"""Runs one command per request in the node's network namespace. Exit code 0: success, 1: refusal."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from time import monotonic
from typing import Any

from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.monitor.queries.commands import Commands
from faults.agent.monitor.queries.model import NodeCommand, QueryResult, read_command
from faults.agent.workload.keys import Key
from faults.agent.workload.outcomes import REFUSED, UNKNOWN, UNSENT, ClientFailure, Outcome
from faults.agent.workload.request_template import RandomWords, substitute

_MOST = 64
"""Maximum number of concurrent commands per node."""


class CommandTransport:
    """Transport that runs a command with the request's placeholders substituted."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        words: RandomWords,
        described: Mapping[str, Any],
        done: Callable[[Key, float, Outcome], None],
        compare: Callable[[Key, bytes], Outcome],
    ) -> None:
        self._compare = compare
        self._command = read_command(str(described["node"]), described)
        self._commands, self._argv, self._done = Commands(loop, nodes), words, done
        self._running = 0
        self._waiting: deque[tuple[Key, NodeCommand, float]] = deque()

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Queue the command for this request."""
        previous, word = self._command, self._argv.of(*asked)
        words = tuple(substitute(text, key, asked[1], word) for text in previous.words)
        self._waiting.append((asked, NodeCommand(previous.node, words, previous.env, previous.cwd), until))
        self._start()

    def _start(self) -> None:
        while self._waiting and self._running < _MOST:
            key, command, deadline = self._waiting.popleft()
            self._running += 1
            self._commands.ask(command, max(0.01, deadline - monotonic()), self._ended(key))

    def _ended(self, key: Key) -> Callable[[QueryResult], None]:
        def ended(result: QueryResult) -> None:
            self._running -= 1
            self._done(
                key, result.at, self._compare(key, result.body) if result.code == 0 else _failure(result)
            )
            self._start()

        return ended

    def look(self, now: float) -> None:
        """Fail queued requests whose deadline has passed."""
        while self._waiting and self._waiting[0][2] <= now:
            self._done(
                self._waiting.popleft()[0], now, (UNSENT, ClientFailure("too many programs at a time"))
            )

    def reset(self, why: str) -> None:
        """Do nothing: running commands finish in the old network namespace."""

    def close(self) -> None:
        """Drop queued requests and kill running commands."""
        self._waiting.clear()
        self._commands.close()


def _failure(got: QueryResult) -> Outcome:
    if got.code == 1:
        return REFUSED, got.why
    if got.start_failed:
        return UNSENT, ClientFailure(got.why)
    return UNSENT if got.why == "unreachable" else UNKNOWN, got.why
