"""Warnings about faults and scenarios without expectations."""

import pytest

from runner.plan.validate.unchecked_faults import all_warnings
from tests.builders.plans import CONNECTED, expect, plan, step

SPLIT = step("split", "partition", "halves", "10s", "5s")
CRASH = step("crash", "kill", "n1", "40s", "5s")


def test_scenario_without_expectations_warns_once():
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
def test_fault_not_covered_by_any_expectation_warns(expectation, mute):
    warnings = [
        w for w in all_warnings(plan(SPLIT, CRASH, expectations=[expectation])) if "no expectation" in w
    ]
    assert [w.partition(":")[0] for w in warnings] == mute


def test_activity_without_an_expectation_does_not_warn():
    activity = step("note", "activity", {"provider": {"type": "process", "path": "true"}}, "60s")
    expectation = expect("after", "split", CONNECTED, "5s")
    assert not [
        w for w in all_warnings(plan(SPLIT, activity, expectations=[expectation])) if "no expectation" in w
    ]
