"""The functions that decided an ``after`` window before there was one evaluator."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from runner.judge.findings.finding import Answer
from runner.judge.signals.sample_results import POLL_MORE as POLL_MORE
from runner.judge.signals.sample_results import Resolution, SampleResult
from runner.judge.windows.window import Track, Window
from runner.judge.windows.window_result import resolve_condition

resolve_deadline = resolve_condition


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Return the result of a condition that was met at ``start``, or None if that recovery lasted."""
    earlier = [SampleResult(window.frame.opens, one.finding) for one in marks if one.t >= start][:1]
    since_met = replace(track, sample_results=earlier + [one for one in marks if one.t >= start], later=[])
    result = resolve_condition(window, since_met)
    return None if result.answer is Answer.HELD else result
