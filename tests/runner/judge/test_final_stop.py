"""What a node reports during the final stop counts for safety, and for nothing else."""

import pytest

from runner.judge.judge import index_of, judge
from runner.judge.standard.unstopped_versions import unstopped_versions
from runner.scenario import load
from tests.builders.journals import Journal, World
from tests.runner.judge.test_standard_checks import NODES, at_n1, chain, rollback_at

OVER, STOPPED = 40.0, 46.0
SCENARIO = {
    "seatrial": 2,
    "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
    "timeline": [{"at": "2s", "for": "4s", "isolate": "n4", "name": "split"}],
}


def events_until(end, facts, why="plan"):
    return list(Journal(World(NODES, facts), end, why=why).split(12.0, 16.0, [NODES[:3], ["n4"]]).events())


def with_final_stop(facts=lambda t, node: chain(t), code=0, why="plan"):
    """Return a run that ends with a stop of n1, which takes 6 s. Without a ``code``, it never ends."""
    *events, end = events_until(OVER, facts, why)
    late = (one for one in events_until(STOPPED, facts) if one["event"] == "sample" and one["t"] > end["t"])
    exit_events = [
        {"t": STOPPED, "event": "stopped", "node": "n1", "took_s": 6.0, "code": code, "forced": code == -9},
        {"t": STOPPED, "event": "exited", "node": "n1", "pid": 8, "code": code, "expected": True},
    ]
    return [
        *events,
        {"t": end["t"], "event": "final_stop", "nodes": ["n1"]},
        {"t": end["t"] + 0.01, "event": "stopping", "node": "n1", "signal": "term", "timeout_s": 10.0},
        *({"t": one["t"], "event": "stop_sample", "sample": one} for one in late),
        *(() if code is None else exit_events),
        {**end, "t": STOPPED + 1, "over": end["t"]},
    ]


@pytest.mark.parametrize(
    ("facts", "failed"),
    [
        (at_n1(42, lambda t: "refused"), set()),
        (at_n1(42, lambda t: chain(42)), set()),
        (rollback_at(43), {"never_back"}),
        (at_n1(43, lambda t: chain(t, "x", 42)), {"no_conflict"}),
    ],
)
def test_only_a_conflict_or_rollback_in_the_final_stop_fails(facts, failed):
    verdict = judge(load(SCENARIO).scenario, with_final_stop(facts))
    assert verdict.verdict == ("violated" if failed else "held")
    assert failed <= {cause.condition for one in verdict.expectations for cause in one.causes}


@pytest.mark.parametrize("why", ["plan", "decided"])
@pytest.mark.parametrize("others", [[], ["up"]])
@pytest.mark.parametrize(
    ("options", "code", "expected"),
    [
        ({"stop_within": "2s"}, 0, "violated"),
        ({"stop_within": "2s"}, -9, "violated"),
        ({"stop_within": "2s", "of": "n2"}, 0, "held"),
        ({"stop_within": "8s"}, 0, "held"),
        ({"stop_within": "8s"}, -9, "unknown"),
        ({"stop_within": "8s"}, None, "unknown"),
        ({}, -11, "violated"),
        ({}, 0, "held"),
    ],
)
def test_an_explicit_no_crash_judges_the_final_stop_only_in_always(options, code, expected, others, why):
    that = [{"no_crash": options}, *others]
    expect = [
        {"always": that, "name": "own"},
        {"after": "split", "within": "5s", "that": that, "name": "early"},
    ]
    verdict = judge(load(SCENARIO | {"expect": expect}).scenario, with_final_stop(code=code, why=why))
    results = {one.name: one.verdict for one in verdict.expectations}
    assert (results["own"], results["early"]) == (expected, "held")


@pytest.mark.parametrize(
    ("events", "was_tried"), [(with_final_stop(code=None), True), (events_until(OVER, World.facts), False)]
)
def test_a_stop_that_never_ends_was_tried(events, was_tried):
    (version,) = unstopped_versions(index_of(events)[0], load(SCENARIO).scenario.network)
    assert version.was_tried == was_tried


def test_a_crash_in_the_final_stop_is_not_put_down_to_a_version_whose_crash_was_waived():
    nodes = SCENARIO["network"]["nodes"] | {"version": "old", "versions": {"new": {"bugs": []}}}
    waiver = {"check": "no_crash", "steps": "split", "reason": "known"}
    scenario = load(SCENARIO | {"network": {"driver": "local", "nodes": nodes}, "waive": waiver}).scenario
    upgrade = Journal(World(NODES), OVER).model(17, {"versions": {"n1": "new"}})
    upgrade.add("exited", 16.9, node="n1", pid=7, code=-6, expected=False)
    upgrade.add("started", 17.1, node="n1", pid=8, why="restart")
    events = sorted([*with_final_stop(code=-6), *upgrade.extra], key=lambda event: event["t"])
    failures = [one for one in judge(scenario, events).expectations if one.verdict == "violated"]
    assert [one.node_versions for one in failures] == [{"n1": "new"}]


def test_a_waived_step_lasts_to_the_end_of_a_run_that_a_violation_ended():
    *events, end = events_until(OVER, lambda t, node: chain(t), "violated")
    crash = {"t": OVER + 0.5, "event": "exited", "node": "n1", "pid": 7, "code": 2, "expected": False}
    events += [crash, {**end, "t": OVER + 1, "over": OVER + 1}]
    waiver = {"check": "no_crash", "steps": "split", "reason": "known"}
    assert judge(load(SCENARIO).scenario, events).verdict == "violated"
    assert judge(load(SCENARIO | {"waive": waiver}).scenario, events).verdict != "violated"
