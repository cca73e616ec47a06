"""A run's event loop from the steady state to the last window, on a fake clock."""

from itertools import pairwise

import pytest

from runner.engine import live_run
from runner.engine.end_time import closes_at
from runner.judge.judge import judge
from runner.networks.agents.link import LinkError
from tests.builders.simulated_engine import simulated_run

SPLIT = {"name": "split", "at": "5s", "for": "20s", "partition": "halves"}
RECOVERS = {"after": "split", "within": "5s", "hold": "3s", "that": "connected"}
APART = {"during": "split", "that": "components == 2"}
NEVER = {"before": "faults", "within": "8s", "that": "height >= 1000"}


@pytest.fixture
def run(monkeypatch, tmp_path):
    """A run with a 20 s partition, observed for 8 s afterwards."""
    with simulated_run(monkeypatch, tmp_path, lease_s=8.0, timeline=[SPLIT], expect=[APART, RECOVERS]) as run:
        yield run


def test_complete_trial_runs_on_schedule_and_holds(run):
    assert run.end() == ("plan", "")
    (zero,) = run.when("steady")
    assert run.when("model")[:2] == [zero + 5, zero + 25]
    assert run.when("heal") == [pytest.approx(zero + 34, abs=0.1)], "a second after the last window"
    assert run.hosts.state == {}
    verdict = judge(run.live.scenario_to_judge, run.live.record)
    assert verdict.verdict == "held"
    assert "the fault verified and healed" in verdict.reasons[0]


def test_lease_is_renewed_four_times_per_period_throughout_the_run(run):
    run.end()
    at = [t for t, do, fields in run.hosts.asked if do == "renew" and fields == {"lease": 8.0}]
    assert max(b - a for a, b in pairwise(at)) < 2.2
    assert at[0] == 0.0
    assert at[-1] > 32


def test_end_time_of_a_plan_is_computed_only_once(run, monkeypatch):
    found = []
    monkeypatch.setattr(
        live_run, "closes_at", lambda *arguments: found.append(closes_at(*arguments)) or found[-1]
    )
    assert run.end() == ("plan", "")
    assert found == [34.0]


def test_lease_is_renewed_while_an_event_backlog_is_processed(run):
    def slow(_):
        run.clock.t += 1.0

    for _ in range(12):
        run.clock.at(5.0, lambda: run.hosts.put({"event": "control", "message": {}, "reply": slow}))
    run.end()
    at = [t for t, do, _ in run.hosts.asked if do == "renew"]
    assert max(b - a for a, b in pairwise(at)) <= 3.1


@pytest.mark.parametrize(
    ("does", "why", "detail"),
    [
        (lambda run: run.live.stop.ask("Ctrl-C"), "interrupt", "Ctrl-C"),
        (lambda run: run.hosts.emit("lease"), "lease", "the runner did not renew its lease for 8 s"),
        (lambda run: run.hosts.emit("gone", why="it is no more"), "error", "it is no more"),
        (
            lambda run: setattr(run.hosts, "blind", True),
            "error",
            "no samples arrived from the agents for 2 s",
        ),
    ],
)
def test_run_stopped_during_a_fault_reports_the_cause_and_heals(monkeypatch, tmp_path, does, why, detail):
    limits = {"lose_quorum": True, "blind": "2s"}
    with simulated_run(monkeypatch, tmp_path, lease_s=8.0, timeline=[SPLIT], limits=limits) as run:
        run.clock.at(10.0, lambda: does(run))
        ended = run.end()
        assert ended[0] == why
        assert ended[1].startswith(detail)
        assert run.when("heal")[0] == pytest.approx(12 if run.hosts.blind else 10, abs=0.7)
        assert run.hosts.state == {} or why == "error", "a disconnected agent heals its own faults"


def test_run_times_out_at_its_time_limit(monkeypatch, tmp_path):
    limits = {"lose_quorum": True, "time": "12s"}
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], limits=limits) as run:
        assert run.end() == ("timeout", "the run took longer than 12 s")


def test_run_aborts_before_any_fault_if_steady_state_is_not_reached(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], expect=[NEVER]) as run:
        why, detail = run.end()
        assert why == "abort"
        assert detail.startswith("the steady state was not reached: ")
        assert run.events("steady") == run.events("step") == []


def test_node_exit_before_steady_state_ends_the_run(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], expect=[NEVER]) as run:
        monkeypatch.setattr(run.hosts, "_members", lambda nodes: {n: [] for n in nodes})
        run.clock.at(1.0, lambda: run.hosts.emit("exited", node="n2", code=1))
        why, detail = run.end()
        assert (why, run.events("end")[0]["cause"]) == ("error", "node_exited")
        assert "n2" in detail


def test_disconnected_hosts_are_retried_but_other_agent_errors_end_the_run(run):
    run.hosts.refuses = {"reconcile": LinkError("cut", "away")}
    run.clock.at(4.0, lambda: setattr(run.hosts, "refuses", {}))
    run.clock.at(10.0, lambda: setattr(run.hosts, "refuses", {"renew": LinkError("no", "refused")}))
    with pytest.raises(LinkError, match="no"):
        run.live.follow_timeline(None)
    assert run.when("model") == [run.when("steady")[0] + 5]


def test_abort_condition_ends_the_run_after_its_hold_period(monkeypatch, tmp_path):
    abort = [{"when": "components == 2", "hold": "3s"}]
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT], abort=abort) as run:
        why, detail = run.end()
        assert (why, detail[:21]) == ("abort", "abort condition held:")
        assert run.when("heal") == [pytest.approx(8.0, abs=0.6)]
