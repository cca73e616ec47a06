"""The parts of a verdict that go beyond its expectations: blind spots and incidents."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, get_args

from runner.records.checks import IncidentKind

Defect = Literal[
    "crash",
    "silence",
    "halt",
    "refused_writes",
    "stuck_node",
    "fork",
    "conflict",
    "rollback",
    "lost_connections",
    "lost_write",
]
DEFECTS: tuple[Defect, ...] = get_args(Defect)
INCLUDED: dict[str, Defect] = {"halt": "refused_writes", "fork": "conflict"}
"""The second defect that a name stands for in a gate's ``covers``."""
AnalysisStatus = Literal["", "complete", "skipped", "failed"]
"""Empty if the run did not hold, is a trial of a search, or is from a version without the analysis."""
ALWAYS = "always"
"""The period that stands for all periods of a run."""


@dataclass(frozen=True)
class BlindSpot:
    """A defect that would not have violated the run, if it occurred in ``period``.

    ``period`` is ``during STEP``, ``after STEP`` or ``always``.

    A period has a blind spot if the defect could last for all of it unnoticed, or if its checks end long
    before it does. A lasting defect needs 3.5 s to show; a halt, stuck node or fork needs at least 4.5 s.
    Shorter periods count only if they add up. The analysis does not cover helpers, stopped nodes, the time
    before the first fault, or lasting defects other than ``silence`` at nodes without a quorum. A node whose
    first query is a ``command`` cannot show ``silence``.
    """

    defect: Defect
    period: str
    remedy: str
    cause: Literal["unchecked", "unobserved", "stalled"] = "unchecked"
    """Whether no expectation checks for the defect, it would not show in the journal, or stalls excuse it.
    After ``stalled``, a gate's ``covers`` needs another held trial of the scenario.
    """
    nodes: tuple[str, ...] = ()
    """The nodes at which the defect would be missed; empty for all."""


@dataclass(frozen=True)
class CaughtDefect:
    """A defect that would have violated the run, at any node, if it lasted for ``min_s`` in ``period``."""

    defect: Defect
    period: str
    min_s: float = 0.0
    """The shortest duration that is caught wherever it begins in the period; 0 if one event is enough."""


@dataclass(frozen=True)
class Incident:
    """Damage that a run recorded, or an excused container failure. ``at_s`` counts from the steady state.

    A verdict lists the lowest conflict and each node's first crash. It lists the other kinds once each, and
    only if no expectation has reported them.
    """

    kind: IncidentKind
    at_s: float
    nodes: tuple[str, ...]
    text: str
    log_line: str = ""
    """The panic or other fatal line in a crashed node's log."""
    waived: bool = False
    """Whether waivers cover it; only written if true."""

    @property
    def is_damage(self) -> bool:
        """Whether the standard checks refuse it."""
        return self.kind != "container" and not self.waived and (self.at_s >= 0 or self.kind != "crash")


def covered(caught: Iterable[CaughtDefect], spots: Iterable[BlindSpot]) -> tuple[str, ...]:
    """Return the names that a run satisfies in a gate's ``covers``: those with a claim and no blind spot.

    A name for two defects needs only the second if no node shows the first.
    """
    claimed = {claim.defect for claim in caught}
    blind = {
        spot.defect
        for spot in spots
        if spot.cause != "unobserved" or spot.nodes or INCLUDED.get(spot.defect) not in claimed
    }
    meanings = {name: {name, INCLUDED.get(name, name)} for name in DEFECTS}
    return tuple(name for name, defects in meanings.items() if defects & claimed and not defects & blind)
