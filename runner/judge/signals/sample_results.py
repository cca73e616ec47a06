"""The results of an expression over time, and the rules for gaps between them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from runner.evidence.findings import advice
from runner.evidence.findings.evidence import Coverage
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import Span
from runner.records.cause import Cause

EPSILON = 1e-6
NOT_SAMPLED = f"reduce the load on the runner's machine{advice.OR_ALLOW_GAPS}"
POLL_MORE = f"poll more often ('every' in 'observe'), or {advice.LONGER_DEADLINE}"


class SampleResult(NamedTuple):
    """The result of a condition at one sample of the network."""

    t: float
    finding: Finding

    @property
    def answer(self) -> Answer:
        """The expression's result at this sample."""
        return self.finding.answer

    @property
    def failed_at(self) -> float | None:
        """The time of a failure. One that is about the whole run has none."""
        return None if self.finding.overall else self.t

    @property
    def is_clear(self) -> bool:
        """Whether the condition is met, and not just because an excess has been brief so far."""
        return self.answer is Answer.HELD and not self.finding.excess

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
    course: str = ""
    """How a recovery failed: its reason without the finding that it quotes."""
    causes: tuple[Cause, ...] = ()
    recurs: bool = False
    """Whether the violation consists of brief failures that keep recurring."""


def unknown(reason: str, remedy: str) -> Resolution:
    """Return an unknown result that names the missing observation and a remedy."""
    return Resolution(Answer.UNKNOWN, reason, remedy=remedy)


def append(marks: list[SampleResult], t: float, found: Finding) -> None:
    """Append a result in its compact form. One that a long silence decides also settles its gaps."""
    if found.nodes:
        found = found.compact()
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


def gap_in(marks: Sequence[SampleResult], gap: Span) -> Finding:
    """Explain a gap by the first sample of its commoner cause: an unknown result, or an old poll."""
    start, end = gap
    inside = [finding for t, finding in marks if start <= t <= end]
    undecided = [one for one in inside if one.answer is Answer.UNKNOWN]
    old = [one for one in inside if one.answer is not Answer.UNKNOWN and one.polled is not None]
    if len(old) > len(undecided):
        reason = f"{old[0].reason} (not polled again for {end - start:.1f} s)"
        return Finding(Answer.UNKNOWN, reason, remedy=POLL_MORE)
    if undecided:
        return undecided[0]
    return Finding(Answer.UNKNOWN, f"no sample was taken for {end - start:.1f} s", remedy=NOT_SAMPLED)


def nothing_examined(marks: Sequence[SampleResult]) -> Resolution:
    """Explain a window in which no sample had a result."""
    if not marks:
        return unknown("no sample was taken in the window", "lengthen the window")
    return unknown(marks[-1].finding.reason, marks[-1].finding.remedy)


def samples(marks: Sequence[SampleResult]) -> Coverage:
    """Count the samples that had a result, out of those at which a result was due."""
    decided = sum(sample.answer is not Answer.UNKNOWN for sample in marks)
    return Coverage("samples", decided, decided + sum(sample.is_gap for sample in marks))


def without_lag(samples: Sequence[SampleResult], start: float, earliest: float) -> float:
    """Return when a pass from ``start`` on really began, because an average goes on failing for a while."""
    first = next(one.finding for one in samples if one.t >= start - EPSILON and one.answer is Answer.HELD)
    return max(earliest, min(start, first.measured_from or start)) if first.is_average else start
