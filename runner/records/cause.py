"""The typed cause of a violation, which reports and searches use instead of its reason's wording.

A predicate sets only the fields from ``kind`` on.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

BOUND = "bound"
"""The ``condition`` of a comparison such as ``height > 5``."""


@dataclass(frozen=True)
class Cause:
    """A condition that failed, and how."""

    condition: str = ""
    """The predicate's name, or ``bound``."""
    fact: str = ""
    pattern: str = ""
    """The pattern of a condition on logs."""
    kind: Literal["", "fork", "unresponsive"] = ""
    height: int | None = None
    """The height at which a fork's hashes differ."""
    workload: str = ""
    key: str = ""
    """The workload request that the reason describes."""
    output: str = ""
    """The line that a crashed node printed."""
    reason: str = field(default="", compare=False, repr=False)
    """This condition's part of the expectation's reason; set by the judge."""

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Cause:
        """Build a cause from plain data, ignoring unknown keys."""
        return cls(**{key: value for key, value in data.items() if key in cls.__dataclass_fields__})
