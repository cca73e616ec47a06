"""The condition of a cut link that rejects packets instead of dropping them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from faults.conditions.condition import OnLinks
from faults.conditions.ports import Port, PortCut


@dataclass(frozen=True)
class Rejection(OnLinks, key="rejects"):
    """Packets at these ports (empty: all) get a TCP RST or an ICMP error. It always accompanies a cut."""

    ports: tuple[Port, ...] = ()

    def __or__(self, other: Rejection) -> Rejection:
        """Return the union of the ports."""
        return Rejection(PortCut.of((*self.ports, *other.ports)).ports if self.ports and other.ports else ())

    def describe(self) -> dict[str, list[Port]]:
        """Return ``{"ports": [...]}``."""
        return {"ports": list(self.ports)}

    @classmethod
    def read(cls, data: Mapping[str, Sequence[Port]]) -> Rejection:
        """Rebuild the condition from its serialised form."""
        return cls(tuple(data["ports"]))
