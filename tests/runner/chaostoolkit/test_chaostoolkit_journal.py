"""The Chaos Toolkit journal has the format of ``chaos run`` and never improves on the run's verdict."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from runner.chaostoolkit.journal import journal
from runner.scenario import load

TEXT = """\
seatrial: 2
name: pair
network: {driver: local, nodes: {count: 4, use: devnet}}
chaostoolkit: {rollbacks: [{name: tidy, provider: {type: process, path: "true"}}]}
timeline:
  - {at: 2s, for: 4s, partition: halves, name: split}
  - {at: 3s, name: poke, activity: {provider: {type: process, path: "true"}}}
  - {at: 20s, for: 4s, repeat: {times: 2, every: 9s}, pause: {pick: 1}, name: nap}
expect:
  - {before: faults, that: connected}
  - {after: split, within: 5s, that: connected}
"""
TINY = {
    "title": "x",
    "description": "y",
    "steady-state-hypothesis": {
        "title": "z",
        "probes": [
            {"type": "probe", "name": "p", "tolerance": 0, "provider": {"type": "process", "path": "true"}}
        ],
    },
    "method": [
        {"type": "action", "name": "good", "provider": {"type": "process", "path": "true"}},
        {"type": "action", "name": "bad", "provider": {"type": "http", "url": "http://127.0.0.1:1/"}},
    ],
    "rollbacks": [{"type": "action", "name": "r", "provider": {"type": "process", "path": "true"}}],
}


def event(t, name, **fields):
    return {"t": t, "wall": "2026-11-24T10:00:00.000+00:00", "event": name, **fields}


def events(why="plan", left=()):
    """A run of 40 s whose timeline begins after 5 s."""
    return [
        event(0.0, "run"),
        event(5.0, "steady", zero=5.0),
        event(9.0, "activity", trial="poke", status="failed", output=None, why="no such file", of="step")
        | {"from": 8.0, "name": "poke"},
        event(38.0, "heal", why=why),
        event(39.0, "healed", left=list(left)),
        event(39.5, "activity", status="succeeded", output={"status": 0}, why="", of="rollback")
        | {"from": 39.2, "name": "tidy"},
        event(40.0, "end", why=why),
    ]


def fault(name, kind, start, end, **more):
    interval = {"started_s": start, "effective_s": start, "ended_s": end, "healed_s": end + 0.1}
    fields = {"targets": ["n1"], "evidence": [], "effective": True, "healed": True, "permanent": False}
    return {"name": name, "kind": kind, "intervals": [interval], "reason": "", **fields, **more}


def verdict(verdict_name="held", code=0, after="held"):
    rows = [("before faults", "before", "faults", "held"), ("after split", "after", "split", after)]
    return {
        "verdict": verdict_name,
        "exit_code": code,
        "expectations": [
            {"name": n, "phase": p, "of": of, "verdict": v, "reason": "because", "recovery_s": None}
            for n, p, of, v in rows
        ],
        "faults": [
            fault("split", "partition", 2.0, 6.0),
            fault("poke", "activity", 3.0, 4.0, effective=None, reason="it failed"),
            fault("nap.1", "pause", 20.0, 24.0),
            fault("nap.2", "pause", 29.0, 33.0),
        ],
    }


@pytest.fixture(scope="module")
def scenario():
    loaded = load(TEXT, file="pair.yaml")
    assert loaded.problems == []
    return loaded.scenario


@pytest.fixture(scope="module")
def theirs(tmp_path_factory):
    """The journal that the stock command writes."""
    folder = tmp_path_factory.mktemp("chaos")
    (folder / "tiny.json").write_text(json.dumps(TINY))
    program = Path(sys.executable).with_name("chaos")
    command = [program, "--no-version-check", "run", "--journal-path", "out.json", "tiny.json"]
    env = {**os.environ, "HOME": str(folder)}
    done = subprocess.run(
        command, cwd=folder, env=env, capture_output=True, text=True, timeout=60, check=False
    )
    assert (folder / "out.json").exists(), done.stderr
    return json.loads((folder / "out.json").read_text())


def types(row):
    return {key: type(value) for key, value in row.items() if key != "output"}


def by_status(rows):
    return {row["status"]: types(row) for row in rows}


def test_journal_keys_and_types_match_those_of_chaos_run(scenario, theirs):
    journal_data = json.loads(json.dumps(journal(scenario, events(), verdict("inconclusive", 3, "unknown"))))
    assert types(journal_data) == types(theirs)
    assert types(journal_data["steady_states"]) == types(theirs["steady_states"])
    for when in ("before", "after"):
        assert types(journal_data["steady_states"][when]) == types(theirs["steady_states"][when])
    met = by_status(theirs["steady_states"]["before"]["probes"])["succeeded"]
    assert by_status(journal_data["steady_states"]["before"]["probes"]) == {"succeeded": met}
    assert by_status(journal_data["steady_states"]["after"]["probes"]) == {
        "failed": {**met, "exception": list}
    }
    assert by_status(journal_data["run"]) == by_status(theirs["run"])
    assert by_status(journal_data["rollbacks"]) == by_status(theirs["rollbacks"])
    assert journal_data["chaoslib-version"].split(".")[:1] == theirs["chaoslib-version"].split(".")[:1]


@pytest.mark.parametrize(
    ("verdict_name", "code", "why", "status", "deviated"),
    [
        ("held", 0, "plan", "completed", False),
        ("violated", 1, "plan", "completed", True),
        ("inconclusive", 3, "plan", "failed", False),
        ("inconclusive", 3, "abort", "failed", False),
        ("inconclusive", 4, "abort", "aborted", False),
        ("violated", 4, "timeout", "aborted", True),
        ("inconclusive", 4, "interrupt", "interrupted", False),
        ("held", 5, "plan", "failed", False),
    ],
)
def test_verdict_determines_the_status_and_deviated_fields_of_the_journal(
    scenario, verdict_name, code, why, status, deviated
):
    result = journal(scenario, events(why), verdict(verdict_name, code))
    assert (result["status"], result["deviated"]) == (status, deviated)


def test_journal_has_one_entry_per_occurrence(scenario):
    result = journal(scenario, events(), verdict())
    assert [(r["activity"]["name"], r["status"]) for r in result["run"]] == [
        ("split", "succeeded"),
        ("poke", "failed"),
        ("nap.1", "succeeded"),
        ("nap.2", "succeeded"),
    ]
    split, poke = result["run"][:2]
    assert split["start"] == "2026-11-24T10:00:07+00:00"
    assert split["activity"]["provider"]["func"] == "partition"
    assert poke["exception"] == ["no such file"]
    assert poke["activity"]["provider"]["type"] == "process"


def test_final_steady_state_is_not_met_if_a_fault_is_unverified(scenario):
    after = journal(scenario, events(), verdict())["steady_states"]["after"]
    assert after["steady_state_met"] is False
    assert (
        after["probes"][-1]["output"]["reason"] == "poke: no evidence that the fault took effect (it failed)"
    )


def test_leftover_faults_appear_as_a_failed_rollback(scenario):
    result = journal(scenario, events(left=["n1 is still paused"]), verdict("held", 5))
    assert [(r["activity"]["name"], r["status"]) for r in result["rollbacks"]] == [
        ("heal", "failed"),
        ("tidy", "succeeded"),
    ]
    assert result["rollbacks"][0]["exception"] == ["n1 is still paused"]


def test_run_that_never_reached_steady_state_has_no_activities_or_final_check(scenario):
    cut = [e for e in events("abort") if e["event"] not in ("steady", "activity")]
    result = journal(scenario, cut, {**verdict("inconclusive", 3), "faults": []})
    assert (result["steady_states"]["after"], result["run"], result["status"]) == (None, [], "failed")
