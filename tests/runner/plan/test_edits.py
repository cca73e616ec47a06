"""Edits to the plan of a running network."""

import pytest

from runner.networks.drivers import nodes_of
from runner.plan import edits
from runner.plan.changes import model_at
from runner.plan.model import PlanError
from runner.plan.planner import activate, make
from runner.scenario import load

TEXT = """
seatrial: 2
name: live
seed: 5
network: {driver: local, nodes: {count: 9, use: devnet}}
define: {well: [connected, {agree: head}]}
timeline:
  - {at: 2s, for: 8s, partition: {sides: [3, rest]}, name: split}
  - {at: 3s, for: rest, pause: {pick: 1}}
expect:
  - {before: faults, that: connected}
  - {after: split, within: 5s, that: well}
"""


@pytest.fixture
def plan():
    scenario = load(TEXT).scenario
    return make(scenario, nodes_of(scenario.network), 5)


def trials(plan):
    return {t.name: t for t in plan.occurrences}


def test_added_step_can_refer_to_existing_steps(plan):
    grown = edits.with_steps(
        plan,
        [
            {"at": "end of split + 5s", "for": "4s", "kill": {"of": "split.a", "pick": 1}, "name": "crash"},
            {"when": "height >= 3", "within": "9s", "restart": "crash", "name": "again"},
        ],
    )
    before, after = trials(plan), trials(grown)
    assert {n: after[n] for n in before} == before, "what was there stays as it was"
    assert (after["crash"].start_s, after["crash"].end_s) == (15, 19)
    assert set(after["crash"].chosen.targets) < set(before["split"].chosen.sides["a"])
    assert grown.open_steps == ("again",)
    assert trials(activate(grown, "again", 20))["again"].chosen.targets == after["crash"].chosen.targets


def test_seed_given_with_an_added_step_affects_only_the_targets_of_that_step(plan):
    step = {"at": "20s", "for": "1s", "pause": {"pick": 4}, "name": "more"}
    found = [edits.with_steps(plan, [step], seed=n) for n in range(6)]
    assert len({trials(one)["more"].chosen.targets for one in found}) > 2
    assert all(one.occurrences[:2] == plan.occurrences and one.seed == plan.seed for one in found)


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"at": "end of nothing", "for": "1s", "kill": "n1"}, "nothing"),
        ({"at": "1s", "for": "1s", "kill": "n1", "name": "split"}, "split"),
        ({"at": "1s", "for": "1s", "kill": "n77"}, "n77"),
    ],
)
def test_invalid_added_step_is_rejected_with_a_specific_error(plan, step, message):
    with pytest.raises(edits.InvalidStep, match=message):
        edits.with_steps(plan, [step])


def test_limits_apply_to_added_steps_unless_disabled(plan):
    step = {"at": "20s", "for": "1s", "kill": "nodes", "name": "all"}
    with pytest.raises(PlanError, match="lose_quorum"):
        edits.with_steps(plan, [step])
    assert len(trials(edits.with_steps(plan, [step], unlimited=True))["all"].chosen.targets) == 9


def test_ending_active_faults_keeps_later_steps_scheduled(plan):
    later = {"at": "30s", "for": "1s", "kill": "n1", "name": "later"}
    grown = edits.end_faults(edits.with_steps(plan, [later]), 5.0)
    assert {n: t.end_s for n, t in trials(grown).items()} == {"split": 5, "pause-2": 5, "later": 31}
    assert model_at(grown, 5.0).describe() == {}
    assert model_at(plan, 5.0).describe() != {}


def test_cleared_faults_do_not_return_when_steps_are_added(plan):
    left = edits.clear_faults(plan, 5.0)
    assert model_at(left, 60.0).describe() == {}
    grown = edits.with_steps(left, [{"at": "60s", "for": "1s", "pause": "n1", "name": "more"}])
    assert list(trials(grown)) == ["more"], "what lasted to the end does not come back"


def test_finished_steps_are_pruned_and_their_names_can_be_reused(plan):
    bare = make(edits.without_timeline(load(TEXT).scenario), plan.nodes, 5)
    steps = [
        {"at": "2s", "for": "8s", "partition": "halves", "name": "split"},
        {"at": "3s", "for": "2s", "kill": "n1", "name": "crash"},
        {"at": "4s", "for": "30s", "pause": "n2", "name": "nap"},
        {"at": "end of crash + 60s", "for": "1s", "pause": "n3", "name": "later"},
        {"when": "height < 0", "within": "1s", "for": "1s", "kill": "n1", "name": "in-vain"},
    ]
    grown = edits.with_steps(bare, steps)
    left = edits.prune_finished(edits.cancel_steps(grown, ["in-vain"], 10.0), 10.0)
    assert list(trials(left)) == ["crash", "nap", "later"], (
        "what is on, what is to come and what that hangs on"
    )
    assert left.open_steps == ()
    assert trials(edits.prune_finished(grown, 9.9)).keys() == trials(grown).keys()
    other = {"at": "20s", "for": "1s", "partition": {"sides": [1, "rest"]}, "name": "split"}
    again = trials(edits.with_steps(left, [other]))["split"]
    assert len(again.chosen.sides["a"]) == 1, "the first step's targets are not carried over"
    assert model_at(left, 20.0) == model_at(grown, 20.0)


def test_removing_the_timeline_keeps_the_steady_state_and_definitions():
    bare = edits.without_timeline(load(TEXT).scenario)
    assert bare.timeline == ()
    assert [e.phase for e in bare.explicit] == ["before"]
    step = {"when": "well", "within": "5s", "for": "1s", "kill": "n1", "name": "x"}
    assert edits.with_steps(make(bare, nodes_of(bare.network), 5), [step]).open_steps == ("x",)


@pytest.mark.parametrize("name", ["kill", "of", "signal", "at"])
def test_cancelling_a_step_drops_only_steps_that_depend_on_it(plan, name):
    """A step's name used with another meaning is not a dependency."""
    bare = make(edits.without_timeline(load(TEXT).scenario), plan.nodes, 5)
    steps = [
        {"at": "20s", "for": "5s", "partition": "halves", "name": name},
        {"at": "30s", "for": "10s", "kill": {"of": "n1", "signal": "kill"}, "name": "other"},
        {"at": f"end of {name} + 20s", "for": "1s", "pause": "n2", "name": "hangs"},
    ]
    left = edits.cancel_steps(edits.with_steps(bare, steps), [name], 1.0)
    assert trials(left).keys() == {"other"}


def test_cancelling_ends_active_steps_and_later_edits_do_not_restore_cancelled_steps(plan):
    steps = [
        {"at": "12s", "for": "20s", "partition": "halves", "name": "cut"},
        {"at": "13s", "for": "1s", "pause": "n1", "name": "naps", "repeat": {"times": 4, "every": "2s"}},
        {"at": "25s", "for": "5s", "partition": "halves", "name": "second"},
        {"at": "second - 11s", "for": "1s", "kill": {"of": "second.a", "pick": 1}, "name": "early"},
        {"when": "height < 0", "within": "1h", "for": "1s", "kill": "n1", "name": "waits"},
    ]
    others = [
        {"at": "end of cut + 1s", "for": "1s", "pause": "n3", "name": "follows"},
        {"at": "end of second + 1s", "for": "1s", "pause": "n3", "name": "hangs"},
        {"at": "26s", "for": "1s", "pause": "n4", "name": "stays"},
    ]
    bare = make(edits.without_timeline(load(TEXT).scenario), plan.nodes, 5)
    both = edits.with_steps(bare, [*steps, *others])
    left = edits.cancel_steps(both, {s["name"] for s in steps}, 15.5)
    ends = {name: (t.start_s, t.end_s) for name, t in trials(left).items()}
    assert ends == {
        "cut": (12, 15.5),
        "naps.1": (13, 14),
        "naps.2": (15, 15.5),
        "early": (14, 15),
        "follows": (16.5, 17.5),
        "stays": (26, 27),
    }
    assert left.open_steps == ()
    more = {"at": "40s", "for": "1s", "pause": "n1", "name": "more"}
    assert trials(edits.with_steps(left, [more])).keys() == {*ends, "more"}, "nothing comes back"
    free = edits.with_steps(edits.prune_finished(left, 30.0), [{**steps[2], "at": "40s"}])
    assert trials(free)["second"].start_s == 40
