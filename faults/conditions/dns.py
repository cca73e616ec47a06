"""The DNS failure condition."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True)
class DnsFailure(OnNodes, key="dns"):
    """The host names that a node cannot resolve."""

    words: ClassVar[str] = "with DNS failures"

    hosts: frozenset[str] = frozenset()

    def __or__(self, other: DnsFailure) -> DnsFailure:
        """Return the union of the host names."""
        return DnsFailure(self.hosts | other.hosts)

    def describe(self) -> list[str]:
        """Return the sorted host names."""
        return sorted(self.hosts)

    @classmethod
    def read(cls, data: Iterable[str]) -> DnsFailure:
        """Rebuild the DNS failure from its serialised form (see ``describe``)."""
        return cls(frozenset(data))
