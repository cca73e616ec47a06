"""Facts and graphs of a stored run, from Python and from ``seatrial facts``."""

import csv
import json
import sys

import pytest
from typer.testing import CliRunner

import seatrial
from runner.cli.app import app_with_commands
from runner.records.journal import Writer
from tests.builders.journals import Journal, World, chain, names

HOSTILE = "=1+1\x1b[2J"


@pytest.fixture
def run(tmp_path):
    def facts(t, node):
        return "refused" if node == "n2" and t == 8 else {**chain(t), "node": HOSTILE, "wei": 2**60 + 1}

    world = World(
        names(2), facts, lambda t: [] if 10 < t <= 14 else [("n1", "n2")], missed=lambda t: 20 < t < 26
    )
    with Writer(tmp_path / "journal.jsonl") as writer:
        for event in Journal(world, 30).split(10, 14, [["n1"], ["n2"]]).events():
            writer.write(event)
    return seatrial.open_run(tmp_path)


def command(run, *arguments):
    return CliRunner().invoke(app_with_commands(["facts"]), ["facts", str(run.folder), *arguments])


def test_fact_table_carries_values_forward_except_while_a_node_is_unresponsive(run):
    table = run.facts().set_index(["time_s", "node"])
    assert table.loc[3.5, "n1"][["head", "head_hash", "wei", "fact:node"]].tolist() == [
        8,
        "b0008",
        2**60 + 1,
        HOSTILE,
    ]
    assert table.loc[3.0, "n2"].dropna().to_dict() == {"responds": False}
    assert run.requests().empty


@pytest.mark.parametrize(
    ("at", "edges"), [("split", 1), (6, 0), ("end of split", 0), ("end of split + 1 layer", 1)]
)
def test_graph_at_a_given_time_comes_from_the_latest_sample_before_it(run, at, edges):
    graph = run.graph(at=at)
    assert (len(graph), graph.size()) == (2, edges)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda run: run.graph("19s"), "last observed at 15.0s"),
        (lambda run: run.graph("1h"), "not observed"),
        (lambda run: run.graph(kind="reach"), "not observed"),
        (lambda run: run.graph("end of splt"), "did you mean 'split'"),
        (lambda run: run.graph("5 parsecs"), "invalid time"),
        (lambda run: run.facts("hieght"), "did you mean 'height'"),
        (lambda run: run.facts(nodes="n9"), "no node 'n9'"),
        (lambda run: seatrial.open_run(run.folder / "none"), "not a run directory"),
        (lambda run: seatrial.open_gate(run.folder), "not a gate"),
        (lambda run: seatrial.open_sweep(run.folder / "none"), "no such folder"),
    ],
)
def test_requesting_missing_data_raises_an_input_error(run, call, message):
    with pytest.raises(seatrial.InputError, match=message):
        call(run)


def test_only_data_frames_need_pandas(run, monkeypatch):
    monkeypatch.setitem(sys.modules, "pandas", None)
    monkeypatch.delitem(sys.modules, "runner.api.frames", raising=False)
    with pytest.raises(seatrial.MissingExtraError):
        run.facts()
    lines = command(run, "synced", "--node", "n2", "--changes").stdout.splitlines()
    assert [" ".join(line.split()) for line in lines] == [
        "time_s node responds synced",
        "-4.0 n2 true true",
        "3.0 n2 false -",
        "3.5 n2 true true",
    ]


def test_untrusted_facts_are_escaped_in_terminal_and_csv_output_and_preserved_in_json(run):
    assert "\x1b" not in command(run).stdout
    row = next(csv.DictReader(command(run, "--csv").stdout.splitlines()))
    assert (row["time_s"], row["fact:node"][:5]) == ("-4.0", "'=1+1")
    assert json.loads(command(run, "--json").stdout)[0]["fact:node"] == HOSTILE


def test_facts_command_exits_with_2_for_an_unknown_fact_or_two_output_formats(run):
    assert [command(run, *arguments).exit_code for arguments in (["hieght"], ["--csv", "--json"])] == [2, 2]
