"""Chooses the next trial on a long-lived testnet and its start time.

Both are pure functions of the history, so a restart does not change the schedule.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from runner.exporters.exporter import UNWELL
from runner.gates.longlived.history import Past
from runner.gates.longlived.quiet_hours import Opening, QuietHours
from runner.gates.model import GateTrial, Series

CHANCE = 0.1
"""Jitter as a fraction of the pause, so that trials do not align with periodic jobs."""
LOOK_S = 60.0
"""Recheck interval for an unhealthy network, unless the pause between trials is shorter."""
HEAL_S = 30.0
"""A trial is stopped this long before quiet hours, to leave time for healing."""


@dataclass(frozen=True)
class Pace:
    """``every_s`` is the pause between the end of a trial and the next."""

    every_s: float
    quiet: QuietHours = QuietHours()

    def next(self, past: Sequence[Past], series: str, now: datetime) -> Opening | None:
        """Return the next time window that fits a trial of this series, or None if none does."""
        return self.quiet.next_window(self._earliest(past, now), needed_s(past, series) + HEAL_S)

    def wait_reason(self, past: Sequence[Past], begins: datetime, now: datetime) -> str:
        """Return the reason for waiting until ``begins``."""
        if begins > self._earliest(past, now):
            return "quiet hours"
        return UNWELL if past and past[-1].result.unwell else "pause"

    def _earliest(self, past: Sequence[Past], now: datetime) -> datetime:
        """Return the end of the pause, or now if the clock was set back by more than the pause."""
        pause = self._pause(past[-1]) if past else timedelta()
        return max(now, past[-1].ended + pause) if past and past[-1].ended <= now + pause else now

    def _pause(self, last: Past) -> timedelta:
        if last.result.unwell:
            return timedelta(seconds=min(self.every_s, LOOK_S))
        chance = random.Random(last.began.isoformat()).uniform(-CHANCE, CHANCE)
        return timedelta(seconds=self.every_s * (1 + chance))


def needed_s(past: Sequence[Past], series: str) -> float:
    """Estimate a trial's duration as the longest of its series so far."""
    return max((p.result.took_s for p in past if p.result.trial.series == series), default=HEAL_S)


def next_trial(series: Sequence[Series], past: Sequence[Past]) -> GateTrial:
    """Choose the next trial by round-robin, weighted by each series' ``times``.

    A trial that found the network unhealthy is repeated.
    """
    tried = {
        s.name: sum(p.result.trial.series == s.name and not p.result.unwell for p in past) for s in series
    }
    chosen = min(series, key=lambda s: tried[s.name] / s.times)
    return GateTrial(chosen.name, tried[chosen.name] + 1)
