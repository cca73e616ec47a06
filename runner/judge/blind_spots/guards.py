"""What the replays proved about one defect at one site, and the limit that follows for a period."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import NamedTuple

from runner.evidence.findings.spans import Span
from runner.judge.signals.sample_results import EPSILON


class Guard(NamedTuple):
    """A window is violated by a defect that lasts for ``length_s`` anywhere in ``[start, end]``."""

    start: float
    end: float
    length_s: float
    closes: float
    """When the window closes."""
    due: float = -inf
    """The end of a grace, before which the defect's duration may not count."""

    def fits(self, span: Span) -> bool:
        """Return whether a defect that lasts for all of ``span`` is caught."""
        return min(self.end, span[1]) - max(self.start, span[0]) >= self.length_s - EPSILON


def joined(guards: Sequence[Guard]) -> list[Guard]:
    """Join the overlapping guards of each window."""
    result: list[Guard] = []
    for guard in sorted(guards, key=lambda guard: (guard.closes, guard.length_s, guard.start)):
        last = result[-1] if result else None
        if (
            last
            and (last.closes, last.length_s) == (guard.closes, guard.length_s)
            and guard.start <= last.end
        ):
            result[-1] = last._replace(end=max(last.end, guard.end))
        else:
            result.append(guard)
    return result


def limit_s(guards: Sequence[Guard], span: Span) -> float:
    """Return the shortest duration with which a defect is caught, wherever in ``span`` it begins."""
    fitting = [guard for guard in guards if guard.fits(span)]
    latest_starts = [min(guard.end, span[1]) - guard.length_s for guard in fitting]

    def needed_s(start: float) -> float:
        ends = (
            max(start, guard.start, guard.due) + guard.length_s
            for guard, latest in zip(fitting, latest_starts, strict=True)
            if start <= latest + EPSILON
        )
        return min(ends, default=span[1]) - start

    # The worst defects begin with the span, or just too late for a guard.
    return max(map(needed_s, [span[0], *(latest + 2 * EPSILON for latest in latest_starts)]))
