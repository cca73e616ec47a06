"""Predictions for steps whose start is known only at run time."""

from runner.plan.planner import activate
from runner.plan.render.estimate import estimate
from runner.plan.render.formats import as_json, svg, text
from tests.builders.plans import CONNECTED, expect, plan, step, times

SPLIT = step("split", "partition", "halves", "next epoch + 10s", "2 epochs")


def test_estimated_partition_sides_match_those_chosen_at_run_time():
    planned = plan(SPLIT, count=4)
    data = as_json(planned)
    (actual,), (predicted,) = activate(planned, "split", 43.7).occurrences, data["estimated"]["trials"]
    assert predicted["sides"] == {side: list(nodes) for side, nodes in actual.chosen.sides.items()}
    assert [len(phase["quorate"]) for phase in data["estimated"]["phases"]] == [1, 0, 1]
    assert (data["trials"], [one["step"] for one in data["open"]]) == ([], ["split"])


def test_plan_output_marks_estimated_times_but_not_fixed_times():
    planned = plan(SPLIT, step("nap", "pause", "n1", "2s", "3s"), count=4)
    faults, _, states = text(planned).partition("predicted network state")
    assert "estimated: from 10s to 2m10s" in faults
    assert "estimated: from 2s" not in faults
    rows = [line.split() for line in states.splitlines()[3:8]]
    assert [row[0] for row in rows] == ["0s", "2s", "5s", "~10s", "~2m10s"]
    assert "no quorum" in " ".join(rows[3])
    assert (">~split<" in svg(planned), ">nap<" in svg(planned)) == (True, True)


def test_dependent_and_conditional_steps_are_estimated_too():
    planned = plan(
        SPLIT,
        step("crash", "kill", "n1", "end of split + 5s", "5s"),
        step("nap", "pause", "n2", None, "5s", after_recovery=True),
        step("cue", "pause", "n3", "epoch 4", "5s", when=CONNECTED),
        expectations=[expect("after", "faults", CONNECTED, "30s")],
    )
    assert times(estimate(planned).plan) == {
        "split": (10, 130),
        "crash": (135, 140),
        "nap": (170, 175),
        "cue": (240, 245),
    }


def test_targets_that_depend_on_facts_are_not_guessed():
    planned = plan(step("head", "isolate", {"where": "leader"}, "next epoch", "5s"), SPLIT)
    assert (estimate(planned).steps, estimate(planned).rejected) == ({"split"}, {})


def test_a_step_that_the_limits_would_reject_is_reported():
    planned = plan(step("crash", "kill", {"pick": 3}, "next epoch", "5s"), count=4)
    assert list(estimate(planned).rejected) == ["crash"]
    assert "the run would stop" in text(planned)


def test_a_plan_with_fixed_start_times_marks_no_time_as_estimated():
    planned = plan(step("nap", "pause", "n1", "2s", "3s"))
    assert "estimated" not in as_json(planned)
    assert "~" not in text(planned)
