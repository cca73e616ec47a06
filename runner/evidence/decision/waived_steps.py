"""Whether a failure that is dated only by an interval arose in the steps that a waiver names."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from math import inf

from runner.evidence.findings.spans import Span

OVERLAP_S = 0.3
"""A fault that begins this soon after another has ended shares its recovery."""


class WaivedSteps:
    """The waived steps of a run, each until the next step begins, and the faults that are not waived."""

    def __init__(self, faults: Iterable[tuple[str, float, float]], waived: Collection[str]) -> None:
        """``faults`` has the step, start and end of each fault, on the run clock."""
        faults = list(faults)
        self._waived: list[Span] = []
        self._others: list[tuple[float, float, float]] = []
        for step, start, end in faults:
            followed_at = min((t for _, t, _ in faults if t > end + OVERLAP_S), default=inf)
            if step in waived:
                self._waived.append((start, followed_at))
            else:
                self._others.append((start, end, followed_at))

    def cover(self, since: float, until: float, *, was_intact: bool = True) -> bool:
        """Return whether only waived steps can explain a failure that arose between two times.

        ``was_intact`` means that an observation at ``since`` showed no failure. Without one, the recovery
        from an earlier fault may be the cause too.
        """
        return any(start <= until <= end for start, end in self._waived) and not any(
            start <= until and since < (end if was_intact else followed_at)
            for start, end, followed_at in self._others
        )
