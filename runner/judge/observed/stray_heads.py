"""Heads that replace final blocks. They show a loss even if ``finalized`` skips those heights."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import inf

from runner.judge.observed.block_ledger import Ledger, Replaced
from runner.judge.observed.snapshot import EMPTY, Point


class StrayHeads:
    """Compares the ledgers of ``head`` and ``finalized``.

    The facts may differ in their unit or hash, so a final block counts only if it was also seen as a head.
    """

    def __init__(self, heads: Ledger, final: Ledger) -> None:
        self._heads, self._final = heads, final
        self._unopposed: dict[int, str] = {}
        """Stray heads whose height no node on another chain had at the time, or has regained since."""

    def record(
        self, nodes: Sequence[str], points: Iterable[Point], settled: float
    ) -> Iterator[tuple[str, Replaced]]:
        """Yield the blocks that these heads replace at a node, if it had finalized them by ``settled``."""
        for height, digest in points:
            final = self._final.reports.get(height)
            if not final or digest == EMPTY:
                continue
            if digest in final:
                self._drop_up_to(height)
                continue
            self._final.flush()
            for old in sorted(final.keys() & self._heads.reports[height].keys() - {EMPTY}):
                if all(tip == (height, digest) or tip[0] < height for tip in self._heads.tip.values()):
                    self._unopposed[height] = digest
                for node in nodes:
                    is_own = self._final.latest.get(node, {}).get(height) == old
                    if is_own and final[old].get(node, inf) <= settled:
                        yield node, [(height, old, digest)]

    def finalized_with(self, tip: Point) -> list[Point]:
        """Return, only once, the stray heads that a new final block makes final too."""
        passed = self._drop_up_to(tip[0])
        is_known = tip[1] in self._final.reports.get(tip[0], ())
        return [] if is_known else [point for point in passed if point[0] < tip[0]]

    def _drop_up_to(self, height: int) -> list[Point]:
        return [(at, self._unopposed.pop(at)) for at in list(self._unopposed) if at <= height]
