"""The interval index produces the same plans as a full scan."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from runner.plan.changes import changes, model_at, phases
from runner.plan.edits import cancel_steps
from runner.plan.interval_index import IntervalIndex
from runner.plan.model import PlanError
from runner.plan.planner import finish
from runner.plan.validate.errors import plan_errors
from runner.plan.validate.unchecked_faults import all_warnings
from tests.builders.plans import CONNECTED, FREE, expect, plan, progress, step

FAULTS = [
    ("partition", "halves"),
    ("partition", "minority"),
    ("isolate", {"pick": 1}),
    ("pause", {"pick": 2}),
    ("kill", {"pick": 1}),
    ("clock", {"pick": 1, "offset": "+30s"}),
    ("link", {"pick": 1, "delay": "400ms"}),
    ("churn", "12/m"),
    ("restart", {"pick": 1}),
    ("start", "j1"),
]
TIMES = st.tuples(st.integers(0, 300), st.integers(1, 80))


def some_steps(seed: int, count: int = 12):
    """Generate steps with random kinds, times and modifiers."""
    rng = random.Random(seed)
    steps = []
    for i in range(count):
        kind, written = rng.choice(FAULTS)
        at = f"{rng.randrange(600)}00ms"
        if i and rng.random() < 0.3:
            at = f"{rng.choice(['end of ', ''])}s{rng.randrange(i)} + {rng.randrange(9)}s"
        momentary, rest = kind in ("restart", "start"), {}
        if rng.random() < 0.2 and not momentary:
            rest["repeat"] = (3, "25s", rng.random() < 0.5)
        elif rng.random() < 0.2 and not momentary and kind != "churn":
            rest["flap"] = ("4s", "1s")
        ends = "repeat" in rest or "flap" in rest or kind == "churn" or rng.random() < 0.9
        lasting = None if momentary else f"{rng.randrange(1, 20)}s" if ends else "rest"
        steps.append(step(f"s{i}", kind, written, at, lasting, **rest))
    return steps


def all_of(seed: int):
    """Return everything derived from these steps, or the plan's errors."""
    expected = [
        expect("after", "s3", progress(), "5s", "1s"),
        expect("during", "s1", CONNECTED, "1s"),
        expect("after", "faults", CONNECTED, "9s"),
    ]
    try:
        one = plan(*some_steps(seed), expectations=expected[: seed % 4], limits=FREE, waits=["j1"])
    except PlanError as error:
        return error.problems
    later = finish(one, one.occurrences[0].name, one.occurrences[0].start_s + 0.5)
    less = cancel_steps(one, ["s2"], 7.0)
    return [
        (p.occurrences, all_warnings(p), changes(p), phases(p), plan_errors(p)) for p in (one, later, less)
    ]


@pytest.mark.parametrize("seed", range(2, 7))
def test_interval_index_gives_the_same_plan_as_a_full_scan(seed, monkeypatch):
    near = all_of(seed)
    monkeypatch.setattr(IntervalIndex, "within", everything)
    assert all_of(seed) == near


def everything(table, first_s, last_s):
    entries = [entry for cells in table._cells.values() for cell in cells.values() for entry in cell]
    return [item for _, _, _, item in sorted(entries, key=lambda entry: entry[0])]


@given(st.lists(TIMES, max_size=40), TIMES, st.booleans())
def test_interval_index_returns_exactly_the_overlapping_intervals(times, query_range, endless):
    table: IntervalIndex[int] = IntervalIndex()
    ends = [first + last if last < 75 else float("inf") for first, last in times]
    for number, ((first, _), end) in enumerate(zip(times, ends, strict=True)):
        table.add(first / 8, end / 8, number)
    low, high = query_range[0] / 8, float("inf") if endless else (query_range[0] + query_range[1]) / 8
    overlapping = [n for n, (first, _) in enumerate(times) if first / 8 <= high and ends[n] / 8 >= low]
    assert table.within(low, high) == overlapping


def test_network_model_has_no_faults_when_queried_for_the_earliest_possible_time():
    one = plan(step("crash", "kill", "n1", "10s", "5s"))
    assert model_at(one, float("-inf")).describe() == {}
