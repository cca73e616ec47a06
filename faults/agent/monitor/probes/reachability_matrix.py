"""Compression of a reachability matrix into blocks of equivalent nodes."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from typing import Any


def compress(names: Sequence[str], missing: Collection[tuple[int, int]]) -> dict[str, Any]:
    """Compress the unreachable index pairs into ``{"blocks": [[names]], "cut": [[i, j]]}``.

    Nodes with equal rows and columns form a block. (i, i) is in ``cut`` if the members of block i cannot
    reach each other. The result is exact: a pair is unreachable if and only if its blocks are in ``cut``.
    Blocks are ordered by their first node.

    Row equality depends on the diagonal. The first pass treats it as reachable, which groups mutually
    reachable nodes. The second treats it as unreachable, which groups mutually unreachable nodes. No node has
    an equivalent in both passes, since those two would have to both reach and not reach each other. So the
    second pass needs only the nodes that the first left ungrouped.
    """
    rows, columns = [0] * len(names), [0] * len(names)
    for a, b in missing:
        rows[a] |= 1 << b
        columns[b] |= 1 << a
    together: dict[Hashable, list[int]] = {}
    for i in range(len(names)):
        together.setdefault((rows[i], columns[i]), []).append(i)
    groups = [g for g in together.values() if len(g) > 1]
    apart: dict[Hashable, list[int]] = {}
    for (i,) in (g for g in together.values() if len(g) == 1):
        apart.setdefault((rows[i] | 1 << i, columns[i] | 1 << i), []).append(i)
    groups += apart.values()
    groups.sort()
    block_of = {i: number for number, group in enumerate(groups) for i in group}
    cut = {(block_of[a], block_of[b]) for a, b in missing}
    return {"blocks": [[names[i] for i in g] for g in groups], "cut": [list(c) for c in sorted(cut)]}
