"""Per-node time series, stored as changes and delta-encoded."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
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
    """Node → its latest value."""
    _changes: dict[str, list[Any]] = field(default_factory=dict)

    @property
    def has_data(self) -> bool:
        """Whether any value was recorded."""
        return bool(self._changes)

    def record(self, at: int, node: str, value: Value) -> None:
        """Record a node's value at the sample index ``at``; the last value for an index wins."""
        self.record_all(at, {node: value})

    def record_all(self, at: int, values: Mapping[str, Value]) -> None:
        """Record the values of several nodes at the sample index ``at``, storing only the changes."""
        latest, changes_by_node = self._now, self._changes
        if values == latest:
            return
        for node, value in values.items():
            if latest.get(node) == value:
                continue
            changes = changes_by_node.get(node)
            if changes is None:
                changes_by_node[node] = [at, value]
            # ``changes`` alternates sample indexes and values.
            elif changes[-2] == at:
                changes[-1] = value
            else:
                changes += (at, value)
        latest.update(values)

    def latest(self, node: str) -> Value:
        """Return the node's latest value."""
        return self._now.get(node)

    def encoded(self, nodes: Sequence[str]) -> dict[str, Any]:
        """Encode the track compactly for the report's script, ``page.js``.

        Nodes with identical changes share one of the ``rows``, and ``of`` has each node's row index. A row
        has two numbers for each change: the samples since the previous change, and the difference from the
        last known value (null if the value is unknown). For example, the value 10 at sample 3 and 12 at
        sample 7 give ``[3, 10, 4, 2]``.

        All values are integers. A text is stored as its index in ``texts``. A number is multiplied by
        ``per``, which is 1000 if any number has a fraction.
        """
        texts: dict[str, int] = {}
        distinct_rows: dict[tuple[Any, ...], int] = {}
        # A node's changes alternate sample indexes and values. Number each distinct list of changes.
        row_indexes = [
            distinct_rows.setdefault(tuple(self._changes.get(node, ())), len(distinct_rows)) for node in nodes
        ]
        has_fractions = any(
            isinstance(number_or_text, float) and number_or_text != int(number_or_text)
            for row in distinct_rows
            for number_or_text in row[1::2]
        )
        scale = MILLI if self.kind == "number" and has_fractions else 1
        rows = [self._encode_row(changes, scale, texts) for changes in distinct_rows]
        data = {"key": self.key, "label": self.label, "kind": self.kind, "unit": self.unit}
        return {**data, "per": scale, "texts": list(texts), "rows": rows, "of": row_indexes}

    def _encode_row(self, changes: Sequence[Any], scale: int, texts: dict[str, int]) -> list[int | None]:
        """Delta-encode ``changes``, which alternates sample indexes and values. Unknown values stay None.

        A number is first multiplied by ``scale``. A text is replaced by its index in ``texts``, to which new
        texts are added.
        """
        row: list[int | None] = []
        previous_at = previous_number = 0
        for at, value in zip(changes[::2], changes[1::2], strict=True):
            row.append(at - previous_at)
            previous_at = at
            if value is None:
                row.append(None)
                continue
            if self.kind == "text":
                number = texts.setdefault(str(value), len(texts))
            else:
                number = round(float(value) * scale)
            row.append(number - previous_number)
            previous_number = number
        return row
