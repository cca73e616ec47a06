"""A bounded replay buffer of numbered events that the client has not yet acknowledged."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import Any

MAX_BYTES = 16 << 20


class EventBuffer:
    """The buffer. Numbering starts after ``last``; above ``most`` bytes the oldest are dropped."""

    def __init__(self, last: int = 0, most: int = MAX_BYTES) -> None:
        self.last = last
        self._capacity = most
        self._size = 0
        self._waiting: deque[tuple[int, bytes]] = deque()
        self._forgotten = last

    def number(self, line: bytes) -> bytes:
        """Add the next sequence number to an event line, buffer the line, and return it."""
        self.last += 1
        numbered = b'%s, "seq": %d}\n' % (line.rstrip()[:-1], self.last)
        self._keep(self.last, numbered)
        return numbered

    def _keep(self, seq: int, line: bytes) -> None:
        self._waiting.append((seq, line))
        self._size += len(line)
        while self._size > self._capacity:
            self._size -= len(self._waiting.popleft()[1])

    def acknowledge(self, seq: int) -> None:
        """Discard all events up to and including ``seq``."""
        self._forgotten = max(self._forgotten, min(seq, self.last))
        while self._waiting and self._waiting[0][0] <= seq:
            self._size -= len(self._waiting.popleft()[1])

    def after(self, seen: int) -> tuple[int, list[bytes]]:
        """Return how many events after ``seen`` were dropped, and the lines of those still buffered."""
        lines = [line for seq, line in self._waiting if seq > seen]
        return max(0, self.last - max(seen, self._forgotten) - len(lines)), lines

    @property
    def waiting(self) -> bool:
        """Whether any event is not acknowledged."""
        return bool(self._waiting)

    def rows(self) -> list[dict[str, Any]]:
        """Serialize the buffer for ``restored``."""
        head = {"last": self.last, "forgotten": self._forgotten}
        return [head, *({"seq": seq, "line": line.decode()} for seq, line in self._waiting)]

    @classmethod
    def restored(cls, rows: Sequence[Mapping[str, Any]]) -> EventBuffer:
        """Rebuild a buffer from ``rows``, which may be truncated. Raises KeyError."""
        head, *others = rows
        events = cls(int(head["last"]))
        events._forgotten = int(head["forgotten"])
        for row in others:
            events._keep(int(row["seq"]), row["line"].encode())
        return events
