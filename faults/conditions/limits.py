"""The resource limit condition."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True)
class ResourceLimits(OnNodes, key="limits"):
    """A node's resource limits. None and False mean unlimited.

    ``cpu`` is in cores (0.2 is 20% of one core) and ``memory`` in bytes. ``disk_full`` leaves no free space
    in the data directory, and ``disk_bytes_s`` limits its read and write throughput.
    """

    words: ClassVar[str] = "starved"

    cpu: float | None = None
    memory: int | None = None
    disk_full: bool = False
    disk_bytes_s: int | None = None

    def __or__(self, other: ResourceLimits) -> ResourceLimits:
        """Take the stricter value of each limit."""
        return ResourceLimits(
            _min_limit(self.cpu, other.cpu),
            _min_limit(self.memory, other.memory),
            self.disk_full or other.disk_full,
            _min_limit(self.disk_bytes_s, other.disk_bytes_s),
        )

    def describe(self) -> dict[str, Any]:
        """Serialise the limits that are set."""
        return {name: value for name, value in vars(self).items() if value not in (None, False)}

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> ResourceLimits:
        """Rebuild the resource limits from their serialised form (see ``describe``)."""
        return cls(**data)


def _min_limit[Amount: (int, float)](a: Amount | None, b: Amount | None) -> Amount | None:
    """Return the lower of two limits, where None means unlimited."""
    if a is None:
        return b
    if b is None:
        return a
    return min(a, b)
