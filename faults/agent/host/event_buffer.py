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
        self._events: deque[tuple[int, bytes]] = deque()
        self._acknowledged_seq = last

    def number(self, line: bytes) -> bytes:
        """Add the next sequence number to an event line, buffer the line, and return it."""
        self.last += 1
        without_closing_brace = line.rstrip()[:-1]
        numbered = b'%s, "seq": %d}\n' % (without_closing_brace, self.last)
        self._append(self.last, numbered)
        return numbered

    def _append(self, seq: int, line: bytes) -> None:
        """Buffer a line, dropping the oldest ones while the buffer is over capacity."""
        self._events.append((seq, line))
        self._size += len(line)
        while self._size > self._capacity:
            _, dropped_line = self._events.popleft()
            self._size -= len(dropped_line)

    def acknowledge(self, seq: int) -> None:
        """Discard all events up to and including ``seq``."""
        self._acknowledged_seq = max(self._acknowledged_seq, min(seq, self.last))
        while self._events:
            oldest_seq, oldest_line = self._events[0]
            if oldest_seq > seq:
                break
            self._events.popleft()
            self._size -= len(oldest_line)

    def after(self, seen: int) -> tuple[int, list[bytes]]:
        """Return how many events numbered above ``seen`` were dropped, and the lines of the buffered ones."""
        lines = [line for seq, line in self._events if seq > seen]
        undelivered_count = self.last - max(seen, self._acknowledged_seq)
        return max(0, undelivered_count - len(lines)), lines

    @property
    def waiting(self) -> bool:
        """Whether any event is not acknowledged."""
        return bool(self._events)

    def rows(self) -> list[dict[str, Any]]:
        """Serialize the buffer for ``restored``."""
        header = {"last": self.last, "forgotten": self._acknowledged_seq}
        return [header, *({"seq": seq, "line": line.decode()} for seq, line in self._events)]

    @classmethod
    def restored(cls, rows: Sequence[Mapping[str, Any]]) -> EventBuffer:
        """Rebuild a saved buffer from ``rows``, which may be truncated. Raises KeyError.

        The first row has the numbers of the last event and of the last acknowledged one (``forgotten``). Each
        further row is a buffered event.
        """
        header, *event_rows = rows
        events = cls(int(header["last"]))
        events._acknowledged_seq = int(header["forgotten"])
        for row in event_rows:
            events._append(int(row["seq"]), row["line"].encode())
        return events
