"""Index arithmetic on the network model's node blocks: bitsets, reachability and equivalence."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence


def mask(indexes: Iterable[int]) -> int:
    """Encode indexes as a bitset, which allows union and comparison in one operation."""
    bits = 0
    for i in indexes:
        bits |= 1 << i
    return bits


def bits(members: int) -> list[int]:
    """Return the indexes in a bitset, in ascending order."""
    digits = bin(members)[:1:-1]  # reversed and without "0b", so that index i is bit i
    return [i for i, digit in enumerate(digits) if digit == "1"]


def closure(start: int, edges: Mapping[int, int]) -> int:
    """Return the bitset of blocks reachable from ``start``, including ``start``.

    ``edges`` maps each block's index to the bitset of its direct successors.
    """
    visited = frontier = 1 << start
    while frontier:
        reached = 0
        for i in bits(frontier):
            reached |= edges[i]
        frontier = reached & ~visited
        visited |= frontier
    return visited


def group_by_cuts(sizes: list[int], rows: list[int]) -> list[list[int]]:
    """Find the blocks (sets of nodes) that can be merged without changing which links are cut.

    Return the block indexes of each group to merge. ``sizes[i]`` is the number of nodes in block i, and
    ``rows[i]`` the bitset of the blocks that it cannot send to.

    Blocks can be merged if they have the same cuts to and from all other blocks, and the links among their
    own nodes are either all cut or all intact. For example, if a and b are connected and both are cut off
    from c, the groups are [a, b] and [c].
    """
    columns = [0] * len(rows)  # ``columns[j]`` is the bitset of the blocks that cannot send to block j
    for i, row in enumerate(rows):
        for j in bits(row):
            columns[j] |= 1 << i
    candidate_keys = []
    for i, size in enumerate(sizes):
        diagonal = 1 << i  # the bit for the links within block i
        # Blocks that can be merged get equal keys: (whether their mutual links are cut, row, column). For
        # that, a block's own bit must look like the bits of the other blocks in its group.
        key_if_cut = (True, rows[i] | diagonal, columns[i] | diagonal)
        key_if_connected = (False, rows[i] & ~diagonal, columns[i] & ~diagonal)
        # A single node has no links within its block, so it can join either kind of group.
        if size == 1:
            candidate_keys.append([key_if_cut, key_if_connected])
        elif rows[i] & diagonal:
            candidate_keys.append([key_if_cut])
        else:
            candidate_keys.append([key_if_connected])
    return _group_by_most_shared_key(candidate_keys)


def group_by_links(sizes: Sequence[int], table: Sequence[Sequence[Hashable]]) -> list[list[int]]:
    """Find the blocks (sets of nodes) that can be merged without changing the value of any link.

    Return the block indexes of each group to merge. ``sizes[i]`` is the number of nodes in block i, and
    ``table[i][j]`` the value, such as a delay, of the links from block i to block j. ``table[i][i]`` applies
    within block i, and is ignored for a single node.

    Blocks can be merged if they have the same values to and from all other blocks, and all links among their
    own nodes have one value.
    """
    columns = list(zip(*table, strict=True))
    candidate_keys = [_link_keys(i, size, list(table[i]), list(columns[i])) for i, size in enumerate(sizes)]
    return _group_by_most_shared_key(candidate_keys)


def _link_keys(i: int, size: int, row: list[Hashable], column: list[Hashable]) -> list[Hashable]:
    """Return a key for each group that block ``i`` could be merged into. Mergeable blocks share a key.

    The block has ``size`` nodes. ``row`` and ``column`` have the values of its links to and from each block,
    and are modified. A key is (value of the links within the group, row, column).

    For example, nodes 0 and 1 have a delay of 5 to each other and 9 to node 2. Their rows are (-, 5, 9) and
    (5, -, 9). With 5 filled in as each node's link to itself, both rows become (5, 5, 9).
    """
    outgoing_values = {value for j, value in enumerate(row) if j != i}
    incoming_values = {value for j, value in enumerate(column) if j != i}
    # A single node has no links within its block, so try each value that it could share with a group.
    values_within_group = [row[i]] if size > 1 else list(outgoing_values & incoming_values)
    keys: list[Hashable] = []
    for value in values_within_group:
        row[i] = column[i] = value
        keys.append((value, tuple(row), tuple(column)))
    return keys or [i]  # without a candidate, the block forms a group by itself


def _group_by_most_shared_key(candidate_keys: Sequence[Sequence[Hashable]]) -> list[list[int]]:
    """Put each block into one group, preferring large groups; return the block indexes of each group.

    ``candidate_keys[i]`` has a key for each group that block i could join. The block joins the group that has
    the most candidates. For example, the keys [[A, B], [B], [C]] give the groups [0, 1] and [2].
    """
    blocks_per_key: dict[Hashable, int] = {}
    for keys in candidate_keys:
        for key in keys:
            blocks_per_key[key] = blocks_per_key.get(key, 0) + 1
    groups: dict[Hashable, list[int]] = {}
    for i, keys in enumerate(candidate_keys):
        most_shared_key = max(keys, key=blocks_per_key.__getitem__)
        groups.setdefault(most_shared_key, []).append(i)
    return list(groups.values())
