"""The hours and weekdays, in one time zone, during which trials may run. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo

MINUTE = timedelta(minutes=1)
SEARCH_HORIZON = timedelta(days=9)
"""Search horizon: a week, plus two days for a window split by its edge and for DST changes."""
DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")


@dataclass(frozen=True)
class TrialWindow:
    """A time window in which trials may run; unbounded if ``ends`` is None."""

    begins: datetime
    ends: datetime | None = None

    def left_s(self, moment: datetime) -> float:
        """Return the seconds left in the window."""
        return float("inf") if self.ends is None else (self.ends - moment).total_seconds()


@dataclass(frozen=True)
class QuietHours:
    """A weekly schedule.

    ``hours`` are quiet ranges [start, end) in minutes of the day, which may wrap past midnight. ``days`` (0
    is Monday) are the days on which trials may run.
    """

    zone: tzinfo = UTC
    hours: tuple[tuple[int, int], ...] = ()
    days: frozenset[int] = frozenset(range(7))

    def is_quiet(self, moment: datetime) -> bool:
        """Return whether fault injection is forbidden at this time."""
        local_time = moment.astimezone(self.zone)
        minute = local_time.hour * 60 + local_time.minute
        if local_time.weekday() not in self.days:  # trials may run only on these days
            return True

        def is_within(start: int, end: int) -> bool:
            if start < end:
                return start <= minute < end
            return minute >= start or minute < end  # the range wraps past midnight

        # ``hours`` has the quiet ranges, in minutes of the day.
        return any(is_within(start, end) for start, end in self.hours)

    def next_window(self, moment: datetime, lasting_s: float) -> TrialWindow | None:
        """Return the first window of at least ``lasting_s`` from ``moment``, or None if no week has one."""
        if not self.hours and len(self.days) == len(DAYS):
            return TrialWindow(moment)
        return next(
            (window for window in self._windows(moment) if window.left_s(window.begins) >= lasting_s), None
        )

    def _windows(self, start: datetime) -> Iterator[TrialWindow]:
        """Yield the allowed windows. Scanning minute by minute in UTC handles DST without special cases."""
        at = start.astimezone(UTC)
        horizon = at + SEARCH_HORIZON
        opens_at = None  # the start of the current window; None during quiet hours
        while at < horizon:
            if self.is_quiet(at):
                if opens_at is not None:
                    yield TrialWindow(opens_at, at)
                opens_at = None
            elif opens_at is None:
                opens_at = at
            at = at.replace(second=0, microsecond=0) + MINUTE
        if opens_at is not None:
            yield TrialWindow(opens_at, at)
