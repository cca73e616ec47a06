"""A bounded copy of a followed log, for the report of a run."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

from faults.agent.logs.container_logs import strip_escapes
from faults.agent.logs.line_matching import Block, Interval
from faults.agent.protocol.excerpt import excerpt

_MAX_LINE_CHARS = 500
_ENTRY_BYTES = 48
"""The size of an entry's times in a reply, which counts towards the limit."""


class LogExcerpt:
    """Keeps about ``limit`` bytes: a third for the first lines, and the rest for the latest."""

    def __init__(self, limit: int) -> None:
        self._first_limit = limit // 3
        self._first: list[Block] = []
        self._latest: deque[Block] = deque()
        self._first_size = self._latest_size = 0

    def add(self, block: Block) -> None:
        """Add lines that were written in one interval.

        The log's first lines are kept until ``_first_limit`` bytes are used. Later lines go to a sliding
        window of twice that size.
        """
        if len(block.text) > self._first_limit:  # keep only the last whole lines that fit
            block = block._replace(text=block.text[-self._first_limit - 1 :].partition(b"\n")[2])
        size = len(block.text) + _ENTRY_BYTES
        if not self._latest and self._first_size + size <= self._first_limit:
            self._first.append(block)
            self._first_size += size
            return
        self._latest.append(block)
        self._latest_size += size
        while self._latest_size > 2 * self._first_limit:
            self._latest_size -= len(self._latest.popleft().text) + _ENTRY_BYTES

    def entries(self, now: float, write_time: Callable[[Block], Interval]) -> list[dict[str, Any]]:
        """Return the kept lines for a reply, in batches that each have a ``text`` and two ``ages``.

        Only the interval in which a batch was written is known. For example, a batch written between the
        monotonic times 10 and 12 has the ages [5, 3] if ``now`` is 15. A negative time is treated as 0.
        """
        return [
            {
                "ages": [round(now - max(bound, 0.0), 3) for bound in write_time(part)],
                "text": [
                    excerpt(line, _MAX_LINE_CHARS)
                    for line in strip_escapes(part.text).decode(errors="replace").split("\n")
                ],
            }
            for block in (*self._first, *self._latest)
            for part in block.unframed()
        ]
