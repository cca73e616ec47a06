"""A missing program is reported, with installation instructions, before anything starts."""

import pytest

from runner.networks import program_lookup
from runner.scenario import load
from tests.system.conftest import seatrial

NETWORK = """seatrial: 1
name: lacking
network:
  driver: local
{more}
  nodes: {{count: 3, run: [{program}, 60]}}
timeline: [{{at: 1s, for: 1s, kill: n1}}]
expect: [{{before: faults, that: up}}]
"""


def lacking(folder, program="no-such-node", more="  quorum: 2/3"):
    loaded = load(NETWORK.format(program=program, more=more), file=str(folder / "x.yaml"))
    assert loaded.scenario is not None, loaded.problems
    return program_lookup.missing(loaded.scenario.network, folder)


def test_what_a_node_runs_must_be_there(tmp_path):
    assert lacking(tmp_path) == ["'no-such-node' was not found in PATH, but n1 runs it"]
    assert lacking(tmp_path, "sleep") == []


@pytest.mark.parametrize("program", ["$data/node", "./node", "'$run/bin/node'"])
def test_a_path_may_lead_to_what_set_up_makes(tmp_path, program):
    assert lacking(tmp_path, program) == []


def test_set_up_may_bring_the_nodes_program_but_not_its_own(tmp_path):
    assert lacking(tmp_path, more="  setup: {run: [sleep, 0]}") == []
    said = lacking(tmp_path, "sleep", more="  setup: {run: [no-such-tool, 0]}")
    assert said == ["'no-such-tool' was not found in PATH, but the first set-up step runs it"]


def test_what_is_needed_says_how_to_get_it(tmp_path):
    more = "  needs: {no-such-node: make node, sleep: nobody lacks it, ./tool: make tool}"
    said = ["'no-such-node' is not installed; to install it: make node"]
    assert lacking(tmp_path, more=more) == [*said, "'./tool' is not installed; to install it: make tool"]
    (tmp_path / "tool").touch()
    assert lacking(tmp_path, more=more) == said


def test_programs_that_were_built_for_scenarios_are_found(tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_PROGRAMS", str(tmp_path))
    (tmp_path / "no-such-node").write_text("#!/bin/sh\n")
    (tmp_path / "no-such-node").chmod(0o755)
    assert lacking(tmp_path) == []


def test_needs_belong_to_networks_that_are_started_here():
    text = "seatrial: 1\nnetwork: {driver: attach, needs: {a: b}, nodes: {count: 1, find: {netns: x}}}\n"
    said = " ".join(str(p) for p in load(text).problems)
    assert "'needs' belongs to driver local, not to attach" in said


def test_a_run_ends_with_one_line_before_anything_starts(tmp_path):
    path = tmp_path / "x.yaml"
    path.write_text(NETWORK.format(program="sleep", more="  needs: {no-such-node: make node}"))
    ended = seatrial("run", str(path), "--out", str(tmp_path / "runs"), "--quiet")
    assert ended.code == 2
    assert "'no-such-node' is not installed; to install it: make node" in ended.err
    assert list((tmp_path / "runs").iterdir()) == []
