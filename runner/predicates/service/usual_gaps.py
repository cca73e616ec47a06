"""The waits between blocks that a relative ``latency`` allows, because the healthy network has them too.

The bound's factor also applies to the baseline's worst gap: the median may be that much higher than in the
gap, for that much longer, and for half of the time. If requests wait for irregular blocks, the stall time of
``height`` is allowed too.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Excess, Gap
from runner.evidence.observed.block_interval import INTERVALS
from runner.predicates.chain.progress import Progress
from runner.predicates.service import slow_spells
from runner.predicates.service.slow_spells import MIN_SPELL, Request
from runner.workload.history import Baseline, WorkloadHistory

_BLOCKS = Progress(fact="height")


def block_wait_ms(load: WorkloadHistory, baseline: Baseline, view: View) -> float:
    """Return the part of the baseline's median that was a wait for a block, and so none for a CPU."""
    interval_ms = 1000 * _BLOCKS.rise_interval_s(view.memory, view.units)
    median_ms = baseline.requests.median_ms or 0.0
    wait_ms = max(baseline.batch_wait_ms, interval_ms / 2 if load.confirms else 0.0)
    return min(wait_ms, median_ms, 2 * interval_ms) if wait_ms >= max(median_ms, interval_ms) / 8 else 0.0


class UsualGaps(NamedTuple):
    """For up to ``allowed_s`` at a time, and half of the time, the median may be as high as ``limit_ms``."""

    limit_ms: float
    seen_s: float
    allowed_s: float

    @classmethod
    def of(cls, load: WorkloadHistory, baseline: Baseline, factor: float, view: View) -> UsualGaps:
        """Allow ``factor`` times the baseline's worst gap, or the normal pause of irregular blocks."""
        waits_for_blocks = bool(block_wait_ms(load, baseline, view))
        peak_ms = baseline.peak_ms - (0.0 if waits_for_blocks else baseline.cpu_wait_ms)
        timing, pause_s = _BLOCKS.timing(view), 0.0
        if waits_for_blocks and timing.interval_s and timing.longest_gap_s > INTERVALS * timing.interval_s:
            pause_s = min(timing.longest_gap_s, timing.stall_s)
        seen_s = max(baseline.peak_s, peak_ms / 1000)
        return cls(max(factor * peak_ms, 1000 * pause_s), seen_s, max(factor * seen_s, pause_s))

    def seemed_usual(self, requests: Sequence[Request], limit_ms: float) -> bool:
        """Return whether the latest slow requests began like such a gap, so that they passed at first."""
        first = [one for spell in slow_spells.spells(requests, limit_ms)[-1:] for one in spell[:MIN_SPELL]]
        return all(one.ms <= self.limit_ms for one in first)

    def explain(self, requests: Sequence[Request], limit_ms: float, view: View) -> tuple[bool, Excess | None]:
        """Return whether the slow requests among those of the last two ``allowed_s`` are such gaps."""
        spells = slow_spells.spells(requests, limit_ms)
        if not spells:
            return False, None
        slow_share, latest = sum(map(len, spells)) / len(requests), spells[-1]
        slow_s = slow_share * slow_spells.length_s(requests)
        is_one_wait = 1000 * slow_spells.length_s(latest) <= max(
            1250 * self.seen_s, latest[-1].ms, latest[0].ms
        )
        is_unusual = not is_one_wait or (slow_share > 0.5 and slow_s > 1.25 * self.seen_s)
        text = f"requests were slow from {view.at(latest[0].due)} on, for longer than before the faults"
        excess = Excess(latest[0].due, Gap(text, "lengthen the window") if is_unusual else None)
        return slow_s <= self.allowed_s, excess
