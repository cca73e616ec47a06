"""A later fault, a stall, an earlier peak or a workload excuses only an excess that ends."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

NODES = names(3)
SIDES = [NODES[:1], NODES[1:]]
BOUNDS = ["open_files <= before + 10", "threads < 20", "handles <= 150% of before"]


def run(amount, until=36.0):
    world = World(
        NODES,
        lambda t, node: {**chain(t), "handles": amount(t), "ok": amount(t) < 20},
        resources=lambda t, node: [2**20, amount(t), amount(t)],
    )
    return Journal(world, until).split(8, 10, SIDES)


def high(*periods, value=40):
    return lambda t: value if any(start < t < end for start, end in periods) else 10


def result(journal, *conditions, phase="after", **window):
    window = {"of": "split", "within": "8s", **window} if phase == "after" else {}
    checked = scenario(expect(phase, *conditions, **window), steps=("split",))
    return judge(checked, journal.events()).expectations[0]


def stall(journal, start, end, cause="suspended"):
    return journal.add(
        "host_stall", end, lost_s=0.95 * (end - start), cause=cause, **{"from": start, "to": end}
    )


@pytest.mark.parametrize("bound", BOUNDS)
@pytest.mark.parametrize("later_end", [17, 24])
@pytest.mark.parametrize(("outlasts_s", "verdict"), [(6, "held"), (99, "violated")])
def test_a_later_fault_excuses_only_an_excess_that_ends(outlasts_s, verdict, later_end, bound):
    journal = run(high((15, later_end + outlasts_s))).split(14, later_end, SIDES, "later")
    found = result(journal, bound, "up")
    assert (found.verdict, found.nodes["n1"].verdict) == (verdict, verdict)


@pytest.mark.parametrize(("until", "verdict"), [(24, "held"), (99, "unknown")])
def test_any_failure_is_followed_until_its_excuse_ends(until, verdict):
    assert result(run(high((15, until))).split(14, 17, SIDES, "later"), "ok").verdict == verdict


@pytest.mark.parametrize("bound", BOUNDS)
def test_a_stall_does_not_excuse_a_lasting_leak(bound):
    journal = stall(run(high((9, 99))), 15, 17).split(23, 24, SIDES, "later")
    assert result(journal, bound).verdict == "violated"


def test_a_stall_excuses_an_excess_that_ends_with_it():
    assert result(stall(run(high((15, 21))), 15, 17), BOUNDS[0]).verdict == "unknown"


@pytest.mark.parametrize(("phase", "verdict"), [("after", "unknown"), ("always", "violated")])
def test_a_starved_start_postpones_a_deadline_and_excuses_nothing_else(phase, verdict):
    assert (
        result(stall(run(high((10, 18))), 10, 18, "start"), "ok", phase=phase, within="1s").verdict == verdict
    )


@pytest.mark.parametrize(
    ("excess", "until", "verdict"),
    [
        ((10, 99), 25, "violated"),
        ((13.2, 99), 25, "violated"),
        ((10, 99), 15.6, "unknown"),
        ((14, 15.6), 25, "held"),
    ],
)
def test_a_window_does_not_close_while_an_excess_passes_as_a_peak(excess, until, verdict):
    journal = run(high((1.2, 2.4), (3.2, 4.4), excess), until)
    assert result(journal, BOUNDS[0], within="2s").verdict == verdict


@pytest.mark.parametrize("bound", BOUNDS)
@pytest.mark.parametrize(("until", "verdict"), [(12, "held"), (14.5, "unknown")])
def test_killing_a_leaking_node_is_no_recovery(until, verdict, bound):
    assert result(run(high((9, until))).kill(14, 15, NODES, "later"), bound).verdict == verdict


def test_a_recovery_is_not_dated_by_the_kill_of_the_failing_node():
    world = World(NODES, lambda t, node: {"ok": node != "n1" or not 9 < t < 15})
    journal = Journal(world, 30).split(8, 10, SIDES).kill(13, 16, ["n1"], "later")
    assert result(journal, "ok").recovery_s == pytest.approx(6.5, abs=0.5)


@pytest.mark.parametrize("back", [18.2, 19, 20, 25])
def test_a_failing_node_that_stays_down_past_the_deadline_has_not_recovered_by_it(back):
    world = World(NODES, lambda t, node: {"ok": node != "n1" or not 9 < t < 15})
    journal = Journal(world, 30).split(8, 10, SIDES).kill(13, back, ["n1"], "later")
    assert result(journal, "ok").verdict == "unknown"


def paused(fails_until, resumed):
    """Return a run in which n1 fails from 9 s on, and is paused at 13 s, with 5 s left until its deadline."""
    amount = high((9, fails_until))
    world = World(
        NODES,
        lambda t, node: {"ok": node != "n1" or amount(t) < 20},
        resources=lambda t, node: [2**20, amount(t) if node == "n1" else 10, 10],
    )
    journal = Journal(world, 60).split(8, 10, SIDES)
    journal.step("later", "pause", 13, resumed, targets=["n1"], claims=("paused",))
    return journal.model(13, {"status": {"n1": {"is": "paused"}}}).model(resumed, {})


@pytest.mark.parametrize(("until", "resumed"), [(20, 16), (24, 16), (15, 20), (28, 20)])
def test_a_paused_node_that_complies_after_the_deadline_has_not_recovered_by_it(until, resumed):
    assert result(paused(until, resumed), "ok").verdict == "unknown"


@pytest.mark.parametrize("conditions", [BOUNDS[:1], [BOUNDS[0], "threads < 20"]])
@pytest.mark.parametrize(("until", "resumed"), [(19.8, 16), (20.2, 20), (28, 25)])
def test_a_pause_across_the_deadline_leaves_a_leak_undecided(until, resumed, conditions):
    found = result(paused(until, resumed), *conditions)
    assert found.verdict == "unknown"
    assert found.remedy


def test_a_paused_node_may_release_an_amount_by_the_deadline():
    assert result(paused(17, 16), BOUNDS[0]).recovery_s == pytest.approx(7, abs=0.5)


@pytest.mark.parametrize(("until", "resumed"), [(21.8, 16), (25.8, 20)])
def test_a_leak_that_outlasts_a_pause_and_its_deadline_does_not_hold(until, resumed):
    assert result(paused(until, resumed), BOUNDS[0]).verdict != "held"


@pytest.mark.parametrize(("within", "verdict"), [("2s", "unknown"), ("8s", "held")])
def test_a_kill_does_not_settle_an_overdue_excess(within, verdict):
    journal = run(high((1.2, 2.4), (3.2, 4.4), (10, 14.5))).kill(14, 15, NODES, "later")
    assert result(journal, BOUNDS[0], within=within).verdict == verdict


@pytest.mark.parametrize("bound", BOUNDS[:2])
@pytest.mark.parametrize(
    ("amount", "verdict"),
    [
        (high((9.5, 11.6), value=25), "held"),
        (high((9.5, 11.6), value=90), "violated"),
        (high((9.5, 99), value=25), "violated"),
    ],
)
def test_the_connections_of_waiting_requests_are_no_leak(amount, verdict, bound):
    load = Load(NODES, 20, rate=30, answer=lambda node, t: ("ok", 1000 * (10 - t) if 8 < t < 10 else 4.0))
    assert result(load.write(run(amount, until=20)), bound, phase="always").verdict == verdict


def test_a_stage_is_timed_like_the_recovery_itself():
    world = World(NODES, lambda t, node: chain(t, "x") if node == "n1" and 14 < t < 20 else chain(t))
    journal = Journal(world, 40).split(8, 10, SIDES).split(12, 13, SIDES, "later")
    found = result(journal, {"agree": "head"}, within="15s", hold="8s")
    # The recovery is dated before the later split.
    assert found.stages["heads_s"] == found.recovery_s == pytest.approx(0.5, abs=0.1)


@pytest.mark.parametrize(("later", "verdict"), [([(10, 99)], "violated"), ([(11, 13), (14, 16)], "held")])
def test_peaks_that_fill_most_of_the_baseline_are_not_its_level(later, verdict):
    assert result(run(high((3.7, 5.7), (6.7, 8.2), *later), 25), BOUNDS[0], within="2s").verdict == verdict


def test_a_leak_that_begins_just_before_a_later_fault_is_followed_past_it():
    assert result(run(high((18.2, 99))).split(19.5, 24, SIDES, "later"), BOUNDS[0]).verdict == "violated"


def test_a_leak_that_prevents_a_recovery_is_followed_past_a_stall_and_a_later_fault():
    journal = stall(run(high((9, 99))), 10.5, 12.5).split(13, 14.5, SIDES, "later")
    assert result(journal, BOUNDS[0], within="5s", hold="1s").verdict == "violated"


def test_a_node_that_a_later_step_restarts_has_no_leak():
    world = World(
        NODES,
        lambda t, node: "refused" if node == "n2" and 15 < t < 50 else chain(t),
        resources=lambda t, node: None if node == "n2" and 15 < t < 50 else [2**20, 10, 10],
    )
    journal = Journal(world, 70).split(8, 10, SIDES)
    journal.step("later", "restart", 15, 15, targets=["n2"], claims=("restarted",))
    journal.add(
        "model",
        15,
        state={},
        events=[{"do": "restart", "nodes": ["n2"]}],
        asked=15,
        at=15,
        done=15,
        key="later",
    )
    journal.add("exited", 15.01, node="n2", pid=7, code=None, expected=True)
    journal.add("started", 49.9, node="n2", pid=8, why="supervisor")
    assert result(journal, BOUNDS[0]).verdict == result(journal, "up").verdict != "violated"
