"""A candidate's gate stops before its first fault at a gap, and prints the lines that close it."""

import json
from dataclasses import replace

import pytest
import yaml

from runner.campaigns.gate import folder
from runner.campaigns.gate.decision import decide
from runner.campaigns.model import Candidate
from runner.records.gate_gaps import Gap, lines_to_add
from runner.reports.gate import render_text
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.gate.test_candidate import NODES, only, read

pytestmark = pytest.mark.long

REQUEST = {"http": "/$key", "ports": {"api": 80}}
WRITES = {"send": REQUEST, "rate": "5/s"}
READ_BACK = WRITES | {"find": REQUEST}


def observe(*facts):
    return {"http": "/", "ports": {"api": 80}, "facts": {fact: fact for fact in facts}}


def waiver(check, **scope):
    return {"check": check, "reason": "by design", **scope}


def causes(loaded):
    return [gap.cause for gap in loaded.gate.gaps]


@pytest.mark.parametrize(
    ("keys", "is_blind"),
    [
        ({"observe": None}, True),
        ({"observe": observe("blocks", "leader")}, True),
        ({"observe": None, "workload": WRITES}, True),
        ({"observe": None, "workload": READ_BACK, "waive": waiver("nothing_lost")}, True),
        ({"observe": None, "waive": waiver("progress", steps="kill")}, True),
        ({"observe": None, "waive": waiver("progress", nodes="n1")}, True),
        ({"observe": None, "waive": waiver("progress")}, False),
        ({"observe": observe("height"), "waive": waiver("progress", fact="height")}, False),
        ({"observe": observe("height")}, False),
        ({"observe": None, "workload": READ_BACK}, False),
    ],
)
def test_a_gate_needs_progress_a_write_or_a_waiver_of_progress(tmp_path, keys, is_blind):
    loaded = read(tmp_path, only(tmp_path, "crash-all"), quorum="1/2", **keys)
    assert causes(loaded) == ["blind"] * is_blind


def test_an_explicit_expectation_can_check_progress(tmp_path):
    file = only(tmp_path, "crash-all")
    with file.with_name("crash-all.yaml").open("a") as scenario:
        scenario.write("expect: [{after: faults, within: 9s, that: {progress: blocks}}]\n")
    assert not causes(read(tmp_path, file, quorum="1/2", observe=observe("blocks")))


@pytest.mark.parametrize(
    ("keys", "has_quorum"),
    [
        ({}, False),
        ({"quorum": "1/2"}, True),
        ({"observe": "etcd"}, True),
        ({"nodes": NODES | {"count": 1}}, True),
    ],
)
def test_several_nodes_need_a_known_quorum(tmp_path, keys, has_quorum):
    loaded = read(tmp_path, only(tmp_path, "crash-all"), **{"observe": observe("height"), **keys})
    assert causes(loaded) == ["no_quorum"] * (not has_quorum)
    assert loaded.scenarios["crash-all"].network.has_quorum == has_quorum


@pytest.mark.parametrize(("count", "skips"), [(4, {"resync", "power-loss"}), (1, {"power-loss"})])
def test_a_missing_data_folder_is_a_gap_only_where_it_would_help(tmp_path, count, skips):
    loaded = read(tmp_path, only(tmp_path, "resync", "power-loss"), nodes={"count": count, "run": ["node"]})
    assert [(gap.cause, set(gap.add["skip"])) for gap in loaded.gate.gaps] == [("no_data", skips)]


def test_the_printed_lines_close_all_gaps_at_once(tmp_path):
    file, keys = only(tmp_path, "crash-all", "resync"), {"observe": None, "nodes": {"count": 3, "run": ["n"]}}
    blocked = read(tmp_path, file, **keys).gate
    trials = results("crash-all", "+")
    stored = folder.gate_of(json.loads(json.dumps(folder.definition(blocked))))
    data = folder.to_json(stored, decide(stored, trials), trials, is_over=True)
    assert (data["answer"], [gap["cause"] for gap in data["gaps"]]) == (
        "cannot tell",
        ["blind", "no_quorum", "no_data"],
    )
    lines = lines_to_add(blocked.gaps)
    assert set(lines) <= set(render_text(data, directory="runs", width=30).splitlines())
    assert not causes(read(tmp_path, file, **keys, **yaml.safe_load("\n".join(lines))))


def test_gaps_with_the_same_key_share_a_line():
    gaps = [Gap("host", "", {"skip_if_unsupported": names}) for names in (["a"], ["b", "a"])]
    assert lines_to_add(gaps) == ["skip_if_unsupported: [a, b]"]


@pytest.mark.parametrize(("accepted", "answer"), [(None, "cannot tell"), (["power-loss"], "launch")])
def test_a_host_leaves_out_only_what_the_network_file_accepts(tmp_path, accepted, answer):
    standard = read(tmp_path, only(tmp_path, "crash-all", "power-loss"), skip_if_unsupported=accepted).gate
    required = {name for one in standard.series for needs in one.host_needs for name in needs["requirements"]}
    assert ("power_loss" in required) == (not accepted)
    trials = results("crash-all", "+") + results("power-loss", "?", unsupported="not root")
    assert decide(standard, trials).answer == answer
    assert decide(standard, results("crash-all", "+") + results("power-loss", "-")).answer == "do not launch"


def test_a_scenario_that_a_host_may_skip_shares_no_trial(tmp_path):
    file = only(tmp_path, "crash-all", "crash-f-plus-one")
    (shared,) = read(tmp_path, file).gate.series
    assert [needs["scenario"] for needs in shared.host_needs] == ["crash-all", "crash-f-plus-one"]
    assert len(read(tmp_path, file, skip_if_unsupported="crash-all").gate.series) == 2


def test_a_gap_that_a_trial_finds_settles_the_gate():
    standard, gap = gate("a", "b", format=2, inconclusive=2, candidate=Candidate()), Gap("host", "not root")
    decision = decide(standard, results("a", "?", gaps=(gap,)))
    assert (decision.answer, decision.is_settled, decision.gaps) == ("cannot tell", True, (gap,))
    assert not decide(replace(standard, gaps=(gap,)), []).is_settled


@pytest.mark.parametrize(("start", "expected"), [({}, ["no_start"]), ({"run": ["node"]}, [])])
def test_existing_processes_need_a_start_command(tmp_path, start, expected):
    nodes = {"count": 4, "find": {"netns": "$name"}, **start}
    file = only(tmp_path, "crash-all", "partition-halves", "disk-stall")
    keys = {"driver": "attach", "disposable": True, "quorum": "1/2", "observe": observe("height")}
    loaded = read(tmp_path, file, nodes=nodes, **keys)
    assert causes(loaded) == expected
    assert [[*gap.add["skip"]] for gap in loaded.gate.gaps] == [["crash-all"]] * len(expected)


def test_every_group_needs_the_data_folder(tmp_path):
    nodes = [{"group": "a", "run": ["node", "$data"]}, {"group": "b", "count": 3, "run": ["node"]}]
    file = only(tmp_path, "power-loss")
    assert causes(read(tmp_path, file, nodes=nodes, quorum="1/2", observe=observe("height"))) == ["no_data"]
