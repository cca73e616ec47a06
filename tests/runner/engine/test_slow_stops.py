"""The time that a node spends stopping postpones what follows."""

import pytest

from tests.builders.simulated_engine import simulated_run
from tests.runner.engine.test_standard_recovery import WAIVER

RESTART = {"name": "step", "at": "5s", "restart": {"of": "n1", "signal": "term"}}
RECOVERS = {"after": "faults", "within": "5s", "hold": "3s", "that": "connected"}
STOP_S = 40.0


def stop_slowly(run, *, ends: bool = True) -> None:
    def schedule() -> None:
        at = run.when("steady")[0] + 5
        run.clock.at(at, lambda: run.hosts.emit("stopping", node="n1", signal="term", timeout_s=60.0))
        if ends:
            run.clock.at(
                at + STOP_S, lambda: run.hosts.emit("stopped", node="n1", took_s=STOP_S, code=0, forced=False)
            )
            run.clock.at(at + STOP_S, lambda: run.hosts.emit("started", node="n1", pid=9, why="restart"))

    run.clock.at(4.0, schedule)


def test_a_slow_stop_does_not_shorten_the_recovery_window(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[RESTART], expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        assert run.when("heal") == [pytest.approx(run.when("stopped")[0] + 5 + 3 + 1, abs=0.2)]


def test_the_wait_for_a_stop_that_is_never_reported_is_bounded(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[RESTART], expect=[RECOVERS]) as run:
        stop_slowly(run, ends=False)
        assert run.end()[0] == "plan"
        assert 60 < run.when("heal")[0] - run.when("stopping")[0] < 80


def test_a_step_that_waits_for_a_recovery_also_waits_for_the_stop(monkeypatch, tmp_path):
    later = {"name": "later", "at": "0s", "after_recovery": True, "for": "2s", "pause": "n2"}
    with simulated_run(monkeypatch, tmp_path, timeline=[RESTART, later], expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        assert run.when("trigger")[0] >= run.when("stopped")[0] + 3


def test_a_roll_waits_for_its_condition_from_the_end_of_the_stop(monkeypatch, tmp_path):
    roll = {
        **RESTART,
        "restart": {"of": ["n1", "n2"], "signal": "term"},
        "roll": {"next": "up", "within": "5s"},
    }
    with simulated_run(monkeypatch, tmp_path, timeline=[roll], expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        assert run.when("step")[-1] > run.when("stopped")[0]


@pytest.mark.parametrize("offset_s", [0, 4])
@pytest.mark.parametrize(
    "step", [RESTART, {"name": "step", "at": "5s", "for": "2s", "kill": RESTART["restart"]}]
)
def test_a_step_ends_when_its_stops_have_ended(step, offset_s, monkeypatch, tmp_path):
    later = {"name": "later", "at": f"end of step + {offset_s}s", "for": "2s", "pause": "n2"}
    last = {"name": "last", "at": "end of later + 1s", "for": "1s", "pause": "n2"}
    with simulated_run(monkeypatch, tmp_path, timeline=[step, later, last], expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        _, second, third = run.events("step")
        assert -0.01 <= second["start"] - run.when("stopped")[0] - offset_s < 0.7
        assert third["start"] == pytest.approx(second["end"] + 1)


def test_a_stop_that_ends_inside_its_step_moves_nothing(monkeypatch, tmp_path):
    step = {"name": "step", "at": "5s", "for": "45s", "kill": RESTART["restart"]}
    later = {"at": "end of step", "for": "2s", "pause": "n2"}
    with simulated_run(monkeypatch, tmp_path, timeline=[step, later], expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        first, second = run.events("step")
        assert second["start"] == pytest.approx(first["end"])


@pytest.mark.parametrize(("fixed_s", "delay_s"), [(20, STOP_S), (46, STOP_S), (50, 0)])
def test_fixed_times_move_only_if_a_postponed_step_would_meet_them(fixed_s, delay_s, monkeypatch, tmp_path):
    timeline = [
        RESTART,
        {"name": "later", "at": "end of step + 1s", "for": "2s", "pause": "n2"},
        {"name": "fixed", "at": f"{fixed_s}s", "for": "2s", "pause": "n1"},
        {"name": "last", "at": "60s", "for": "2s", "pause": "n2"},
    ]
    with simulated_run(monkeypatch, tmp_path, timeline=timeline, expect=[RECOVERS]) as run:
        stop_slowly(run)
        assert run.end()[0] == "plan"
        starts = {one["step"]: one["start"] - run.when("steady")[0] for one in run.events("step")}
        assert [starts["fixed"], starts["last"]] == pytest.approx([fixed_s + delay_s, 60 + delay_s], abs=0.7)


def test_the_replacement_of_a_pod_does_not_use_up_the_deadline_of_a_roll(monkeypatch, tmp_path):
    roll = {"at": "5s", "restart": ["n1", "n2"], "roll": {}}
    with simulated_run(
        monkeypatch, tmp_path, seatrial=2, recovery="10s", timeline=[roll], waive=WAIVER
    ) as run:

        def replace(*, done: bool) -> None:
            run.hosts.silent = frozenset(() if done else ["n1"])
            if not done:
                run.hosts.emit("exited", node="n1", pid=7, code=0, expected=True)
            run.hosts.emit("replace", node="n1", version=None, wipe=False, done=done)
            if done:
                run.hosts.emit("started", node="n1", pid=9, why="supervisor")

        def schedule() -> None:
            at = run.when("steady")[0] + 5.1
            run.clock.at(at, lambda: replace(done=False))
            run.clock.at(at + STOP_S, lambda: replace(done=True))

        run.clock.at(6.0, schedule)
        assert run.end()[0] == "plan"
