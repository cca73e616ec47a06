"""Timeline control requests and externally controlled runs, on a fake clock."""

import pytest

from runner.engine.scheduler import SINGLE_HOST_LEAD_S
from tests.builders.simulated_engine import simulated_run

SPLIT = {"name": "split", "at": "30s", "for": "5s", "partition": "halves"}
CUT = {"name": "cut", "for": "60s", "isolate": "n1"}


@pytest.fixture
def run(monkeypatch, tmp_path):
    """A run that has a split to wait for."""
    with simulated_run(monkeypatch, tmp_path, timeline=[SPLIT]) as run:
        yield run


def test_injected_step_starts_immediately_and_is_confirmed_when_active(run):
    joined = run.ask(10.0, "inject", step=CUT)
    replies = run.ask(10.0, "begun", step="cut")
    healed = run.ask(15.0, "heal")
    assert run.end() == ("plan", "")
    assert [(t, reply["trial"], reply["targets"]) for t, reply in joined] == [(10.0, "cut", ["n1"])]
    ((at, reply),) = replies
    assert at == pytest.approx(10 + SINGLE_HOST_LEAD_S, abs=0.01)
    assert reply["targets"] == ["n1"]
    ((at, reply),) = healed
    assert at == pytest.approx(15 + SINGLE_HOST_LEAD_S, abs=0.01)
    assert reply == {"healed": ["cut"]}
    assert len([m for m in run.events("model") if m["state"]]) == 2, "what was to come came"


def test_injected_step_does_not_start_before_a_scheduled_change_that_is_about_to_happen(run):
    run.ask(30.04, "inject", step=CUT)
    run.end()
    assert run.when("steady") == [0.1]
    assert run.when("model")[:2] == [30.1, pytest.approx(30.1 + SINGLE_HOST_LEAD_S, abs=0.002)]


def test_injected_step_can_be_given_as_yaml_text(run):
    joined = run.ask(10.0, "inject", step="{for: 2s, isolate: n2}")
    wrong = [run.ask(10.0, "inject", step=text) for text in ("{", "kill", "kill: n1\nkill: n2")]
    run.end()
    assert joined[0][1]["targets"] == ["n2"]
    for ((_, reply),) in wrong:
        assert reply["refused"]
        assert "write partition=halves for=10s" in reply["error"]
    assert "step:2:1: " in wrong[2][0][1]["error"]


def test_requests_with_a_duplicate_step_name_a_past_start_time_or_an_unknown_step_are_rejected(run):
    twice = run.ask(10.0, "inject", step={**CUT, "name": "split"})
    late = run.ask(10.0, "inject", step={**CUT, "at": "1s"})
    unknown = run.ask(10.0, "begun", step="nobody")
    run.end()
    assert [reply["refused"] for _, reply in (*twice, *late, *unknown)] == [True] * 3
    assert "a step named 'split' already exists" in twice[0][1]["error"]
    assert "'cut' is scheduled in the past: it starts at 1s" in late[0][1]["error"]
    assert unknown[0][1]["error"] == "there is no step 'nobody'"


def test_await_returns_when_its_condition_is_met_and_fails_on_timeout(run):
    comes = run.ask(10.0, "await", step={"when": "height >= 15", "within": "10s"})
    fails = run.ask(10.0, "await", step={"when": "height >= 900", "within": "5s"})
    run.end()
    assert comes[0][0] == pytest.approx(15.3, abs=0.3)
    assert fails[0][0] == pytest.approx(15.1, abs=0.1)
    assert fails[0][1]["error"].startswith("condition not met within 5 s: ")


def test_expect_request_returns_the_time_at_which_its_window_closes(run):
    recovers = {"after": "split", "within": "5s", "hold": "3s", "that": "connected"}
    reply = run.ask(10.0, "expect", expect=recovers)
    run.end()
    assert reply[0][1]["closes_s"] == 44.0, "healed at 35 s, 5 to recover, 3 to hold, a final sample"


def test_externally_controlled_run_begins_and_finishes_on_request(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, led=True, timeline=[{**SPLIT, "at": "1s"}]) as run:
        replies = run.ask(20.0, "begin")
        run.ask(50.0, "finish")
        assert run.end() == ("plan", "")
        assert replies[0][0] == pytest.approx(20.0, abs=0.6)
        (zero,) = run.when("steady")
        assert zero == pytest.approx(20.0, abs=0.1)
        assert run.when("model")[:2] == [zero + 1, zero + 6]
        assert run.when("heal") == [pytest.approx(50.0, abs=0.1)]


def test_leave_request_cancels_only_the_steps_that_the_same_client_injected(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[{**SPLIT, "at": "12s", "for": "20s"}]) as run:
        run.ask(5.0, "begin", whose="me")
        run.ask(6.0, "inject", step={**CUT, "at": "1s"}, since_s=5.0, whose="me")
        run.ask(8.0, "inject", step={**CUT, "name": "later", "at": "11s"}, since_s=5.0, whose="me")
        left = run.ask(10.0, "leave", whose="me")
        after = run.ask(11.0, "inject", step={**CUT, "name": "again"}, whose="me")
        assert run.end() == ("plan", "")
        assert left[0][1] == {"healed": ["cut"]}
        assert after[0][1]["error"] == "the experiment is over"
        assert len([m for m in run.events("model") if m["state"]]) == 2, "the cut, and the scenario's split"
