"""Reading a trial's result from a real run folder."""

import json

import pytest
import yaml

from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_results import read_result
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.scenario import load
from tests.runner.campaigns.builders import BAD, GOOD

TRIAL = GateTrial("a", 1)


@pytest.mark.parametrize(("run", "outcome"), [(BAD, "violated"), (GOOD, "inconclusive")])
def test_a_trial_without_a_verdict_is_violated_or_inconclusive_but_never_held(folder, run, outcome):
    (folder / run / "verdict.json").unlink()
    assert read_result(TRIAL, folder / run).outcome == outcome


@pytest.mark.parametrize(("member", "broken"), [("up", ()), ({"not": "up"}, ("up",))])
def test_never_rule_judges_each_plain_or_negated_predicate_in_a_list_separately(folder, member, broken):
    file = folder / BAD / "scenario.yaml"
    scenario = yaml.safe_load(file.read_text())
    scenario["expect"][-1] = {"always": ["connected", member]}
    file.write_text(yaml.safe_dump(scenario))
    (folder / BAD / "verdict.json").unlink()
    result = read_result(TRIAL, folder / BAD, never=["up"])
    assert (result.outcome, result.broken, result.unchecked) == ("violated", broken, ())


@pytest.mark.parametrize(("fact", "broken"), [("head", ("no_conflict",)), ("finalized", ())])
def test_never_rule_checks_an_invariant_over_the_whole_trial_regardless_of_its_window(folder, fact, broken):
    run = folder / BAD
    scenario = yaml.safe_load((run / "scenario.yaml").read_text())
    scenario["expect"] = [{"before": "faults", "that": ["up", {"no_conflict": fact}]}]
    (run / "scenario.yaml").write_text(yaml.safe_dump(scenario))
    verdict = judge(load(run / "scenario.yaml").scenario, Reader(run / "journal.jsonl"))
    (run / "verdict.json").write_text(json.dumps(verdict.to_json()))
    assert verdict.verdict != "violated"
    assert read_result(TRIAL, run, never=["no_conflict"]).broken == broken
