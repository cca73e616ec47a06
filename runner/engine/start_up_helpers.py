"""Tells a program that prepares a node's start, as RabbitMQ's does for epmd, from the node's own."""

from __future__ import annotations

from collections import Counter

from runner.evidence.observed.snapshot import Snapshot

MAX_HELPERS = 3
"""More exits in one start are a restart loop."""


class StartUpHelpers:
    """A node is starting until it responds, and passes any readiness check.

    That check alone would not do: MariaDB's recovery run listens on the node's port.
    """

    def __init__(self) -> None:
        self._silent_since: dict[str, float] = {}
        self._exits: Counter[str] = Counter()

    def on_start(self, node: str, t: float) -> None:
        """Begin a node's start-up."""
        self._silent_since[node], self._exits[node] = t, 0

    def on_sample(self, snapshot: Snapshot) -> None:
        """Note the first responses. A node without a polled query responds as soon as it runs."""
        for node, since in list(self._silent_since.items()):
            if snapshot.t > since and (node not in snapshot.nodes or snapshot.nodes[node].answers):
                del self._silent_since[node]

    def accepts_exit(self, node: str, *, is_ready: bool | None) -> bool:
        """Count the successful exit of a child process, and return whether it was a helper's."""
        self._exits[node] += 1
        is_starting = node in self._silent_since or is_ready is False
        return is_starting and self._exits[node] <= MAX_HELPERS
