"""Lets an overload send its writes through the client of a running workload, which owns the nonces."""

from __future__ import annotations

from collections.abc import Callable

from faults.agent.workload.keys import Key
from faults.agent.workload.outcomes import Outcome
from faults.agent.workload.request_template import RandomWords

GUEST = -1
"""The stream index that distinguishes such writes from the client's own."""

Write = Callable[[Key, bytes, bytes, float], None]
"""Sends a write with its identity, key, word and deadline."""


class SharedTransport:
    """A transport whose owner expires its requests, and passes their outcomes to ``settle``."""

    def __init__(self, write: Write, words: RandomWords, done: Callable[[Key, float, Outcome], None]) -> None:
        self._write, self._words, self._done = write, words, done
        self._stream, self.is_closed = 0, False

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Send a write."""
        self._stream, number = asked
        self._write((GUEST, number), self._words.key(key, number), self._words.of(*asked), until)

    def settle(self, number: int, at: float, outcome: Outcome) -> None:
        """Report the outcome of a write."""
        if not self.is_closed:
            self._done((self._stream, number), at, outcome)

    def look(self, now: float) -> None:
        """Do nothing."""

    def reset(self, why: str) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Ignore further outcomes. The client keeps running."""
        self.is_closed = True
