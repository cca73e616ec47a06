"""The measured facts of a journal, in verdicts, sweeps, expectations and tables."""

import pytest
from typer.testing import CliRunner

import seatrial
from runner.campaigns.sweeps.measurements import measure
from runner.cli.app import app_with_commands
from runner.judge.judge import judge
from runner.records.journal import Writer
from runner.reports.quantities import Metric
from tests.builders.journals import Journal, World, chain, expect, scenario

START, END = 10, 20
MB = 10**6


def events(*, has_usage=True):
    """Both nodes use 0.1 cores. During the fault, n2 uses 0.5 and is silent. Only n1 has a data folder."""

    def is_faulted(t, node):
        return node == "n2" and START <= t < END

    world = World(
        ["n1", "n2"],
        lambda t, node: "timeout" if is_faulted(t, node) else chain(t),
        resources=lambda t, node: [(300 if is_faulted(t, node) else 100) * MB, 10, 4],
    )
    journal = Journal(world, 30).split(START, END, [["n1"], ["n2"]]).events()
    for event in [one for one in journal if one["event"] == "sample" and has_usage][1:]:
        t = event["t"]
        extra_s = 0.4 * max(0, min(t, END) - START)
        event["usage"] = {
            "n1": [t / 10, 2000 * t, 7 * MB, None, None],
            "n2": [t / 10 + extra_s, 2000 * t, None, None, None],
        }
    return journal


def test_a_verdict_has_the_average_nodes_costs_by_phase_and_none_that_is_unknown():
    verdict = judge(scenario(steps=("split",)), events())
    assert verdict.costs["cpu_time"] == pytest.approx({"before": 0.1, "during": 0.3, "after": 0.1}, rel=0.1)
    assert verdict.costs["memory"]["before"] == pytest.approx(100 * MB)
    assert verdict.costs["disk_usage"]["during"] == pytest.approx(7 * MB)
    assert not {"disk_written", "log_size"} & {*verdict.costs}
    swept = measure(verdict)
    assert swept[Metric("bytes_sent", "", "after")].value == pytest.approx(2)
    assert swept[Metric("memory", "", "during")].value == pytest.approx(200, rel=0.1)


def test_the_verdict_of_an_earlier_journal_has_no_costs():
    assert "costs" not in judge(scenario(steps=("split",)), events(has_usage=False)).to_json()


@pytest.mark.parametrize(
    ("bound", "result"),
    [
        ("cpu_time <= before + 7s", "held"),
        ("cpu_time <= before + 5s", "violated"),
        ("bytes_sent < 100kB", "held"),
        ("bytes_sent < 50kB", "violated"),
        ("disk_usage < 5MB", "violated"),
        ("disk_usage < 8MB", "unknown"),
        ("log_size < 1GB", "unknown"),
    ],
)
def test_a_bound_needs_no_response_but_a_value_at_every_node(bound, result):
    checked = scenario(expect("always", bound), steps=("split",))
    assert judge(checked, events(), stages=False).expectations[0].verdict == result


def test_the_command_and_pandas_tabulate_measured_facts(tmp_path):
    with Writer(tmp_path / "journal.jsonl") as writer:
        for event in events():
            writer.write(event)
    table = seatrial.open_run(tmp_path).facts("cpu_time", "height", "memory", "disk_usage")
    first, second = (table[table.node == node].iloc[28].dropna().to_dict() for node in ("n1", "n2"))
    assert [first[name] for name in ("cpu_time", "height", "memory", "disk_usage")] == [1.5, 15, 1e8, 7e6]
    assert (second["cpu_time"], second["memory"]) == (3.5, 3e8)
    assert not {"height", "disk_usage"} & {*second}
    arguments = ["facts", str(tmp_path), "memory", "cpu_time", "--csv"]
    printed = CliRunner().invoke(app_with_commands(["facts"]), arguments)
    assert printed.stdout.splitlines()[-1].endswith(",100000000,7.0")
