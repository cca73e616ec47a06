"""Live evaluation of the steady state, triggers and pending expectations matches the final verdict."""

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, names, scenario, that

N = names(4)


def following(expectations, journal, *, until=1e9):
    watch = LiveJudge(scenario(*expectations))
    for event in journal.events():
        if event["t"] <= until:
            watch.feed(event)
            yield event["t"], watch


def test_steady_state_is_reached_after_the_hold_period():
    world = World(list(N), edges=lambda t: [] if t < 4 else [(a, b) for a in N for b in N if a < b])
    journal = Journal(world, until=20, zero=None)
    before = [expect("before", "connected", of="faults", hold="5s")]
    reached = [t for t, w in following(before, journal) if w.steady(t).reached]
    assert reached[0] == 9.0
    why = [w.steady(t).reason for t, w in following(before, journal, until=5.0)]
    assert "held for 1.0 s of 5 s" in why[-1]
    assert "do not connect" in why[3]


def test_default_hold_period_is_the_longer_of_three_seconds_and_three_block_intervals():
    def at(pace):
        journal = Journal(World(list(N), lambda t, n: chain(t / pace)), until=40, zero=None)
        return next(
            (t, w.steady(t).learnt)
            for t, w in following([expect("before", "height >= 0", of="faults")], journal)
            if t > 20 and w.steady(t).reached
        )[1]

    assert at(0.5) == {"hold_s": 3.0, "interval_s": pytest.approx(0.5, abs=0.05)}
    assert at(4)["hold_s"] == pytest.approx(12.0, abs=1)


def test_steady_state_fails_after_its_deadline():
    world = World(list(N), edges=lambda t: [("n1", "n2")])
    before = [expect("before", "connected", of="faults", within="8s")]
    failed = [
        (t, w.steady(t))
        for t, w in following(before, Journal(world, until=20, zero=None))
        if w.steady(t).failed
    ]
    assert failed[0][0] == 9.5
    assert "not met within 8 s: n3, n4 do not connect" in failed[0][1].reason


def test_a_steady_state_that_comes_too_late_names_what_was_missing():
    world = World(list(N), edges=lambda t: [(a, b) for a in N for b in N if a < b and (t > 9 or b != "n4")])
    before = [expect("before", "connected", of="faults", within="8s")]
    states = [w.steady(t) for t, w in following(before, Journal(world, until=11, zero=None))]
    assert "n4" in next(one for one in states if one.failed).reason


def test_default_steady_state_requires_every_node_to_respond():
    world = World(list(N), lambda t, n: "refused" if n == "n4" and t < 6 else chain(t))
    reached = [t for t, w in following([], Journal(world, until=10, zero=None)) if w.steady(t).reached]
    assert reached[0] == 6.0


def test_default_steady_state_times_out_if_a_node_never_responds_validly():
    world = World(list(N), lambda t, n: "its response is no JSON" if n == "n4" else chain(t))
    failed = [(t, w.steady(t)) for t, w in following([], Journal(world, until=70, zero=None))]
    at, state = next((t, s) for t, s in failed if s.failed)
    assert 61 <= at <= 62
    assert state.reason == "not met within 60 s: n4 responds, but its response is no JSON"


def test_trigger_counts_progress_from_the_time_it_was_armed():
    journal = Journal(World(list(N)), until=30)
    progress = that({"progress": {"fact": "height", "gain": 5}})
    held = [
        t
        for t, w in following([], journal)
        if t > 10 and w.evaluate(progress, since=5.0).answer is Answer.HELD
    ]
    assert held[0] == 15.0, "5 blocks after 5 s on the timeline, which is 10 s on the run's clock"


def test_log_trigger_ignores_lines_logged_before_it_was_armed():
    journal = Journal(World(list(N)), until=20).add("log", 7.0, node="n1", pattern="x", text="x")
    line = that({"log": "x"})
    *_, (_, watch) = following([], journal)
    assert watch.evaluate(line, since=0.0).answer is Answer.HELD
    assert watch.evaluate(line, since=3.0).answer is Answer.VIOLATED


def test_conditions_are_unknown_before_the_first_sample():
    watch = LiveJudge(scenario())
    assert watch.evaluate(that("connected")).answer is Answer.UNKNOWN
    assert watch.steady(0.0).reached is False
    assert watch.facts() == {}


def test_log_patterns_are_collected_from_all_expectations():
    watch = LiveJudge(
        scenario(expect("always", {"not": {"log": "a.b"}}), expect("always", {"log": {"match": "c+"}}))
    )
    assert watch.patterns() == {"a.b": r"a\.b", "c+": "c+"}


def test_pending_expectation_reports_the_time_left_and_the_unmet_condition():
    world = World(list(N))
    world.edges = lambda t: [("n1", "n2"), ("n3", "n4")] if 10 <= t < 24 else world.mesh(t)
    journal = Journal(world, until=40).split(10, 20, [["n1", "n2"], ["n3", "n4"]])
    after = expect("after", "connected", of="split", within="10s", hold="3s")
    states = {t: w.pending(t) for t, w in following([after], journal)}
    assert states[15.0] == []
    (open_now,) = states[22.0]
    assert (open_now.state, open_now.left_s) == ("open", pytest.approx(11, abs=0.1))
    assert "n3, n4 do not connect" in open_now.reason
    (held,) = states[27.0]
    assert (held.state, held.answer) == ("held", Answer.HELD)


def test_live_result_matches_the_final_verdict():
    world = World(list(N))
    world.edges = lambda t: [("n1", "n2"), ("n3", "n4")] if 10 <= t < 24 else world.mesh(t)
    journal = Journal(world, until=40).split(10, 20, [["n1", "n2"], ["n3", "n4"]])
    after = expect("after", "connected", of="split", within="10s", hold="3s")
    *_, (t, watch) = following([after], journal)
    verdict = judge(scenario(after), journal.events())
    assert watch.pending(t)[0].state == verdict.expectations[0].verdict == "held"


def test_conditions_created_for_a_single_evaluation_do_not_share_cached_results():
    """Concurrent rolling faults create such conditions, each for a single evaluation."""
    world = World(list(N), lambda t, n: "refused" if n in ("n2", "n3") else chain(t))
    *_, (_, watch) = following([], Journal(world, until=10))
    for _ in range(5):
        answers = [watch.evaluate(that({"up": {"of": [n]}}), since=0.0).answer for n in N]
        assert answers == [Answer.HELD, Answer.VIOLATED, Answer.VIOLATED, Answer.HELD]


def test_target_selection_uses_the_same_current_facts_as_predicates():
    """Derived facts are included, so that ``where: lag > 3`` works."""

    def facts(t, n):
        reported = {"head": [int(t) - (4 if n == "n2" else 0), "x"]}
        return {**reported, "peers": 3} if t < 8 else reported

    *_, (_, watch) = following([], Journal(World(list(N), facts), until=10))
    assert [watch.facts()[n]["lag"] for n in N] == [0, 4, 0, 0]
    assert watch.facts()["n1"]["height"] == 10
    assert watch.facts()["n1"]["restarts"] == 0
    assert "peers" not in watch.facts()["n1"], "a fact that is no longer reported is dropped"
