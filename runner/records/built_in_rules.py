"""The rules that a gate has besides its ``pass`` section."""

from __future__ import annotations

from dataclasses import dataclass
from typing import get_args

from runner.records.checks import IncidentKind


@dataclass(frozen=True)
class BuiltInRules:
    """What a launch needs, whatever ``pass`` allows. A gate stores these, and keeps them."""

    damage: frozenset[IncidentKind] = frozenset()
    """The kinds of damage that no trial may record."""
    liveness: bool = False
    """Whether the network must have done work, also under faults that impaired every quorum."""
    all_trials: bool = False
    """Whether the remaining trials must run after enough have held."""


ALL_RULES = BuiltInRules(frozenset(get_args(IncidentKind)) - {"container"}, liveness=True, all_trials=True)
BY_FILE_FORMAT = {1: BuiltInRules(frozenset({"crash", "conflict", "lost_write"})), 2: ALL_RULES}
"""The rules that the key ``seatrial`` of a gate file stands for."""
