"""Derives from a gate's results which further trials its comparison needs. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import get_args

from runner.campaigns.gate.trial_order import can_start
from runner.campaigns.model import Gate, Result, Series
from runner.records.comparison import Comparison, Design

MAX_CONFIRMATIONS = 4
"""The limit for each design, which ends the gate even if no further trial measures what is suspected."""
MAX_BLANK_REPEATS = 2


@dataclass(frozen=True)
class Progress:
    """The conclusive trials of a series that compares, without its control trials."""

    series: Series
    trials: Sequence[Result]
    can_continue: bool
    """Whether another trial may start."""

    @classmethod
    def of(cls, gate: Gate, series: Series, results: Sequence[Result]) -> Progress:
        """Collect the trials of a series from those of its gate."""
        own = (one for one in results if one.trial.series == series.name)
        trials = [one for one in own if one.counts and not one.trial.undisturbed]
        may_repeat = sum(map(_is_blank, trials)) <= MAX_BLANK_REPEATS
        return cls(series, trials, may_repeat and can_start(gate, series.name, results, len(trials) + 1))

    @property
    def done(self) -> int:
        """The number of trials that need no repeat."""
        return sum(not _is_blank(one) for one in self.trials)

    @property
    def is_due(self) -> bool:
        """Whether a planned trial is running or waiting."""
        return self.can_continue and self.done < self.series.times


def _is_blank(result: Result) -> bool:
    """Return whether a trial held, but missed a period, so that it compared nothing."""
    return result.held and result.comparison is None


@dataclass(frozen=True)
class Confirmations:
    """The series that need one more trial now, and the designs of which no further trial can run."""

    series: tuple[str, ...]
    impossible: frozenset[Design]


def confirmations(progress: Sequence[Progress], suspicions: Sequence[Comparison]) -> Confirmations:
    """Choose the trials for the ``suspicions``. Each waits for the trials that might resolve it anyway."""
    due = {one.series.compares for one in progress if one.is_due}
    designs = {trial.run: own.series.compares for own in progress for trial in own.trials if trial.comparison}
    chosen, impossible = [], set()
    for design in get_args(Design):
        series = _next_series([one for one in progress if one.series.compares == design])
        if series is None:
            impossible |= {design} - due
            continue
        # A design that has run without measuring something will not measure it the next time either.
        untried = due - set(designs.values())
        if design == "halves":  # both versions meet the same host, so it need not wait for the gate's end
            untried -= {"rate", "size"}
        own = (one for one in suspicions if one.repeat == design)
        if not untried and any(due.isdisjoint({design, *map(designs.get, one.trials)}) for one in own):
            chosen.append(series.name)
            due.add(design)
    return Confirmations(tuple(chosen), frozenset(impossible))


def _next_series(alike: Sequence[Progress]) -> Series | None:
    """Return the series of one design that has run least, unless it cannot run another trial."""
    if not alike or sum(max(0, one.done - one.series.times) for one in alike) >= MAX_CONFIRMATIONS:
        return None
    least = min(alike, key=lambda one: one.done)
    # The same half again would take a slow node for a slow version.
    lacks_other_half = least.series.compares == "halves" and len(alike) == 1 and least.done
    return least.series if least.can_continue and not lacks_other_half else None
