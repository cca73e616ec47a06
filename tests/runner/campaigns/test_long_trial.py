"""When a gate's long trial starts and ends, and what may run beside an overload."""

import sys
from dataclasses import replace

import pytest

from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.model import Series
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import trial_processes
from runner.campaigns.trials.long_trial import LongTrial
from tests.runner.campaigns.builders import gate

pytestmark = [pytest.mark.long, pytest.mark.timeout(60)]

STAND_IN = """
import json, os, sys, time
request = json.loads(sys.stdin.readline())
name, flags = os.path.basename(request["scenario"])[:-5], request["options"]["watch_flags"]
def log(text):
    with open(request["out"] + "/../log", "a") as file: file.write(text + "\\n")
def logged(text): return text in open(request["out"] + "/../log").read()
log(name + " begins")
is_first_try = name == "flaky" and not logged("flaky ends")
if flags and not is_first_try:
    while name == "long" and not logged("a ends"): time.sleep(0.01)
    log(name + " watches")
    os.pwrite(flags, b"\\1", 2)
    while (set := os.pread(flags, 2, 0))[0]:
        if set[1] and not logged("looks away"): log(name + " looks away")
        time.sleep(0.01)
while name in ("a", "bad") and not logged("long begins"): time.sleep(0.01)
while name == "slow" and not logged("flaky watches"): time.sleep(0.01)
while name == "overload" and not logged("looks away"): time.sleep(0.01)
os.mkdir(run := request["out"] + "/" + request["options"]["name"])
events = [{"t": 1, "event": "run", "schema": 0}, {"t": 1, "event": "end", "why": "plan"}]
open(run + "/journal.jsonl", "w").write("".join(json.dumps(one) + "\\n" for one in events))
verdict, code = ("violated", 1) if name == "bad" else ("inconclusive", 3) if is_first_try else ("held", 0)
open(run + "/verdict.json", "w").write(json.dumps({"seatrial": "", "schema": 0, "run": name, "scenario": {},
    "seed": 1, "verdict": verdict, "exit_code": code, "reasons": [verdict], "expectations": []}))
log(name + " ends")
print(json.dumps({"over": {"document": {"run": name}}}))
sys.exit(code)
"""
LONG, OVERLOAD = (
    Series("long", "long.yaml", is_long=True),
    Series("overload", "overload.yaml", overloads_host=True),
)


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.setattr(trial_processes, "child_command", lambda module: [sys.executable, "-Sc", STAND_IN])

    def call(*series, parallel=1, **rules):
        folder = GateFolder.create(tmp_path, definition := gate(*series, **rules))
        decision = CampaignScheduler(definition, folder, parallel=parallel).run()
        return decision.answer, (folder.path / "log").read_text().splitlines()

    return call


def without_long(log):
    return [line for line in log if not line.startswith("long")]


def test_it_takes_no_slot_and_outlasts_the_other_trials_and_the_gate_s_extension(run, monkeypatch):
    polls = [True, True, False]

    def extended(gate, pool, goes_on):
        return LongTrial(gate, pool, lambda: bool(polls) and polls.pop(0))

    monkeypatch.setattr("runner.campaigns.scheduler.LongTrial", extended)
    answer, log = run("a", "b", LONG)
    assert (answer, log[-1], polls) == ("launch", "long ends", [])
    assert without_long(log) == ["a begins", "a ends", "b begins", "b ends"]


def test_its_replacement_also_takes_no_slot_and_outlasts_the_other_trials(run):
    answer, log = run("slow", replace(LONG, name="flaky", file="flaky.yaml"), inconclusive=1)
    assert (answer, log[-1], "flaky watches" in log) == ("launch", "flaky ends", True)


def test_a_refusal_ends_it(run):
    answer, log = run("bad", LONG)
    assert (answer, "long begins" in log, "long ends" in log) == ("do not launch", True, False)


def test_it_runs_last_on_an_existing_network(run):
    series = (
        replace(LONG, name="shared", file="shared.yaml", shares="testnet"),
        Series("b", "b.yaml", shares="testnet"),
    )
    _, log = run(*series, parallel=2)
    assert log == ["b begins", "b ends", "shared begins", "shared watches", "shared ends"]


def test_an_overload_runs_alone_while_the_long_trial_looks_away(run):
    answer, log = run(LONG, OVERLOAD, "a", "b", parallel=3)
    assert (answer, without_long(log)[-2:]) == ("launch", ["overload begins", "overload ends"])
    assert log.index("long watches") < min(log.index("overload begins"), log.index("long looks away"))
