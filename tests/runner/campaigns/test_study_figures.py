"""A sweep validates its values, pairs its seeds, and takes its figures from conclusive trials only."""

import csv
import json
from pathlib import Path

import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.validate.unchecked_faults import all_warnings
from runner.scenario import load
from tests.runner.campaigns.test_trial_accounting import call, project  # noqa: F401

LOSSY = """seatrial: 2
parameters: {delay: 30ms, jitter: 5ms, loss: 10%}
network:
  driver: local
  nodes: {count: 2, use: devnet}
  links: {between: [nodes, nodes], loss: $loss}
timeline: [{at: 1s, for: 3s, link: {delay: $delay, jitter: $jitter, loss: $loss}, name: slow}]
expect: [{after: slow, within: 5s, that: connected}]
"""


@pytest.fixture
def run(request):
    return request.getfixturevalue("call")


@pytest.fixture
def started(request):
    return request.getfixturevalue("project").started


def seeds(started):
    by_series = {}
    for trial in started:
        by_series.setdefault(trial.series, []).append(trial.options[trial.options.index("--seed") + 1])
    return list(by_series.values())


def test_an_inconclusive_trial_is_replaced_and_contributes_no_recovery_time(run):
    code, output = run("sweep s.yaml --sweep a=1 --times 3 --json -q", "unobserved", "slow", "late", "slow")
    (group,) = json.loads(output)["groups"]
    assert (code, group["held"], group["violated"], group["inconclusive"]) == (0, 2, 1, 1)
    assert sorted(group["recoveries"]["recovers"]["each_s"], key=str) == [5.0, 5.0, None]
    (table,) = Path().glob("runs/*/table.csv")
    rows = [row for row in csv.DictReader(table.read_text().splitlines()) if row["phase"] == "after"]
    assert {(row["verdict"], row["recovered"], row["recovery_s"]) for row in rows} == {
        ("inconclusive", "", ""),
        ("held", "true", "5.0"),
        ("violated", "false", ""),
    }


@pytest.mark.parametrize(("options", "trials"), [("", 6), ("--budget 4", 4), ("--budget 5", 5)])
def test_replacements_of_inconclusive_trials_are_capped_and_respect_the_budget(run, started, options, trials):
    run(f"sweep s.yaml --sweep a=1 --times 4 {options}", "held", "held", "held", "unobserved")
    assert len(started) == trials


def test_each_repetition_uses_the_same_seed_for_every_parameter_value(run, started):
    run("sweep s.yaml --sweep a=1,2 --times 3", "held")
    first, second = seeds(started)
    assert first == second
    assert len(set(first)) == 3


def test_a_resumed_sweep_continues_its_seeds(run, started):
    run("sweep s.yaml --sweep a=1 --times 1", "held")
    (folder,) = Path("runs").iterdir()
    run(f"sweep {folder} --times 2", "held")
    ((first, second),) = seeds(started)
    assert int(second) == int(first) + 1


def test_a_given_seed_applies_to_every_trial(run, started):
    run("sweep s.yaml --sweep a=1,2 --times 2 --seed 7", "held")
    assert seeds(started) == [["7", "7"], ["7", "7"]]


@pytest.mark.parametrize(
    ("sweep", "culprit"),
    [
        ("{loss: [0%, 5%], jitter: [0ms, 5ms]}", None),
        ("{delay: [50ms, banana]}", "delay=banana"),
        ("{delay: [50ms, 10ms], jitter: [5ms, 20ms]}", "delay=10ms, jitter=20ms"),
    ],
)
def test_check_command_rejects_the_same_invalid_sweep_values_as_the_sweep_command(
    run, started, sweep, culprit
):
    Path("lossy.yaml").write_text(f"{LOSSY}sweep: {sweep}\n")
    code, output = run("check lossy.yaml --json", "held")
    problems = json.loads(output)["problems"]
    assert (code, [culprit in one["message"] for one in problems]) == ((2, [True]) if culprit else (0, []))
    if culprit:
        assert (run("sweep lossy.yaml", "held")[0], started) == (2, [])


def test_link_fault_with_only_zero_settings_is_planned_as_a_no_op_and_causes_a_warning():
    scenario = load(LOSSY, params={"delay": "0ms", "jitter": "0ms", "loss": "0%"}).scenario
    plan = make(scenario, describe_nodes(scenario.network), 1)
    assert plan.occurrences[0].fault.claims() == {"undisturbed"}
    assert plan.baseline_links == ()
    assert [text.partition(":")[0] for text in all_warnings(plan) if "no effect" in text] == ["slow"]
