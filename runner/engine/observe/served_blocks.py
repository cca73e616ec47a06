"""Whether a node serves the final blocks that it reports, as far as the polls show. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from math import inf

LAG_S = 5.0
"""How long a node may name a new final block before it serves it by height."""
IDLE_S = 0.9
"""Time without a lookup after which the last final block is read again."""


class ServedBlocks:
    """The lookups of one node's own final blocks. They date a loss, and tell the audit where to look."""

    def __init__(self, *, has_slots: bool = False) -> None:
        self._has_slots = has_slots
        self.missed_at: dict[int, float] = {}
        """Height → when the node first lacked that block, unless it has served it since. Oldest first."""
        self.owed = -1
        """The greatest height whose absence a lagging index cannot explain."""
        self.is_idle = False
        self._read_at = -inf
        self._reported: set[int] = set()
        self._recent_tips: deque[tuple[float, int]] = deque()
        self._to_reread: deque[tuple[float, int]] = deque()
        self._has_restarted = False
        self._resumed_at: int | None = None
        """A new process's first tip, until it is served. It may be a snapshot, which has no block."""

    def update(self, t: float, tip: int | None, is_served: Mapping[int, bool]) -> None:
        """Record a sample: the node's tip, if it responded, and the results of its lookups by height."""
        if tip is not None:
            self._reported.add(tip)
            self._recent_tips.append((t, tip))
            if self._has_restarted:
                self._has_restarted, self._resumed_at = False, tip
        while self._recent_tips and self._recent_tips[0][0] <= t - LAG_S:
            _, settled = self._recent_tips.popleft()
            self.owed = max(self.owed, settled)
        if is_served:
            self._read_at = t
        self.is_idle = t >= self._read_at + IDLE_S
        for height, served in is_served.items():
            if served:
                self._reported.add(height)
                self.missed_at.pop(height, None)
                self.owed = max(self.owed, height)
                if height == self._resumed_at:
                    self._resumed_at = None
            elif height in self._reported and height != self._resumed_at and height not in self.missed_at:
                self.missed_at[height] = t
                if self.may_lag(height):
                    self._to_reread.append((t + LAG_S, height))

    def is_reported(self, height: int) -> bool:
        """Return whether the node has named or served a final block at a height."""
        return height in self._reported

    def reported_below(self, height: int) -> list[int]:
        """Return the lower heights that had a block, highest first."""
        return sorted((one for one in self._reported if one < height), reverse=True)

    def may_lag(self, height: int) -> bool:
        """Return whether the node has reported a block too recently to owe it."""
        return height in self._reported and height > self.owed

    def is_hole(self, height: int) -> bool:
        """Return whether a height that looks like an empty slot has only lost its block."""
        return height in self._reported and not self._has_slots

    def restarted(self) -> None:
        """Allow no lag for the old process's blocks. The audit reads them through its anchors."""
        self.owed = max([self.owed, *(tip for _, tip in self._recent_tips)])
        self._has_restarted = True

    def next_overdue(self, tip: int, t: float) -> int | None:
        """Return a missed height to read once more, now that a lag no longer explains its absence."""
        while self._to_reread and self._to_reread[0][0] <= t:
            _, height = self._to_reread.popleft()
            if height in self.missed_at and height <= tip:
                return height
        return None
