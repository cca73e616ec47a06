"""Nodes that run another version of their program."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True)
class Version(OnNodes, key="versions"):
    """The version that a node runs instead of its initial version."""

    words: ClassVar[str] = "upgraded"

    name: str = ""

    def __or__(self, other: Version) -> Version:
        """Take the version ``other``, unless it is empty. The planner rejects simultaneous upgrades."""
        return other or self

    def describe(self) -> str:
        """Return the version's name."""
        return self.name

    @classmethod
    def read(cls, data: str) -> Version:
        """Create a version from its name."""
        return cls(data)
