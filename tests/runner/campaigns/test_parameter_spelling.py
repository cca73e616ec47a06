"""A parameter that is used as text keeps its spelling in stored scenarios, tables and plots."""

import pytest
import yaml

from runner.campaigns.sweeps.run_discovery import FoundRuns, RunRecord
from runner.campaigns.sweeps.summary import summarize
from runner.campaigns.trial_identity import differences, of_run, of_scenario
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict
from runner.reports.csv_table import render_csv
from runner.reports.parameter_values import factor
from runner.reports.plot_axes import x_axis
from runner.scenario import load
from runner.scenario.document import yaml_parser

SCENARIO = """seatrial: 2
parameters: {tag: 1.50, count: 03}
network: {driver: local, nodes: {count: $count, run: [node], env: {TAG: $tag}}}
"""


def stored(folder, **params):
    scenario = load(SCENARIO, params=params).scenario
    run = RunDirectory.create(folder, "test")
    run.write_scenario(scenario)
    return scenario, run


def recorded(run):
    return yaml_parser.read(run.scenario.read_text(), "").data["resolved"]["parameters"]


@pytest.mark.parametrize("tag", ["1.10", "007", "008", "1e3", "0x1F", "1.0", "1.2345678"])
def test_a_run_and_its_replay_keep_a_number_like_parameter_as_written(tmp_path, tag):
    scenario, run = stored(tmp_path, tag=tag)
    assert recorded(run) == {"tag": tag, "count": 3}
    replayed = load(run.scenario).scenario
    assert replayed.resolved["resolved"] == scenario.resolved["resolved"]
    assert replayed.chaostoolkit.configuration == scenario.chaostoolkit.configuration
    assert not isinstance(replayed.parameters["tag"], str)
    assert not differences(of_run(run.path), of_scenario(scenario))


def test_a_commit_hash_that_resembles_a_huge_number_is_text(tmp_path):
    scenario, run = stored(tmp_path, tag="12e3456")
    assert recorded(run)["tag"] == scenario.network.groups[0].env["TAG"] == "12e3456"


def test_trial_identity_is_the_same_whether_a_stored_run_records_a_numeric_parameter_as_text_or_as_a_number(
    tmp_path,
):
    scenario, run = stored(tmp_path)
    assert recorded(run)["tag"] == "1.50"
    document = yaml.safe_load(run.scenario.read_text())
    document["resolved"]["parameters"] |= document["resolved"].pop("numbers")
    run.scenario.write_text(yaml.safe_dump(document))
    assert not differences(of_run(run.path), of_scenario(scenario))


@pytest.mark.parametrize("tags", [["007", "1.1", "1.10", "7"], ["-0.50", "1.10", "1.9"]])
def test_tables_and_plots_show_parameter_values_as_written(tmp_path, tags):
    data = {"seatrial": "", "schema": 0, "run": "", "scenario": {"name": "test"}, "seed": 1}
    verdict = Verdict.from_json(
        {**data, "verdict": "held", "exit_code": 0, "reasons": [], "expectations": []}
    )
    found = summarize(FoundRuns([RunRecord(tmp_path, verdict, {"tag": tag}, {}, {}) for tag in tags]))
    assert [row.split(",")[1] for row in render_csv(found).splitlines()[1:]] == tags
    axis = x_axis(factor("tag", tags), 0, 100)
    assert list(axis.labels.values()) == tags
    assert len(set(axis.positions.values())) == len(tags)


def test_parameter_is_numeric_unless_two_values_are_different_spellings_of_one_number():
    assert factor("rate", ["0.10", "1.50"]).numbers == {"0.10": 0.1, "1.50": 1.5}
    assert factor("lasting", ["60s", "1m"]).is_number
    assert not factor("tag", ["1.1", "1.10"]).is_number
