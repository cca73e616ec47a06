"""The table of excuses for failures. Times are seconds on the run's clock.

The states of nodes are excuses too. They apply before a condition is evaluated, because they select the nodes
that it examines: see ``runner.evidence.observed.node_states``.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal

from runner.evidence.findings.spans import Spans

Effect = Literal["exempt", "doubt", "delay"]
"""``exempt``: nothing is owed. ``doubt``: a failure is unknown. ``delay``: so is a deadline's miss."""
Scope = Literal["relapse", "liveness", "damage", "everything"]
"""The failures that an excuse applies to. The last two include those of safety."""


@dataclass(frozen=True)
class Excuse:
    """One row of the table. It covers only its own period."""

    effect: Effect
    scope: Scope
    start: float
    end: float
    cause: str
    remedy: str = ""
    node: str = ""
    """For ``damage``: the node that a forced stop may have damaged."""


def times_of(excuses: Iterable[Excuse], effect: Effect, scope: Scope) -> Spans:
    """Return the times that the rows with this effect and scope cover."""
    return Spans((row.start, row.end) for row in excuses if (row.effect, row.scope) == (effect, scope))
