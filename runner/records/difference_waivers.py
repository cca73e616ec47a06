"""The waivers that accept a difference from the previous version, and their lines in a network file."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from runner.records.comparison import Measure
from runner.records.pasted_lines import scalar

ACCEPT = "accept"
RATIO = "x"
_LIMIT = re.compile(r"\+?(\d{1,15}(?:\.\d{1,15})?) *(\S.*)", re.ASCII)


@dataclass(frozen=True)
class DifferenceWaiver:
    """An entry of a network file's ``accept``."""

    difference: str
    previous: str
    reason: str
    of: str = ""
    up_to: str = ""
    fields: tuple[str, ...] = ()

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> DifferenceWaiver:
        """Read a stored waiver. Raises KeyError or TypeError."""
        texts = {key: str(value) for key, value in data.items() if key != "fields"}
        return cls(**texts, fields=tuple(map(str, data["fields"])))

    def to_json(self) -> dict[str, Any]:
        """Return the waiver as plain data."""
        return {**vars(self), "fields": list(self.fields)}

    def to_yaml(self) -> str:
        """Return a flow mapping on one line, which a network file reads back unchanged."""
        values = {
            "difference": self.difference,
            "of": self.of and scalar(self.of),
            "fields": f"[{', '.join(map(scalar, self.fields))}]" if self.fields else "",
            "previous": scalar(self.previous),
            "up_to": self.up_to,
            "reason": scalar(self.reason),
        }
        return f"{{{', '.join(f'{key}: {text}' for key, text in values.items() if text)}}}"


def unit_of(measure: Measure) -> str:
    """Return the unit of a measure's ``up_to``."""
    return measure.unit if measure.least is None else RATIO


def parse_limit(text: str, measure: Measure) -> float | None:
    """Return the number in an ``up_to``, or None unless it has the measure's unit."""
    match = _LIMIT.fullmatch(text.strip())
    return float(match[1]) if match and match[2].replace("×", RATIO) == unit_of(measure) else None
