"""Measures this host's CPU pressure (PSI), which inflates measured latency."""

from __future__ import annotations

import re
from time import monotonic

PATH = "/proc/pressure/cpu"
_TOTAL = re.compile(r"some .*total=([0-9]+)")


class CpuPressure:
    """The fraction of time in which at least one task waited for a CPU."""

    def __init__(self, path: str = PATH) -> None:
        self._path = path
        self._read_at, self._stalled_s = monotonic(), self._read_stalled_s()

    def _read_stalled_s(self) -> float | None:
        """Return the total seconds for which a task has waited for a CPU, or None if PSI is unavailable."""
        try:
            with open(self._path) as file:
                match = _TOTAL.match(file.readline())
        except OSError:  # PSI is not compiled in or is disabled
            return None
        return int(match[1]) / 1e6 if match else None

    def fraction(self) -> float | None:
        """Return the pressure since the last call, from 0 to 1, or None if it is unavailable."""
        previous_stalled_s, previous_at = self._stalled_s, self._read_at
        self._read_at, self._stalled_s = monotonic(), self._read_stalled_s()
        if previous_stalled_s is None or self._stalled_s is None or self._read_at <= previous_at:
            return None
        return min(1.0, max(0.0, (self._stalled_s - previous_stalled_s) / (self._read_at - previous_at)))
