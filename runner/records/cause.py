"""The typed cause of a violation, which reports and searches use instead of its reason's wording.

A predicate sets only the fields from ``kind`` to ``output``, and ``nodes`` or ``seen`` if its results
for each node do not show them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

BOUND = "bound"
"""The ``condition`` of a comparison such as ``height > 5``."""


@dataclass(frozen=True)
class Observation:
    """What a failed condition found at some ``nodes``. Without nodes, ``text`` is a whole statement."""

    nodes: tuple[str, ...]
    text: str
    height: int | None = None
    """If set, ``text`` is the nodes' hash at this height."""


def observations(texts: Mapping[str, str], height: int | None = None) -> tuple[Observation, ...]:
    """Group the nodes that have the same text, the largest group first."""
    groups: dict[str, list[str]] = {}
    for node, text in texts.items():
        groups.setdefault(text, []).append(node)
    largest_first = sorted(groups, key=lambda text: -len(groups[text]))
    return tuple(Observation(tuple(groups[text]), text, height) for text in largest_first)


@dataclass(frozen=True)
class Cause:
    """A condition that failed, and how."""

    condition: str = ""
    """The predicate's name, or ``bound``."""
    fact: str = ""
    pattern: str = ""
    """The pattern of a condition on logs."""
    kind: Literal["", "fork", "unresponsive"] = ""
    height: int | None = None
    """The height at which a fork's hashes differ."""
    workload: str = ""
    key: str = ""
    """The workload request, or operation of a contract, that the reason describes."""
    output: str = ""
    """The line that a crashed node printed."""
    reason: str = field(default="", compare=False, repr=False)
    """This condition's part of the expectation's reason; set by the judge."""
    expression: str = field(default="", compare=False, repr=False)
    """The condition as the scenario has it."""
    nodes: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The nodes that failed at ``at_s``."""
    seen: tuple[Observation, ...] = field(default=(), compare=False, repr=False)
    """What the condition found at ``at_s``. A condition on events, such as ``no_crash``, dates its own."""
    at_s: float | None = field(default=None, compare=False, repr=False)
    """The time of the deciding sample, in timeline seconds; for a missed deadline, the last before it."""
    fault: str = field(default="", compare=False, repr=False)
    """The fault during or after which the failure began. For a recovery, only set if that is not its own."""
    during_fault: bool = field(default=False, compare=False, repr=False)
    """Whether ``fault`` was still active then."""
    course: str = field(default="", compare=False, repr=False)
    """How the failure broke the window's rule, such as a deadline; empty if ``seen`` has the time."""
    has_ended: bool = field(default=False, compare=False, repr=False)
    """Whether the condition was met again at the end of its window."""

    @property
    def place(self) -> str:
        """Where the failure began among the faults, such as ``after split``; empty if that is not known."""
        return f"{'during' if self.during_fault else 'after'} {self.fault}" if self.fault else ""

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Cause:
        """Build a cause from plain data, ignoring unknown keys."""
        fields = {key: value for key, value in data.items() if key in cls.__dataclass_fields__}
        fields["nodes"] = tuple(data.get("nodes", ()))
        fields["seen"] = tuple(
            Observation(tuple(one["nodes"]), one["text"], one.get("height")) for one in data.get("seen", ())
        )
        return cls(**fields)
