"""Runs one command per request in the node's network namespace. Exit code 0: success, 1: refusal."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from time import monotonic
from typing import Any

from faults.agent.queries.commands import Commands
from faults.agent.queries.model import NodeCommand, QueryResult, read_command
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.keys import Key
from faults.agent.workload.outcomes import REFUSED, UNKNOWN, UNSENT, ClientFailure, Outcome, RefusingExit
from faults.agent.workload.request_template import RandomWords, substitute

_MAX_CONCURRENT = 64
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
        """Prepare the command that the request stream's settings (``described``) define.

        ``words`` supplies the random words for its placeholders. ``compare`` judges the output of a
        successful command, and ``done`` receives each request's key, end time and outcome.
        """
        self._compare = compare
        self._command = read_command(str(described["node"]), described)
        self._commands, self._random_words, self._done = Commands(loop, nodes), words, done
        self._running = 0
        self._waiting: deque[tuple[Key, NodeCommand, float]] = deque()

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Queue the command that performs one request, with its placeholders filled in.

        ``asked`` identifies the request as (stream number, request number). ``key`` is the key that the
        request writes or reads, and ``until`` is its deadline.
        """
        template, random_word = self._command, self._random_words.of(*asked)
        _, request_number = asked
        key = self._random_words.key(key, request_number)
        argv = tuple(substitute(text, key, request_number, random_word) for text in template.argv)
        self._waiting.append((asked, NodeCommand(template.node, argv, template.env, template.cwd), until))
        self._start_queued()

    def _start_queued(self) -> None:
        """Start queued commands, up to the concurrency limit."""
        while self._waiting and self._running < _MAX_CONCURRENT:
            key, command, deadline = self._waiting.popleft()
            self._running += 1
            timeout_s = max(0.01, deadline - monotonic())  # positive even if the deadline has just passed
            self._commands.ask(command, timeout_s, self._exit_callback(key))

    def _exit_callback(self, key: Key) -> Callable[[QueryResult], None]:
        """Return the callback that reports the outcome of a request's command and starts the next one."""

        def on_exit(result: QueryResult) -> None:
            self._running -= 1
            outcome = self._compare(key, result.body) if result.code == 0 else _failure_outcome(result)
            self._done(key, result.at, outcome)
            self._start_queued()

        return on_exit

    def look(self, now: float) -> None:
        """Fail queued requests whose deadline has passed."""
        while self._waiting:
            key, _, deadline = self._waiting[0]
            if deadline > now:
                break
            self._waiting.popleft()
            self._done(key, now, (UNSENT, ClientFailure("too many programs at a time")))

    def reset(self, why: str) -> None:
        """Do nothing: running commands finish in the old network namespace."""

    def close(self) -> None:
        """Drop queued requests and kill running commands."""
        self._waiting.clear()
        self._commands.close()


def _failure_outcome(result: QueryResult) -> Outcome:
    """Classify a failed command: refused (exit code 1), never sent, or with an unknown outcome."""
    if result.code == 1:
        return REFUSED, RefusingExit(result.why)
    if result.start_failed:
        return UNSENT, ClientFailure(result.why)
    if result.why == "unreachable":  # the node's namespace could not be entered
        return UNSENT, result.why
    return UNKNOWN, result.why
