"""Plan errors and warnings."""

from dataclasses import replace

import pytest

from faults.model import NetworkModel
from runner.plan.changes import holds_quorum, phases
from runner.plan.model import PlanError
from runner.plan.planner import activate, make
from runner.plan.validate.warnings import plan_warnings
from runner.plan.windows import occurrence_windows
from runner.scenario.model import All, Is, Limits, Not
from tests.builders.plans import CONNECTED, FREE, components, duration, expect, plan, progress, step

SPLIT = step("split", "partition", "halves", "10s", "20s", line=4)


def refused(*steps, **rest):
    with pytest.raises(PlanError) as error:
        plan(*steps, **rest)
    return [(p.step, p.line, p.text) for p in error.value.problems]


def test_overlapping_clock_strobes_on_one_node_are_rejected():
    one = step("s", "clock", {"of": "n1", "strobe": "200ms", "every": "100ms"}, "10s", "20s")
    two = step("t", "clock", {"of": ["n1", "n2"], "strobe": "50ms", "every": "1s"}, "20s", "20s", line=9)
    assert refused(one, two) == [("t", 9, "two clock strobes overlap on n1: this step overlaps 's'")]
    apart = step("t", "clock", {"of": "n1", "strobe": "50ms", "every": "1s"}, "30s", "20s")
    assert plan(one, apart).occurrences


def test_peak_blast_radius_above_the_limit_is_rejected():
    steps = [
        step("a", "pause", ["n1", "n2"], "10s", "20s"),
        step("b", "isolate", ["n3", "n4"], "20s", "20s", line=3),
    ]
    [(name, line, text)] = refused(*steps, limits=Limits(hit="40%"))
    assert (name, line) == ("b", 3)
    assert "at 20s this step together with a affects 4 of 9 nodes (44.4%)" in text
    assert plan(*steps, limits=Limits(hit="45%")).occurrences
    assert plan(
        step("p", "partition", {"sides": ["30%", "rest"]}, "1s", "5s"), limits=Limits(hit="34%")
    ).occurrences
    assert refused(step("r", "restart", "nodes", "1s"), limits=Limits(hit="50%"))
    assert plan(step("r", "restart", "nodes", "1s", roll="5s"), limits=Limits(hit="20%")).occurrences


def test_killing_a_majority_is_rejected_unless_limits_allow_it():
    kill = step("k", "kill", {"pick": 5}, "10s", "5s", line=6)
    [(name, line, text)] = refused(kill)
    assert (name, line) == ("k", 6)
    assert "leaves 4 of 9 nodes running, which is not a majority" in text
    assert plan(kill, limits=FREE).occurrences
    assert plan(step("k", "kill", {"pick": "minority"}, "10s", "5s")).occurrences
    two = [step("a", "kill", ["n1", "n4"], "10s", "20s"), step("b", "kill", ["n2", "n3", "n5"], "20s", "5s")]
    assert "together with a leaves 4 of 9" in refused(*two)[0][2]
    assert refused(step("k", "kill", "n1", "1s", "5s"), stakes=[10] + [1] * 8)


def test_validation_warns_if_a_kill_leaves_no_quorum():
    message = "k: the running nodes have no quorum during this fault (stake: 6 of 9)"
    kill = step("k", "kill", {"pick": "f+1"}, "10s", "5s")
    assert message in plan(kill).warnings
    assert message not in plan(kill, limits=FREE).warnings
    assert not plan(step("k", "kill", {"pick": "f"}, "10s", "5s")).warnings
    assert not plan(step("k", "kill", {"pick": 3}, "10s", "5s"), quorum=0.5).warnings


def test_validation_warns_if_a_fault_starts_inside_a_recovery_window():
    after = expect("after", "split", CONNECTED, "15s", "3s", line=8)
    crash = step("crash", "kill", "n1", "end of split + 10s", "5s")
    [text] = plan(SPLIT, crash, expectations=[after]).warnings
    assert "lasts from 30s to 48s" in text
    assert "'crash' starts inside it, at 40s" in text
    assert "despite: crash" in text
    despite = expect("after", "split", CONNECTED, "15s", despite=("crash",))
    assert not plan(SPLIT, crash, expectations=[despite]).warnings
    for at in ("48s", "29s"):
        assert not plan(SPLIT, step("crash", "kill", "n1", at, "5s"), expectations=[after]).warnings


def test_momentary_last_fault_is_not_inside_the_window_after_all_faults():
    last = step("last", "reset", {"between": ["n1", "nodes"]}, "40s")
    assert not plan(SPLIT, last, expectations=[expect("after", "faults", CONNECTED, "15s")]).warnings


def test_validation_warns_if_a_fault_is_triggered_inside_a_recovery_window():
    one = plan(
        SPLIT,
        step("x", "kill", "n1", None, "5s", when=All(())),
        expectations=[expect("after", "split", CONNECTED, "15s")],
    )
    assert "'x' starts inside it, at 40s" in plan_warnings(activate(one, "x", 40))[-1]


def test_step_after_the_run_time_limit_is_rejected():
    [(name, _, text)] = refused(step("x", "kill", "n1", "100s", "5s"), limits=Limits(time=duration("1m")))
    assert name == "x"
    assert "after the run's time limit (limits: time: 1m)" in text


def test_bandwidth_limit_is_rejected_with_chaos_mesh():
    slow = step("slow", "link", {"of": "n1", "delay": "10ms", "rate": "1mbit"}, "1s", "5s", line=3)
    parsed = plan(slow).scenario
    network = replace(parsed.network, driver="kubernetes", place={"mechanism": "chaos-mesh"})
    with pytest.raises(PlanError, match="'rate' is not supported with Chaos Mesh"):
        make(replace(parsed, network=network), plan(slow).nodes, 1)


def test_dependency_cycle_between_steps_is_rejected():
    found = refused(step("a", "kill", "n1", "end of b", "5s"), step("b", "kill", "n2", "a + 5s", "5s"))
    assert [p[0] for p in found] == ["a", "b"]
    assert "this step waits for 'b', which waits for 'a'" in found[0][2]


@pytest.mark.parametrize(
    ("steps", "message"),
    [
        (
            [step("x", "cut", {"from": "split.a", "to": "split.b"}, "15s", "5s")],
            "x: the fault has no effect: overlapping faults",
        ),
        (
            [step("k", "kill", "n1", "12s", "9s"), step("x", "kill", "n1", "14s", "5s")],
            "x: the fault has no effect: overlapping faults",
        ),
        (
            [step("k", "kill", "n1", "12s", "9s"), step("x", "pause", "n1", "14s", "5s")],
            "x: the fault has no effect",
        ),
        (
            [step("k", "kill", "n1", "12s", "9s"), step("x", "restart", "n1", "14s")],
            "none of its targets is running at that time",
        ),
        (
            [step("x", "clock", {"of": "n1", "offset": "+0s"}, "15s", "5s")],
            "x: the fault has no effect: the clock skew is zero",
        ),
        ([step("x", "clock", {"of": "n1", "drift": "+0ppm"}, "15s", "5s")], "the clock skew is zero"),
        (
            [step("x", "clock", {"of": "n1", "strobe": "0ms", "every": "100ms"}, "15s", "5s")],
            "the clock skew is zero",
        ),
        (
            [step("x", "clock", {"of": "n1", "strobe": "20s", "every": "5s"}, "15s", "5s")],
            "the clock skew is zero",
        ),
        (
            [step("x", "clock", {"of": "n1", "strobe": "1s", "every": "1s"}, "15s", "9s", flap=("2s", "1s"))],
            "the clock skew is zero",
        ),
        ([step("x", "start", "n1", "15s")], "all of its targets are already running"),
        ([step("x", "kill", "j1", "15s", "5s")], "its targets have not been started"),
    ],
)
def test_validation_warns_if_a_fault_has_no_effect(steps, message):
    warnings = plan(SPLIT, *steps, waits=["j1"]).warnings
    assert len(warnings) == 1
    assert message in warnings[0]


def test_validation_does_not_warn_if_every_fault_has_an_effect():
    others = [
        step("x", "cut", {"from": "split.a", "to": "split.b"}, "25s", "15s"),
        step("k", "kill", "n1", "12s", "9s"),
        step("r", "restart", ["n1", "n2"], "14s"),
        step("j", "start", "j1", "15s"),
        step("o", "clock", {"of": "n4", "offset": "-1ms"}, "15s", "5s"),
        step("d", "clock", {"of": "n5", "drift": "+1ppm"}, "15s", "5s"),
        step("f", "clock", {"of": "n6", "freeze": True}, "15s", "5s"),
        step("s", "clock", {"of": "n7", "strobe": "1s", "every": "4900ms"}, "15s", "5s"),
        step("e", "clock", {"of": "n8", "drift": "+1ppm"}, "15s", "rest"),
    ]
    assert plan(SPLIT, *others, waits=["j1"]).warnings == ()


@pytest.mark.parametrize(
    ("one", "message"),
    [
        (
            step("x", "cut", {"from": "n1", "to": "n2"}, "1s", "400ms"),
            "lasts 0.4s, too short to verify that it took effect",
        ),
        (step("x", "kill", "n1", "1s", "200ms"), "lasts 0.2s"),
        (step("x", "pause", "n1", "1s", "200ms"), "lasts 0.2s"),
        (step("x", "isolate", "n1", "1s", "9s", flap=("2s", "200ms")), "lasts 0.2s"),
        (
            step("x", "isolate", "n1", "1s", "9s", flap=("2s", "1800ms")),
            "is off for 0.2s, too short to verify that it was healed",
        ),
    ],
)
def test_validation_warns_if_a_fault_is_too_short_to_verify(one, message):
    assert [message in w for w in plan(one).warnings] == [True]


def test_validation_does_not_warn_if_a_fault_is_long_enough_to_verify():
    assert plan(step("x", "cut", {"from": "n1", "to": "n2"}, "1s", "500ms")).warnings == ()
    assert plan(step("x", "kill", "n1", "1s", "300ms")).warnings == ()
    assert plan(step("x", "isolate", "n1", "1s", "9s", flap=("600ms", "300ms"))).warnings == ()


@pytest.mark.parametrize(
    ("expectation", "message"),
    [
        (expect("during", "split", progress(), "2s"), "no node can reach a quorum from 10s to 30s (split)"),
        (
            expect("during", "split", All((CONNECTED, components(2))), "2s"),
            "the network is split into 2 components from 10s to 30s",
        ),
        (
            expect("during", "split", components(3), "2s"),
            "expects 'components == 3', but the predicted number of components is 2",
        ),
        (
            expect("during", "split", components(2), "20s"),
            "outlasts the fault 'split', which starts to heal at 30s",
        ),
        (
            expect("always", "", CONNECTED),
            "always: expects 'connected', but the network is split into 2 components",
        ),
    ],
)
def test_validation_warns_about_an_unsatisfiable_expectation(expectation, message):
    warnings = plan(SPLIT, expectations=[expectation]).warnings
    assert [message in w for w in warnings] == [True], warnings


@pytest.mark.parametrize(
    "expectation",
    [
        expect("during", "split", components(2), "2s"),
        expect("during", "split", Not(progress()), "2s"),
        expect("during", "split", progress({"fact": "finalized", "share": "any"}), "2s"),
        expect("after", "split", All((CONNECTED, progress())), "15s"),
        expect("before", "faults", CONNECTED),
        expect("during", "split", progress(), "20s", name="empty"),
    ],
)
def test_validation_does_not_warn_about_a_satisfiable_expectation(expectation):
    warnings = plan(SPLIT, expectations=[expectation]).warnings
    assert not [w for w in warnings if "expects" in w]


def test_validation_warns_if_progress_is_expected_from_nodes_without_a_quorum():
    lopsided = step("split", "partition", {"sides": {"small": "20%", "big": "rest"}}, "10s", "20s")
    fine = expect("during", "split", progress({"fact": "finalized", "of": "split.big"}), "2s")
    assert plan(lopsided, expectations=[fine]).warnings == ()
    wrong = expect("during", "split", progress({"fact": "finalized", "of": "split.small"}), "2s")
    assert "cannot reach a quorum" in plan(lopsided, expectations=[wrong]).warnings[0]
    killed = step("k", "kill", {"pick": "f+1"}, "10s", "5s")
    during = expect("during", "k", progress(), "1s")
    assert "no node can reach a quorum" in plan(killed, expectations=[during], limits=FREE).warnings[0]
    assert plan(step("k", "kill", {"pick": "f"}, "10s", "5s"), expectations=[during]).warnings == ()


def test_validation_warns_if_an_overlapping_partition_outlasts_the_recovery_window():
    ring = step("long", "partition", "halves", "20s", "100s")
    warnings = plan(SPLIT, ring, expectations=[expect("after", "split", CONNECTED, "15s")]).warnings
    assert ["the network is split into 2 components from 30s to 120s (long)" in w for w in warnings] == [True]


def test_validation_does_not_warn_if_recovery_is_possible_in_part_of_the_window():
    long = step("long", "partition", "halves", "20s", "15s")
    assert plan(SPLIT, long, expectations=[expect("after", "split", CONNECTED, "15s")]).warnings == ()


def test_component_count_of_a_node_subset_is_not_compared_to_the_whole_network():
    of_a_side = Is(bound=components(1).bound, of="split.a")
    assert plan(SPLIT, expectations=[expect("during", "split", of_a_side, "2s")]).warnings == ()


def test_expectation_windows_open_and_close_at_the_planned_times():
    one = plan(
        SPLIT,
        step("s", "isolate", ["n1", "n2"], "40s", "20s", heal="5s", repeat=(2, "50s", False)),
        step("p", "pause", "n3", "200s", "rest"),
    )

    def found(*args):
        return [(w.occurrence, w.opens_s, w.closes_s) for w in occurrence_windows(one, expect(*args))]

    assert found("during", "s", CONNECTED, "2s") == [("s.1", 42, 60), ("s.2", 92, 110)]
    assert found("during", "s.2", CONNECTED) == [("s.2", 90, 110)]
    assert found("after", "s.1", CONNECTED, "10s", "5s") == [("s.1", 65, 80)]
    assert found("after", "faults", CONNECTED, "10s") == [("", 115, 128)]
    assert found("during", "p", CONNECTED) == [("p", 200, None)]
    assert found("after", "p", CONNECTED, "1s") == []
    assert found("always", "", CONNECTED) == [("", 0, None)]


def test_each_plan_phase_lists_its_connected_components_and_those_that_have_a_quorum_of_stake():
    one = plan(
        step("split", "partition", {"sides": {"x": ["n1", "n2"], "y": "rest"}}, "10s", "10s"),
        step("k", "kill", "n1", "15s", "10s"),
        count=5,
        stakes=[50, 10, 10, 10, 10],
        limits=FREE,
    )
    summary = [
        (p.start_s, p.end_s, p.active, [len(c) for c in p.components], [len(c) for c in p.quorate])
        for p in phases(one)
    ]
    assert summary == [
        (0, 10, (), [5], [5]),
        (10, 15, ("split",), [3, 2], []),
        (15, 20, ("split", "k"), [3, 1], []),
        (20, 25, ("k",), [4], []),
        (25, None, (), [5], [5]),
    ]
    assert phases(one)[0].model == NetworkModel(tuple(f"n{i}" for i in range(1, 6)))


def test_quorum_requires_strictly_more_than_two_thirds():
    one = plan(SPLIT)
    assert not holds_quorum(6, 9, one)
    assert holds_quorum(6.1, 9, one)
    assert holds_quorum(7, 9, one)
