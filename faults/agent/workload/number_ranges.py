"""Formats and parses lists of number ranges: ``0-41,43,50-60``. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from faults.agent.protocol.reply import Refused

MOST = 999_999_999
"""The highest number of a request: keys have nine digits."""
_RANGE = re.compile(r"([0-9]{1,9})(?:-([0-9]{1,9}))?")


def format_ranges(numbers: Sequence[int]) -> str:
    """Format sorted, distinct numbers as ranges."""
    if not numbers:
        return ""
    first = previous = numbers[0]
    if numbers[-1] - first + 1 == len(numbers):  # fast path: a single range
        return f"{first}-{numbers[-1]}" if len(numbers) > 1 else str(first)
    parts = []
    for number in numbers:
        if number > previous + 1:
            parts.append(f"{first}-{previous}" if previous > first else str(first))
            first = number
        previous = number
    parts.append(f"{first}-{previous}" if previous > first else str(first))
    return ",".join(parts)


def by_stream(keys: Iterable[tuple[int, int]]) -> dict[str, str]:
    """Group workload keys, each (stream index, request number), by stream: ``{"0": "0-41,43"}``."""
    numbers: dict[int, set[int]] = {}
    for stream, number in keys:
        numbers.setdefault(stream, set()).add(number)
    return {str(stream): format_ranges(sorted(stream_numbers)) for stream, stream_numbers in numbers.items()}


def read(text: str) -> list[range]:
    """Parse a text such as ``0-41,43`` into ranges, preserving their order. Raises Refused."""
    ranges = []
    parts = text.split(",") if text else []
    for part in parts:
        match = _RANGE.fullmatch(part)
        if match is None:
            raise Refused(f"{part!r:.50} is not a range of numbers")
        first = int(match[1])
        last = int(match[2]) if match[2] else first
        if last < first:
            raise Refused(f"{part!r:.50} is not a range of numbers")
        ranges.append(range(first, last + 1))
    return ranges
