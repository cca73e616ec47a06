"""A step with ``measure`` leaves the recovered network alone, on simulated hosts."""

from math import inf

import pytest

from runner.engine.periods import Periods
from runner.judge.judge import judge
from runner.networks.drivers import nodes_of
from runner.plan.edits import InvalidStep, scenario_with_steps
from runner.plan.periods import period_s
from runner.plan.planner import make
from runner.plan.render.duration import expected_duration_s
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.scenario import load
from tests.builders.simulated_engine import simulated_run

NETWORK = {"driver": "local", "nodes": {"count": 4, "use": "devnet", "versions": {"v2": {}}}}
WAIVER = {"check": "agree", "fact": "state", "reason": "the simulated nodes have none"}
KEYS = {"seatrial": 2, "network": NETWORK, "recovery": "10s", "waive": WAIVER}
SPLIT = {"for": "2s", "partition": "halves"}
FIRST, SECOND = (SPLIT | {"measure": "20s", "name": name} for name in ("first", "second"))
CALLS_S = 3.0


class SlowRounds:
    def __init__(self, clock):
        self.clock, self.started = clock, {}

    def start(self, step):
        self.started[step] = self.clock.t

    def poll(self):
        return self.clock.t >= max(self.started.values(), default=-inf) + CALLS_S


@pytest.fixture
def rounds(monkeypatch):
    made = SlowRounds(None)

    def with_slow_rounds(clock, watch, write, rounds):
        made.clock = clock
        return Periods(clock, watch, write, made)

    monkeypatch.setattr("runner.engine.live_run.Periods", with_slow_rounds)
    return made


@pytest.mark.parametrize("early", ["", "decided"])
def test_the_next_step_and_the_end_wait_for_the_period_and_its_calls(monkeypatch, tmp_path, rounds, early):
    with simulated_run(monkeypatch, tmp_path, early=early, timeline=[FIRST, SECOND], **KEYS) as run:
        run.end()
    _, healed, second, healed_again, *_ = run.when("model")
    assert [one["step"] for one in run.events("period")] == ["first", "second"]
    assert rounds.started[None] + CALLS_S <= run.when("steady")[0]
    for period, heal, following in zip(
        run.events("period"), (healed, healed_again), (second, *run.when("heal")), strict=True
    ):
        assert period["from"] >= heal + RECOVERY_HOLD_S
        assert period["t"] - period["from"] == pytest.approx(20, abs=0.6)
        assert rounds.started[period["step"]] == pytest.approx(period["t"], abs=0.01)
        assert CALLS_S <= following - period["t"] < CALLS_S + 6


@pytest.mark.parametrize("timeline", [[FIRST], [FIRST, SECOND]])
def test_a_missed_recovery_has_no_period_and_ends_the_run(monkeypatch, tmp_path, rounds, timeline):
    with simulated_run(monkeypatch, tmp_path, timeline=timeline, **KEYS) as run:
        run.hosts.halts_at = 10.0
        run.end()
    assert not run.events("period")
    assert judge(run.live.scenario_to_judge, run.written).verdict == "violated"


def test_a_halt_in_a_period_is_a_violation_also_after_the_deadline(monkeypatch, tmp_path, rounds):
    with simulated_run(monkeypatch, tmp_path, timeline=[FIRST], **KEYS) as run:
        run.hosts.halts_at = 26.0
        run.end()
    assert run.when("model")[1] + 10 < 26 < run.when("period")[0]
    assert judge(run.live.scenario_to_judge, run.written).verdict == "violated"


@pytest.mark.parametrize(("halts_at", "length_s"), [(8.0, None), (20.0, 7), (45.0, 20)])
def test_the_time_before_a_planned_halt_is_measured_after_its_calls(
    monkeypatch, tmp_path, rounds, halts_at, length_s
):
    upgrade = {"when": {"log": "HALT"}, "within": "1m", "upgrade": {"to": "v2", "upon": "halt"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[upgrade | {"measure": "20s"}], **KEYS) as run:

        def halt():
            for node in ("n1", "n2", "n3", "n4"):
                since = {"from": run.clock.to_monotonic(run.clock.t - 0.05)}
                run.hosts.emit("line", node=node, pattern="HALT", text="HALT", **since)

        run.clock.at(halts_at, halt)
        run.end()
    *before, after = run.events("period")
    assert after["from"] > halts_at
    assert len(before) == (length_s is not None)
    for period in before:
        assert period["step"] == ""
        assert rounds.started[""] + CALLS_S <= period["from"] < period["t"] <= halts_at
        assert period["t"] - period["from"] == pytest.approx(length_s, abs=3)


@pytest.mark.parametrize(("block_s", "length_s"), [(None, 20), (1, 20), (5, 50), (600, 80)])
def test_a_slow_chain_gets_ten_blocks_within_a_bound(block_s, length_s):
    (step,) = load(KEYS | {"timeline": [FIRST]}).scenario.timeline
    assert period_s(step, {}, block_s) == length_s


def planned(*timeline):
    scenario = load(KEYS | {"timeline": [*timeline], "limits": {"lose_quorum": True}}).scenario
    return make(scenario, nodes_of(scenario.network), 1)


@pytest.mark.parametrize("last", [SPLIT, {"for": "2s", "kill": {"where": "height > 1", "pick": 1}}])
def test_the_expected_time_has_each_period_once(last):
    plain = expected_duration_s(planned(SPLIT, last), brief=True)
    measured = expected_duration_s(planned(FIRST, last | {"measure": "100s"}), brief=True)
    assert 120 <= measured - plain < 135


def test_a_step_can_be_injected_beside_periods_but_has_none():
    assert len(scenario_with_steps(planned(FIRST), [SPLIT | {"at": "90s"}]).timeline) == 2
    with pytest.raises(InvalidStep):
        scenario_with_steps(planned(SPLIT), [FIRST | {"at": "90s"}])


@pytest.mark.parametrize(
    ("keys", "word"),
    [
        (
            {"timeline": [FIRST, SPLIT | {"at": "10s"}, SPLIT | {"at": "end of partition-2"}]},
            "after_recovery",
        ),
        ({"timeline": [FIRST, SPLIT, SPLIT | {"at": "end of first"}]}, "after_recovery"),
        ({"timeline": [FIRST, SPLIT | {"when": "up", "within": "1m"}]}, "after_recovery"),
        ({"timeline": [FIRST | {"measure": "0s"}]}, "longer"),
        ({"timeline": [FIRST | {"for": "rest"}]}, "for: rest"),
        ({"timeline": [FIRST, SECOND], "limits": {"time": "30s"}}, "limits.time"),
        ({"timeline": [FIRST | {"at": "1s"}], "seatrial": 1}, "seatrial: 2"),
    ],
)
def test_a_period_that_cannot_be_undisturbed_is_one_error(keys, word):
    (problem,) = load({"seatrial": 2, "network": NETWORK, **keys}).problems
    assert word in problem.message


def test_a_later_step_may_take_its_time_from_one_that_waits():
    timeline = [FIRST, SPLIT | {"name": "b"}, {"at": "b + 1s", "restart": "n1"}]
    assert load(KEYS | {"timeline": timeline}).scenario
