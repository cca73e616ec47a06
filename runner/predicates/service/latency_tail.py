"""The requests from which ``serves`` estimates a percentile of the latency."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil

from runner.predicates.service.service_start import first_steady_service
from runner.workload.history import ACKNOWLEDGED, UNKNOWN, Stream, Tally, latency_ms, tally

TAIL_REQUESTS = 5
"""A full sample has this many requests above the percentile: 10 requests for the median, 500 for p99."""


def fewest_requests(percentile: float) -> int:
    """Return the size of the smallest sample that has a request above the percentile."""
    return ceil(100 / (100 - percentile) - 1e-6)


@dataclass(frozen=True)
class Tail:
    """The latest requests, as each node's stream with a period, and their outcomes."""

    percentile: float
    spans: list[tuple[Stream, float, float]]
    requests: Tally

    @classmethod
    def of(
        cls,
        percentile: float,
        spans: Mapping[str, tuple[Stream, float, float]],
        recovered_below_ms: float | None,
    ) -> Tail:
        """Take a full sample from the end of ``spans``.

        With ``recovered_below_ms``, leave out the outage before each node first served steadily.
        """
        rate = sum(1 / stream.every for stream, _, _ in spans.values() if stream.acknowledged) or 1.0
        full_s = TAIL_REQUESTS * fewest_requests(percentile) / rate
        latest = []
        for stream, start, end in spans.values():
            if recovered_below_ms is not None:
                start = first_steady_service(stream, start, end, recovered_below_ms)
            latest.append((stream, max(start, end - full_s), end))
        return cls(percentile, latest, tally(latest))

    @property
    def size(self) -> int:
        """The number of requests that were acknowledged, or that got no response."""
        return self.requests.acknowledged + self.requests.codes[UNKNOWN]

    def slower_than(self, limit_ms: float) -> int:
        """Count the requests that took longer, or that got no response."""
        return sum(
            count
            for code, count in self.requests.codes.items()
            if code == UNKNOWN or (code >= ACKNOWLEDGED and latency_ms(code) > limit_ms)
        )

    def meets(self, limit_ms: float) -> bool | None:
        """Return whether the percentile is within the limit; None if that depends on further requests."""
        slow, allowed = self.slower_than(limit_ms), self.size * (100 - self.percentile) / 100 + 1e-6
        if slow > max(allowed, TAIL_REQUESTS):
            return False
        return True if slow <= allowed and allowed >= 1 else None
