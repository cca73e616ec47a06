"""The condition of a link that drops all packets."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from faults.conditions.condition import OnLinks


@dataclass(frozen=True)
class LinkCut(OnLinks, key="cuts"):
    """Every packet of a directed link is dropped.

    A cut has no parameters, so its pairs have no value in the serialised state.
    """

    def __or__(self, other: LinkCut) -> LinkCut:
        return self

    def describe(self) -> bool:
        """Return True, since a cut has no parameters."""
        return True

    @classmethod
    def read(cls, data: Any = True) -> LinkCut:
        """Return a cut: every listed pair is cut."""
        return cls()
