"""Planning of activities: they start on schedule, have an unknown duration and target no node."""

import pytest

from faults.fields import Duration
from runner.engine.end_time import closes_at, judged_at
from runner.plan.changes import changes
from runner.plan.planner import PlanError, finish, opens_at, why_open
from runner.plan.render.formats import svg, text
from runner.plan.render.worst_case import worst_case_plan
from runner.plan.windows import occurrence_windows
from runner.scenario.model import Limits
from tests.builders.plans import CONNECTED, expect, plan, step, times

RUN = {"provider": {"type": "process", "path": "./drain.sh", "timeout": 20}}


def drain(name="drain", at="10s", **rest):
    return step(name, "activity", RUN, at, **rest)


def kill(at, name="crash"):
    return step(name, "kill", "n1", at, "5s")


def test_step_after_an_activity_is_scheduled_only_when_the_activity_finishes():
    planned = plan(drain(), kill("drain + 5s", "early"), kill("end of drain + 2s"))
    assert times(planned) == {"drain": (10.0, 10.0), "early": (15.0, 20.0)}
    assert planned.open_steps == ("crash",)
    assert why_open(planned, "crash") == "the end of 'drain'"
    assert opens_at(planned, "crash") is None
    over = finish(planned, "drain", 17.5)
    assert times(over) == {"drain": (10.0, 17.5), "early": (15.0, 20.0), "crash": (19.5, 24.5)}
    assert over.open_steps == ()


def test_steps_with_fixed_times_do_not_move_when_an_activity_finishes():
    steps = (drain(), kill("11s"), step("split", "partition", "halves", "40s", "5s"), drain("again", "30s"))
    planned = plan(*steps)
    before = {k: v for k, v in times(planned).items() if k != "drain"}
    for at in (10.3, 12.0, 39.99, 55.0):
        assert {k: v for k, v in times(finish(planned, "drain", at)).items() if k != "drain"} == before


def test_end_of_an_activity_produces_no_network_change():
    planned = plan(drain(), kill("20s"))
    assert [c.at_s for c in changes(finish(planned, "drain", 13.0))] == [10.0, 20.0, 25.0]
    assert changes(planned)[0].starts == ("drain",)
    assert changes(planned)[0].events == ()


def test_overlapping_occurrences_must_all_finish_before_a_dependent_step():
    planned = plan(drain(repeat=(3, "5s", False)), kill("end of drain + 2s"))
    assert times(planned) == {"drain.1": (10.0, 10.0), "drain.2": (15.0, 15.0), "drain.3": (20.0, 20.0)}
    for trial, at in (("drain.3", 21.0), ("drain.2", 22.0)):
        planned = finish(planned, trial, at)
        assert planned.open_steps == ("crash",), "one goes on"
    planned = finish(planned, "drain.1", 26.0)
    assert times(planned)["crash"] == (28.0, 33.0)


def test_activity_targets_no_node_and_does_not_add_to_the_blast_radius():
    planned = plan(drain(), step("all", "restart", "n1", "10s"), limits=Limits(hit="12%"))
    assert [t.chosen.targets for t in planned.occurrences] == [(), ("n1",)]
    assert planned.warnings == ()


def test_recovery_windows_are_scheduled_only_when_the_activity_ends():
    after = expect("after", "drain", CONNECTED, "5s", "3s")
    faults = expect("after", "faults", CONNECTED, "7s", "3s")
    planned = plan(drain(), step("split", "partition", "halves", "10s", "5s"), expectations=[after, faults])
    assert [occurrence_windows(planned, e) for e in (after, faults)] == [[], []]
    assert closes_at(planned, [after, faults]) == 10 + 25 + 2 + 1, "at the latest when it must have ended"
    over = finish(planned, "drain", 30.0)
    assert closes_at(over, [after]) == 30 + 8 + 1
    assert closes_at(over, [after, faults]) == 30 + 10 + 1


def test_faults_can_be_judged_as_soon_as_they_end_even_if_a_recovery_window_is_open():
    after = expect("after", "split", CONNECTED, "20s", "3s")
    split = step("split", "partition", "halves", "2s", "5s")
    assert judged_at(plan(split, expectations=[after]), [], [after]) == 7 + 1
    nap = step("nap", "pause", "n1", "3s", "rest")
    assert judged_at(plan(split, nap, expectations=[after]), [], [after]) == 7 + 23 + 1


def test_validation_warns_about_an_action_in_a_recovery_window_but_not_about_a_probe():
    after = expect("after", "split", CONNECTED, "10s", "3s")
    split = step("split", "partition", "halves", "2s", "5s")
    (warning,) = plan(split, drain(), expectations=[after]).warnings
    assert "'drain' starts inside it" in warning
    probe = step("ask", "activity", {**RUN, "type": "probe"}, "10s")
    assert plan(split, probe, expectations=[after]).warnings == ()


def test_dependency_cycle_between_activities_is_rejected():
    with pytest.raises(PlanError, match="dependency cycle"):
        plan(drain("one", "end of two"), drain("two", "end of one"))


def test_activity_after_the_run_time_limit_is_rejected():
    with pytest.raises(PlanError, match="after the run's time limit"):
        plan(drain(at="70s"), limits=Limits(time=Duration(60)))


def test_plan_text_shows_the_activity_command_and_its_timeout():
    output = text(plan(drain(), kill("end of drain")))
    assert "drain: activity ./drain.sh\n      at 10s, for 25s at most\n" in output
    assert "crash: kill on n1\n      scheduled at run time: waits for the end of 'drain'\n" in output
    assert "targets 0" not in output
    assert "at 10s\n" not in text(finish(plan(drain()), "drain", 12.0))


def test_steps_that_depend_on_an_activity_are_rendered_at_their_latest_time():
    after = expect("after", "faults", CONNECTED, "7s", "3s")
    planned = plan(drain(at="0s"), drain("second", "end of drain + 5s"), expectations=[after])
    late = worst_case_plan(planned)
    assert times(late) == {"drain": (0.0, 25.0), "second": (30.0, 55.0)}
    assert [(w.opens_s, w.closes_s) for w in occurrence_windows(late, after)] == [(55.0, 65.0)]
    rendered = text(planned).partition("\ntimeline\n")[2].splitlines()
    assert "shown at their latest" in rendered[0]
    assert [line.split()[0] for line in rendered[2:5]] == ["drain", "second", after.name.split()[0]]
    assert ">~second<" in svg(planned)
    assert "shown at their latest" not in text(plan(drain(), kill("20s")))


def test_worst_case_plan_leaves_a_step_unscheduled_if_the_step_could_start_after_the_time_limit():
    planned = plan(drain(at="0s"), kill("end of drain"), limits=Limits(time=Duration(20)))
    assert worst_case_plan(planned).open_steps == ("crash",)
    assert "crash  scheduled at run time: waits for the end of 'drain'" in text(planned)
