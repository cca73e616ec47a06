"""Checks that a scenario's ``duration`` can be the length of its trials."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from runner.scenario.checks.expectations import ParsedExpectation
from runner.scenario.checks.windows import AFTER_LAST_S, window_times
from runner.scenario.document.top_level import TopFields
from runner.scenario.problems import Report
from runner.scenario.timeline.timing_checks import Times


def check_length(
    top: TopFields,
    times: Mapping[str, Times | None],
    expectations: Sequence[ParsedExpectation],
    units: Mapping[str, float],
    report: Report,
) -> None:
    """Report a ``duration`` that every trial would overrun or fail to reach. ``times`` are the steps'."""
    if top.duration is None:
        return
    loc, limit = ("duration",), top.limits.time if top.limits else None
    with suppress(KeyError):  # an unknown unit is reported elsewhere
        length_s = top.duration.seconds(units)
        end_s, what = max(_ends(times, expectations, units))
        if top.watch:
            report.add(loc, "'duration' and 'watch' both set the run's length: remove one", key=True)
        elif length_s < end_s + AFTER_LAST_S:
            text = f"'duration' is {top.duration}, but {what} at {end_s:g}s"
            report.add(loc, f"{text}: write at least {end_s + AFTER_LAST_S:g}s")
        elif limit and limit.seconds(units) <= length_s:
            report.add(loc, f"limits.time ends the run at {limit}, before its 'duration': raise the limit")


def _ends(
    times: Mapping[str, Times | None], expectations: Sequence[ParsedExpectation], units: Mapping[str, float]
) -> Iterator[tuple[float, str]]:
    """Yield the earliest end of each step and recovery window, with a description."""
    yield 0.0, "the timeline begins"
    known = {name: one for name, one in times.items() if one}
    for name, step in known.items():
        yield (step.start, f"'{name}' begins") if step.end is None else (step.end, f"'{name}' ends")
    for expectation in (one.validated for one in expectations if one.validated and one.phase == "after"):
        for name, step in known.items():
            if step.end is not None and expectation.of in (name, "faults"):
                closes_s = window_times(expectation, units, step.start, step.end).closes
                yield closes_s or 0.0, f"the window after '{name}' closes"
