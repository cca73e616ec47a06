"""A gate file in format 1 refuses a crash, a conflict and a lost write, and has no other built-in rule."""

import pytest

from runner.campaigns.gate import state
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import to_json
from runner.campaigns.gate.gate_file import read_gate
from runner.records.blind_spots import Incident
from runner.records.built_in_rules import ALL_RULES
from runner.records.standard_checks import NotChecked
from runner.reports.digest.gate import gate_digest
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.scripted_project import Project


@pytest.mark.parametrize("kind", sorted(ALL_RULES.damage))
@pytest.mark.parametrize("format", [1, 2])
def test_the_damage_that_a_gate_refuses_despite_its_allowance(tmp_path, format, kind):
    Project(tmp_path, None)
    (file := tmp_path / "g.yaml").write_text(
        f"{{seatrial: {format}, gate: g, scenarios: [{{file: s.yaml, times: 2}}], pass: {{held: 1 of 2}}}}"
    )
    state.define(tmp_path, loaded := read_gate(file).gate, None)
    assert state.load(tmp_path).gate.rules == loaded.rules
    trials = results("crash", "-", damage=(Incident(kind, 1.0, (), kind),)) + results("crash", "+", first=2)
    is_refused = format == 2 or kind in ("crash", "conflict", "lost_write")
    decision = decide(loaded, trials)
    assert decision.answer == ("do not launch" if is_refused else "launch")
    assert any(f"crash 1: {kind}" in reason for reason in decision.reasons)


@pytest.mark.parametrize("format", [1, 2])
def test_only_a_gate_that_refuses_all_damage_claims_that_there_was_none(format):
    definition, trials = gate("s", format=format), results("s", "+")
    digest = gate_digest(to_json(definition, decide(definition, trials), trials, is_over=True))
    assert ("that this gate refuses" in digest.items[0].text) == (format == 1)


@pytest.mark.parametrize("cause", ["impaired", "suspected"])
def test_format_1_needs_neither_liveness_nor_intact_final_blocks(cause):
    trials = results("s", "+", is_idle=True, not_checked=(NotChecked("any", "reason", cause),))
    assert decide(gate("s", format=1), trials).answer == "launch"


def test_format_1_does_not_replace_a_trial_that_crashed_at_its_start():
    trials = results("s", "?", crashed_at_start=True) + results("s", "++", first=2)
    assert decide(gate(("s", 2), held="1/2", inconclusive=1, format=1), trials).answer == "cannot tell"
