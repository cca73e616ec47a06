"""Nodes that are down or paused."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from enum import IntEnum
from typing import Any

from faults.conditions.condition import OnNodes


class Status(IntEnum):
    """The desired state of a node's processes. When faults overlap, the larger value wins."""

    RUNNING = 0
    PAUSED = 1
    DOWN = 2


@dataclass(frozen=True, order=True)
class DiskOperation:
    """An operation on the data directory of a node that is down; see ``faults.agent.storage.operations``."""

    do: str
    files: str = "*"
    count: int = 0
    seed: int = 0


@dataclass(frozen=True)
class NodeStatus(OnNodes, key="status"):
    """A status, with the terminating signal (``kill``, ``term``, …) and whether to wipe the disk."""

    status: Status = Status.RUNNING
    signal: str = "kill"
    wipe: bool = False
    disk: frozenset[DiskOperation] = frozenset()

    def __or__(self, other: NodeStatus) -> NodeStatus:
        """Combine the statuses that two overlapping faults give a node, by taking the more severe one.

        If they are equally severe, SIGKILL takes precedence over other signals, and otherwise the
        alphabetically first signal does. The wipes and disk operations of both faults apply.
        """
        if self.status != other.status:
            return max(self, other, key=lambda s: s.status)
        signal = "kill" if "kill" in (self.signal, other.signal) else min(self.signal, other.signal)
        return NodeStatus(self.status, signal, self.wipe or other.wipe, self.disk | other.disk)

    def called(self) -> str:
        """Return ``down``, ``paused``, or an empty string for a running node."""
        return "" if self.status is Status.RUNNING else self.status.name.lower()

    def describe(self) -> dict[str, Any]:
        """Return ``{"is": "down" or "paused", "signal", "wipe"}`` and any ``disk``, or ``{}`` if running."""
        if self.status is Status.RUNNING:
            return {}
        disk = {"disk": [asdict(operation) for operation in sorted(self.disk)]} if self.disk else {}
        return {"is": self.status.name.lower(), "signal": self.signal, "wipe": self.wipe, **disk}

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> NodeStatus:
        """Parse the output of ``describe``. Journals may omit ``signal`` and ``wipe``."""
        disk = frozenset(DiskOperation(**operation) for operation in data.get("disk", ()))
        return cls(Status[data["is"].upper()], data.get("signal", "kill"), data.get("wipe", False), disk)
