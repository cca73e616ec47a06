"""Heads that replace a node's final blocks. They show a loss even if ``finalized`` skips those heights."""

from __future__ import annotations

from collections.abc import Iterator

from runner.judge.observed.block_ledger import Ledger, Replaced
from runner.judge.observed.sample_changes import PointGroup
from runner.judge.observed.snapshot import EMPTY


def stray_heads(
    group: PointGroup, heads: Ledger, final: Ledger, settled: float
) -> Iterator[tuple[str, Replaced]]:
    """Yield the blocks that these heads replace at a node, if it had finalized them by ``settled``.

    The facts may differ in their unit or hash, so a final block counts only if it was also seen as a head.
    """
    for height, digest in group.points():
        reports = final.reports.get(height)
        if not reports or digest in reports or digest == EMPTY:
            continue
        final.flush()
        for node in group.nodes:
            old = final.latest.get(node, {}).get(height, EMPTY)
            if old != EMPTY and old in heads.reports[height] and reports[old][node] <= settled:
                yield node, [(height, old, digest)]
