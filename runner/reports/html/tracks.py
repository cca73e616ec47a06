"""Per-node time series, stored as changes and delta-encoded."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

Value = int | float | str | bool | None
MILLI = 1000


@dataclass
class Track:
    """One metric for all nodes. ``kind`` selects the chart type; None means unknown."""

    key: str
    label: str
    kind: Literal["state", "chain", "number", "text"]
    unit: str = ""
    _now: dict[str, Value] = field(default_factory=dict)
    _changes: dict[str, list[Any]] = field(default_factory=dict)

    @property
    def has_data(self) -> bool:
        """Whether any value was recorded."""
        return bool(self._changes)

    def record(self, at: int, node: str, value: Value) -> None:
        """Record a node's value; the last value for a sample index wins."""
        if self._now.get(node) == value:
            return
        self._now[node] = value
        changes = self._changes.setdefault(node, [])
        if changes and changes[-2] == at:
            changes[-1] = value
        else:
            changes += (at, value)

    def latest(self, node: str) -> Value:
        """Return the node's latest value."""
        return self._now.get(node)

    def encoded(self, nodes: Sequence[str]) -> dict[str, Any]:
        """Encode the track for ``page.js`` as distinct rows plus each node's row index.

        A row is a flat list of pairs: samples since the previous change, and the difference from the last
        known value (null if unknown). Strings are indexes into ``texts``; fractional numbers are in
        thousandths (``per``).
        """
        texts: dict[str, int] = {}
        found = [v for changes in self._changes.values() for v in changes[1::2] if v is not None]
        per = (
            MILLI if self.kind == "number" and any(isinstance(v, float) and v != int(v) for v in found) else 1
        )
        rows: dict[tuple[Any, ...], int] = {}
        of = []
        for node in nodes:
            row, last, before = [], 0, 0
            changes = self._changes.get(node, ())
            for at, value in zip(changes[::2], changes[1::2], strict=True):
                row.append(at - last)
                last = at
                if value is None:
                    row.append(None)
                    continue
                number = (
                    texts.setdefault(str(value), len(texts))
                    if self.kind == "text"
                    else round(float(value) * per)
                )
                row.append(number - before)
                before = number
            of.append(rows.setdefault(tuple(row), len(rows)))
        out = {"key": self.key, "label": self.label, "kind": self.kind, "unit": self.unit}
        return {**out, "per": per, "texts": list(texts), "rows": list(rows), "of": of}
