"""The allowance for inconclusive trials does not excuse a possible crash under ``never: [no_crash]``."""

import json

import pytest

from runner.campaigns.gate.rules import never
from runner.campaigns.model import GateTrial
from runner.campaigns.trial_results import read_result

END = {"event": "end", "why": "plan"}
FAILED = {"event": "end", "why": "error"}
JOURNALS = {
    "restarted": ([{"event": "crashed", "node": "a", "certain": False, "in_deployment": True}, END], 1),
    "compose": ([{**FAILED, "detail": "a ended before it was ready (exit code 1)"}], 1),
    "kubernetes": ([{**FAILED, "detail": "crash loop: container 'a' exited with code 3 (Error)"}], 1),
    "killed": ([{"event": "exited", "node": "a", "expected": True}, END], 0),
    "image pull": ([{**FAILED, "detail": "image pull failed for a"}], 0),
}


@pytest.mark.parametrize(("events", "gaps"), JOURNALS.values(), ids=JOURNALS)
def test_an_unexpected_exit_in_an_inconclusive_trial_is_a_gap(tmp_path, events, gaps):
    verdict = {"seatrial": "", "schema": 0, "run": "r", "scenario": {"name": "s"}, "seed": 1}
    verdict |= {"verdict": "inconclusive", "exit_code": 3, "reasons": ["cause"], "expectations": []}
    (tmp_path / "verdict.json").write_text(json.dumps(verdict))
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps({"t": 1, **event}) + "\n" for event in events))
    result = read_result(GateTrial("s", 1), tmp_path, never=["no_crash", "no_conflict"])
    assert len(never("no_crash", [], [result]).gaps) == gaps
    assert never("no_conflict", [], [result]).gaps == []
