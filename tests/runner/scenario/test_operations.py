"""``network.operations``: declarations, steps, plans and the default search."""

import pytest

from runner.campaigns.explore.documents import plan_timeline
from runner.campaigns.explore.inputs import load_space
from runner.campaigns.explore.operations import needing_exec
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search_space import rounds_of
from runner.campaigns.explore.shrink import shrink_schedule
from runner.engine.exec_policy import exec_problems
from runner.networks.drivers import nodes_of
from runner.plan.changes import phases
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.scenario import load
from tests.runner.scenario.scenario_texts import marked, scenario

NETWORK = "network:\n  driver: local\n  quorum: 1/2\n  nodes: {count: 5, run: [x]}\n"
OPERATIONS = """
    compact: {http: /compact/$name, ports: {api: 1}, but: n5}
    remove: {command: [ctl, remove, $name, 1.10], leaves: true, undo: add}
    add: {command: [ctl, add, $name], stake: 1}"""


def text(step="", operations=OPERATIONS):
    network = f"{NETWORK}  operations: {operations}\n"
    return scenario(
        network=network, step=step, expect="{after: faults, within: 9s, that: up}" if step else ""
    )


def plan(step):
    loaded = load(text(step)).scenario
    return make(loaded, nodes_of(loaded.network), 1)


@pytest.mark.parametrize(
    ("step", "operations"),
    [
        ("{at: 1s, request: {operation: «compct}}", OPERATIONS),
        ("{at: 1s, «for: 1s, request: {operation: compact}}", OPERATIONS),
        ("{at: 1s, request: «{operation: remove, may_fail: true}}", OPERATIONS),
        ("", "«[a]"),
        ("", "{a: «5}"),
        ("", "{«A b: {command: [x]}}"),
        ("", "{a: «{stake: 1}}"),
        ("", "{a: {command: [x], stake: «-1}}"),
        ("", "{a: {command: [x], undo: «b}}"),
        ("", "{a: {command: [x], of: «n9}}"),
        ("", "{a: {command: [«$nme]}}"),
        ("", "{a: {«operation: a}}"),
        ("", "{a: «{command: [x], stake: 1, leaves: true}}"),
        ("{at: 1s, request: {operation: a}}", "{a: «{command: [x], stake: 0, undo: b}, b: {command: [x]}}"),
    ],
)
def test_invalid_operation_gives_one_error_at_its_position(step, operations):
    plain, positions = marked(text(step, operations))
    assert [(problem.line, problem.column) for problem in load(plain).problems] == positions


def test_only_the_commands_that_a_step_uses_need_permission():
    steps = (
        "{at: 1s, request: {operation: compact}}",
        "{at: 1s, for: 1s, request: {operation: remove, of: n1}}",
    )
    assert [len(exec_problems(load(text(step)).scenario)) for step in steps] == [0, 2]


def test_operation_requests_round_trip_through_the_resolved_scenario():
    first = load(text("{at: 1s, for: 2s, request: {operation: remove, of: n1}}")).scenario
    for one in (first, load(first.resolved).scenario):
        request = one.timeline[0].fault
        assert request.command == ["ctl", "remove", "$name", "1.10"]
        assert (request.reversal.request.stake, request.reversal.after_s) == (1, 2)


@pytest.mark.parametrize(("selector", "targets"), [("", ("n1", "n2", "n3", "n4")), (", of: n5", ("n5",))])
def test_a_selector_in_the_step_overrides_the_selector_of_the_operation(selector, targets):
    assert (
        plan(f"{{at: 1s, request: {{operation: compact{selector}}}}}").occurrences[0].chosen.targets
        == targets
    )


def test_predicted_quorum_follows_a_membership_change_and_its_undo():
    steps = "{at: 2s, for: 4s, request: {operation: remove, of: n1}}\n{at: 0s, for: 9s, isolate: [n2, n3]}"
    assert [(phase.start_s, phase.votes) for phase in phases(plan(steps))] == [
        *((0, (3,)), (2, ())),
        *((6, (3,)), (9, (5,))),
    ]


@pytest.mark.parametrize(
    "steps",
    [
        "{at: 1s, request: {operation: remove}}",
        "{at: 1s, request: {operation: remove, of: n1}}\n{at: 2s, for: 1s, kill: [n2, n3]}",
    ],
    ids=["no stake", "no majority"],
)
def test_plan_is_rejected_if_a_removal_leaves_no_stake_or_no_running_majority(steps):
    with pytest.raises(PlanError):
        plan(steps)


@pytest.mark.parametrize(("allow_exec", "names"), [(False, ["compact"]), (True, ["compact", "remove"])])
def test_default_search_includes_command_operations_only_with_allow_exec(allow_exec, names):
    loaded = load(text("{at: 1s, restart: n1}")).scenario
    templates = load_space(None, 3, loaded, allow_exec=allow_exec).templates
    assert [step["request"]["operation"] for step in templates if "request" in step] == names
    assert needing_exec(loaded) == ["remove"]


def test_generated_schedule_has_at_most_one_membership_change_and_can_be_shrunk_to_that_change():
    loaded = load(text("{at: 1s, restart: n1}")).scenario
    space = load_space(None, 3, loaded, allow_exec=True)
    queue = ScheduleQueue(loaded, space, 1, Budget(60, None, lambda: 0.0))
    queue.excluded = {n for n, step in enumerate(space.templates) if not step.keys() & {"request", "restart"}}

    def removals(steps):
        return [step for step in steps if "remove" in str(space.written(step))]

    rounds = [steps for trial in queue.trials(5, 1) for steps in rounds_of(trial)]
    assert {len(removals(steps)) for steps in rounds} == {0, 1}
    failing = max(filter(removals, rounds), key=len)
    least = space.timeline(shrink_schedule(failing, lambda tried: next(filter(removals, tried), None)))
    assert [(step["for"], step["request"]["operation"]) for step in least] == [("5s", "remove")]
    assert plan_timeline(loaded, least, 1)[0].occurrences[0].fault.reversal
