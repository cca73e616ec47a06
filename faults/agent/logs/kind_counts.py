"""Counts the error and warning lines of the nodes' logs by kind, at a bounded cost."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from faults.agent.logs import container_logs
from faults.agent.logs.line_kinds import MESSAGE_CHARS, kind_of
from faults.agent.logs.line_levels import WORDS, Entry, Level, entry_of
from faults.agent.logs.line_matching import Block, Interval
from faults.agent.logs.word_search import Words
from faults.agent.protocol.excerpt import excerpt

MAX_BYTES, MAX_PARSED = 1 << 21, 1000
"""Between two reports, the bytes that are searched and the lines that are parsed, for all nodes together."""
MAX_KINDS = 32
"""The kinds of each level in one report on a node."""
_MIN_PARSED = 20
_BATCH_BYTES = 1 << 15
_LINE_BYTES = 1 << 12
_MAX_SHAPES = 4096
_PROBED_LINES = 3
_HEX = b"0123456789abcdefABCDEF"
_WORDS = Words(WORDS)

_Kind = tuple[Level, str]


@dataclass
class _Slice:
    """What one node has logged since the last report."""

    written: Interval
    unsearched: list[Block] = field(default_factory=list)
    unsearched_bytes: int = 0
    searched_bytes: int = 0
    lines: int = 0
    parsed: int = 0
    is_partial: bool = False
    counts: Counter[_Kind] = field(default_factory=Counter)
    examples: dict[_Kind, bytes] = field(default_factory=dict)


class KindCounts:
    """Beyond its share of the limits, a node's log is only sampled, and its report says so."""

    def __init__(self) -> None:
        self.node_count = 1
        self._slices: dict[str, _Slice] = {}
        self._has_levels: set[str] = set()
        self._kinds: dict[bytes, _Kind | None] = {}
        """The shape of a line → its kind. A flood of similar lines is parsed once, and hides no other."""

    def add(self, node: str, block: Block) -> None:
        """Take a block of a node's lines. Small blocks are searched together, which is cheaper."""
        current = self._slices.get(node) or self._slices.setdefault(node, _Slice(block.written))
        current.written = Interval(current.written.start, max(current.written.end, block.written.end))
        if block.cut or current.searched_bytes > MAX_BYTES // self.node_count:
            current.is_partial = True
            return
        current.unsearched.append(block)
        current.unsearched_bytes += len(block.text)
        if current.unsearched_bytes >= _BATCH_BYTES:
            self._search(node, current)

    def report(self, at: float) -> dict[str, dict[str, Any]]:
        """Return what each node has logged since the last report, with times in seconds before ``at``.

        A kind is sent as one of its lines. The runner derives the kind again, after it has masked secrets.
        """
        slices, self._slices = self._slices, {}
        for node, current in slices.items():
            self._search(node, current)
        return {
            node: {
                "ages": [round(min(at - t, at), 3) for t in current.written],
                "lines": current.lines,
                "has_levels": node in self._has_levels,
                "is_partial": current.is_partial,
                "kinds": [_described(current.examples[kind], n) for kind, n in current.counts.items()],
            }
            for node, current in slices.items()
        }

    def _search(self, node: str, current: _Slice) -> None:
        parts = [part.text for block in current.unsearched for part in block.unframed()]
        text = container_logs.strip_escapes(b"\n".join(parts))
        current.lines += text.count(b"\n") + bool(parts)
        current.searched_bytes += current.unsearched_bytes
        current.unsearched, current.unsearched_bytes = [], 0
        if node not in self._has_levels and any(
            map(_entry, text.split(b"\n", _PROBED_LINES)[:_PROBED_LINES])
        ):
            self._has_levels.add(node)
        for line in _WORDS.lines(text):
            if (kind := self._kind(line[:_LINE_BYTES], current)) is None:
                continue
            if kind not in current.examples:
                if sum(level == kind[0] for level, _ in current.examples) >= MAX_KINDS:
                    current.is_partial = True
                    continue
                current.examples[kind] = line[:_LINE_BYTES]
                self._has_levels.add(node)
            current.counts[kind] += 1

    def _kind(self, line: bytes, current: _Slice) -> _Kind | None:
        shape = _shape(line)
        if shape not in self._kinds:
            if current.parsed >= max(_MIN_PARSED, MAX_PARSED // self.node_count):
                current.is_partial = True
                return None
            current.parsed += 1
            if len(self._kinds) >= _MAX_SHAPES:
                self._kinds.clear()
            entry = _entry(line)
            is_counted = entry is not None and entry.level != "other"
            self._kinds[shape] = (entry.level, kind_of(entry.message)) if entry and is_counted else None
        return self._kinds[shape]


def _shape(line: bytes) -> bytes:
    """Return a line without its digits, except where they may be its level: its initial, or pino's number."""
    _, _, after_level = line.partition(b'level":')
    return line[:1] + after_level[:2] + line.translate(None, _HEX)


def _entry(line: bytes) -> Entry | None:
    return entry_of(line[:_LINE_BYTES].decode(errors="replace"))


def _described(line: bytes, count: int) -> dict[str, Any]:
    """Describe a kind by a line and its message, in fields whose secrets the runner masks."""
    level, message = _entry(line) or ("other", "")
    why, text = (excerpt(one, MESSAGE_CHARS) for one in (message, line.decode(errors="replace")))
    return {"level": level, "count": count, "why": why, "text": text}
