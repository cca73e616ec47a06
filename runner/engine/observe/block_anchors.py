"""Anchors: a node's blocks from before a fault, read again later to show that its history is intact. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import inf

from runner.evidence.finality.blocks.points import Point

MAX_ANCHORS = 6
MAX_ATTEMPTS = 6
"""Queries after which an anchor, which may be pruned, loses its priority."""
REPEAT_S = 0.9
"""Time between checks of a watched anchor: every second sample at the default interval."""
CONTROL = "(control)"
"""The anchor that shows how far back a node serves blocks, which tells pruning from a loss."""
DENIALS = 2
"""Consecutive responses of "no such block" after which an anchor is reported as denied."""


@dataclass
class _Anchor:
    point: Point
    """The block's (height, hash)."""
    due: float
    """Only a request sent at or after this time checks the anchor."""
    attempts: int = 0
    """Priority queries left."""
    queried: float = -inf
    fault_active: bool = True
    denials: int = 0


class Anchors:
    """One node's pre-fault blocks (anchors), to be read again: repeatedly if ``watched``, else once."""

    def __init__(self, *, watched: bool) -> None:
        self._watched = watched
        self._anchors: dict[str, _Anchor] = {}
        self.due = inf
        """The earliest time at which an anchor needs a check."""

    def add(self, name: str, point: Point, t: float) -> None:
        """Save the node's block from before the fault ``name``, which starts at ``t``, for a later re-read.

        ``point`` is the block's (height, hash). If the node's blocks are watched, the block is due for a
        check at once. Otherwise it becomes due only when the fault ends or the node restarts.
        """
        self._anchors.pop(name, None)
        ended = [fault_name for fault_name, anchor in self._anchors.items() if not anchor.fault_active]
        # At the limit, make room by dropping the block of a fault that has ended. The oldest is kept,
        # because 'after: faults' compares with the time before the first fault.
        if len(self._anchors) >= MAX_ANCHORS and len(ended) > 1:
            del self._anchors[ended[1]]
        self._anchors[name] = _Anchor(point, due=t, attempts=1) if self._watched else _Anchor(point, due=inf)
        self._reschedule()

    def keep_control(self, tip: Point, t: float) -> None:
        """Save the node's tip as the control, unless it still serves an earlier one."""
        control = self._anchors.get(CONTROL)
        # Nodes keep the genesis block even if they prune.
        if self._watched and tip[0] > 0 and (control is None or control.denials >= DENIALS):
            self._anchors[CONTROL] = _Anchor(tip, due=t)
            self._reschedule()

    def fault_ended(self, name: str, t: float) -> None:
        """Schedule a re-read of the block that was saved before this fault."""
        if anchor := self._anchors.get(name):
            anchor.due, anchor.attempts, anchor.fault_active = t, MAX_ATTEMPTS, False
            self._reschedule()

    def restarted(self, t: float) -> None:
        """Schedule a re-read of every saved pre-fault block after the node restarted."""
        for name, anchor in self._anchors.items():
            anchor.due, anchor.attempts, anchor.denials = t, 0 if name == CONTROL else MAX_ATTEMPTS, 0
        self._reschedule()

    def check(self, points: Iterable[Point], sent: float) -> list[Point]:
        """Compare a response's blocks with the pre-fault blocks due for a check; return those unchanged.

        ``points`` are (height, hash) pairs, and ``sent`` is when their request was sent.
        """
        hashes, confirmed = dict(points), []
        for anchor in self._anchors.values():
            height, digest = anchor.point
            if anchor.due <= sent and height in hashes:
                # The block has been read, so it loses its priority. Only a watched block is checked again.
                anchor.due = sent + REPEAT_S if self._watched else inf
                anchor.attempts = anchor.denials = 0
                if hashes[height] == digest:
                    confirmed.append(anchor.point)
        self._reschedule()
        return confirmed

    def deny(self, height: int) -> list[Point]:
        """Record that the node has no block at a height; return the anchor that thereby counts as denied."""
        denied = set()
        for anchor in self._anchors.values():
            if anchor.point[0] == height:
                anchor.denials += 1
                if self._watched:
                    anchor.attempts = MAX_ATTEMPTS + 1 if anchor.denials < DENIALS else 0  # ask again at once
                if anchor.denials == DENIALS:
                    denied.add(anchor.point)
        return sorted(denied)

    def urgent_height(self, tip: int, t: float) -> int | None:
        """Return the height of a pre-fault block that must be read again soon, or None if there is none.

        A block becomes urgent when its fault ends or the node restarts. It stays urgent until it has been
        read, or its ``attempts`` are used up, since the node may have pruned it. Blocks above ``tip``, the
        node's current height, cannot be read yet.
        """
        if self.due > t:
            return None
        urgent = [anchor for anchor in self._anchors.values() if anchor.attempts and anchor.point[0] <= tip]
        return self._choose(urgent, t)

    def routine_height(self, tip: int, t: float) -> int | None:
        """Return the height of the next pre-fault block to read as a periodic check, or None if none is due.

        The blocks take turns, and each is due every ``REPEAT_S`` seconds. A block may be read up to half of
        that period early. Blocks above ``tip``, the node's current height, cannot be read yet.
        """
        if not self._watched:  # only watched blocks are read periodically
            return None
        due = [
            anchor
            for anchor in self._anchors.values()
            if anchor.point[0] <= tip and anchor.due <= t + REPEAT_S / 2
        ]
        return self._choose(due, t)

    def heights(self) -> list[int]:
        """Return the heights of the saved pre-fault blocks, oldest first."""
        return list(
            dict.fromkeys(anchor.point[0] for name, anchor in self._anchors.items() if name != CONTROL)
        )

    @staticmethod
    def _choose(anchors: list[_Anchor], t: float) -> int | None:
        """Choose which pre-fault block to query at ``t``; return its height, or None if there is none.

        An urgent block has ``attempts`` left, and the block with the most goes first. Among equals, the one
        that has waited longest since its last query wins, and then the one saved last. The query uses up one
        attempt.
        """
        if not anchors:
            return None
        anchor = min(reversed(anchors), key=lambda candidate: (-candidate.attempts, candidate.queried))
        anchor.queried, anchor.attempts = t, max(0, anchor.attempts - 1)
        height, _ = anchor.point
        return height

    def _reschedule(self) -> None:
        self.due = min((anchor.due for anchor in self._anchors.values()), default=inf)
