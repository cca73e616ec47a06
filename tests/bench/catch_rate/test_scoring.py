"""The catch rate covers every listed defect, and counts only the refusals that show its symptom."""

import json
import re

import pytest

from runner.scenario import load
from tests.bench.catch_rate import scoring
from tests.bench.catch_rate.cases import SCENARIOS, Case, all_cases

CASES = all_cases()


def test_every_listed_defect_is_a_case():
    table = (SCENARIOS.parent / "docs/known-bugs.md").read_text().partition("## Settings")[0]
    listed = set(re.findall(r"(?m)^\| `([\w-]+)`", table))
    assert {case.name for case in CASES if case.set == "real" and case.symptom} == listed
    assert len({case.name for case in CASES}) == len(CASES)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_each_network_is_valid(case):
    scenario = {"seatrial": 2, "parameters": case.parameters, "network": case.network}
    scenario["timeline"] = [{"for": "1s", "pause": "nodes"}]
    assert not load(scenario, file=str(SCENARIOS / case.folder / "case.yaml")).problems


@pytest.mark.parametrize(
    ("answer", "symptom", "log", "expected"),
    [
        ("do not launch", "crash-all: no_crash: ", "bad snapshot", scoring.CAUGHT),
        ("do not launch", "no_crash: ", "out of memory", scoring.OTHER_SYMPTOM),
        ("do not launch", "power-loss: no_crash: ", "", scoring.OTHER_SYMPTOM),
        ("do not launch", "agree: ", "", scoring.OTHER_SYMPTOM),
        ("do not launch", "", "", scoring.FALSE_REFUSAL),
        ("cannot tell", "no_crash: ", "", scoring.UNDECIDED),
        ("launch", "no_crash: ", "", scoring.MISSED),
        ("launch", "", "", scoring.LAUNCHED),
    ],
)
def test_outcome(tmp_path, answer, symptom, log, expected):
    trials = [{"series": "crash-all", "run": "one", "verdict": "violated"}]
    (tmp_path / "gate.json").write_text(json.dumps({"answer": answer, "reasons": ["why"], "trials": trials}))
    (logs := tmp_path / "trials/one/logs").mkdir(parents=True)
    (logs / "n1.log").write_text("panic: bad snapshot")
    results = [
        {"verdict": verdict, "causes": [{"condition": check, "reason": "seen"}]}
        for check, verdict in (("no_crash", "violated"), ("agree", "unknown"))
    ]
    logs.with_name("verdict.json").write_text(json.dumps({"expectations": results}))
    assert scoring.outcome(Case("real", "x", "", {}, {}, symptom, log), tmp_path)[0] == expected
