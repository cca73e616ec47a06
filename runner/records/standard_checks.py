"""What the journal and the verdict record about the standard checks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True)
class Derived:
    """What the steady state showed about a network, which adapts the standard checks to it."""

    pause_s: float = 0.0
    """The longest normal time between two blocks; 0 if it was not measured."""
    unreported: tuple[str, ...] = ()
    """The optional facts that no node of a group reported, as ``GROUP.FACT``."""
    unshared: tuple[str, ...] = ()
    """The facts that are no points, and in which the healthy nodes differed."""
    idle: bool = False
    """Whether the chain stood still, as one does that makes blocks only for transactions."""
    unconnected: bool = False
    """Whether no lasting connection between the nodes could be observed."""
    rest_s: float = 0.0
    """The longest pause of a chain that was already growing, if it would count as a halt; otherwise 0."""
    stakes: Mapping[str, float] = field(default_factory=dict)
    """The voting power that the nodes reported, if it replaces the file's stakes."""
    healthy: Mapping[str, Sequence[str]] | None = None
    """Each health fact that was in order → the nodes at which it was not. None before the steady state."""
    turns: Mapping[str, int] | None = None
    """Each proposer → the number of its turns; empty unless they took turns. None before the steady state."""
    round_robin: bool = False
    """Whether the proposers kept a fixed order."""

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Derived:
        """Build the values from a ``steady`` event's ``derived``, ignoring unknown keys."""
        known = {key: value for key, value in data.items() if key in cls.__dataclass_fields__}
        lists: dict[str, Any] = {key: tuple(value) for key, value in known.items() if isinstance(value, list)}
        return cls(**{"healthy": {}, "turns": {}, **known, **lists})


@dataclass(frozen=True)
class NotChecked:
    """A standard check that did not apply to a run, although nobody waived it."""

    check: str
    reason: str
    cause: Literal[
        "unobserved",
        "idle",
        "permanent_fault",
        "never_stopped",
        "impaired",
        "unexamined",
        "open_outage",
        "unused",
        "left_out",
        "suspected",
        "byzantine",
    ] = "unobserved"
    """Whether the network file gives the check nothing to examine, the chain stood still although no preset
    says that it may, a fault was never healed, a version was never stopped gracefully, there was an
    outage while faults impaired every quorum, the faults never put the check to the test, a fault ended
    during an outage, no check uses a declared fact, a check that passed left a part out, there are signs
    of damage, but no proof, or nodes were Byzantine.
    """
    fact: str = ""


@dataclass(frozen=True)
class AppliedWaiver:
    """A waiver that removed a standard check from a run, or a part of it."""

    check: str
    reason: str
    source: str
    """``scenario``, ``network``, ``preset NAME`` or ``step NAME``."""
    steps: tuple[str, ...] = ()
    """The steps for which the check was waived; empty for the whole run."""
    nodes: tuple[str, ...] = ()
    """The nodes for which it was waived, as written; empty for all."""
    fact: str = ""
    line: str = ""
    """The text of the log line that ``no_crash`` allows, while it stays in force; only written if set."""
