"""The rule for gaps between samples, before it applied to sets of times."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from runner.judge.findings.finding import Answer, Finding
from runner.judge.observed.visibility import Span, exceeds_resolution
from runner.judge.signals.sample_results import EPSILON, NOT_SAMPLED, SampleResult


def without_excused_gaps(
    marks: Sequence[SampleResult], spans: Sequence[Span], missing: float, sample_s: float
) -> list[SampleResult]:
    """Return a window's sample results without the observation gaps that may be ignored.

    A gap that remains can make the expectation's result unknown. Gaps shorter than the time resolution are
    always dropped. Longer gaps are dropped only if together they take at most the fraction ``missing`` of the
    window: with 0.1 and a window of 60 s, up to 6 s. Otherwise they all remain.

    ``marks`` are the sample results, ``spans`` the (start, end) periods of the window, and ``sample_s`` is
    the sampling interval.
    """
    counted: list[SampleResult] = []
    gaps_s = 0.0
    for opens, closes in spans:
        last_known_at = opens
        gap_samples: list[SampleResult] = []
        in_span = [sample for sample in marks if opens - EPSILON <= sample.t <= closes + EPSILON]
        # The final None stands for the end of the span, so that a gap up to there is measured too.
        for sample in [*in_span, None]:
            if sample and sample.is_gap:
                gap_samples.append(sample)
                continue
            t = sample.t if sample else closes
            if exceeds_resolution(t - last_known_at, sample_s):
                gaps_s += t - last_known_at - sample_s  # one sampling interval between results is normal
                # A gap in which no sample was taken at all gets a stand-in result.
                counted += gap_samples or [_unsampled(last_known_at, t)]
            if sample:
                counted.append(sample)
            last_known_at, gap_samples = t, []
    window_s = sum(closes - opens for opens, closes in spans)
    if gaps_s <= missing * window_s + EPSILON:
        return [sample for sample in counted if not sample.is_gap]
    return counted


def _unsampled(start: float, end: float) -> SampleResult:
    """Return a gap for a period without any sample."""
    return SampleResult(
        start, Finding(Answer.UNKNOWN, f"no sample was taken for {end - start:.1f} s", remedy=NOT_SAMPLED)
    )


def subtract(span: Span, others: Iterable[Span]) -> Iterator[Span]:
    """Yield the parts of ``span`` outside ``others``, which are ordered by their start."""
    start, end = span
    for other_start, other_end in others:
        if start < min(other_start, end):
            yield start, min(other_start, end)
        start = max(start, other_end)
    if start < end:
        yield start, end
