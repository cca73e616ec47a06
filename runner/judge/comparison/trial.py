"""The parts of a journal that the comparisons of one trial share."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.judge.comparison.periods import Period
from runner.records.comparison import Design
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex


@dataclass(frozen=True)
class ComparedTrial:
    """A trial in which both versions ran."""

    scenario: Scenario
    index: JournalIndex
    design: Design
    periods: Sequence[Period]
    events: Mapping[str, Sequence[Any]]
    """The events that ``runner.records.events.comparisons``, ``calls`` and ``log_kinds`` declare, by kind."""
