"""Compact bitsets of mostly consecutive numbers, used for acknowledged and found requests."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

BITS = 4096
FULL = (1 << BITS) - 1


def parse_ranges(text: str) -> Iterator[tuple[int, int]]:
    """Parse ``1200-1248,1250`` into inclusive (first, last) ranges. Raise ValueError if invalid."""
    if not text:
        return
    for part in text.split(","):
        first, _, last = part.partition("-")
        low = int(first)
        high = int(last) if last else low
        if not 0 <= low <= high:
            raise ValueError(f"{part!r} is not a valid range of numbers")
        yield low, high


def complement(text: str, stop: int) -> str:
    """Format the numbers below ``stop`` that the ranges in ``text`` lack. The ranges may be in any order."""
    parts, start = [], 0
    for first, last in sorted([*parse_ranges(text), (stop, stop)]):
        if start < first <= stop:
            parts.append(f"{start}-{first - 1}" if start < first - 1 else str(start))
        start = max(start, last + 1)
    return ",".join(parts)


class Bitset:
    """A set of non-negative integers, stored in bitmap blocks. Full blocks share one object."""

    def __init__(self, given: Iterable[tuple[int, int]] = ()) -> None:
        self._blocks: dict[int, int] = {}
        for first, last in given:
            self.add(first, last)

    def add(self, first: int, last: int) -> None:
        """Add the numbers from ``first`` to ``last``, inclusive."""
        for block in range(first // BITS, last // BITS + 1):
            low_bit, high_bit = max(first - block * BITS, 0), min(last - block * BITS, BITS - 1)
            mask = ((1 << (high_bit - low_bit + 1)) - 1) << low_bit
            bits = self._blocks.get(block, 0) | mask
            self._blocks[block] = FULL if bits == FULL else bits  # full blocks share one object

    def __len__(self) -> int:
        return sum(bits.bit_count() for bits in self._blocks.values())

    def __bool__(self) -> bool:
        return bool(self._blocks)

    def __contains__(self, number: int) -> bool:
        block, bit = divmod(number, BITS)
        return bool((self._blocks.get(block, 0) >> bit) & 1)

    def __iter__(self) -> Iterator[int]:
        for block, bits in sorted(self._blocks.items()):
            while bits:
                lowest = bits & -bits  # isolates the lowest set bit
                yield block * BITS + lowest.bit_length() - 1
                bits ^= lowest

    def __sub__(self, other: Bitset) -> Bitset:
        return self._from_blocks((n, bits & ~other._blocks.get(n, 0)) for n, bits in self._blocks.items())

    def __and__(self, other: Bitset) -> Bitset:
        return self._from_blocks((n, bits & other._blocks.get(n, 0)) for n, bits in self._blocks.items())

    def __or__(self, other: Bitset) -> Bitset:
        block_indexes = self._blocks.keys() | other._blocks.keys()
        return self._from_blocks((n, self._blocks.get(n, 0) | other._blocks.get(n, 0)) for n in block_indexes)

    @staticmethod
    def _from_blocks(blocks: Iterable[tuple[int, int]]) -> Bitset:
        """Build a set from (block index, bitmap) pairs. Empty blocks are dropped; full ones are shared."""
        result = Bitset()
        result._blocks = {n: FULL if bits == FULL else bits for n, bits in blocks if bits}
        return result
