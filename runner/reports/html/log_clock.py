"""Dates the lines of a node's log on the run's clock.

The growth of each log is stored in ``logs/times.json``. A line's own timestamp refines its time if the two
agree. Without that file, times are estimated from the timestamps, corrected for injected skew.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import inf

from faults.agent.logs.crash_line import FATAL
from runner.records.log_times import Growth

TIME_OF_DAY = re.compile(r"(?<![\d:])\d\d:([0-5]\d):([0-5]\d)(?:[.,](\d+))?(?![\d:])")
ZONE_STEP_S = 900
"""Time zones differ by multiples of this, so a timestamp modulo this period needs no zone or date."""
SLACK_S = 1.0
"""Timestamps may be truncated to seconds, or slightly out of order."""
TICK_S = 0.004
"""A time difference that survives the rounding of a report's times."""
_PREFIX_CHARS = 100


@dataclass
class LogClock:
    """The evidence for the times of one node's lines, which must be dated in file order."""

    epoch: float
    """The Unix time at which the run's clock started."""
    growth: Sequence[Growth] = ()
    skews: list[tuple[float, float]] = field(default_factory=lambda: [(-inf, 0.0)])
    """Each change of the node's clock skew, as (time, offset in seconds)."""
    starts: list[tuple[int, float]] = field(default_factory=list)
    """Each start of the node, as (log size, time)."""
    crashes: list[tuple[int, float]] = field(default_factory=list)
    """Each unexpected exit, as (log size, time)."""
    _latest: float = 0.0

    def time_of(self, offset: int, line: str) -> float:
        """Return when the line at a byte offset was written, on the run's clock.

        If the log was seen to grow past the offset, the time lies in that interval: at the line's timestamp
        if that fits, and otherwise in the middle. Without such a record, use the line's timestamp corrected
        for skew, or the time of the crash that the line reports, or else the time of the previous line or
        restart.
        """
        # ``growth`` has (log size, start, end): the log grew to that size between those times.
        # Find the first entry in which the log is larger than the line's offset.
        index = bisect_right(self.growth, (offset, inf))
        if index < len(self.growth):
            _, start, end = self.growth[index]
            stamped = self._time_from_timestamp(line, start)
            t = stamped if stamped is not None and start <= stamped <= end else (start + end) / 2
            # A restart in that interval separates the lines of two processes.
            for size, started_at in self.starts:
                if start <= started_at <= end:
                    t = max(t, started_at) if offset >= size else min(t, started_at - TICK_S)
        else:
            # ``starts`` has (log size, time). Find the node's last start before the line.
            start_count = bisect_right(self.starts, (offset, inf))
            _, started_at = self.starts[start_count - 1] if start_count else (0, 0.0)
            earliest = max(self._latest, started_at)
            t = self._time_from_timestamp(line, earliest) or self._crash_time(offset, line) or earliest
        # A line is never dated before the previous one.
        self._latest = max(self._latest, t)
        return self._latest

    def offset_at(self, t: float) -> int | None:
        """Return the log's approximate size at a time, or None if it is unknown or final."""
        index = bisect_left(self.growth, t, key=lambda step: step.end)
        return self.growth[index].size if index < len(self.growth) else None

    def _crash_time(self, offset: int, line: str) -> float | None:
        """Return the time of the crash that a fatal log line, such as a panic, announces; otherwise None.

        Such a line has no timestamp, so it gets the time of the node's next unexpected exit. ``offset`` is
        the line's byte position in the log.
        """
        # ``crashes`` and ``starts`` have (log size, time). An event follows the line if the log was larger
        # than ``offset`` by then.
        crashed_at = next((t for size, t in self.crashes if offset < size), None)
        if crashed_at is None:
            return None
        # If the node restarted between the line and that exit, the line is from an earlier process.
        if any(offset < size and started < crashed_at for size, started in self.starts):
            return None
        return crashed_at if FATAL.search(line) else None

    def _time_from_timestamp(self, line: str, earliest: float) -> float | None:
        """Convert the timestamp in a log line to the run's clock. Return None if it has none that fits.

        The node's time zone is unknown, but zones differ by multiples of 15 minutes (``ZONE_STEP_S``). So
        only the timestamp's position within a quarter of an hour is used: 09:17:30 and 14:02:30 both mean
        2:30 into one. The result is the first time from about ``earliest`` at which the node's clock, with
        any skew, was at that position.
        """
        if not (match := TIME_OF_DAY.search(line, 0, _PREFIX_CHARS)):
            return None
        minutes, seconds, decimals = match.groups()
        # Subtracting ``epoch``, the Unix time of the run's start, converts to the run's clock.
        stamp_s = 60 * int(minutes) + float(f"{seconds}.{decimals or 0}") - self.epoch
        # ``skews`` has (start time, skew) for each period of constant clock skew. Try each period, from the
        # one that contains ``earliest``, with a tolerance of ``SLACK_S``.
        first_period = max(0, bisect_right(self.skews, (earliest - SLACK_S,)) - 1)
        for index in range(first_period, len(self.skews)):
            period_start, skew_s = self.skews[index]
            lower_bound = max(earliest, period_start) - SLACK_S
            # The time until the skewed clock next reaches the timestamp's position. A delay of 14 minutes
            # more likely means one minute ago, so only the first half of a zone step is accepted.
            delay_s = (stamp_s - skew_s - lower_bound) % ZONE_STEP_S
            period_end = self.skews[index + 1][0] if index + 1 < len(self.skews) else inf
            if lower_bound + delay_s <= period_end and delay_s < ZONE_STEP_S / 2:
                return lower_bound + delay_s
        return None
