"""A runner that falls behind obeys its timers and signals, and a run continues after a host stall."""

import pytest

from tests.builders.simulated_engine import simulated_run

SPLIT = {"name": "split", "at": "5s", "for": "20s", "partition": "halves"}
RECOVERS = {"after": "split", "within": "5s", "hold": "3s", "that": "connected"}
NEVER = {**RECOVERS, "that": "height >= 1000"}


def fall_behind(run, monkeypatch):
    """Make every sample take longer than the sampling interval, up to a time that no test should reach."""
    convert = run.live.observation.convert_sample

    def slow(*arguments):
        run.clock.pass_time(0.9 if run.clock.t < 400 else 0.0)
        return convert(*arguments)

    monkeypatch.setattr(run.live.observation, "convert_sample", slow)


def test_a_backlog_does_not_delay_the_timeout(monkeypatch, tmp_path):
    limits = {"lose_quorum": True, "time": "20s"}
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], limits=limits) as run:
        run.clock.at(3.0, lambda: fall_behind(run, monkeypatch))
        assert run.end()[0] == "timeout"
        assert run.events("healed")[0]["left"] == []
        assert run.when("end")[0] < 33


def test_a_backlog_does_not_delay_a_signal(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT]) as run:
        run.clock.at(3.0, lambda: fall_behind(run, monkeypatch))
        run.clock.at(20.0, lambda: run.live.stop.ask("SIGTERM"))
        assert run.end() == ("interrupt", "SIGTERM")
        assert run.when("heal")[0] < 22
        assert run.hosts.state == {}


def test_run_injects_faults_on_time_and_keeps_every_sample_despite_an_event_backlog(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], expect=[RECOVERS]) as run:
        run.clock.at(3.0, lambda: fall_behind(run, monkeypatch))
        assert run.end() == ("plan", "")
        (zero,) = run.when("steady")
        assert [event["at"] for event in run.events("model")[:2]] == pytest.approx(
            [zero + 5, zero + 25], abs=1
        )
        assert max(run.when("sample")) >= zero + 33
        assert run.events("healed")[0]["left"] == []


@pytest.mark.parametrize(("expectation", "is_extended"), [(RECOVERS, False), (NEVER, True)])
def test_run_is_extended_after_a_host_stall_only_while_an_expectation_fails(
    monkeypatch, tmp_path, expectation, is_extended
):
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], expect=[expectation]) as run:
        stall = {"from": run.clock.to_monotonic(26.0), "to": run.clock.to_monotonic(31.0)}
        run.clock.at(31.0, lambda: run.hosts.emit("host_stall", **stall, lost_s=5.0, cause="suspended"))
        run.end()
        assert (run.when("heal")[0] > run.when("steady")[0] + 40) is is_extended
