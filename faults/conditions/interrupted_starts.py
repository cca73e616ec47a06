"""Nodes whose new processes are killed while they start."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True)
class InterruptedStarts(OnNodes, key="interrupted_starts"):
    """Whether the agent interrupts a node's starts."""

    words: ClassVar[str] = "with interrupted starts"

    is_active: bool = False

    def __or__(self, other: InterruptedStarts) -> InterruptedStarts:
        """Return the condition that is active, if either is."""
        return self or other

    def describe(self) -> bool:
        """Return whether the condition is active."""
        return self.is_active

    @classmethod
    def read(cls, data: bool) -> InterruptedStarts:
        """Parse the output of ``describe``."""
        return cls(bool(data))
