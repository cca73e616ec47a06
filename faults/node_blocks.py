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
    digits = bin(members)[:1:-1]
    return [i for i, digit in enumerate(digits) if digit == "1"]


def closure(start: int, edges: Mapping[int, int]) -> int:
    """Return the bitset of blocks reachable from ``start``, including ``start``."""
    seen = new = 1 << start
    while new:
        reached = 0
        for i in bits(new):
            reached |= edges[i]
        new = reached & ~seen
        seen |= new
    return seen


def group_by_cuts(sizes: list[int], rows: list[int]) -> list[list[int]]:
    """Group blocks with identical cuts, in order. Within a group, all links are cut or none is.

    Two blocks are equivalent if their rows and columns match once the diagonal is set to the value of the
    links within the group. This relation is transitive, so grouping by that key suffices.
    """
    columns = [0] * len(rows)
    for i, row in enumerate(rows):
        for j in bits(row):
            columns[j] |= 1 << i
    groups_by_key: dict[tuple[bool, int, int], list[int]] = {}
    keys = []
    for i, size in enumerate(sizes):
        itself = 1 << i
        apart = (True, rows[i] | itself, columns[i] | itself)
        joined = (False, rows[i] & ~itself, columns[i] & ~itself)
        keys.append([apart, joined] if size == 1 else [apart] if rows[i] & itself else [joined])
        for key in keys[i]:
            groups_by_key.setdefault(key, []).append(i)
    groups: dict[tuple[bool, int, int], list[int]] = {}
    for i, possible in enumerate(keys):
        groups.setdefault(max(possible, key=lambda key: len(groups_by_key[key])), []).append(i)
    return list(groups.values())


def group_by_links(sizes: Sequence[int], table: Sequence[Sequence[Hashable]]) -> list[list[int]]:
    """Group blocks like ``group_by_cuts``, for arbitrary link values. Links within a group are all equal.

    ``table[i][j]`` is the value of the links from block i to block j. ``table[i][i]`` applies between the
    members of block i, and is ignored for a single node.
    """
    columns = list(zip(*table, strict=True))
    possible: list[list[Hashable]] = []
    count: dict[Hashable, int] = {}
    for i, size in enumerate(sizes):
        row, column = list(table[i]), list(columns[i])
        others = {v for j, v in enumerate(row) if j != i} & {v for j, v in enumerate(column) if j != i}
        keys: list[Hashable] = []
        for value in [row[i]] if size > 1 else others:
            row[i] = column[i] = value
            keys.append((value, tuple(row), tuple(column)))
        possible.append(keys or [i])
        for key in possible[i]:
            count[key] = count.get(key, 0) + 1
    groups: dict[Hashable, list[int]] = {}
    for i, keys in enumerate(possible):
        groups.setdefault(max(keys, key=lambda key: count[key]), []).append(i)
    return list(groups.values())
