"""Chooses the next trial on a long-lived testnet and its start time.

Both are pure functions of the history, so a restart does not change the schedule.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from runner.campaigns.model import GateTrial, Series
from runner.campaigns.watch.history import HistoryEntry
from runner.campaigns.watch.quiet_hours import QuietHours, TrialWindow
from runner.exporters.exporter import UNHEALTHY_NETWORK

JITTER = 0.1
"""Jitter as a fraction of the pause, so that trials do not align with periodic jobs."""
HEALTH_CHECK_INTERVAL_S = 60.0
"""Recheck interval for an unhealthy network, unless the pause between trials is shorter."""
HEAL_S = 30.0
"""A trial is stopped this long before quiet hours, to leave time for healing."""


@dataclass(frozen=True)
class Pace:
    """The pacing of continuous trials. ``every_s`` is the pause between consecutive trials."""

    every_s: float
    quiet: QuietHours = QuietHours()

    def next(self, past: Sequence[HistoryEntry], series: str, now: datetime) -> TrialWindow | None:
        """Return the next time window that fits a trial of this series, or None if none does."""
        return self.quiet.next_window(self._earliest(past, now), estimated_duration_s(past, series) + HEAL_S)

    def wait_reason(self, past: Sequence[HistoryEntry], begins: datetime, now: datetime) -> str:
        """Return the reason for waiting until ``begins``."""
        if begins > self._earliest(past, now):
            return "quiet hours"
        return UNHEALTHY_NETWORK if past and past[-1].result.unhealthy else "pause"

    def _earliest(self, past: Sequence[HistoryEntry], now: datetime) -> datetime:
        """Return the earliest start of the next trial: the end of the pause after the last one, or else now.

        If the last trial seems to end more than one pause in the future, the system clock was set back.
        Waiting for that time could take very long, so return now.
        """
        if not past:
            return now
        last_end, pause = past[-1].ended, self._pause(past[-1])
        was_clock_set_back = last_end > now + pause
        return now if was_clock_set_back else max(now, last_end + pause)

    def _pause(self, last: HistoryEntry) -> timedelta:
        """Return the pause after a trial, with a jitter that its start time determines."""
        if last.result.unhealthy:
            return timedelta(seconds=min(self.every_s, HEALTH_CHECK_INTERVAL_S))
        jitter = random.Random(last.began.isoformat()).uniform(-JITTER, JITTER)
        return timedelta(seconds=self.every_s * (1 + jitter))


def estimated_duration_s(past: Sequence[HistoryEntry], series: str) -> float:
    """Estimate a trial's duration as the longest of its series so far."""
    return max((entry.result.took_s for entry in past if entry.result.trial.series == series), default=HEAL_S)


def next_trial(series: Sequence[Series], past: Sequence[HistoryEntry]) -> GateTrial:
    """Choose the next trial, from the series that is furthest behind its share of the trials.

    A series' ``times`` is its weight: one with ``times: 2`` runs twice as often as one with ``times: 1``. A
    past trial that found the network unhealthy does not count, so it is repeated.
    """
    counted_trials = [entry.result.trial for entry in past if not entry.result.unhealthy]
    trial_counts = {
        candidate.name: sum(trial.series == candidate.name for trial in counted_trials)
        for candidate in series
    }
    chosen = min(series, key=lambda candidate: trial_counts[candidate.name] / candidate.times)
    return GateTrial(chosen.name, trial_counts[chosen.name] + 1)
