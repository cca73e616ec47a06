"""The operations of a register workload, as its clients observed them."""

from __future__ import annotations

from typing import NamedTuple

from faults.agent.workload.register_operations import CAS, CONFLICT, OK, READ, UNKNOWN, UNSENT

_RESULTS = {UNKNOWN: " (no definite response)", CONFLICT: " (rejected)", UNSENT: " (never sent)"}


class Operation(NamedTuple):
    """A read, write or compare-and-set of one register. Times are seconds on the run clock.

    An operation with an ``UNKNOWN`` outcome may take effect at any time after ``start``, even after ``end``.
    """

    start: float
    end: float
    kind: str
    key: str
    value: str | None
    """The value that was read or written. None: the register was empty."""
    expected: str | None = None
    """The value that a compare-and-set replaces."""
    outcome: str = OK
    node: str = ""

    def describe(self) -> str:
        """Describe the operation without its key and times: ``n1 read s0n17``."""
        value = self.value or "nothing"
        if self.kind == READ:
            return f"{self.node} read {value}"
        action = f"replaced {self.expected} with {value}" if self.kind == CAS else f"wrote {value}"
        return f"{self.node} {action}{_RESULTS.get(self.outcome, '')}"
