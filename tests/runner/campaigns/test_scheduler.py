"""Gate scheduling with fake trials: order, attribution of failures, and resuming."""

import json
import os
import shutil
import signal
import subprocess
import sys
from dataclasses import replace

import pytest

from runner.campaigns.gate.folder import GateFolder, read
from runner.campaigns.model import Reset, Series
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import trial_pool, trial_processes
from tests.runner.campaigns.builders import gate

pytestmark = pytest.mark.long

STAND_IN = """
import json, os, sys, time
from pathlib import Path
request = json.loads(sys.stdin.readline())
here, name = Path(request["out"]), Path(request["scenario"]).stem
with open(here.parent / "log", "a") as log: log.write(f"{name} begins\\n")
while "together" in json.loads((here.parent.parent / "outcomes").read_text()):
    if (here.parent / "log").read_text().count("begins") > 1: break
    time.sleep(0.01)
number = len(list(here.glob(f"*-{name}*")))
lost = here.parent / "lost"
is_held = lost.exists() and time.monotonic() < float(lost.read_text())
plan = json.loads((here.parent.parent / "outcomes").read_text())[name]
outcome = plan[min(number, len(plan) - 1)]
with open(here.parent / "log", "a") as log: log.write(f"{name} ends\\n")
if outcome == "dies": sys.exit("seatrial: no way to the place")
if outcome == "missing": print("n1: no such pid file\\nnothing was touched", file=sys.stderr); sys.exit(2)
run = here / request["options"]["name"]
run.mkdir()
if outcome == "killed":
    lost.write_text(str(time.monotonic() + HELD_S))
    os.kill(os.getpid(), 9)
if is_held: outcome = "held by another run"
before = "unknown" if outcome == "unwell" else "held"
verdict = {"held": "held", "violated": "violated"}.get(outcome, "inconclusive")
events = [{"event": "run", "schema": 0}, {"event": "end", "why": "abort" if outcome == "unwell" else "plan"}]
(run / "journal.jsonl").write_text("".join(json.dumps({"t": 1, **event}) + "\\n" for event in events))
(run / "verdict.json").write_text(json.dumps({
    "seatrial": "", "schema": 0, "run": run.name, "scenario": {}, "seed": 1, "verdict": verdict,
    "exit_code": {"held": 0, "violated": 1, "stays": 5}.get(outcome, 3), "reasons": [outcome],
    "expectations": [{"name": "before", "phase": "before", "verdict": before, "reason": ""}]}))
print(json.dumps({"over": {"document": {"run": run.name}}}))
sys.exit({"held": 0, "violated": 1, "stays": 5}.get(outcome, 3))
"""

HELD_S = 1.0
"""So long a trial that was killed holds its network."""


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Run a gate whose trials have scripted outcomes, per series."""
    code = STAND_IN.replace("HELD_S", str(HELD_S))
    monkeypatch.setattr(trial_processes, "child_command", lambda module: [sys.executable, "-c", code])
    monkeypatch.setattr(trial_pool, "LOCK_EXPIRY_S", HELD_S)

    def call(gate_spec, outcomes, **how):
        (tmp_path / "outcomes").write_text(json.dumps(outcomes))
        folder = how.pop("folder", None) or GateFolder.create(tmp_path, gate_spec)
        scheduler = CampaignScheduler(gate_spec, folder, parallel=how.pop("parallel", 1), **how)
        decision = scheduler.run()
        log = folder.path / "log"
        return decision, scheduler, log.read_text().splitlines() if log.exists() else []

    return call


def running(name, times=1):
    return Series(name, f"{name}.yaml", times, shares="a testnet")


def test_gate_stops_as_soon_as_its_decision_is_certain(run):
    decision, scheduler, _ = run(gate(("a", 20), held="9/10"), {"a": ["held", "violated"]})
    assert decision.answer == "do not launch"
    assert [r.outcome for r in scheduler.results] == ["held", "violated", "violated", "violated"]
    assert read(scheduler._folder.path).results == tuple(scheduler.results)


def test_gate_runs_all_trials_when_early_stopping_is_disabled(run):
    decision, scheduler, _ = run(gate(("a", 4)), {"a": ["violated", "held"]}, whole=True)
    assert (decision.answer, len(scheduler.results)) == ("do not launch", 4)


def test_trials_run_in_parallel_unless_they_share_an_existing_network(run):
    own = run(gate(("a", 2), ("b", 2)), {"a": ["held"], "b": ["held"], "together": []}, parallel=2)[2]
    assert sorted(own[:2]) == ["a begins", "b begins"]
    taken = run(gate(running("a", 2), running("b", 2)), {"a": ["held"], "b": ["held"]}, parallel=4)[2]
    assert [line.split()[1] for line in taken] == ["begins", "ends"] * 4


def test_trial_that_leaves_the_network_unhealthy_counts_as_violated(run):
    definition = gate(running("a", 3), held="2/3")
    decision, scheduler, _ = run(definition, {"a": ["held", "unwell", "held", "held"]})
    assert decision.answer == "launch"
    assert [(r.left_unhealthy, r.unhealthy) for r in scheduler.results[:2]] == [(True, False), (False, True)]
    assert decision.tallies[0].violated == 1


def test_unhealthy_network_after_a_killed_trial_is_not_a_violation(run):
    definition = gate(running("a", 2), inconclusive=1)
    decision, scheduler, _ = run(definition, {"a": ["killed", "unwell", "held"]})
    assert decision.answer == "launch", decision
    assert not any(r.left_unhealthy for r in scheduler.results)
    assert (decision.tallies[0].held, decision.tallies[0].violated) == (2, 0)


def test_gate_waits_for_a_network_locked_by_a_killed_trial(run):
    decision, scheduler, _ = run(gate(running("a", 2), inconclusive=1), {"a": ["killed", "held"]})
    assert decision.answer == "launch", decision
    assert [r.outcome for r in scheduler.results] == ["inconclusive", "held", "held"]


def test_gate_stops_if_the_network_stays_unhealthy(run):
    _, scheduler, _ = run(gate(running("a", 9), held="2/9"), {"a": ["held", "unwell"]})
    assert "remains unhealthy" in scheduler.ended_by
    assert len(scheduler.results) == 3


def test_existing_network_is_reset_before_every_trial_except_the_first(run, tmp_path):
    (tmp_path / "reset").touch()
    argv = (sys.executable, "-c", "open('reset', 'a').write('x')")
    definition = gate(running("a", 3), reset=Reset(argv), folder=str(tmp_path))
    assert run(definition, {"a": ["held"]})[0].answer == "launch"
    assert (tmp_path / "reset").read_text() == "xx"


def test_failed_reset_stops_the_gate(run, tmp_path):
    definition = gate(running("a", 3), reset=Reset((sys.executable, "-c", "raise SystemExit('no rights')")))
    _, scheduler, _ = run(replace(definition, folder=str(tmp_path)), {"a": ["held"]})
    assert scheduler.ended_by.endswith("ended with status 1: no rights")


def test_timed_out_reset_is_killed_with_its_children(run, tmp_path):
    script = "echo waiting for v7 >&2; sleep 600 & echo $! > pid; wait"
    definition = gate(running("a", 3), reset=Reset(("sh", "-c", script), within_s=0.5), folder=str(tmp_path))
    _, scheduler, _ = run(definition, {"a": ["held"]})
    assert "did not end within 0.5 s: waiting for v7" in scheduler.ended_by
    assert [r.outcome for r in scheduler.results] == ["held", "inconclusive"]
    started = int((tmp_path / "pid").read_text())
    _until(lambda: not _runs(started))


def test_gate_reports_the_setup_error_that_prevented_a_trial_from_running(run):
    assert "n1: no such pid file" in run(gate(running("a")), {"a": ["missing"]})[1].ended_by


@pytest.mark.parametrize("failure", ["unwell", "missing"])
def test_gate_fails_if_the_network_does_not_start_after_a_reset(run, failure):
    definition = gate(running("a", 2), reset=Reset(("true",)))
    decision, scheduler, _ = run(definition, {"a": ["held", failure, "held"]})
    assert decision.answer == "do not launch"
    assert [r.held for r in scheduler.results] == [True, False]
    assert (scheduler.results[1].outcome, scheduler.results[1].failed_start) == ("violated", True)
    assert "reset" in scheduler.results[1].reasons[0]


@pytest.mark.parametrize("has_records", [True, False])
def test_network_used_by_an_earlier_trial_is_reset_when_the_gate_resumes(run, tmp_path, has_records):
    (tmp_path / "reset").touch()
    argv = (sys.executable, "-c", "open('reset', 'a').write('x')")
    definition = gate(running("a", 2), reset=Reset(argv), folder=str(tmp_path))
    _, scheduler, _ = run(
        definition, {"a": ["held"]}, on_trial=lambda result: os.kill(os.getpid(), signal.SIGINT)
    )
    assert (tmp_path / "reset").read_text() == ""
    if not has_records:
        shutil.rmtree(scheduler._folder.path / "attempts")
    run(definition, {"a": ["held"]}, folder=scheduler._folder)
    assert (tmp_path / "reset").read_text() == "x"


def test_leftover_fault_stops_the_gate_immediately(run):
    _, scheduler, _ = run(gate(("a", 9)), {"a": ["held", "stays"]})
    assert "left a fault behind; to remove it: seatrial heal " in scheduler.ended_by
    assert len(scheduler.results) == 2


def test_error_of_a_trial_that_could_not_run_appears_in_the_decision(run):
    decision, _, _ = run(gate(("a", 2)), {"a": ["dies"]})
    assert decision.answer == "cannot tell"
    assert "no way to the place" in decision.reasons[0]


def test_interrupted_gate_resumes_with_the_remaining_trials(run):
    definition = gate(("a", 3))
    _, scheduler, _ = run(
        definition, {"a": ["held"]}, on_trial=lambda result: os.kill(os.getpid(), signal.SIGINT)
    )
    assert scheduler.ended_by == "interrupted (Ctrl-C)"
    done = read(scheduler._folder.path)
    assert not done.is_over
    assert len(done.results) == 1
    decision, scheduler, _ = run(definition, {"a": ["held"]}, folder=scheduler._folder)
    assert decision.answer == "launch"
    assert sorted(r.trial.number for r in scheduler.results) == [1, 2, 3]


def test_a_signal_just_before_the_next_trial_starts_interrupts_the_gate(run, monkeypatch):
    has_room = trial_pool.TrialPool.has_room

    def interrupted(pool, *arguments):
        if pool.history.results and not pool.processes.stopped:
            signal.raise_signal(signal.SIGINT)
        return has_room(pool, *arguments)

    monkeypatch.setattr(trial_pool.TrialPool, "has_room", interrupted)
    _, scheduler, _ = run(gate(("a", 3)), {"a": ["held"]})
    assert (len(scheduler.results), scheduler.ended_by) == (1, "interrupted (Ctrl-C)")


def test_a_signal_after_the_last_trial_does_not_mark_the_gate_as_interrupted(run):
    decision, scheduler, _ = run(
        gate(("a", 1)), {"a": ["held"]}, on_trial=lambda result: os.kill(os.getpid(), signal.SIGTERM)
    )
    assert (decision.answer, scheduler.ended_by) == ("launch", "")


def test_gate_is_undecided_when_its_time_limit_is_reached(run):
    decision, scheduler, _ = run(gate(("a", 3), time_s=0.0), {"a": ["held"]})
    assert (decision.answer, scheduler.ended_by) == ("cannot tell", "the time limit was reached (0 s)")
    assert read(scheduler._folder.path).results == ()


LEADER = """
import sys
from runner.campaigns.trials.trial_processes import Processes
with Processes() as processes:
    processes.start("a", [sys.executable, "-c", sys.argv[1], sys.argv[2]])
    while len(processes):
        for ended in processes.wait(): print(ended.code, ended.out, end="")
print(processes.stopped)
"""
TRIAL = """
import pathlib, signal, sys, time
from runner.engine.stop_signals import Stop
with Stop() as stop:
    pathlib.Path(sys.argv[1]).write_text("up")
    while not stop.request_count: time.sleep(0.01)
pathlib.Path(sys.argv[1]).write_text(f"healed after {stop.why}, asked {stop.request_count}")
"""


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("number", "why"), [(signal.SIGINT, "SIGTERM"), (signal.SIGTERM, "SIGTERM"), (signal.SIGKILL, "SIGTERM")]
)
def test_running_trials_heal_their_faults_when_a_signal_ends_the_gate_process(tmp_path, number, why):
    marker = tmp_path / "said"
    leader = subprocess.Popen(
        [sys.executable, "-c", LEADER, TRIAL, str(marker)], stdout=subprocess.PIPE, text=True
    )
    _until(lambda: marker.exists() and marker.read_text() == "up")
    os.kill(leader.pid, number)
    leader.communicate(timeout=30)
    _until(lambda: marker.read_text() != "up")
    assert marker.read_text() == f"healed after {why}, asked 1"


def _until(true, within_s=30):
    import time

    end = time.monotonic() + within_s
    while not true():
        assert time.monotonic() < end
        time.sleep(0.01)


def _runs(pid):
    try:
        with open(f"/proc/{pid}/stat") as stat:
            return stat.read().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
