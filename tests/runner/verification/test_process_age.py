"""Observed process start times expose an agent that reports a restart without performing it."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, names, scenario


def fault(journal: Journal):
    verdict = judge(scenario(), journal.events())
    return verdict.faults[0], verdict


def restarted(*, born=None, process_state=None) -> Journal:
    journal = Journal(World(names(4), born=born, process_state=process_state), until=30.0)
    journal.step("rude", "restart", 10.0, 10.0, targets=["n1"], claims=("restarted",))
    journal.model(10.0, {})
    journal.add("exited", 10.05, node="n1", pid=4, code=-9, expected=True)
    return journal.add("started", 10.3, node="n1", pid=5, why="restart")


def test_a_new_process_proves_a_restart():
    found, verdict = fault(restarted())
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)


def test_surviving_old_process_disproves_the_restart():
    found, verdict = fault(restarted(born=lambda t, n: 2.0))
    assert (found.effective, verdict.exit_code) == (False, 3)
    assert found.reason == "sampled processes of n1: an old process, started at -3.00 s, was still running"


def test_process_started_later_than_reported_disproves_the_restart():
    found, _ = fault(restarted(born=lambda t, n: 12.5 if t > 12.5 else 2.0))
    assert found.effective is False


def test_missing_process_disproves_the_restart_unless_its_exit_was_recorded():
    gone = lambda t, n: "none" if n == "n1" and t > 10 else "running"  # noqa: E731
    found, _ = fault(restarted(process_state=gone))
    assert (found.effective, "no process was running" in found.reason) == (False, True)
    ended = restarted(process_state=gone).add("exited", 10.4, node="n1", pid=5, code=1, expected=False)
    assert fault(ended)[0].effective is True


def test_restart_is_unverified_without_process_samples():
    journal = restarted()
    journal.world.missed = lambda t: t > 10
    found, verdict = fault(journal)
    assert (found.effective, verdict.exit_code) == (None, 3)
    assert "the processes of n1 were not sampled" in found.reason


def test_node_reported_as_restarted_but_without_a_process_is_not_healed():
    def crashed(**world):
        return Journal(World(names(4), **world), until=30.0).kill(10.0, 20.0, ["n1"])

    assert fault(crashed())[0].healed is True
    away = fault(crashed(process_state=lambda t, n: "none" if n == "n1" and t > 10 else "running"))
    assert (away[0].healed, away[1].exit_code) == (False, 5)
    assert "n1 was reported to run again, but no process was running" in away[0].reason


def test_node_restarted_before_the_planned_heal_counts_as_healed():
    """This happens when a lease expires and the runner learns of it later."""

    def crashed(born: float):
        ran = lambda t, n: "none" if n == "n1" and 10 < t < 18 else "running"  # noqa: E731
        journal = Journal(World(names(4), process_state=ran, born=lambda t, n: born), until=30.0)
        journal.kill(10.0, 20.0, ["n1"])
        journal.extra = [e for e in journal.extra if e["event"] != "started"]
        return fault(journal.add("started", 17.9, node="n1", pid=8, why="heal"))[0]

    assert crashed(17.9).healed is True
    assert crashed(2.0).healed is False  # it never was down


@pytest.mark.parametrize(("stopped_until", "healed"), [(18.0, True), (30.0, False)])
def test_pause_counts_as_healed_if_the_node_runs_again_after_the_lease_expires(stopped_until, healed):
    def process_state(t, node):
        return "stopped" if node == "n1" and 10 < t < stopped_until else "running"

    journal = Journal(World(names(4), process_state=process_state), until=30.0)
    journal.step("nap", "pause", 10.0, 15.0, targets=["n1"], claims=("paused",))
    journal.model(10.0, {"status": {"n1": {"is": "paused"}}}).add("paused", 10.02, node="n1", pids=[4])
    journal.add("lease", 17.9).add("resumed", 17.9, node="n1", pids=[4]).model(22.0, {})
    assert fault(journal)[0].healed is healed


@pytest.mark.parametrize(("kind", "claim"), [("pause", "paused"), ("kill", "down")])
def test_fault_that_never_reached_the_agent_is_unverified_rather_than_unhealed(kind, claim):
    journal = Journal(World(names(4), born=lambda t, n: 2.0), until=30.0)
    journal.step("unsent", kind, 10.0, 15.0, targets=["n1"], claims=(claim,))
    found, verdict = fault(journal.add("lease", 12.0).model(22.0, {}))
    assert found.effective is not True
    assert found.healed is None
    assert verdict.exit_code == 3


def test_kill_is_still_verified_if_a_process_restarted_by_a_supervisor_is_promptly_killed_again():
    def crashed(until: float, *again: float):
        ran = lambda t, n: "none" if n == "n1" and 10 < t < 20 and not 13.9 < t < until else "running"  # noqa: E731
        journal = Journal(World(names(4), process_state=ran), until=30.0).kill(10.0, 20.0, ["n1"])
        for t in again:
            journal.add("down", t, node="n1", gone=[8], leaked_s=0.2)
        return fault(journal)[0]

    assert crashed(14.1, 14.2).effective is True
    assert crashed(14.1).effective is False  # no exit was reported
    assert crashed(17.1, 14.2).effective is False  # and it was not
    assert "n1 ran at" in crashed(17.1, 14.2).reason


def test_node_reported_as_resumed_but_still_stopped_is_not_healed():
    journal = Journal(World(names(4)), until=30.0)
    journal.step("asleep", "pause", 10.0, 20.0, targets=["n1"], claims=("paused",))
    journal.model(10.0, {"status": {"n1": {"is": "paused"}}}).model(20.0, {})
    journal.add("paused", 10.02, node="n1", pids=[4], leaked_s=0.0)
    journal.add("resumed", 20.02, node="n1", pids=[4], leaked_s=0.0)
    assert (fault(journal)[0].effective, fault(journal)[0].healed) == (True, True)
    journal.world.process_state = lambda t, n: "stopped" if n == "n1" and t > 10 else "running"
    assert fault(journal)[0].healed is False
    journal.world.process_state = lambda t, n: "none" if n == "n1" and t > 10 else "running"
    assert fault(journal)[0].effective is False


def test_paused_node_may_run_briefly_while_its_clock_skew_is_removed_without_disproving_the_pause():
    def effective(runs_from, runs_until):
        def samples(t, node):
            return "stopped" if node == "n1" and 10 < t < 20 and not runs_from < t < runs_until else "running"

        paused = {"status": {"n1": {"is": "paused"}}}
        clock = {"clocks": {"n1": {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}}}
        journal = Journal(World(names(4), process_state=samples), until=30.0)
        journal.step("asleep", "pause", 10.0, 20.0, targets=["n1"], claims=("paused",))
        journal.model(10.0, {**paused, **clock}).model(14.98, paused).model(20.0, {})
        journal.add("paused", 10.02, node="n1", pids=[4], leaked_s=0.0)
        return fault(journal.add("resumed", 20.02, node="n1", pids=[4], leaked_s=0.0))[0].effective

    assert effective(14.9, 15.1) is True
    assert effective(14.9, 15.6) is False
    assert effective(16.9, 17.1) is False


def upgraded(**world) -> Journal:
    journal = Journal(World(names(4), **world), until=30.0)
    journal.step("up", "upgrade", 10.0, 20.0, targets=["n1"], claims=("version",))
    journal.model(10.0, {"versions": {"n1": "v2"}}).model(20.0, {})
    journal.add("started", 0.5, node="n1", pid=3, why="first", version="v1")
    journal.add("started", 10.3, node="n1", pid=4, why="upgrade", version="v2")
    return journal.add("started", 20.3, node="n1", pid=5, why="upgrade", version="v1")


def test_upgrade_is_verified_only_by_a_new_process_that_keeps_running():
    assert (fault(upgraded())[0].effective, fault(upgraded())[0].healed) == (True, True)
    same = fault(upgraded(born=lambda t, n: 0.5))[0]
    assert (same.effective, "an old process, started at -4.50 s, was still running" in same.reason) == (
        False,
        True,
    )
    other = fault(upgraded(born=lambda t, n: 15.0 if t > 15 else 10.3 if t > 10.3 else 0.5))[0]
    assert (other.effective, "an unreported process" in other.reason) == (False, True)
    stays = fault(upgraded(born=lambda t, n: 10.3 if t > 10.3 else 0.5))[0]
    assert (stays.effective, stays.healed) == (True, False)
    assert "n1 was reported as rolled back" in stays.reason


def test_clock_fault_is_not_healed_if_an_offset_is_still_measured_after_the_reported_heal():
    journal = Journal(World(names(4)), until=30.0)
    state = {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}
    journal.step("ahead", "clock", 10.0, 20.0, targets=["n1"], claims=("clock",))
    journal.model(10.0, {"clocks": {"n1": state}}).model(20.0, {})
    journal.add("clock", 10.02, node="n1", pids=[4], offset_ns=[[4, 30e9]], expected_ns=30e9, problems=[])
    journal.add("clock", 20.02, node="n1", pids=[4], offset_ns=[[4, 0]], expected_ns=0, restored=True)
    check = {"pid": 4, "offset_ns": 0, "error_ns": 50, "covered": True}
    journal.add("clock_check", 20.4, nodes={"n1": [check]})
    assert fault(journal)[0].healed is True
    journal.add("clock_check", 20.5, nodes={"n1": [{**check, "offset_ns": 30e9}]})
    found, verdict = fault(journal)
    assert (found.healed, verdict.exit_code) == (False, 5)
    assert "still had a clock offset of +30.000 s" in found.reason


def test_skew_measured_during_a_slow_heal_does_not_count_as_a_failed_heal():
    journal = Journal(World(names(4)), until=30.0)
    state = {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}
    journal.step("ahead", "clock", 10.0, 12.0, targets=["n1"], claims=("clock",))
    journal.model(10.0, {"clocks": {"n1": state}}).model(13.5, {})
    journal.add("clock", 14.0, node="n1", pids=[4], offset_ns=[[4, 30e9]], expected_ns=30e9, problems=[])
    journal.add("clock", 16.0, node="n1", pids=[4], offset_ns=[[4, 0]], expected_ns=0, restored=True)
    journal.add("model", 16.1, state={}, asked=12.0, at=12.005, done=16.0, key="c12")
    found, verdict = fault(journal)
    assert (found.effective, found.healed, verdict.exit_code) == (None, True, 3)


def test_missing_process_does_not_disprove_a_restart_if_a_later_kill_explains_it():
    journal = restarted(process_state=lambda t, n: "none" if n == "n1" and t > 10 else "running")
    journal.model(10.5, {"status": {"n1": {"is": "down"}}})
    assert fault(journal)[0].effective is False
    journal.add("exited", 11.2, node="n1", pid=5, code=-9, expected=True)
    assert fault(journal)[0].effective is True
