"""A two-value sweep on the devnet is run, interrupted, resumed and summarized."""

import csv
import json
import os

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(300)]

SCENARIO = """seatrial: 1
parameters: {lasting: 1s}
sweep: {lasting: [1s, 3s]}
network: {driver: local, nodes: {count: 3, use: devnet, layer: 200ms}}
timeline: [{at: 500ms, for: $lasting, isolate: n1, name: alone}]
expect: [{before: faults, that: connected}, {after: alone, within: 15s, that: connected}]
"""


def test_sweep_runs_each_value_and_summary_reports_the_same_trials(tmp_path):
    file = tmp_path / "alone.yaml"
    file.write_text(SCENARIO)
    out = tmp_path / "runs"
    ended = seatrial("sweep", str(file), "--times", "1", "--brief", "--out", str(out), "--json", within_s=240)
    assert ended.code == 0, str(ended)
    assert [(g["values"], g["trials"]) for g in ended.verdict["groups"]] == [
        ({"lasting": "1s"}, 1),
        ({"lasting": "3s"}, 1),
    ]
    folder = next(out.iterdir())
    assert "lasting (s)" in (folder / "plot.svg").read_text()
    with (folder / "table.csv").open(newline="") as table:
        rows = [r for r in csv.DictReader(table) if r["phase"] == "after"]
    assert [(r["lasting_s"], r["recovered"], bool(r["recovery_s"])) for r in rows] == [
        ("1", "true", True),
        ("3", "true", True),
    ]
    assert {r["kernel"] for r in rows} == {f"Linux {os.uname().release}"}
    again = seatrial("summary", str(out), "--json")
    assert again.verdict["trials"] == ended.verdict["trials"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--sweep", "last=1s"], "did you mean 'lasting'?"),
        (["--sweep", "lasting=soon"], "'soon'"),
        (["--sweep", "lasting="], "no values to sweep"),
        (["--budget", "3"], "is too small: one combination"),
        (["--budget", "many"], "'many'"),
    ],
)
def test_invalid_sweep_input_exits_2_without_starting_anything(tmp_path, arguments, message):
    file = tmp_path / "alone.yaml"
    file.write_text(SCENARIO)
    ended = seatrial("sweep", str(file), "--out", str(tmp_path / "runs"), *arguments)
    assert (ended.code, "Traceback" in ended.err) == (2, False), str(ended)
    assert message in ended.err
    assert not (tmp_path / "runs").exists()


def test_resuming_a_sweep_rejects_new_settings_and_requires_sweep_json(tmp_path):
    ended = seatrial("sweep", str(tmp_path), "--sweep", "lasting=9s")
    assert (ended.code, "keeps its original settings" in ended.err) == (2, True), str(ended)
    ended = seatrial("sweep", str(tmp_path))
    assert (ended.code, "sweep.json: cannot be read" in ended.err) == (2, True), str(ended)


STEPS = """seatrial: 2
parameters: {fault: control}
sweep: {fault: {control: none, frozen: {pause: n4, for: 1s}}}
duration: 9s
network: {driver: local, quorum: 1/2, nodes: {count: 4, use: devnet, layer: 200ms}}
timeline: [{at: 500ms, for: 2s, fault: $fault}]
expect: [{after: fault, within: 3s, hold: 1s, that: {up: {of: fault}}, name: back}]
"""


def test_a_control_claims_no_fault_and_lasts_as_long_as_a_fault(tmp_path):
    (file := tmp_path / "steps.yaml").write_text(STEPS)
    out = tmp_path / "runs"
    ended = seatrial(
        "sweep",
        str(file),
        "--times",
        "1",
        "--brief",
        "--jobs",
        "2",
        "--out",
        str(out),
        "--json",
        within_s=240,
    )
    assert ended.code == 0, str(ended)
    verdicts = {}
    for run in out.glob("*/trials/*/"):
        verdict = json.loads((run / "verdict.json").read_text())
        assert run.name.endswith("-fault-frozen" if verdict["faults"][0]["targets"] else "-fault-control")
        verdicts[verdict["faults"][0]["kind"]] = verdict
        events = [json.loads(line) for line in (run / "journal.jsonl").read_text().splitlines()]
        steady, healed = (
            next(one["t"] for one in events if one["event"] == name) for name in ("steady", "heal")
        )
        assert healed - steady >= 9
    assert {kind: one["verdict"] for kind, one in verdicts.items()} == {"control": "held", "pause": "held"}
    assert {"back", "available"} <= {one["check"] for one in verdicts["control"]["not_checked"]}
