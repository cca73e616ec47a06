"""Warnings about faults and scenarios without expectations."""

import pytest

from runner.plan.validate.unchecked_faults import all_warnings
from tests.builders.plans import CONNECTED, expect, plan, step

SPLIT = step("split", "partition", "halves", "10s", "5s")
CRASH = step("crash", "kill", "n1", "40s", "5s")


def test_validation_warns_once_if_the_scenario_has_no_expectations():
    (warning,) = all_warnings(plan(SPLIT, CRASH))
    assert warning.startswith("the scenario has no expectations")


@pytest.mark.parametrize(
    ("expectation", "mute"),
    [
        (expect("always", "", CONNECTED), []),
        (expect("after", "faults", CONNECTED, "5s"), []),
        (expect("after", "crash", CONNECTED, "5s"), []),
        (expect("before", "faults", CONNECTED), ["split", "crash"]),
        (expect("before", "crash", CONNECTED), ["crash"]),
        (expect("during", "split", CONNECTED, "1s"), ["crash"]),
        (expect("after", "split", CONNECTED, "5s"), ["crash"]),
        (expect("after", "split", CONNECTED, "25s"), []),
    ],
    ids=lambda value: getattr(value, "name", None),
)
def test_validation_warns_about_a_fault_that_no_expectation_covers(expectation, mute):
    warnings = [
        w for w in all_warnings(plan(SPLIT, CRASH, expectations=[expectation])) if "no expectation" in w
    ]
    assert [w.partition(":")[0] for w in warnings] == mute


def test_validation_does_not_warn_about_an_activity_that_no_expectation_covers():
    activity = step("note", "activity", {"provider": {"type": "process", "path": "true"}}, "60s")
    expectation = expect("after", "split", CONNECTED, "5s")
    assert not [
        w for w in all_warnings(plan(SPLIT, activity, expectations=[expectation])) if "no expectation" in w
    ]
