"""The defects that can be planted, and the results of planting one. Times are on the run clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

Event = Mapping[str, Any]
Events = Sequence[Event]


@dataclass(frozen=True)
class Planted:
    """A journal with a defect in it. Unchanged events are shared with the original journal."""

    events: Events
    at: float
    """The time of the first observation that the defect changes; never before the requested time."""
    facts: frozenset[str] = frozenset()
    """The facts that a halt, stuck node, fork or rollback changes."""


@dataclass(frozen=True)
class NotPlanted:
    """The reason why a defect would leave a journal unchanged.

    ``unobserved``: nothing in the run observes this kind of defect at this node.
    ``no_effect``: it is observed, but cannot occur from that time on. For example, the node stays down, or
    the chain has no further block.
    """

    cause: Literal["unobserved", "no_effect"]


UNOBSERVED, NO_EFFECT = NotPlanted("unobserved"), NotPlanted("no_effect")
