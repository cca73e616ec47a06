"""The condition of a link that blocks only specific ports."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from faults.conditions.condition import OnLinks

Port = str | int
"""A port number, or a port name that nodes declare."""


@dataclass(frozen=True)
class PortCut(OnLinks, key="port_cuts"):
    """Packets to these ports of the receiver, or from these ports of the sender, are dropped.

    ``ports`` is sorted, names first, so that equal sets compare equal.
    """

    ports: tuple[Port, ...] = ()

    @classmethod
    def of(cls, ports: Iterable[Port]) -> PortCut:
        """Create a cut with these ports, sorted and deduplicated."""
        return cls(tuple(sorted(set(ports), key=lambda port: (isinstance(port, int), port))))

    def __or__(self, other: PortCut) -> PortCut:
        """Return the union of the ports."""
        return PortCut.of((*self.ports, *other.ports))

    def describe(self) -> list[Port]:
        """Return the ports as a list."""
        return list(self.ports)

    @classmethod
    def read(cls, data: Iterable[Port]) -> PortCut:
        """Rebuild the blocked ports from their serialised form (see ``describe``)."""
        return cls.of(data)
