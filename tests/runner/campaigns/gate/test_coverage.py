"""Gates list their trials' blind spots, and the ``covers`` rule forbids some of them."""

import json
import shutil
from dataclasses import replace

import pytest

from runner.campaigns.attestation import manifest
from runner.campaigns.gate import folder as gates
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.model import GateTrial
from runner.campaigns.scheduler import early_end
from runner.campaigns.trials.trial_results import read_result
from runner.cli.main import main
from runner.judge.blind_spots import analysis
from runner.records.blind_spots import BlindSpot, Incident
from runner.reports.gate import markdown, render_text
from runner.reports.html.campaign import render_gate_report
from tests.runner.campaigns.builders import BAD, GOOD, gate, results
from tests.system.conftest import SCENARIOS

pytestmark = pytest.mark.long

HALT = BlindSpot("halt", "after crash", "add 'progress'")
ANALYSED = {"blind_spots": (HALT,), "covered": ("crash",)}


@pytest.mark.parametrize(
    ("defect", "second", "status", "answer"),
    [
        ("crash", results("b", "+", **ANALYSED), "passed", "launch"),
        ("halt", results("b", "+", blind_spots=(), covered=("halt",)), "failed", "do not launch"),
        ("crash", results("b", "+", blind_spots=()), "failed", "do not launch"),
        ("crash", results("b", "+"), "not evaluated", "cannot tell"),
        ("crash", [], "not evaluated", "cannot tell"),
    ],
)
def test_covers_rule_passes_only_if_every_held_trial_would_have_caught_the_defect(
    defect, second, status, answer
):
    decision = decide(gate("a", "b", covers=(defect,)), [*results("a", "+", **ANALYSED), *second])
    assert decision.answer == answer
    assert {rule.name: rule.status for rule in decision.rules}[f"covers {defect}"] == status


@pytest.mark.parametrize(
    ("others", "answer"),
    [
        ({"blind_spots": (), "covered": ("halt",)}, "launch"),
        ({"blind_spots": (HALT,)}, "do not launch"),
        ({"blind_spots": (replace(HALT, cause="stalled"),)}, "cannot tell"),
    ],
)
def test_covers_rule_does_not_blame_a_scenario_for_a_stalled_trial(others, answer):
    stalled, other = results("a", "++", **others)
    found = [replace(stalled, blind_spots=(replace(HALT, cause="stalled"),), covered=()), other]
    assert decide(gate("a", covers=("halt",)), found).answer == answer


def test_a_violation_does_not_end_a_trial_whose_other_times_still_count():
    strict, tolerant = gate("a"), gate(("a", 2), held="1/2")
    modes = [
        early_end(one, one.series[0], GateTrial("a", 1), whole=whole)
        for one, whole in [(strict, False), (strict, True), (tolerant, False)]
    ]
    assert modes == ["violated", "", ""]


def test_covers_rule_keeps_the_trials_of_a_brief_gate_from_ending_early():
    definition = replace(gate("a", covers=("halt",)), brief=True)
    assert early_end(definition, definition.series[0], GateTrial("a", 1)) == "violated"


def test_report_of_a_passed_gate_lists_blind_spots_and_incidents():
    crash = Incident("crash", 3.0, ("n1",), "n1 crashed at 3.0 s")
    found = [
        *results("a", "+", **ANALYSED),
        *results("b", "+", incidents=(crash,), **ANALYSED),
        *results("c", "+"),
    ]
    definition = gate("a", "b", "c")
    stored = gates.to_json(definition, decide(definition, found), found, is_over=True)
    assert render_text(stored, directory="d").splitlines()[:6] == [
        "LAUNCH  test (3 of 3 trials held)",
        "  ok    enough trials were conclusive, enough trials held, all trials had the",
        "        same inputs, no trial is missing",
        "  !!    warning: b 1: n1 crashed at 3.0 s",
        "  --    not checked in every scenario and step: a halt",
        "  --    blind spots were not analysed in c",
    ]
    for text in (markdown(stored), render_gate_report(stored).replace("&#39;", "'")):
        assert "a halt after 'crash' (add 'progress')" in text.partition("<details")[2]
        assert "%–" not in text, "one trial has no confidence interval"


def test_covers_rule_in_a_gate_file_accepts_only_known_defects(tmp_path):
    file = tmp_path / "gate.yaml"
    text = f"seatrial: 1\ngate: g\nscenarios: [{{file: {SCENARIOS}/halves.yaml}}]\n"
    text += "pass: {covers: [crash, halt]}\n"
    file.write_text(text)
    read = read_gate(file).gate
    assert gates.gate_of(gates.definition(read)).rules.covers == ("crash", "halt")
    file.write_text(text.replace("halt]", "hlat]"))
    [problem] = read_gate(file).problems
    assert "unknown defect 'hlat'" in problem.message


@pytest.mark.full
@pytest.mark.parametrize(("defect", "code"), [("conflict", 0), ("crash", 1)])
def test_verify_command_recomputes_blind_spots_instead_of_trusting_the_stored_verdict(
    folder, verify, capsys, monkeypatch, defect, code
):
    shutil.rmtree(folder / BAD)
    with pytest.raises(SystemExit):
        main(["judge", str(folder / GOOD), "--json"])
    verdict = json.loads(capsys.readouterr().out)
    assert "crash" in [spot["defect"] for spot in verdict["blind_spots"]]
    verdict |= {"blind_spots": [], "would_have_caught": [{"defect": defect, "period": "always"}]}
    (folder / GOOD / "verdict.json").write_text(json.dumps(verdict))
    definition, found = gate("good", covers=(defect,)), [read_result(GateTrial("good", 1), folder / GOOD)]
    gates.GateFolder(folder).write(definition, decide(definition, found), found, is_over=True)
    manifest.write_manifest(folder)
    monkeypatch.setattr(analysis, "BUDGET", 0)  # The gate analysed the trial whatever its size.
    ended, lines = verify(folder)
    assert ended == code, lines
    assert lines[0].startswith("verified: launch") or lines[0].endswith("does not cover: crash")
