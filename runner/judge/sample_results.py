"""The results of an expression over time, and the rules for gaps between them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from runner.predicates.evidence import Coverage
from runner.predicates.predicate import Answer, Finding
from runner.predicates.visibility import Span, exceeds_resolution
from runner.records.cause import Cause

EPSILON = 1e-6
NOT_SAMPLED = "reduce the load on the runner's machine, or allow gaps with 'missing'"


class SampleResult(NamedTuple):
    """The result of a condition at one sample of the network."""

    t: float
    finding: Finding

    @property
    def answer(self) -> Answer:
        """The expression's result at this sample."""
        return self.finding.answer

    @property
    def is_gap(self) -> bool:
        """Whether a result was due at this sample, but is unknown."""
        return self.finding.answer is Answer.UNKNOWN and not self.finding.neutral


class Resolution(NamedTuple):
    """The result of an evaluation window. ``start`` is the run-clock time of a lasting recovery."""

    answer: Answer
    reason: str
    start: float | None = None
    distance: float | None = None
    unit: str = ""
    remedy: str = ""
    coverage: tuple[Coverage, ...] = ()
    caveats: tuple[str, ...] = ()
    failed_at: float | None = None
    """The run-clock time of the failure that the reason describes, if it has one."""
    causes: tuple[Cause, ...] = ()


def unknown(reason: str, remedy: str) -> Resolution:
    """Return an unknown result that names the missing observation and a remedy."""
    return Resolution(Answer.UNKNOWN, reason, remedy=remedy)


def append(marks: list[SampleResult], t: float, found: Finding) -> None:
    """Append the result ``found`` at ``t`` to the sample results (``marks``), without its per-node details.

    The result may also settle earlier gaps. For example, a node stops responding at 10 s (``silent_since``),
    and the samples that follow are gaps. Once its silence has lasted long enough to decide the result, the
    latest gaps, back to 10 s, get that result too.
    """
    if found.nodes:
        found = found._replace(nodes={})
    if found.silent_since is not None and found.answer is not Answer.UNKNOWN:
        for index in range(len(marks) - 1, -1, -1):
            if not marks[index].is_gap or marks[index].t <= found.silent_since:
                break
            marks[index] = SampleResult(marks[index].t, found)
    marks.append(SampleResult(t, found))


def runs(
    marks: Sequence[SampleResult], belongs: Callable[[SampleResult], bool]
) -> Iterator[list[SampleResult]]:
    """Yield each sequence of consecutive sample results that meet a condition."""
    return (list(run) for meets, run in groupby(marks, belongs) if meets)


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


def nothing_examined(marks: Sequence[SampleResult]) -> Resolution:
    """Explain a window in which no sample had a result."""
    if not marks:
        return unknown("no sample was taken in the window", "lengthen the window")
    return unknown(marks[-1].finding.reason, marks[-1].finding.remedy)


def samples(marks: Sequence[SampleResult]) -> Coverage:
    """Count the samples that had a result, out of those at which a result was due."""
    decided = sum(sample.answer is not Answer.UNKNOWN for sample in marks)
    return Coverage("samples", decided, decided + sum(sample.is_gap for sample in marks))
