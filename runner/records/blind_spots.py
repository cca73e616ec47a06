"""The parts of a verdict that go beyond its expectations: blind spots and incidents."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, get_args

Defect = Literal[
    "crash", "silence", "halt", "stuck_node", "fork", "rollback", "lost_connections", "lost_write"
]
DEFECTS: tuple[Defect, ...] = get_args(Defect)
AnalysisStatus = Literal["", "complete", "skipped", "failed"]
"""Empty if the run did not hold, is a trial of a search, or is from a version without the analysis."""
ALWAYS = "always"
"""The period that stands for all periods of a run."""


@dataclass(frozen=True)
class BlindSpot:
    """A defect with which the run would still have held, if it began in ``period``.

    ``period`` is ``during STEP``, ``after STEP`` or ``always``.
    """

    defect: Defect
    period: str
    remedy: str
    cause: Literal["unchecked", "unobserved"] = "unchecked"
    """Whether no expectation checks for the defect, or it would not even show in the journal."""
    nodes: tuple[str, ...] = ()
    """The nodes at which the defect would be missed; empty for all."""


@dataclass(frozen=True)
class CaughtDefect:
    """A defect with which the run would not have held, at any node, if it began in ``period``."""

    defect: Defect
    period: str


@dataclass(frozen=True)
class Incident:
    """A crash, a finality conflict or an excused container failure. ``at_s`` counts from the steady state.

    A verdict lists the lowest conflict and each node's first crash.
    """

    kind: Literal["crash", "conflict", "container"]
    at_s: float
    nodes: tuple[str, ...]
    text: str
    log_line: str = ""
    """The panic or other fatal line in a crashed node's log."""


def covered(caught: Iterable[CaughtDefect]) -> tuple[str, ...]:
    """Return the defects that would have been caught in every period."""
    return tuple(caught_defect.defect for caught_defect in caught if caught_defect.period == ALWAYS)
