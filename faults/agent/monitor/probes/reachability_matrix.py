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
    """Group the nodes that have the same reachability, so that the matrix can list each group once.

    Nodes are indices, and ``missing`` has the unreachable (sender, receiver) pairs. Two nodes are equivalent
    if they reach the same other nodes, and are reached by the same other nodes. There are two kinds of group:

    - Nodes that all reach each other, such as one side of a partition.
    - Nodes that all cannot reach each other, such as several isolated nodes.

    No node can be in a group of both kinds, so the search for the second kind skips the grouped nodes.
    """
    # Bit sets: the nodes that each node cannot reach, and those that cannot reach it.
    rows, columns = [0] * node_count, [0] * node_count
    for sender, receiver in missing:
        rows[sender] |= 1 << receiver
        columns[receiver] |= 1 << sender
    # Nodes that reach each other are equivalent if their bit sets are equal.
    mutually_reachable: dict[Hashable, list[int]] = {}
    for i in range(node_count):
        mutually_reachable.setdefault((rows[i], columns[i]), []).append(i)
    groups = [members for members in mutually_reachable.values() if len(members) > 1]
    # Nodes that cannot reach each other have each other's bit, but not their own. Add it before comparing.
    mutually_unreachable: dict[Hashable, list[int]] = {}
    ungrouped = [members[0] for members in mutually_reachable.values() if len(members) == 1]
    for i in ungrouped:
        own_bit = 1 << i
        mutually_unreachable.setdefault((rows[i] | own_bit, columns[i] | own_bit), []).append(i)
    groups += mutually_unreachable.values()
    return sorted(groups)
