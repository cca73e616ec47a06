"""Heartbeats slow down only far from faults."""

from itertools import pairwise

import pytest

from runner.judge.judge import judge
from tests.builders.simulated_engine import simulated_run

RECOVERS = {"after": "faults", "within": "30s", "hold": "3s", "that": "connected"}


def slow_periods(run):
    """Return the periods of the timeline in which the agents were asked for slow heartbeats."""
    (zero,) = run.when("steady")
    periods, began = [], None
    for t, do, fields in run.hosts.asked:
        if do == "silence" and fields.get("slow"):
            began = t - zero
        elif do in ("silence", "watch") and began is not None:
            periods.append((began, t - zero))
            began = None
    assert began is None, "the run ended with slow heartbeats"
    return periods


def approximately(*periods):
    return [pytest.approx(period, abs=0.6) for period in periods]


@pytest.mark.parametrize("fault", [{"partition": "halves"}, {"pause": "n1"}])
def test_heartbeats_slow_down_only_while_no_fault_is_near_and_the_run_is_not_about_to_end(
    monkeypatch, tmp_path, fault
):
    timeline = [{"at": "30s", "for": "20s", **fault}]
    with simulated_run(monkeypatch, tmp_path, timeline=timeline, expect=[RECOVERS]) as run:
        assert run.end() == ("plan", "")
        assert slow_periods(run) == approximately((10, 27), (60, 81))
        assert run.when("model")[:2] == [run.when("steady")[0] + at for at in (30, 50)]


def test_normal_heartbeat_rate_is_restored_before_a_triggered_fault_is_injected(monkeypatch, tmp_path):
    timeline = [{"when": "height >= 20", "within": "60s", "for": "5s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, timeline=timeline, expect=[RECOVERS]) as run:
        run.end()
        requests = [(do, fields.get("slow")) for t, do, fields in run.hosts.asked if 15 < t < 21]
        assert requests.index(("silence", False)) < requests.index(("reconcile", None))
        assert judge(run.live.scenario_to_judge, run.live.record).verdict == "held"


def test_a_lost_heartbeat_ends_the_quiet_period(monkeypatch, tmp_path):
    timeline = [{"at": "30s", "for": "5s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, timeline=timeline) as run:
        lost = {"pair": ["n1", "n2"], "through": False, "since": run.clock.to_monotonic(15.0)}
        run.clock.at(15.0, lambda: run.hosts.emit("beat", **lost))
        run.end()
        assert slow_periods(run) == approximately((10, 15))


def test_heartbeat_rate_is_not_reduced_in_a_multi_host_run(monkeypatch, tmp_path):
    timeline = [{"at": "30s", "for": "1s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, timeline=timeline) as run:
        run.hosts.several = True
        run.clock.at(25.0, lambda: run.live.stop.ask("Ctrl-C"))
        run.live.follow_timeline(None)
        assert slow_periods(run) == []


def test_a_short_lease_is_renewed_on_time_in_a_quiet_period(monkeypatch, tmp_path):
    timeline = [{"at": "30s", "for": "5s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, lease_s=0.8, timeline=timeline) as run:
        run.end()
        renewals = [t for t, do, _ in run.hosts.asked if do == "renew" and 10 < t < 27]
        assert max(b - a for a, b in pairwise(renewals)) < 0.3
