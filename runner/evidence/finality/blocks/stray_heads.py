"""Heads that replace a node's final blocks. They show a loss even if ``finalized`` skips those heights."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf
from typing import NamedTuple, Protocol

from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.points import EMPTY, Point

ALIKE = 2
"""So many common blocks show that two facts name blocks alike. Checkpoint 1 may be block 1 by chance."""


class _Reports(Protocol):
    """The blocks of one fact that some nodes reported in one sample."""

    @property
    def nodes(self) -> Sequence[str]: ...

    def points(self) -> list[Point]: ...


class Stray(NamedTuple):
    """The head ``new`` at a height at which the node had finalized ``old``."""

    node: str
    height: int
    old: str
    new: str


class StrayHeads:
    """``head`` and ``finalized`` may differ in their unit or hash, until common blocks show otherwise."""

    def __init__(self) -> None:
        self._common: set[int] = set()

    def compare(self, group: _Reports, other: Ledger) -> None:
        """Note the blocks of one fact that the ``other`` has too."""
        if len(self._common) < ALIKE:
            blocks = (one for one in group.points() if one[0] > 0 and one[1] != EMPTY)
            self._common.update(at for at, digest in blocks if digest in other.reports.get(at, ()))

    def find(self, group: _Reports, heads: Ledger, final: Ledger, settled: float) -> Iterator[Stray]:
        """Yield the blocks that these heads replace at a node, if it had finalized them by ``settled``."""
        for height, new in group.points():
            are_alike = height > 0 and len(self._common) >= ALIKE
            for old, by in final.reports.get(height, {}).items():
                if old != new and EMPTY not in (old, new) and (are_alike or old in heads.reports[height]):
                    nodes = (node for node in group.nodes if by.get(node, inf) <= settled)
                    yield from (Stray(node, height, old, new) for node in nodes)
