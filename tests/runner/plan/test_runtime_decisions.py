"""Replanning after run-time decisions: triggers, early heals, batches and reused targets."""

import pytest

from faults.fault import Chosen
from faults.model import ClockCondition
from runner.plan.changes import changes, model_at
from runner.plan.edits import cancel_steps
from runner.plan.model import PlanError
from runner.plan.planner import activate, activate_batch, finish, opens_at, why_open
from runner.scenario.model import Roll
from tests.builders.plans import CONDITION, FREE, plan, step, times


def triggered(**rest):
    return plan(
        step("some", "kill", {"pick": 1}, None, "10s", when=CONDITION, within="2m"),
        step("later", "isolate", "some", "end of some + 5s", "5s"),
        step("then", "pause", "n1", "end of later + 1s", "5s", when=CONDITION, within="9s"),
        step("fixed", "clock", {"pick": 2, "offset": "-2s..+2s"}, "10s", "5s"),
        **rest,
    )


def test_triggered_steps_and_their_dependents_are_initially_unscheduled():
    one = triggered()
    assert one.open_steps == ("some", "later", "then")
    assert times(one) == {"fixed": (10, 15)}
    assert opens_at(one, "some") == 0
    assert opens_at(one, "then") is None
    assert "at most 2m" in why_open(one, "some")
    assert why_open(one, "later") == "some"


def test_activating_a_step_schedules_it_and_its_dependents():
    one = activate(triggered(), "some", 33.3)
    assert times(one) == {"some": (33.3, 43.3), "later": (48.3, 53.3), "fixed": (10, 15)}
    assert one.open_steps == ("then",)
    assert opens_at(one, "then") == 54.3
    trials = {t.name: t for t in one.occurrences}
    assert trials["later"].chosen.targets == trials["some"].chosen.targets
    assert activate(one, "then", 60).open_steps == ()
    with pytest.raises(KeyError):
        activate(one, "some", 40)


def test_where_selector_uses_the_facts_at_activation_time():
    one = plan(
        step("headless", "isolate", {"where": "leader"}, "10s", "5s"),
        step("x", "kill", "headless", "headless + 1s", "2s"),
    )
    assert one.open_steps == ("headless", "x")
    assert opens_at(one, "headless") == 10
    assert why_open(one, "headless") == "node facts, to select its targets"
    facts = {"n1": {"leader": False}, "n4": {"leader": True}}
    done = activate(one, "headless", 10, facts=facts)
    assert [(t.name, t.chosen.targets) for t in done.occurrences] == [("headless", ("n4",)), ("x", ("n4",))]
    assert activate(one, "headless", 10).open_steps == ("headless", "x")
    with pytest.raises(PlanError, match="no node matches"):
        activate(one, "headless", 10, facts={"n1": {"leader": False}})


def test_step_timed_in_epochs_is_not_scheduled_until_the_genesis_time_is_known():
    one = plan(step("edge", "partition", "halves", "next epoch - 1 layer", "2 layers"))
    assert one.open_steps == ("edge",)
    assert opens_at(one, "edge") is None
    at = opens_at(one, "edge", genesis_s=-20)
    assert at == 25
    assert times(activate(one, "edge", at)) == {"edge": (25, 55)}


def test_ending_a_step_early_reschedules_dependent_steps_that_have_not_started():
    one = plan(
        step("some", "kill", "n1", "10s", "60s", until=CONDITION),
        step("early", "pause", "n2", "end of some - 10s", "5s"),
        step("next", "isolate", {"pick": 1}, "end of some + 20s", "5s"),
        step("other", "clock", {"pick": 1, "offset": "+1s"}, "90s", "5s"),
    )
    assert times(one) == {"some": (10, 70), "early": (60, 65), "next": (90, 95), "other": (90, 95)}
    sooner = finish(one, "some", 30)
    assert times(sooner) == {"some": (10, 30), "early": (30, 35), "next": (50, 55), "other": (90, 95)}
    later = finish(one, "some", 62)
    assert times(later) == {"some": (10, 62), "early": (60, 65), "next": (82, 87), "other": (90, 95)}
    assert [t.chosen for t in sooner.occurrences] == [t.chosen for t in one.occurrences]
    assert "n1" in model_at(sooner, 30).running()
    assert "n1" not in model_at(one, 30).running()


def test_ending_a_step_early_starts_its_heal_immediately():
    one = plan(
        step(
            "s",
            "isolate",
            ["n1", "n2", "n3"],
            "10s",
            "40s",
            onset=("20s", "listed"),
            heal=("10s", "listed"),
            until=CONDITION,
        )
    )
    done = finish(one, "s", 25)
    assert [(s.start_s, s.end_s, set(s.units)) for s in done.occurrences[0].spans] == [
        (10, 25, {"n1"}),
        (20, 30, {"n2"}),
    ]
    assert (done.occurrences[0].heals_s, done.occurrences[0].end_s) == (25, 30)
    flap = finish(plan(step("f", "isolate", "n1", "10s", "40s", flap=("4s", "2s"), until=CONDITION)), "f", 15)
    assert [(s.start_s, s.end_s) for s in flap.occurrences[0].spans] == [(10, 12), (14, 15)]
    permanent = finish(plan(step("p", "isolate", "n1", "10s", "rest", until=CONDITION)), "p", 15)
    assert times(permanent) == {"p": (10, 15)}


def test_early_end_affects_only_the_named_occurrence():
    one = plan(step("s", "isolate", "n1", "10s", "20s", repeat=(2, "80s", False), until=CONDITION))
    assert times(finish(one, "s.1", 15)) == {"s.1": (10, 15), "s.2": (90, 110)}


def rolling(**rest):
    return plan(
        step("r", "restart", "nodes", "10s", roll=Roll(next=CONDITION, batch=2)),
        step("after", "kill", "n1", "end of r + 20s", "5s"),
        count=5,
        **rest,
    )


def test_rolling_fault_with_a_condition_schedules_each_batch_only_when_that_batch_is_activated():
    one = rolling()
    assert one.open_steps == ("after",)
    assert one.occurrences[0].pending == (("n3", "n4"), ("n5",))
    two = activate_batch(one, "r", 14.5)
    three = activate_batch(two, "r", 17.25)
    assert [c.events[0]["nodes"] for c in changes(three) if c.events] == [["n1", "n2"], ["n3", "n4"], ["n5"]]
    assert times(three) == {"r": (10, 17.25), "after": (37.25, 42.25)}
    assert [c.ends for c in changes(two) if "r" in c.ends] == []
    with pytest.raises(KeyError):
        activate_batch(three, "r", 20)


def test_rolling_fault_with_a_duration_ends_with_its_last_batch():
    one = plan(step("r", "pause", ["n1", "n2"], "10s", "4s", roll=Roll(next=CONDITION)))
    assert times(activate_batch(one, "r", 20)) == {"r": (10, 24)}
    stopped = finish(one, "r", 12)
    assert times(stopped) == {"r": (10, 12)}
    assert stopped.occurrences[0].pending == ()


def test_editing_one_step_does_not_change_the_targets_of_other_steps():
    def chosen(**crash):
        one = plan(
            step("split", "partition", "halves", "10s", "20s"),
            step("crash", "kill", {"pick": 2} | crash, "40s", "5s"),
            step("skew", "clock", {"pick": 3, "offset": "-2s..+2s"}, "60s", "5s"),
        )
        return {t.name: t.chosen for t in one.occurrences}

    one, two = chosen(), chosen(pick=1)
    assert one["split"] == two["split"]
    assert one["skew"] == two["skew"]
    assert one["crash"] != two["crash"]


def test_replay_reuses_the_targets_of_the_earlier_run():
    former = {"split": Chosen(("n1", "n2", "n3"), {"a": ("n1",), "b": ("n2", "n3")}), "skew": Chosen(("n9",))}
    one = plan(
        step("split", "partition", "halves", "10s", "20s"),
        step("skew", "clock", {"pick": 1, "offset": "+1s"}, "40s", "5s"),
        step("x", "kill", {"of": "split.a"}, "60s", "5s"),
        choices=former,
    )
    assert [t.chosen.targets for t in one.occurrences] == [("n1", "n2", "n3"), ("n9",), ("n1",)]
    assert model_at(one, 41).on_nodes(ClockCondition)["n9"].offset_s == 1
    with pytest.raises(PlanError, match="the replayed run targeted n77"):
        plan(step("skew", "kill", "n1", "1s", "5s"), choices={"skew": Chosen(("n77",))})


def test_replay_schedules_a_step_with_a_where_filter_in_advance_because_its_targets_are_known():
    one = plan(step("x", "isolate", {"where": "leader"}, "10s", "5s"), choices={"x": Chosen(("n4",))})
    assert one.open_steps == ()
    assert one.occurrences[0].chosen.targets == ("n4",)


def test_unrecorded_random_values_are_regenerated_from_the_seed():
    written = step("skew", "clock", {"pick": 3, "offset": "-2s..+2s"}, "10s", "5s")
    first = plan(written)
    bare = {t.name: Chosen(t.chosen.targets, t.chosen.sides) for t in first.occurrences}
    assert plan(written, choices=bare).occurrences == first.occurrences


def test_overlapping_steps_of_the_same_kind_pick_different_nodes():
    for seed in range(12):
        one = plan(
            step("a", "kill", {"pick": 4}, "10s", "20s"),
            step("b", "kill", {"pick": 4}, "15s", "20s"),
            step("c", "kill", {"pick": 4}, "60s", "20s"),
            step("d", "pause", {"pick": 8}, "15s", "20s"),
            seed=seed,
            limits=FREE,
        )
        a, b, _, d = (set(t.chosen.targets) for t in one.occurrences)
        assert not a & b
        assert len(d) == 8
    with pytest.raises(PlanError, match=r"only 5 of \d+ nodes are not already targeted"):
        plan(
            step("a", "kill", {"pick": 4}, "10s", "20s"),
            step("b", "kill", {"pick": 6}, "15s", "20s"),
            limits=FREE,
        )


def redrawn():
    repeat = 3, "7s", True
    one = plan(
        step("second", "isolate", "frozen", "9s", "1s"),
        step("frozen", "pause", {"where": "leader"}, "1s", "4s", repeat=repeat),
        step("last", "kill", "n1", "end of frozen + 1s", "1s"),
    )
    return activate(one, "frozen", 1, facts={"n1": {"leader": True}})


def test_repeated_step_with_target_reselection_evaluates_its_filter_before_each_occurrence():
    one = redrawn()
    for leader in ("n2", "n3"):
        one = activate(one, "frozen", opens_at(one, "frozen"), facts={leader: {"leader": True}})
    assert one.open_steps == ()
    assert [(t.name, t.start_s, *t.chosen.targets) for t in one.occurrences] == [
        ("second", 9, "n2"),
        ("frozen.1", 1, "n1"),
        ("frozen.2", 8, "n2"),
        ("frozen.3", 15, "n3"),
        ("last", 20, "n1"),
    ]


def test_a_late_occurrence_delays_the_next_by_as_much():
    assert opens_at(activate(redrawn(), "frozen", 12, facts={"n2": {"leader": True}}), "frozen") == 19


def test_cancelled_repeating_step_selects_no_further_targets():
    assert cancel_steps(redrawn(), {"frozen"}, 6).open_steps == ()
