"""Error budgets that stop the trials on a long-lived testnet. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from runner.campaigns.watch.history import HistoryEntry
from runner.campaigns.watch.pacing import HEALTH_CHECK_INTERVAL_S
from runner.plan.descriptions import format_time


@dataclass(frozen=True)
class ErrorBudget:
    """A limit on ``violated`` trials or on unhealthy time (``unhealthy_s``) within ``window_s``."""

    window_s: float
    violated: int | None = None
    unhealthy_s: float | None = None

    def spent(self, past: Sequence[HistoryEntry], now: datetime) -> str:
        """Return why the budget is exhausted, or "" if it is not."""
        since = now - timedelta(seconds=self.window_s)
        window = format_time(self.window_s)
        if self.violated is not None:
            failed = [
                entry.result for entry in past if entry.ended > since and entry.result.outcome == "violated"
            ]
            if len(failed) >= self.violated:
                last = failed[-1]
                detail = f": {last.reasons[0]}" if last.reasons else ""
                if any(entry.changes and entry.ended > since for entry in past):
                    window += " (inputs changed in that time)"
                return f"{len(failed)} violated in {window}, most recently trial {last.trial}{detail}"
        if (
            self.unhealthy_s is not None
            and (downtime_s := unhealthy_seconds(past, since)) >= self.unhealthy_s
        ):
            return f"the network was unhealthy for {format_time(round(downtime_s))} in {window}"
        return ""


def unhealthy_seconds(past: Sequence[HistoryEntry], since: datetime) -> float:
    """Return the total unhealthy time in seconds, from each failed health check to the next check.

    If a long gap follows (quiet hours, a shutdown), only the check's own duration counts.

    ``past`` lists the trials in order, and time before ``since`` is not counted.
    """
    total = 0.0
    for index, entry in enumerate(past):
        if not entry.result.unhealthy or entry.ended <= since:
            continue
        until = entry.ended
        if index + 1 < len(past):
            next_began = past[index + 1].began
            if (next_began - until).total_seconds() <= 2 * HEALTH_CHECK_INTERVAL_S:
                until = next_began
        total += (until - max(entry.began, since)).total_seconds()
    return total
