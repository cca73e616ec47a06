"""Tracks which keys of a workload were found at a node."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Mapping
from typing import Any

from faults.agent.workload import number_ranges
from faults.agent.workload.keys import Key

_PAGE_SIZE = 1 << 14


class FoundKeys:
    """The keys found at one node, one byte each, and the results that have not been reported yet."""

    def __init__(self, node: str) -> None:
        self.node = node
        self._pages: dict[tuple[int, int], bytearray] = {}
        """(Stream, page index) → one byte for each request number, which is 1 once its key is found."""
        self._new: dict[int, array[int]] = {}
        """Stream → the request numbers found since the last report."""
        self._notes: dict[str, list[Key]] = {}
        """The unreported keys by problem: ``twice``, ``wrong``, ``missing`` or ``unconfirmed``."""
        self._mismatch: dict[str, Any] | None = None
        """The details of the first wrong value since the last report."""
        self.height: int | None = None
        """The highest height read, if keys are read back from blocks."""
        self._reported_height: int | None = None

    def record_found(self, key: Key, twice: bool = False) -> None:
        """Record a key as found; ``twice`` means that the node itself reported a duplicate."""
        stream, number = key
        # A page has one byte for each request number, which is 1 once that key has been found.
        page = self._pages.setdefault((stream, number // _PAGE_SIZE), bytearray(_PAGE_SIZE))
        offset = number % _PAGE_SIZE
        if page[offset] or twice:
            self.note("twice", key)
        if not page[offset]:
            page[offset] = 1
            self._new.setdefault(stream, array("I")).append(number)

    def note(self, result: str, key: Key) -> None:
        """Record a key as there ``twice``, with a ``wrong`` value, ``missing`` or ``unconfirmed``."""
        self._notes.setdefault(result, []).append(key)

    def note_wrong(self, key: Key, reason: str) -> None:
        """Record that a key has a ``wrong`` value. Each report includes the first such ``reason``."""
        self.note("wrong", key)
        stream, number = key
        self._mismatch = self._mismatch or {"stream": stream, "number": number, "text": reason}

    @property
    def has_duplicates(self) -> bool:
        """Whether a duplicate is waiting to be reported."""
        return "twice" in self._notes

    def has(self, of: Mapping[int, Iterable[range]]) -> bool:
        """Return whether all these keys (stream → ranges of numbers) were found."""
        return all(self._has_range(stream, numbers) for stream, ranges in of.items() for numbers in ranges)

    def _has_range(self, stream: int, numbers: range) -> bool:
        """Return whether all these numbers of a stream were found, checking one page at a time."""
        next_number = numbers.start
        while next_number < numbers.stop:
            page_index, offset = divmod(next_number, _PAGE_SIZE)
            page = self._pages.get((stream, page_index))
            count_on_page = min(_PAGE_SIZE - offset, numbers.stop - next_number)
            # A key's byte is 1 once the key has been found.
            if page is None or page.count(1, offset, offset + count_on_page) < count_on_page:
                return False
            next_number += count_on_page
        return True

    def report(self) -> dict[str, Any] | None:
        """Return the fields of a ``found`` event with the results since the last call; None without any.

        ``of`` maps each stream to the numbers of its newly found keys. The results of ``note`` have the same
        format, and ``height`` is the highest block that was read.
        """
        if not self._new and not self._notes and self.height == self._reported_height:
            return None
        new, notes = self._new, self._notes
        self._new, self._notes, self._reported_height = {}, {}, self.height
        fields: dict[str, Any] = {
            "node": self.node,
            "of": {
                str(stream): number_ranges.format_ranges(sorted(numbers)) for stream, numbers in new.items()
            },
        }
        fields |= {result: number_ranges.by_stream(keys) for result, keys in notes.items()}
        if self._mismatch:
            fields["mismatch"], self._mismatch = self._mismatch, None
        return fields if self.height is None else {**fields, "height": self.height}
