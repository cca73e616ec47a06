"""The DNS failure condition."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True)
class Unresolved(OnNodes, key="dns"):
    """The host names that a node cannot resolve."""

    words: ClassVar[str] = "with DNS failures"

    hosts: frozenset[str] = frozenset()

    def __or__(self, other: Unresolved) -> Unresolved:
        """Return the union of the host names."""
        return Unresolved(self.hosts | other.hosts)

    def describe(self) -> list[str]:
        """Return the sorted host names."""
        return sorted(self.hosts)

    @classmethod
    def read(cls, told: Iterable[str]) -> Unresolved:
        """Parse the output of ``describe``."""
        return cls(frozenset(told))
