"""Compression of a reachability matrix into blocks of equivalent nodes."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from typing import Any


def compress(names: Sequence[str], missing: Collection[tuple[int, int]]) -> dict[str, Any]:
    """Compress the unreachable index pairs into ``{"blocks": [[names]], "cut": [[i, j]]}``.

    Nodes with equal rows and columns form a block. (i, i) is in ``cut`` if the members of block i cannot
    reach each other. The result is exact: a pair is unreachable if and only if its blocks are in ``cut``.
    Blocks are ordered by their first node.
    """
    groups = _equivalent_nodes(len(names), missing)
    block_of = {i: block for block, group in enumerate(groups) for i in group}
    cut = {(block_of[sender], block_of[receiver]) for sender, receiver in missing}
    return {
        "blocks": [[names[i] for i in members] for members in groups],
        "cut": [list(block_pair) for block_pair in sorted(cut)],
    }


def _equivalent_nodes(node_count: int, missing: Collection[tuple[int, int]]) -> list[list[int]]:
    """Group the node indices whose rows and columns are equal, given the unreachable (``missing``) pairs.

    Row equality depends on the diagonal. The first pass treats it as reachable, which groups mutually
    reachable nodes. The second treats it as unreachable, which groups mutually unreachable nodes. No node has
    an equivalent in both passes, since those two would have to both reach and not reach each other. So the
    second pass needs only the nodes that the first left ungrouped.
    """
    # Bit sets: the nodes that each node cannot reach, and those that cannot reach it.
    rows, columns = [0] * node_count, [0] * node_count
    for sender, receiver in missing:
        rows[sender] |= 1 << receiver
        columns[receiver] |= 1 << sender
    # First pass.
    mutually_reachable: dict[Hashable, list[int]] = {}
    for i in range(node_count):
        mutually_reachable.setdefault((rows[i], columns[i]), []).append(i)
    groups = [members for members in mutually_reachable.values() if len(members) > 1]
    # Second pass.
    mutually_unreachable: dict[Hashable, list[int]] = {}
    ungrouped = [members[0] for members in mutually_reachable.values() if len(members) == 1]
    for i in ungrouped:
        # Setting the node's own bit treats the diagonal as unreachable.
        mutually_unreachable.setdefault((rows[i] | 1 << i, columns[i] | 1 << i), []).append(i)
    groups += mutually_unreachable.values()
    return sorted(groups)
