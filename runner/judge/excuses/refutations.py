"""Finds the failure of a condition that no tolerance or recovery makes up for, and its excuse."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from runner.evidence.findings.finding import Answer, Finding
from runner.judge.excuses import doubts, forced_stops
from runner.judge.excuses.table import Excuse
from runner.judge.signals.sample_results import SampleResult
from runner.judge.windows.evaluator import Refutation
from runner.judge.windows.window import Track, Window


def refutation_of(window: Window, track: Track) -> Refutation | None:
    """Return a condition's counterexample, or its failure as a statement about the whole window."""
    if track not in window.member_tracks:
        return _of_list(window, track)
    if failure := track.counterexample:
        blamed = [frozenset([node]) for node in track.refuted_by]
        return Refutation(failure, _forced_stop(window, blamed, failure.failed_at))
    failure = _of_history(window, track) if track.cumulative else _forbidden_event(window, track)
    if failure is None or track.last is None:
        return None
    if track.last.silent_since is None and doubts.explains_history(window, track, track.last):
        return Refutation(failure, doubts.main_excuse(window, window.onset, failure.failed_at or window.end))
    return Refutation(failure, _forced_stop(window, forced_stops.blamed(track.last), failure.failed_at))


def excuse_at_run_end(window: Window, finding: Finding) -> Excuse | None:
    """Return the excuse for a failure that only the observations from after the last fault show."""
    is_failure = finding.answer is Answer.VIOLATED
    return _forced_stop(window, forced_stops.blamed(finding), None) if is_failure else None


def _of_list(window: Window, joint: Track) -> Refutation | None:
    """A list fails wherever one of its conditions does, so it shares their excuses."""
    sampled = (member for member in window.member_tracks if not member.cumulative)
    own = [one for member in sampled if (one := refutation_of(window, member))]
    if excused := [one for one in own if one.excuse]:
        return excused[0]
    failure = _forbidden_event(window, joint)
    return Refutation(failure) if failure else None


def _of_history(window: Window, track: Track) -> SampleResult | None:
    if track.last is None or track.last.answer is not Answer.VIOLATED:
        return None
    frame, is_unobserved = window.frame, window.unobserved_end() is not None
    if track.awaits_witness and (is_unobserved or frame.cut_short or not frame.ran_to_plan):
        return None
    if track.has_capped_share and is_unobserved and not frame.cut_short:
        return None
    failed_at = track.first_violated if track.is_irreversible else None
    return SampleResult(failed_at or min(frame.closes, window.end), track.last)


def _forbidden_event(window: Window, track: Track) -> SampleResult | None:
    if window.phase != "after" or not track.is_irreversible:
        return None
    since_last_met = takewhile(lambda one: one.answer is not Answer.HELD, reversed(track.sample_results))
    events = [
        one for one in since_last_met if one.answer is Answer.VIOLATED and one.finding.silent_since is None
    ]
    return events[-1] if events else None


def _forced_stop(window: Window, blamed: Sequence[frozenset[str]], failed_at: float | None) -> Excuse | None:
    until = window.frame.run_end if failed_at is None else max(window.end, failed_at)
    return forced_stops.for_counterexample(window.forced_stops, blamed, failed_at or until, until)
