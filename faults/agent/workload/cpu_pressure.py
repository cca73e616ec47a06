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
        self._at, self._total = monotonic(), self._read()

    def _read(self) -> float | None:
        try:
            with open(self._path) as file:
                match = _TOTAL.match(file.readline())
        except OSError:  # PSI is not compiled in or is disabled
            return None
        return int(match[1]) / 1e6 if match else None

    def fraction(self) -> float | None:
        """Return the pressure since the last call, from 0 to 1, or None if it is unavailable."""
        before, since = self._total, self._at
        self._at, self._total = monotonic(), self._read()
        if before is None or self._total is None or self._at <= since:
            return None
        return min(1.0, max(0.0, (self._total - before) / (self._at - since)))
