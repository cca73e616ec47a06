"""The heights of final blocks that the query for ``head`` reads, if no other query does. Pure."""

from __future__ import annotations

from runner.engine.observe.block_anchors import Anchors

COMPARISONS = 4
"""So many final blocks are read at once. They show the judge whether both facts name blocks alike."""


class FinalHeights:
    """One node's first final blocks, and its last ones before each fault (``anchors``)."""

    def __init__(self, anchors: Anchors) -> None:
        self.anchors = anchors
        self.tip = 0
        self._compared: set[int] = set()

    def next_height(self, head: int, t: float) -> int | None:
        """Choose a height that the node has finalized, if any needs reading."""
        if (height := self.anchors.urgent_height(min(head, self.tip), t)) is not None:
            return height
        if len(self._compared) < COMPARISONS and 0 < self.tip <= head and self.tip not in self._compared:
            self._compared.add(self.tip)
            return self.tip
        return None
