"""Planning of churn and upgrades."""

from dataclasses import replace

import pytest

from faults.model import Status
from runner.networks.description import Group, Version
from runner.plan import descriptions
from runner.plan.changes import changes, model_at
from runner.plan.membership import departed_nodes
from runner.plan.model import Plan, PlanError, PlannedOccurrence
from runner.plan.planner import activate_batch, finish, make
from runner.plan.windows import occurrence_windows
from runner.scenario.model import All, Limits, Roll
from tests.builders.plans import CONNECTED, FREE, expect, nodes, scenario, step, times
from tests.builders.plans import plan as planned


def upgrades(*steps, count=6, versions=("v2", "v3"), **rest) -> Plan:
    """A plan on nodes that have these versions."""
    names = tuple(f"n{i + 1}" for i in range(count))
    group = Group("miners", names, version="v1", versions={v: Version(run=(v,)) for v in versions})
    one = scenario(*steps, **rest)
    return make(replace(one, network=replace(one.network, groups=(group,))), nodes(count), 7)


def occurrence_named(plan: Plan, name: str) -> PlannedOccurrence:
    return next(t for t in plan.occurrences if t.name == name)


def down(plan: Plan, at: float) -> set[str]:
    model = model_at(plan, at)
    return {n for n in model.nodes if model.status_of(n).status is Status.DOWN}


def spans(trial: PlannedOccurrence) -> list[tuple[float, float | None, list[str] | None]]:
    return [(s.start_s, s.end_s, None if s.units is None else sorted(map(str, s.units))) for s in trial.spans]


CHURN = step("churn", "churn", "6/m", "10s", "60s")


def test_churn_is_spread_over_its_duration_and_determined_by_the_seed():
    plan = planned(CHURN, count=12)
    trial = occurrence_named(plan, "churn")
    assert times(plan) == {"churn": (10.0, 70.0)}
    away = [s for s in trial.spans if s.end_s != s.start_s]
    joins = [s for s in trial.spans if s.end_s == s.start_s]
    assert (len(away), len(joins)) == (6, 6)
    assert all(10 < s.start_s < (s.end_s or 0) < 70 for s in away)
    assert sorted(s.end_s for s in away) == sorted(s.start_s for s in joins)
    for span in away:
        assert span.units is not None
        assert down(plan, span.start_s) >= span.units
        assert not down(plan, span.end_s) & span.units
    assert planned(CHURN, count=12) == plan
    assert occurrence_named(planned(CHURN, count=12, seed=8), "churn").chosen != trial.chosen


def test_joining_node_starts_with_a_wiped_disk():
    plan = planned(step("churn", "churn", {"of": "n1", "leave": 1, "join": 1}, "10s", "5s"))
    by_time = {c.at_s: c for c in changes(plan)}
    assert by_time[10.0].model.describe()["status"] == {"n1": {"is": "down", "signal": "kill", "wipe": True}}
    assert by_time[10.0].events == ()
    assert by_time[15.0].model.describe() == {}
    assert by_time[15.0].events == ({"do": "start", "nodes": ["n1"]},)


def test_standby_node_is_part_of_the_network_from_the_time_it_joins():
    plan = planned(step("join", "churn", {"of": "joiners", "join": 1}, "10s", "5s"), waits=["j1", "j2"])
    [joined] = occurrence_named(plan, "join").chosen.targets
    assert joined not in model_at(plan, 9.9).nodes
    assert joined in model_at(plan, 10.0).nodes
    assert len(model_at(plan, 20.0).nodes) == 10
    assert plan.warnings == ()


def test_node_that_leaves_permanently_stays_down_after_the_step():
    plan = planned(step("out", "churn", {"leave": 2}, "10s", "5s"))
    trial = occurrence_named(plan, "out")
    assert (trial.end_s, trial.permanent) == (15.0, False)
    assert down(plan, 1000.0) == set(trial.chosen.targets)
    assert departed_nodes(plan.occurrences, 12.0) == set(trial.chosen.targets)
    assert departed_nodes(plan.occurrences, 10.0) == frozenset()


def test_departed_node_is_not_targeted_unless_named_explicitly():
    out = step("out", "churn", {"of": ["n1", "n2"], "leave": 2}, "10s", "5s")
    plan = planned(out, step("k", "kill", {"of": ["miners"], "pick": 2}, "20s", "5s"), limits=FREE)
    assert not set(occurrence_named(plan, "k").chosen.targets) & {"n1", "n2"}
    named = planned(out, step("k", "pause", ["n1", "n3"], "20s", "5s"))
    assert occurrence_named(named, "k").chosen.targets == ("n1", "n3")
    gone = step("out", "churn", {"of": "joiners", "leave": 2}, "10s", "5s")
    start = step("s", "start", "joiners", "1s")
    with pytest.raises(PlanError, match="all matching nodes have left the network"):
        planned(start, gone, step("k", "pause", "joiners", "20s", "5s"), waits=["j1", "j2"])


def test_later_join_reuses_the_slot_of_a_departed_node():
    plan = planned(
        step("out", "churn", {"leave": 2}, "10s", "5s"), step("in", "churn", {"join": 1}, "20s", "5s")
    )
    first, second = occurrence_named(plan, "out").chosen.targets
    [taken] = occurrence_named(plan, "in").chosen.targets
    other = second if taken == first else first
    assert down(plan, 19.9) == {first, second}
    assert down(plan, 20.0) == {other}
    assert spans(occurrence_named(plan, "out")) == [(10.0, 20.0, [taken]), (10.0, None, [other])]
    assert spans(occurrence_named(plan, "in")) == [(20.0, 20.0, [taken])]
    assert plan.warnings == ()


def test_each_occurrence_of_repeated_churn_removes_different_nodes():
    plan = planned(
        step("waves", "churn", {"leave": 2}, "10s", "5s", repeat=(3, "20s", False)),
        count=20,
    )
    hit = [t.chosen.targets for t in plan.occurrences]
    assert len({n for targets in hit for n in targets}) == 6
    assert len(down(plan, 100.0)) == 6


def test_churn_that_removes_the_majority_is_rejected_unless_limits_allow_it():
    leave = step("out", "churn", {"leave": 5}, "10s", "5s", line=3)
    with pytest.raises(PlanError, match="this step leaves 4 of 9 nodes running, which is not a majority"):
        planned(leave)
    assert planned(leave, limits=FREE).occurrences


def test_ending_churn_early_cancels_its_pending_leaves_and_joins():
    plan = planned(CHURN, count=12)
    trial = occurrence_named(plan, "churn")
    middle = sorted(s.start_s for s in trial.spans)[5] + 0.01
    ended = occurrence_named(finish(plan, "churn", middle), "churn")
    assert ended.end_s == round(middle, 6)
    assert all(s.start_s <= middle for s in ended.spans)
    assert {s.start_s for s in ended.spans} == {s.start_s for s in trial.spans if s.start_s <= middle}
    assert all(s.end_s is None or s.end_s <= middle for s in ended.spans)
    wave = planned(step("w", "churn", {"leave": 2, "join": 2}, "10s", "20s"))
    assert [(a, b) for a, b, _ in spans(occurrence_named(finish(wave, "w", 15.0), "w"))] == [
        (10.0, 15.0),
        (15.0, 15.0),
    ]


@pytest.mark.parametrize(
    "modifier", [{"roll": "5s"}, {"onset": "1s"}, {"heal": "1s"}, {"flap": ("4s", "2s")}]
)
def test_churn_rejects_roll_onset_heal_and_flap_modifiers(modifier):
    with pytest.raises(PlanError, match="its own schedule"):
        planned(step("churn", "churn", "6/m", "10s", "60s", **modifier), count=12)


def test_churn_description_lists_every_absence_and_join():
    plan = planned(step("churn", "churn", {"of": ["n1", "n2"], "leave": 1, "join": 1}, "10s", "5s"))
    trial = occurrence_named(plan, "churn")
    [joiner] = trial.chosen.targets
    assert descriptions.describe_fault(trial.fault) == "churn leave: 1, join: 1, on [n1, n2]"
    assert descriptions.describe_targets(trial, plan)[1:] == [
        f"absent: {joiner} from 10s to 15s",
        f"join: {joiner} at 15s",
    ]
    for_good = planned(step("churn", "churn", {"leave": 1}, "10s", "5s"))
    assert descriptions.describe_targets(for_good.occurrences[0], for_good)[1:] == [
        f"absent: {for_good.occurrences[0].chosen.targets[0]} from 10s onwards"
    ]


def test_replay_reproduces_the_churn_schedule_even_if_the_seed_differs():
    plan = planned(CHURN, count=12)
    again = planned(CHURN, count=12, seed=99, choices={"churn": occurrence_named(plan, "churn").chosen})
    assert again.occurrences == plan.occurrences


# -- upgrades


def test_upgrade_with_a_duration_is_rolled_back():
    plan = upgrades(step("up", "upgrade", {"of": "n1", "to": "v2"}, "10s", "20s"))
    assert times(plan) == {"up": (10.0, 30.0)}
    assert model_at(plan, 29.9).describe().get("versions", {}) == {"n1": "v2"}
    assert model_at(plan, 30.0).describe().get("versions", {}) == {}


def test_upgrade_without_a_duration_is_instantaneous_and_permanent():
    plan = upgrades(step("up", "upgrade", {"of": ["n1", "n2"], "to": "v2"}, "10s"))
    assert times(plan) == {"up": (10.0, 10.0)}
    assert model_at(plan, 1000.0).describe().get("versions", {}) == {"n1": "v2", "n2": "v2"}
    assert plan.warnings == ()
    assert descriptions.describe_duration(plan.occurrences[0]) == "at 10s"
    assert descriptions.describe_modifiers(plan.scenario.timeline[0]) == ["not reverted"]


def test_validation_warns_about_an_upgrade_to_the_current_version():
    plan = upgrades(step("up", "upgrade", {"of": ["n1", "n2"], "to": "v1"}, "10s"))
    assert plan.warnings == ("up: the fault has no effect: its targets already run that version",)


def test_upgrade_counts_towards_the_blast_radius_only_while_nodes_restart():
    up = {"of": ["n1", "n2", "n3", "n4"], "to": "v2"}
    with pytest.raises(PlanError, match="at 10s this step affects 4 of 6 nodes"):
        upgrades(step("up", "upgrade", up, "10s"), limits=Limits(hit="40%"))
    assert upgrades(step("up", "upgrade", up, "10s", "20s", roll="2s"), limits=Limits(hit="20%")).occurrences


def test_rolling_upgrade_ends_when_the_last_node_is_upgraded():
    roll = step("up", "upgrade", {"of": ["n1", "n2", "n3"], "to": "v2"}, "10s", roll="5s")
    during = expect("during", "up", CONNECTED)
    plan = upgrades(roll, expectations=[during])
    assert times(plan) == {"up": (10.0, 20.0)}
    assert [model_at(plan, t).describe().get("versions", {}) for t in (10.0, 15.0, 30.0)] == [
        {"n1": "v2"},
        {"n1": "v2", "n2": "v2"},
        {"n1": "v2", "n2": "v2", "n3": "v2"},
    ]
    [window] = occurrence_windows(plan, during)
    assert (window.opens_s, window.closes_s) == (10.0, 20.0)
    spread = step("up", "upgrade", {"of": ["n1", "n2", "n3"], "to": "v2"}, "10s", onset=("4s", "listed"))
    assert times(upgrades(spread)) == {"up": (10.0, 14.0)}


def test_conditional_rolling_upgrade_advances_one_batch_at_a_time():
    roll = Roll(next=All(()), within=None, batch=2)
    plan = upgrades(step("up", "upgrade", {"of": ["n1", "n2", "n3"], "to": "v2"}, "10s", roll=roll))
    assert occurrence_named(plan, "up").pending == (("n3",),)
    on = activate_batch(plan, "up", 17.0)
    assert times(on) == {"up": (10.0, 17.0)}
    assert spans(occurrence_named(on, "up")) == [(10.0, None, ["n1", "n2"]), (17.0, None, ["n3"])]


def test_later_upgrade_supersedes_a_permanent_upgrade():
    first = step("up", "upgrade", {"of": ["n1", "n2"], "to": "v2"}, "10s")
    plan = upgrades(first, step("on", "upgrade", {"of": "n1", "to": "v3"}, "20s"))
    assert model_at(plan, 19.9).describe().get("versions", {}) == {"n1": "v2", "n2": "v2"}
    assert model_at(plan, 50.0).describe().get("versions", {}) == {"n1": "v3", "n2": "v2"}
    assert spans(occurrence_named(plan, "up")) == [(10.0, 20.0, ["n1"]), (10.0, None, ["n2"])]


def test_temporary_upgrade_rolls_back_to_the_earlier_permanent_upgrade():
    first = step("up", "upgrade", {"of": "n1", "to": "v2"}, "10s")
    plan = upgrades(first, step("try", "upgrade", {"of": "n1", "to": "v3"}, "20s", "5s"))
    assert [model_at(plan, t).describe().get("versions", {}) for t in (19.0, 20.0, 25.0, 99.0)] == [
        {"n1": "v2"},
        {"n1": "v3"},
        {"n1": "v2"},
        {"n1": "v2"},
    ]
    assert spans(occurrence_named(plan, "up")) == [(10.0, 20.0, ["n1"]), (25.0, None, ["n1"])]


@pytest.mark.parametrize(
    ("at", "lasting", "refused"),
    [("10s", None, True), ("15s", "5s", True), ("5s", "10s", True), ("40s", "5s", False)],
)
def test_overlapping_upgrades_of_a_node_are_rejected(at, lasting, refused):
    one = step("one", "upgrade", {"of": "n1", "to": "v2"}, "10s", "20s")
    two = step("two", "upgrade", {"of": "n1", "to": "v3"}, at, lasting, line=8)
    if not refused:
        assert upgrades(one, two).occurrences
        return
    with pytest.raises(PlanError) as error:
        upgrades(one, two)
    assert [(p.step, p.line, p.text) for p in error.value.problems] == [
        ("two", 8, "two upgrades at once of n1: this step overlaps 'one'")
    ]


def test_upgrade_to_an_undefined_version_is_rejected():
    up = step("up", "upgrade", {"of": ["n1", "n2"], "to": "v9"}, "10s", line=4)
    with pytest.raises(PlanError) as error:
        upgrades(up)
    assert [(p.line, p.text) for p in error.value.problems] == [
        (4, "n1 and 1 more have no version 'v9' (the group defines: v1, v2, v3)")
    ]
    with pytest.raises(PlanError, match="the group defines: none"):
        planned(up)
