"""Triggers and abort conditions, on a fake clock."""

from itertools import pairwise

import pytest

from runner.engine import triggers
from tests.builders.simulated_engine import EVERY_S, simulated_run

SEEN_WITHIN_S = EVERY_S + 0.15
"""The next sample, and how far ahead of it a change is set."""
SPLIT = {"name": "split", "for": "5s", "partition": "halves"}


def test_triggered_step_starts_when_its_condition_is_observed(monkeypatch, tmp_path):
    with simulated_run(
        monkeypatch, tmp_path, timeline=[{**SPLIT, "when": "height >= 9", "within": "60s"}]
    ) as run:
        assert run.end() == ("plan", "")
        started, healed = run.when("model")[:2]
        assert 9 < started < 9 + SEEN_WITHIN_S
        assert healed == pytest.approx(started + 5)
        assert [(e["step"], e["met"]) for e in run.events("trigger")] == [("split", True)]


@pytest.mark.parametrize("at_s", [2.0, 2.2, 2.4])
def test_a_step_that_selects_by_a_fact_starts_on_time_and_not_after_a_poll(monkeypatch, tmp_path, at_s):
    step = {"at": f"{at_s}s", "for": "1s", "isolate": {"of": "n2", "where": "height >= 1"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[step]) as run:
        run.end()
        assert run.when("model")[0] - run.events("steady")[0]["zero"] == pytest.approx(at_s)


def test_a_triggered_fault_keeps_its_duration_if_planning_is_slow(monkeypatch, tmp_path):
    step = {**SPLIT, "when": "height >= 9", "within": "60s"}
    with simulated_run(monkeypatch, tmp_path, timeline=[step]) as run:
        activate = triggers.planning.activate

        def slowly(*arguments, **options):
            run.clock.pass_time(1.0)
            return activate(*arguments, **options)

        monkeypatch.setattr(triggers.planning, "activate", slowly)
        assert run.end() == ("plan", "")
        started, healed = run.when("model")[:2]
        assert healed == pytest.approx(started + 5)


def test_a_condition_that_is_not_met_in_time_ends_the_run(monkeypatch, tmp_path):
    waits = {**SPLIT, "when": "height >= 900", "within": "6s"}
    with simulated_run(monkeypatch, tmp_path, timeline=[waits]) as run:
        why, detail = run.end()
        assert why == "abort"
        assert [(event["step"], event["met"]) for event in run.events("trigger")] == [("split", False)]
        assert "'split'" in detail
        assert "6s" in detail
        assert run.hosts.state == {}
        (zero,) = run.when("steady")
        assert run.when("heal")[0] == pytest.approx(zero + 6, abs=SEEN_WITHIN_S)


def test_fault_ends_as_soon_as_its_until_condition_is_observed(monkeypatch, tmp_path):
    split = {**SPLIT, "at": "1s", "for": "60s", "until": "components == 2"}
    with simulated_run(monkeypatch, tmp_path, timeline=[split]) as run:
        assert run.end() == ("plan", "")
        started, healed = run.when("model")[:2]
        assert started < healed < started + SEEN_WITHIN_S + 1
        assert "until: " in run.events("trigger")[0]["when"]


@pytest.mark.parametrize(("responds_at", "why"), [(6.0, "plan"), (60.0, "abort")])
def test_a_step_waits_for_the_response_that_may_select_its_target(monkeypatch, tmp_path, responds_at, why):
    step = {"at": "4s", "for": "1s", "isolate": {"of": "n2", "where": "height >= 1"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[step]) as run:
        run.clock.at(1.0, lambda: setattr(run.hosts, "late", frozenset({"n2"})))
        run.clock.at(responds_at, lambda: setattr(run.hosts, "late", frozenset()))
        assert run.end()[0] == why
        assert len(run.events("postponed")) == len(run.events("step")) == (why == "plan")


@pytest.mark.parametrize(("within", "why"), [("30s", "plan"), ("12s", "abort")])
def test_a_conditional_step_waits_for_a_silent_target_until_its_deadline(monkeypatch, tmp_path, within, why):
    step = {"at": "4s", "for": "1s", "isolate": {"of": "n2", "where": "height >= 1"}}
    waits = {"when": {"up": {"of": "n1"}}, "within": within}
    with simulated_run(monkeypatch, tmp_path, timeline=[step | waits]) as run:
        run.clock.at(1.0, lambda: setattr(run.hosts, "late", frozenset({"n2"})))
        run.clock.at(25.0, lambda: setattr(run.hosts, "late", frozenset()))
        assert run.end()[0] == why


ROLL = {"name": "rolling", "at": "1s", "for": "1s", "isolate": {"of": "nodes"}}


def test_rolling_fault_advances_when_its_next_condition_is_met(monkeypatch, tmp_path):
    roll = {**ROLL, "roll": {"next": "connected", "within": "10s"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[roll]) as run:
        assert run.end() == ("plan", "")
        cut = [m["t"] for m in run.events("model") if m["state"]]
        assert len(cut) == 4
        assert all(b - a > 2 for a, b in pairwise(cut)), "a second, and one to settle"


def test_rolling_fault_checks_the_condition_for_advancing_only_on_its_most_recent_targets(
    monkeypatch, tmp_path
):
    roll = {**ROLL, "roll": {"next": "height >= 1", "within": "5s"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[roll]) as run:
        run.clock.at(0.5, lambda: setattr(run.hosts, "silent", frozenset({"n4"})))
        assert run.end() == ("plan", "")


def test_rolling_fault_with_network_scope_also_waits_for_other_nodes(monkeypatch, tmp_path):
    roll = {**ROLL, "roll": {"next": "height >= 1", "within": "30s", "scope": "network"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[roll]) as run:
        run.clock.at(1.0, lambda: setattr(run.hosts, "silent", frozenset({"n4"})))
        run.clock.at(15.0, lambda: setattr(run.hosts, "silent", frozenset()))
        assert run.end() == ("plan", "")
        assert [m["t"] > 15 for m in run.events("model") if m["state"]] == [False, True, True, True]


@pytest.mark.parametrize("scope", ["batch", "network"])
def test_rolling_fault_waits_for_the_slowest_node_of_a_batch(monkeypatch, tmp_path, scope):
    roll = {"next": "height >= 1", "within": "30s", "batch": 2, "scope": scope}
    step = {"at": "1s", "for": "1s", "pause": {"of": "nodes"}, "roll": roll}
    with simulated_run(monkeypatch, tmp_path, timeline=[step], limits={"lose_quorum": True}) as run:
        run.clock.at(1.5, lambda: setattr(run.hosts, "silent", frozenset({"n2"})))
        run.clock.at(6.0, lambda: setattr(run.hosts, "silent", frozenset()))
        run.end()
        assert [m["t"] > 6 for m in run.events("model") if m["state"]] == [False, True]


def test_rolling_fault_does_not_advance_on_progress_from_before_its_batch(monkeypatch, tmp_path):
    roll = {**ROLL, "at": "6s", "for": "200ms", "roll": {"next": {"progress": "height"}, "within": "5s"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[roll]) as run:
        run.hosts.halts_at = 10.0  # just before the first batch
        assert run.end()[0] == "abort"
        assert len([m for m in run.events("model") if m["state"]]) == 1


def test_rolling_fault_timeout_aborts_the_run_and_names_the_node(monkeypatch, tmp_path):
    roll = {**ROLL, "roll": {"next": "height >= 900", "within": "4s"}}
    with simulated_run(monkeypatch, tmp_path, timeline=[roll]) as run:
        why, detail = run.end()
        assert why == "abort"
        assert detail.startswith(
            "the rolling fault 'rolling' stopped at n1: its 'next' condition was not met within 4s"
        )


def test_abort_condition_must_stay_true_for_its_whole_hold_period(monkeypatch, tmp_path):
    flap = {**SPLIT, "at": "1s", "for": "12s", "flap": {"every": "4s", "for": "2s"}}
    abort = [{"when": "components == 2", "hold": "3s"}]
    with simulated_run(monkeypatch, tmp_path, timeline=[flap], abort=abort) as run:
        assert run.end() == ("plan", "")


IN_TURN = [{**SPLIT, "at": "1s"}, {**SPLIT, "name": "second", "at": "0s", "after_recovery": True}]


def test_step_scheduled_after_recovery_waits_for_the_condition_and_its_hold_period(monkeypatch, tmp_path):
    expect = [{"after": "faults", "within": "30s", "hold": "2s", "that": "height >= 20"}]
    with simulated_run(monkeypatch, tmp_path, timeline=IN_TURN, expect=expect) as run:
        assert run.end() == ("plan", "")
        assert 22 <= run.when("model")[2] < 22 + 2 * SEEN_WITHIN_S


@pytest.mark.parametrize(("height", "why"), [(12, "plan"), (19, "abort")])
def test_the_wait_for_a_recovery_counts_from_the_last_flap(monkeypatch, tmp_path, height, why):
    flap = {**SPLIT, "at": "1s", "for": "16s", "flap": {"every": "8s", "for": "2s"}}
    expect = [{"after": "faults", "within": "4s", "hold": "1s", "that": f"height >= {height}"}]
    with simulated_run(monkeypatch, tmp_path, timeline=[flap, IN_TURN[1]], expect=expect) as run:
        assert run.end()[0] == why
        assert run.when("trigger")[0] >= run.when("steady")[0] + 17


def test_run_aborts_before_the_next_step_if_the_network_does_not_recover_in_time(monkeypatch, tmp_path):
    expect = [{"after": "faults", "within": "4s", "hold": "1s", "that": "height >= 17"}]
    with simulated_run(monkeypatch, tmp_path, timeline=IN_TURN, expect=expect) as run:
        why, detail = run.end()
        assert why == "abort"
        assert [(event["step"], event["met"]) for event in run.events("trigger")] == [("second", False)]
        assert "'second'" in detail
        assert "'after faults'" in detail
