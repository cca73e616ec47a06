"""Planning of activities: they start on schedule, have an unknown duration and target no node."""

import pytest

from faults.fields import Duration
from runner.engine.end_time import closes_at, judged_at
from runner.plan.changes import changes
from runner.plan.planner import PlanError, finish, opens_at, why_open
from runner.plan.render.formats import svg, text
from runner.plan.render.worst_case import worst_case_plan
from runner.plan.windows import trial_windows
from runner.scenario.model import Limits
from tests.builders.plans import CONNECTED, expect, plan, step, times

RUN = {"provider": {"type": "process", "path": "./drain.sh", "timeout": 20}}


def drain(name="drain", at="10s", **rest):
    return step(name, "activity", RUN, at, **rest)


def kill(at, name="crash"):
    return step(name, "kill", "n1", at, "5s")


def test_its_end_is_open_until_somebody_says_so():
    made = plan(drain(), kill("drain + 5s", "early"), kill("end of drain + 2s"))
    assert times(made) == {"drain": (10.0, 10.0), "early": (15.0, 20.0)}
    assert made.open_steps == ("crash",)
    assert why_open(made, "crash") == "the end of 'drain'"
    assert opens_at(made, "crash") is None
    over = finish(made, "drain", 17.5)
    assert times(over) == {"drain": (10.0, 17.5), "early": (15.0, 20.0), "crash": (19.5, 24.5)}
    assert over.open_steps == ()


def test_what_has_its_own_moment_never_moves():
    steps = (drain(), kill("11s"), step("split", "partition", "halves", "40s", "5s"), drain("again", "30s"))
    made = plan(*steps)
    before = {k: v for k, v in times(made).items() if k != "drain"}
    for at in (10.3, 12.0, 39.99, 55.0):
        assert {k: v for k, v in times(finish(made, "drain", at)).items() if k != "drain"} == before


def test_its_end_is_no_change_of_the_network():
    made = plan(drain(), kill("20s"))
    assert [c.at_s for c in changes(finish(made, "drain", 13.0))] == [10.0, 20.0, 25.0]
    assert changes(made)[0].starts == ("drain",)
    assert changes(made)[0].events == ()


def test_trials_may_take_longer_than_the_time_between_them():
    made = plan(drain(repeat=(3, "5s", False)), kill("end of drain + 2s"))
    assert times(made) == {"drain.1": (10.0, 10.0), "drain.2": (15.0, 15.0), "drain.3": (20.0, 20.0)}
    for trial, at in (("drain.3", 21.0), ("drain.2", 22.0)):
        made = finish(made, trial, at)
        assert made.open_steps == ("crash",), "one goes on"
    made = finish(made, "drain.1", 26.0)
    assert times(made)["crash"] == (28.0, 33.0)


def test_nobody_is_hit():
    made = plan(drain(), step("all", "restart", "n1", "10s"), limits=Limits(hit="12%"))
    assert [t.chosen.targets for t in made.trials] == [(), ("n1",)]
    assert made.warnings == ()


def test_windows_after_it_wait_for_its_end():
    after = expect("after", "drain", CONNECTED, "5s", "3s")
    faults = expect("after", "faults", CONNECTED, "7s", "3s")
    made = plan(drain(), step("split", "partition", "halves", "10s", "5s"), expectations=[after, faults])
    assert [trial_windows(made, e) for e in (after, faults)] == [[], []]
    assert closes_at(made, [after, faults]) == 10 + 25 + 2 + 1, "at the latest when it must have ended"
    over = finish(made, "drain", 30.0)
    assert closes_at(over, [after]) == 30 + 8 + 1
    assert closes_at(over, [after, faults]) == 30 + 10 + 1


def test_faults_can_be_judged_when_they_are_over_whatever_is_awaited_afterwards():
    after = expect("after", "split", CONNECTED, "20s", "3s")
    split = step("split", "partition", "halves", "2s", "5s")
    assert judged_at(plan(split, expectations=[after]), [], [after]) == 7 + 1
    nap = step("nap", "pause", "n1", "3s", "rest")
    assert judged_at(plan(split, nap, expectations=[after]), [], [after]) == 7 + 23 + 1


def test_an_action_in_a_time_of_recovery_is_doubtful_a_question_is_not():
    after = expect("after", "split", CONNECTED, "10s", "3s")
    split = step("split", "partition", "halves", "2s", "5s")
    (doubt,) = plan(split, drain(), expectations=[after]).warnings
    assert "'drain' starts inside it" in doubt
    asks = step("ask", "activity", {**RUN, "type": "probe"}, "10s")
    assert plan(split, asks, expectations=[after]).warnings == ()


def test_steps_that_wait_for_each_other_are_refused():
    with pytest.raises(PlanError, match="dependency cycle"):
        plan(drain("one", "end of two"), drain("two", "end of one"))


def test_one_after_the_end_of_the_run_is_refused():
    with pytest.raises(PlanError, match="after the run's time limit"):
        plan(drain(at="70s"), limits=Limits(time=Duration(60)))


def test_the_plan_says_what_is_run():
    told = text(plan(drain(), kill("end of drain")))
    assert "drain: activity ./drain.sh\n      at 10s, for 25s at most\n" in told
    assert "crash: kill on n1\n      scheduled at run time: waits for the end of 'drain'\n" in told
    assert "targets 0" not in told
    assert "at 10s\n" not in text(finish(plan(drain()), "drain", 12.0))


def test_what_waits_for_its_end_is_drawn_at_its_latest():
    after = expect("after", "faults", CONNECTED, "7s", "3s")
    made = plan(drain(at="0s"), drain("second", "end of drain + 5s"), expectations=[after])
    late = worst_case_plan(made)
    assert times(late) == {"drain": (0.0, 25.0), "second": (30.0, 55.0)}
    assert [(w.opens_s, w.closes_s) for w in trial_windows(late, after)] == [(55.0, 65.0)]
    drawn = text(made).partition("\ntimeline\n")[2].splitlines()
    assert "shown at their latest" in drawn[0]
    assert [line.split()[0] for line in drawn[2:5]] == ["drain", "second", after.name.split()[0]]
    assert ">~second<" in svg(made)
    assert "shown at their latest" not in text(plan(drain(), kill("20s")))


def test_the_latest_that_would_be_refused_is_not_drawn():
    made = plan(drain(at="0s"), kill("end of drain"), limits=Limits(time=Duration(20)))
    assert worst_case_plan(made).open_steps == ("crash",)
    assert "crash  scheduled at run time: waits for the end of 'drain'" in text(made)
