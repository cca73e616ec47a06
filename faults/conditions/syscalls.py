"""Rules for a node's ``fsync`` and ``rename`` calls."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any, ClassVar

from faults.conditions.condition import OnNodes


@dataclass(frozen=True, order=True)
class SyscallRule:
    """An action on matching calls, which ``faults.agent.conditions.syscalls`` applies."""

    do: str
    call: str = "fsync"
    files: str = "*"
    nth: int = 1
    delay_s: float = 0.0
    id: float = 0.0
    """Distinguishes consecutive equal rules, so that each counts calls from its own start."""
    text: str = ""
    """The text to wait for if ``call`` is ``log``, which stands for writing a log line."""


@dataclass(frozen=True)
class SyscallRules(OnNodes, key="syscalls"):
    """The active rules of one node."""

    words: ClassVar[str] = "with a crash point or fsync fault"

    rules: frozenset[SyscallRule] = frozenset()

    def __or__(self, other: SyscallRules) -> SyscallRules:
        """Return the union of the rules."""
        return SyscallRules(self.rules | other.rules)

    def describe(self) -> list[dict[str, Any]]:
        """Return the sorted rules."""
        return [asdict(rule) for rule in sorted(self.rules)]

    @classmethod
    def read(cls, data: Iterable[Mapping[str, Any]]) -> SyscallRules:
        """Parse the output of ``describe``."""
        return cls(frozenset(SyscallRule(**rule) for rule in data))
