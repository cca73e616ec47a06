"""Gates as a release engineer runs them: on live networks, from a shell without a terminal."""

import json
import os
import re
import signal
import subprocess
from xml.etree import ElementTree as ET

import pytest

from tests.system.conftest import COMMAND, ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(300)]

SPLIT = """seatrial: 2
name: split
network:
  driver: local
  nodes: {count: 5, use: devnet, layer: 200ms}
timeline:
  - {at: 1s, for: 2s, partition: halves, name: split}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: split, that: components == 2}
  - {after: split, within: 8s, hold: 1s, that: [connected, {agree: head}]}
  - {always: {no_conflict: finalized}}
"""
GATE = """seatrial: 1
gate: launch
scenarios:
  - {file: split.yaml, times: 2}
  - {file: split.yaml, times: 1, set: {network.nodes.bugs: [forgets-peers]}, name: buggy}
pass: {held: 100%, never: no_conflict}
undisturbed: 1
limits: {parallel: 3}
"""


@pytest.fixture
def gate(tmp_path):
    """Run ``seatrial gate`` on a gate file's text, or resume a folder."""
    (tmp_path / "split.yaml").write_text(SPLIT)

    def call(text, *more):
        if isinstance(text, str):
            (tmp_path / "gate.yaml").write_text(text)
            text = "gate.yaml"
        done = subprocess.run(
            [*COMMAND, "gate", str(text), *more],
            cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(ROOT)}, capture_output=True, text=True, check=False,
        )  # fmt: skip
        return done

    return call


def test_gate_fails_on_a_bug_while_its_control_trials_hold(gate, tmp_path):
    reports = ["--junit", "new/report.xml", "--markdown", "new/page.md", "--export", "textfile:seatrial.prom"]
    done = gate(GATE, "--all", "--json", *reports)
    assert done.returncode == 1, done.stderr
    found = json.loads(done.stdout)
    assert found["answer"] == "do not launch"
    series = {s["name"]: s for s in found["series"]}
    assert (series["split"]["held"], series["split"]["violated"]) == (2, 0)
    assert (series["buggy"]["held"], series["buggy"]["violated"]) == (0, 1)
    assert [s["undisturbed"] for s in series.values()] == [{"held": 1, "violated": 0}] * 2
    assert "buggy: 1 of 1 trial violated, 0 allowed" in found["reasons"]
    cases = [c.get("name") for c in ET.parse(tmp_path / "new/report.xml").iter("testcase")]
    assert len(cases) == len(set(cases)) == 6
    assert "do not launch" in (tmp_path / "new/page.md").read_text()
    shown = (tmp_path / "seatrial.prom").read_text()
    assert 'seatrial_gate_answer{gate="launch",answer="do not launch"} 1.0' in shown
    assert 'seatrial_verdicts_total{scenario="split",verdict="violated"} 1.0' in shown
    fault_runs = re.findall(
        r'seatrial_fault_begun_total{run="(.+)",fault="split",kind="partition"} 1.0', shown
    )
    assert len(set(fault_runs)) == 3


def test_interrupted_gate_resumes_with_its_completed_trials(gate, tmp_path):
    (tmp_path / "gate.yaml").write_text(GATE.replace("forgets-peers", "").replace("undisturbed: 1", ""))
    started = subprocess.Popen(
        [*COMMAND, "gate", "gate.yaml", "--jobs", "1"],
        cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(ROOT)}, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip
    for line in started.stderr:
        if ": held" in line:
            break
    started.send_signal(signal.SIGTERM)
    rest = started.stderr.read()
    assert started.wait(60) == 4, rest
    (folder,) = (tmp_path / "runs").iterdir()
    assert "to resume: seatrial gate" in rest
    before = json.loads((folder / "gate.json").read_text())
    assert 1 <= len(before["trials"]) < 3
    done = gate(folder)
    assert done.returncode == 0, done.stderr
    after = json.loads((folder / "gate.json").read_text())
    assert after["trials"][: len(before["trials"])] == before["trials"]
    assert [s["held"] for s in after["series"]] == [2, 1]
