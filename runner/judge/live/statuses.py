"""The provisional state of each expectation, for the live view."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

from runner.evidence.findings.finding import Answer
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.live.live_recovery import NOTHING_SEEN, LiveRecovery
from runner.judge.live.live_watch import LiveWatch
from runner.judge.live.recoveries import Recoveries
from runner.judge.live.run_so_far import RunSoFar
from runner.judge.live.steady_state import SteadyState
from runner.scenario.checks.waivers import for_steps
from runner.scenario.model import All, Expectation
from runner.scenario.standard.watch import WATCH
from runner.state.occurrences import Occurrence


@dataclass(frozen=True)
class ExpectationStatus:
    """The provisional state of an expectation, with its latest result and reason."""

    name: str
    phase: str
    occurrence: str
    state: Literal["waits", "open", "held", "closed"]
    answer: Answer
    reason: str
    left_s: float | None = None
    """Seconds until the window closes."""


def statuses(
    run: RunSoFar, steady: SteadyState, recoveries: Recoveries, expectation: Expectation, now: float
) -> list[ExpectationStatus]:
    """Return the state of each of the windows of an expectation."""
    if expectation.phase == "before":
        return [_before_status(run, steady, expectation)]
    if expectation.phase == "always":
        return [_always_status(run, expectation)]
    if expectation.phase == "during":
        return [
            _during_status(run, expectation, occurrence, now) for occurrence in run.occurrences(expectation)
        ]
    opened = (_after_status(name, one, now) for name, one in recoveries.of(expectation, now))
    if expectation.standard and recoveries.awaited:
        return [one if one.answer is Answer.VIOLATED else replace(one, state="open") for one in opened]
    return [
        replace(one, left_s=0.0) if expectation.standard and one.state == "held" else one for one in opened
    ]


def watch_status(watch: LiveWatch, now: float) -> ExpectationStatus:
    """Return the status of ``stays healthy``. A failure within its tolerance has no result yet."""
    if now < watch.opens:
        return ExpectationStatus(WATCH, "always", "", "waits", Answer.UNKNOWN, "waits for the last deadline")
    is_tolerated = watch.last.answer is Answer.VIOLATED and not watch.has_failed
    answer = Answer.UNKNOWN if is_tolerated else watch.last.answer
    return ExpectationStatus(WATCH, "always", "", "open", answer, watch.last.reason)


def _before_status(run: RunSoFar, steady: SteadyState, expectation: Expectation) -> ExpectationStatus:
    """Return the status of a ``before`` expectation: open until the timeline begins, and then held."""
    streak = steady.streaks[expectation.name]
    has_timeline_begun = run.history.zero is not None
    return ExpectationStatus(
        name=expectation.name,
        phase="before",
        occurrence="",
        state="held" if has_timeline_begun else "open",
        answer=streak.last.answer,
        reason=streak.last.reason,
    )


def _always_status(run: RunSoFar, expectation: Expectation) -> ExpectationStatus:
    """Return the status of an ``always`` expectation: waiting until the timeline begins, then open."""
    name, timeline_start = expectation.name, run.history.zero
    if timeline_start is None:
        reason = "waits for the steady state"
        return ExpectationStatus(
            name, "always", occurrence="", state="waits", answer=Answer.UNKNOWN, reason=reason
        )
    begun = {one.step for one in run.history.occurrences.values()}
    that = for_steps(expectation, begun, run.scenario.network).that
    finding = NOTHING_SEEN
    if that != All(()):
        finding = run.evaluate(that, "always", since=timeline_start, fault_began_at=timeline_start)
    return ExpectationStatus(
        name, "always", occurrence="", state="open", answer=finding.answer, reason=finding.reason
    )


def _during_status(
    run: RunSoFar, expectation: Expectation, occurrence: Occurrence, now: float
) -> ExpectationStatus:
    """Return the status of a ``during`` window: waiting, closed, or open with its current result."""
    # The window opens ``EDGE_S`` late, because a sample's data can be that old.
    opens = run.times(expectation, occurrence.start, occurrence.end).opens + EDGE_S
    name = expectation.name
    if now < opens:
        return ExpectationStatus(
            name, "during", occurrence.name, "waits", Answer.UNKNOWN, f"waits for '{occurrence.name}'"
        )
    if occurrence.end is not None and now > occurrence.end:
        return ExpectationStatus(
            name, "during", occurrence.name, "closed", Answer.UNKNOWN, f"'{occurrence.name}' is over"
        )
    finding = run.evaluate(
        expectation.that,
        phase="during",
        since=opens,
        fault_began_at=occurrence.start,
        onset=occurrence.start,
        occurrence=occurrence.name,
    )
    remaining_s = None if occurrence.end is None else occurrence.end - now
    return ExpectationStatus(
        name, "during", occurrence.name, "open", finding.answer, finding.reason, left_s=remaining_s
    )


def _after_status(occurrence: str, recovery: LiveRecovery, now: float) -> ExpectationStatus:
    """Return the status of an ``after`` window: open, held (recovered) or closed."""
    state: Literal["held", "closed", "open"] = "closed" if recovery.is_closed(now) else "open"
    if recovery.has_recovered:
        state = "held"
    finding = recovery.last
    remaining_s = max(0.0, recovery.closes - now)
    return ExpectationStatus(
        recovery.expectation.name,
        "after",
        occurrence,
        state,
        finding.answer,
        finding.reason,
        left_s=remaining_s,
    )
