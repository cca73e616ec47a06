"""A missing program is reported, with installation instructions, before anything starts."""

import pytest

from runner.api.errors import InputError
from runner.api.gates import gate
from runner.networks import program_lookup
from runner.scenario import load
from runner.scenario.portable.traits import Traits
from tests.system.conftest import seatrial

NETWORK = """seatrial: 2
name: lacking
network:
  driver: local
{more}
  nodes: {{count: 3, run: [{program}, 60]}}
timeline: [{{at: 1s, for: 1s, kill: n1}}]
expect: [{{before: faults, that: up}}]
"""


def missing_programs(folder, program="no-such-node", more="  quorum: 2/3"):
    loaded = load(NETWORK.format(program=program, more=more), file=str(folder / "x.yaml"))
    assert loaded.scenario is not None, loaded.problems
    return program_lookup.missing(loaded.scenario.network, folder)


def test_node_program_missing_from_path_is_reported(tmp_path):
    assert missing_programs(tmp_path) == ["'no-such-node' was not found in PATH, but n1 runs it"]
    assert missing_programs(tmp_path, "sleep") == []


@pytest.mark.parametrize("program", ["$data/node", "./node", "'$run/bin/node'"])
def test_program_given_as_a_path_is_not_checked_because_setup_may_create_it(tmp_path, program):
    assert missing_programs(tmp_path, program) == []


def test_lookup_checks_the_setup_program_instead_of_the_node_program_if_a_setup_step_exists(tmp_path):
    assert missing_programs(tmp_path, more="  setup: {run: [sleep, 0]}") == []
    problems = missing_programs(tmp_path, "sleep", more="  setup: {run: [no-such-tool, 0]}")
    assert problems == ["'no-such-tool' was not found in PATH, but the first set-up step runs it"]


def test_missing_required_program_is_reported_with_its_install_instruction(tmp_path):
    more = "  needs: {no-such-node: make node, sleep: nobody lacks it, ./tool: make tool}"
    problems = ["'no-such-node' is not installed; to install it: make node"]
    assert missing_programs(tmp_path, more=more) == [
        *problems,
        "'./tool' is not installed; to install it: make tool",
    ]
    (tmp_path / "tool").touch()
    assert missing_programs(tmp_path, more=more) == problems


def test_programs_in_the_seatrial_programs_directory_are_found(tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_PROGRAMS", str(tmp_path))
    (tmp_path / "no-such-node").write_text("#!/bin/sh\n")
    (tmp_path / "no-such-node").chmod(0o755)
    assert missing_programs(tmp_path) == []


def test_list_of_required_programs_is_accepted_only_for_the_local_driver():
    text = "seatrial: 2\nnetwork: {driver: attach, needs: {a: b}, nodes: {count: 1, find: {netns: x}}}\n"
    problems = " ".join(str(p) for p in load(text).problems)
    assert "'needs' belongs to driver local, not to attach" in problems


def test_run_with_a_missing_program_exits_2_before_starting_anything(tmp_path):
    path = tmp_path / "x.yaml"
    path.write_text(NETWORK.format(program="sleep", more="  needs: {no-such-node: make node}"))
    ended = seatrial("run", str(path), "--out", str(tmp_path / "runs"), "--quiet")
    assert ended.code == 2
    assert "'no-such-node' is not installed; to install it: make node" in ended.err
    assert list((tmp_path / "runs").iterdir()) == []


def with_candidate(folder, program, more=""):
    nodes = f"{{count: 3, run: [sleep, 60], versions: {{v2: {{run: ['{program}', 60]}}}}}}"
    (file := folder / "net.yaml").write_text(f"driver: local\nquorum: 1/2\nnodes: {nodes}\n{more}")
    return file


@pytest.mark.parametrize(
    ("program", "more", "count"),
    [
        ("no-such-node", "", 1),
        ("./node", "", 1),
        ("./net.yaml", "", 0),
        ("sleep", "", 0),
        ("$data/node", "", 0),
        ("./node", "setup: {run: [make]}", 0),
        ("no-such-node", "needs: {no-such-node: make node}", 0),
    ],
)
def test_a_candidate_is_missing_only_if_nothing_can_create_it(tmp_path, program, more, count):
    with_candidate(tmp_path, program, more)
    loaded = load("seatrial: 2\nnetwork: net.yaml\n", file=str(tmp_path / "x.yaml"))
    versions = Traits(loaded.scenario).last_versions
    assert len([*program_lookup.missing_candidates(loaded.scenario.network, versions, tmp_path)]) == count


def test_the_standard_gate_does_not_start_without_its_candidate(tmp_path):
    with pytest.raises(InputError, match="no-such-node"):
        gate(network=with_candidate(tmp_path, "no-such-node"), out=tmp_path / "runs")
    assert not (tmp_path / "runs").exists()
