"""``seatrial report``: a failure to write a report never loses a verdict."""

import json
import tarfile

from runner.api import html_reports
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import GateFolder
from tests.released.test_released import HERE, RUNS
from tests.runner.campaigns import builders

TRIAL = {
    "series": "halves", "number": 1, "undisturbed": False, "run": "killed", "verdict": "inconclusive",
    "reasons": ["it was lost"], "recoveries": {}, "took_s": 0.0, "seed": 7,
}  # fmt: skip
GATE = {
    "gate": "launch",
    "answer": "cannot tell",
    "reasons": ["1 told nothing"],
    "series": [],
    "trials": [TRIAL],
}


def test_gate_report_is_written_even_if_a_trial_has_an_empty_journal(tmp_path, capsys):
    (tmp_path / "trials/killed").mkdir(parents=True)
    (tmp_path / "trials/killed/journal.jsonl").touch()
    html_reports.write_gate(tmp_path, GATE)
    assert "cannot tell" in (tmp_path / "report.html").read_text()
    assert "killed" in capsys.readouterr().err


def test_report_is_generated_for_runs_and_gates_of_older_releases(call, tmp_path):
    release, name = RUNS[0]
    with tarfile.open(HERE / release / "runs.tar.xz") as archive:
        members = [m for m in archive.getmembers() if m.name.startswith(f"runs/{name}/")]
        archive.extractall(tmp_path, members)
    run = tmp_path / "runs" / name
    assert call("report", str(run)).output.strip() == str(run / "report.html")
    assert name in (run / "report.html").read_text()
    gate = tmp_path / "gate"
    (gate / "trials").mkdir(parents=True)
    run.rename(gate / "trials" / name)
    (gate / "trials" / name / "report.html").unlink()
    (gate / "gate.json").write_text(json.dumps(GATE))
    assert call("report", str(gate)).exit_code == 2, "a gate.json without rules is damaged"
    definition = builders.gate("halves")
    GateFolder(gate).write(definition, decide(definition, []), [], is_over=False)
    elsewhere = tmp_path / "page.html"
    assert call("report", str(gate), "--out", str(elsewhere)).exit_code == 0
    assert "cannot tell" in elsewhere.read_text()
    assert (gate / "trials" / name / "report.html").exists()
    (gate / "gate.json").unlink()
    assert call("report", str(gate)).exit_code == 0, "as 'seatrial explore' leaves it"
    assert name in (gate / "report.html").read_text()
