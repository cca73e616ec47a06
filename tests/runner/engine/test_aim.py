"""Faults that select their targets by a fact, on a fake clock. Samples come every 0.5 s."""

import pytest

from runner.engine.replay import recorded_choices
from runner.judge.judge import index_of
from runner.scenario import load
from runner.verification.aim import aim_evidence
from runner.verification.fault_verification import prove
from tests.builders.formats import OWN_CHECKS
from tests.builders.simulated_engine import EVERY_S, simulated_run

NETWORK = {
    "driver": "local",
    "observe": {"http": "/", "ports": {"api": 80}, "facts": {"height": "height", "leader": "leader"}},
    "nodes": {"count": 4, "run": ["node"]},
}
LEADER = {"name": "hit", "at": "3.2s", "for": "1s", "isolate": {"where": "leader"}}
DUE = 3.2


@pytest.fixture
def led_by(monkeypatch, tmp_path):
    """Run steps on a network whose leader is a function of the time; return the finished run."""

    def finished(leader_at, *steps):
        with simulated_run(monkeypatch, tmp_path, timeline=list(steps), network=NETWORK) as run:
            run.hosts.reports = lambda node: {"leader": leader_at(run.clock.timeline()) == node}
            run.end()
        return run

    return finished


def strikes(run):
    steps = {one["trial"]: one for one in run.events("step")}
    return [(round(run.clock.timeline(one["start"]), 1), *one["targets"]) for one in steps.values()]


def at_next_sample(t):
    return pytest.approx(t + EVERY_S / 2, abs=EVERY_S / 2 + 0.06)


def aims(run):
    index, _ = index_of(run.written)
    return [item.agrees for one in index.occurrences.values() for item in aim_evidence(index, one)]


def test_a_fault_hits_the_node_that_began_to_match_after_the_last_sample(led_by):
    run = led_by(lambda t: "n1" if t < DUE - 0.01 else "n2", LEADER)
    assert strikes(run) == [(DUE, "n2")]
    assert prove(index_of(run.written)[0])["hit"].effective


@pytest.mark.parametrize("kind", ["isolate", "kill", "pause", "restart"])
def test_a_role_that_moves_between_the_poll_and_the_strike_leaves_the_fault_unverified(led_by, kind):
    step = {"at": "3.2s", kind: {"where": "leader"}} | ({} if kind == "restart" else {"for": "1s"})
    run = led_by(lambda t: "n1" if t < DUE - 0.001 else "n2", step)
    assert (strikes(run), aims(run)) == ([(DUE, "n1")], [None])


def test_a_missed_fault_is_not_proved(led_by):
    run = led_by(lambda t: "n1" if t < DUE - 0.001 else "n2", LEADER)
    assert prove(index_of(run.written)[0])["hit"].effective is None


def test_a_nested_selector_is_aimed_too(led_by):
    cut = {"from": {"where": "leader"}, "to": {"where": "leader == false"}}
    run = led_by(lambda t: "n1" if t < DUE - 0.001 else "n2", {"at": "3.2s", "for": "1s", "cut": cut})
    assert aims(run) == [None, None]


def test_a_byzantine_node_cannot_attract_a_fault(led_by):
    run = led_by(lambda t: "n4" if t < 5.9 else "n1", {"at": "1s", "byzantine": "n4"}, LEADER)
    assert strikes(run)[-1] == (at_next_sample(5.9), "n1")


def test_a_failover_before_the_next_sample_is_no_miss(led_by):
    run = led_by(
        lambda t: "n1" if t < DUE + 0.05 else "n2", {"at": "3.2s", "for": "1s", "kill": {"where": "leader"}}
    )
    assert aims(run) == [True]


def test_a_handover_in_a_graceful_stop_is_no_miss(led_by):
    step = {"at": "3.2s", "restart": {"where": "leader", "signal": "term"}}
    assert aims(led_by(lambda t: "n1" if t < DUE else "n2", step)) == [True]


def test_an_aim_without_its_poll_after_the_strike_is_unverified(led_by):
    run = led_by(lambda t: "n1", LEADER)
    run.written.remove(run.events("aim")[-1])
    assert aims(run) == [None]


@pytest.mark.parametrize(
    ("within", "elected_at", "hits"),
    [({}, 8.9, ["n3"]), ({}, 20, []), ({"within": "30s"}, 19.9, ["n3"])],
)
def test_a_step_waits_for_a_match_for_a_bounded_time(led_by, within, elected_at, hits):
    run = led_by(lambda t: "n3" if t > elected_at else None, LEADER | within)
    assert strikes(run) == [(at_next_sample(elected_at), node) for node in hits]
    assert [one["met"] for one in run.events("trigger")] == ([] if hits else [False])
    assert not (within and run.events("postponed"))


@pytest.mark.parametrize(
    ("modifier", "second"),
    [
        ({"repeat": {"times": 2, "every": "4s"}}, "n2"),
        ({"repeat": {"times": 2, "every": "4s", "redraw": False}}, "n1"),
        ({"for": "8s", "flap": {"every": "4s", "redraw": True}}, "n2"),
    ],
)
def test_each_occurrence_selects_again(led_by, modifier, second):
    run = led_by(lambda t: "n1" if t < 5 else "n2", LEADER | modifier)
    assert strikes(run) == [(DUE, "n1"), (DUE + 4, second)]


def test_when_guards_every_occurrence(led_by):
    guard = {"when": {"is": "leader", "share": "exactly 1"}, "within": "20s", "isolate": "n4"}
    run = led_by(
        lambda t: None if 7 < t < 11.9 else "n1", LEADER | guard | {"repeat": {"times": 3, "every": "4s"}}
    )
    assert [t for t, _ in strikes(run)] == [
        at_next_sample(DUE),
        at_next_sample(11.9),
        pytest.approx(16.4, abs=0.6),
    ]


def test_an_adversary_moves_to_each_new_leader_at_the_sample_that_shows_it(led_by):
    step = LEADER | {
        "for": "60s",
        "isolate": {"where": "leader", "but": "hit"},
        "until": {"is": "leader", "but": "hit", "share": "any"},
        "repeat": {"times": 3},
    }
    run = led_by(lambda t: f"n{1 + int(max(0, t + 0.1) // 5) % 4}", step)
    assert strikes(run) == [(DUE, "n1"), (at_next_sample(4.9), "n2"), (at_next_sample(9.9), "n3")]


def test_an_aimed_step_follows_a_change_that_is_due_at_the_same_time(led_by):
    run = led_by(
        lambda t: "n1",
        {"at": "3.2s", "restart": {"where": "leader"}},
        {"at": "3.2s", "for": "1s", "pause": "n2"},
    )
    assert [event["nodes"] for one in run.events("model") for event in one["events"]] == [["n1"]]


def test_a_replay_aims_again(led_by):
    others = [
        {"at": "5s", "for": "1s", "pause": {"but": "hit", "pick": 1}},
        {"at": "7s", "restart": "n1", "name": "fixed"},
    ]
    run = led_by(lambda t: "n1", LEADER, *others)
    assert list(recorded_choices(run.written, run.live.scheduler.plan.scenario)) == ["fixed"]


@pytest.mark.parametrize(
    "fields",
    [
        {"isolate": "n1", "within": "5s"},
        {"isolate": "n1", "repeat": {"times": 2}},
        {"isolate": {"where": "leader", "but": "hit"}},
        {"flap": {"every": "500ms", "redraw": True}, "until": "leader"},
    ],
)
def test_fields_that_could_have_no_effect_are_refused(fields):
    assert (
        len(load({**OWN_CHECKS, "network": NETWORK, "timeline": [LEADER | fields]}, file="s").problems) == 1
    )
