"""Expectation windows, computed from a fault's start and end."""

from math import inf

import pytest

from faults.fields import parse_duration
from runner.scenario.checks.windows import (
    BEFORE_WITHIN_S,
    HOLD_S,
    WindowTimes,
    wait_deadline,
    window_times,
    within_and_hold,
)
from runner.scenario.model import All, Expectation


def expectation(phase, **times):
    return Expectation("x", phase, All(()), **{k: parse_duration(v) for k, v in times.items()})


@pytest.mark.parametrize(
    ("phase", "times", "window"),
    [
        ("before", {"hold": "4s"}, WindowTimes(6.0, 6.0, 10.0, 4.0)),
        ("during", {"within": "2s"}, WindowTimes(12.0, 12.0, 30.0, 0.0)),
        ("after", {"within": "5s"}, WindowTimes(30.0, 35.0, 35.0 + HOLD_S, HOLD_S)),
        ("after", {"within": "1 layer", "hold": "1s"}, WindowTimes(30.0, 32.0, 33.0, 1.0)),
        ("always", {}, WindowTimes(10.0, 10.0, 30.0, 0.0)),
    ],
)
def test_window_times_are_computed_for_each_phase(phase, times, window):
    assert window_times(expectation(phase, **times), {"layer": 2.0}, 10.0, 30.0) == window


def test_during_window_of_a_permanent_fault_has_no_closing_time():
    assert window_times(expectation("during"), {}, 10.0, None).closes is None


def test_hold_period_uses_the_supplied_default_unless_the_expectation_sets_its_own():
    assert within_and_hold(expectation("before"), {}, 7.5) == (BEFORE_WITHIN_S, 7.5)
    assert within_and_hold(expectation("before", hold="2s"), {}, 7.5) == (BEFORE_WITHIN_S, 2.0)


def test_wait_deadline_is_infinite_unless_the_within_option_is_set():
    assert wait_deadline(parse_duration("2 layers"), {"layer": 2.0}, 10.0) == 14.0
    assert wait_deadline(None, {}, 10.0) == inf
