"""In format 2, the recovery paces the timeline and ends the run."""

from math import inf
from types import SimpleNamespace

import pytest

from runner.engine.stall_extension import StallExtension
from runner.judge.judge import judge
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from tests.builders.simulated_engine import simulated_run

pytestmark = pytest.mark.long

SPLITS = [{"for": "4s", "partition": "halves", "name": name} for name in ("first", "second")]
DEADLINE_S, FIRST_HEAL = 40, 9.1
WAIVER = {"check": "agree", "fact": "state", "reason": "the simulated nodes have none"}
SCENARIO = {"seatrial": 2, "recovery": f"{DEADLINE_S}s", "timeline": SPLITS, "waive": WAIVER}


def run_with_silence(monkeypatch, folder, silent_s):
    """Return the times of the faults and heals, and of the end. n1 is silent after the first heal."""
    with simulated_run(monkeypatch, folder, **SCENARIO) as run:

        def watch():
            heals = run.when("model")[1:2]
            run.hosts.silent = frozenset(["n1"] if heals and run.clock.t < heals[0] + silent_s else [])
            run.clock.at(run.clock.t + 0.25, watch)

        watch()
        run.end()
        return run.when("model"), run.when("end")[0]


@pytest.mark.parametrize("silent_s", [0, 15])
def test_a_step_follows_the_recovery_and_nothing_waits_for_the_deadline(monkeypatch, tmp_path, silent_s):
    (_, healed, second, last_heal, *_), end = run_with_silence(monkeypatch, tmp_path, silent_s)
    assert silent_s + RECOVERY_HOLD_S <= second - healed < silent_s + 2 * RECOVERY_HOLD_S
    assert RECOVERY_HOLD_S <= end - last_heal < DEADLINE_S / 2


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("halts_s", "answer"), [(15, "violated"), (39, "violated"), (inf, "held")])
def test_the_last_recovery_is_watched_until_its_deadline(monkeypatch, tmp_path, halts_s, answer):
    monkeypatch.setitem(SCENARIO, "timeline", SPLITS[:1])
    with simulated_run(monkeypatch, tmp_path, watches_deadline=True, **SCENARIO) as run:
        run.hosts.halts_at = FIRST_HEAL + halts_s
        run.end()
        assert run.when("model")[1] == pytest.approx(FIRST_HEAL, abs=0.5)
        assert run.when("end")[0] < FIRST_HEAL + DEADLINE_S + 30
        result = recovery_of(run)
        assert (result.verdict, result.watched_s) == (answer, None)


def test_a_brief_verdict_says_how_long_it_watched(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, **SCENARIO) as run:
        run.end()
        assert RECOVERY_HOLD_S <= recovery_of(run).watched_s < DEADLINE_S / 2


def recovery_of(run):
    results = judge(run.live.scenario_to_judge, run.live.record, only_recovery=True).expectations
    return results[-1]


def test_no_step_follows_a_missed_deadline(monkeypatch, tmp_path):
    (_, healed, *later), end = run_with_silence(monkeypatch, tmp_path, 1000)
    assert end - healed >= DEADLINE_S
    assert not [t for t in later if t < end - 1]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("silent_s", "is_extended"), [(0, False), (1000, True)])
def test_a_host_stall_extends_only_a_recovery_that_fails(monkeypatch, tmp_path, silent_s, is_extended):
    monkeypatch.setitem(SCENARIO, "timeline", SPLITS[:1])
    _, end = run_with_silence(monkeypatch, tmp_path / "calm", silent_s)
    monkeypatch.setattr(StallExtension, "feed", lambda self, event: setattr(self, "_lost_s", 20.0))
    _, stalled_end = run_with_silence(monkeypatch, tmp_path / "stalled", silent_s)
    assert (stalled_end > end + 5) == is_extended


def test_a_halt_late_in_the_hold_is_followed_to_the_deadline(monkeypatch, tmp_path):
    monkeypatch.setitem(SCENARIO, "timeline", SPLITS[:1])
    (_, healed, *_), _ = run_with_silence(monkeypatch, tmp_path / "healthy", 0)
    with simulated_run(monkeypatch, tmp_path, **SCENARIO) as run:
        run.hosts.halts_at = healed + RECOVERY_HOLD_S - 0.5
        run.end()
        assert run.when("end")[0] >= healed + DEADLINE_S


@pytest.mark.sampled(1)
@pytest.mark.parametrize("early", ["", "violated"])
@pytest.mark.parametrize(("halts_at", "why"), [(9.0, "abort"), (17.0, "plan")])
def test_a_run_that_ends_at_a_violation_reads_nothing_back(monkeypatch, tmp_path, early, halts_at, why):
    audits = []
    monkeypatch.setattr("runner.engine.live_run.run_audit", audits.append)
    monkeypatch.setattr("runner.engine.early_end.EVERY_S", 1000.0)  # the periodic check comes too late
    monkeypatch.setattr("runner.engine.early_end.judge", lambda *_, **__: SimpleNamespace(verdict="violated"))
    with simulated_run(monkeypatch, tmp_path, early=early, **SCENARIO) as run:
        run.hosts.halts_at = halts_at
        assert run.end()[0] == (early or why)
        assert (bool(audits), run.live.stalled) == (not early, not early and why == "abort")
