"""The scenarios that compare both versions fit each network, and ask no more of it than the others."""

import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.trials.previous_failures import precedes_upgrade, steps_on_previous, without_blame
from runner.records.blind_spots import Incident
from runner.records.verdict import FaultVerdict, Interval
from runner.scenario.checks.waivers import waivers_of
from tests.runner.campaigns.builders import results
from tests.runner.campaigns.gate.planned_faults import NODES, OLD, network_file, occurrences

PERIODS, HALVES, SWAPPED = "compare-periods", "compare-halves", "compare-swapped"
GROUPS = [
    OLD | {"group": "boot", "count": 5, "names": "b"},
    NODES | {"group": "voters", "names": "v", "count": 3},
    NODES | {"group": "full", "names": "f", "count": 2, "versions": {"next": {"run": ["next"]}}},
]


def read(tmp_path, **keys):
    file = shutil.copytree(standard_gate().parent, tmp_path / "copy") / "gate.yaml"
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(one for one in lines if "file:" not in one or "compare-" in one))
    network = {"driver": "local", "observe": "cometbft", "nodes": NODES, **keys}
    return read_gate(file, network=network_file(tmp_path, network))


def steps(scenario):
    return " ".join(step.name + "*" * bool(step.measure) for step in scenario.timeline)


@pytest.mark.parametrize(
    ("keys", "periods", "halves"),
    [
        (
            {},
            "restart-previous cut-previous* upgrade cut-candidate*",
            "upgrade restart-previous* reconnects*",
        ),
        ({"nodes": NODES | {"count": 1}}, "restart-previous* upgrade*", None),
        ({"halt": {"when": {"log": "NEEDED"}, "within": "2m"}}, "upgrade*", None),
        ({"skip": {"isolate-each-group": "why"}}, "restart-previous* upgrade*", "upgrade restart-previous*"),
        ({"skip": {HALVES: "why"}}, "restart-previous cut-previous* upgrade cut-candidate*", None),
    ],
)
def test_both_versions_keep_their_periods_when_steps_are_left_out(tmp_path, keys, periods, halves):
    loaded = read(tmp_path, **keys)
    wanted = {PERIODS: periods, **({HALVES: halves, SWAPPED: halves} if halves else {})}
    assert {name: steps(one) for name, one in loaded.scenarios.items()} == wanted
    designs = [(one.compares, one.role, one.times) for one in loaded.gate.series]
    assert (
        designs
        == [("periods", "candidate", 1), ("halves", "mixed", 1), ("halves", "mixed", 0)][: len(wanted)]
    )
    assert SWAPPED not in loaded.gate.left_out


def test_both_versions_get_the_same_history_in_each_changed_group(tmp_path):
    scenarios = read(tmp_path, nodes=GROUPS).scenarios
    changed = {"v1", "v2", "v3", "f1", "f2"}

    def targets(name, kind):
        return {
            node for one in occurrences(scenarios[name], 1) if one.kind == kind for node in one.chosen.targets
        }

    assert targets(PERIODS, "restart") == targets(PERIODS, "upgrade") == changed
    for seed in range(3):
        cut = {
            one.chosen.sides["one"]
            for one in occurrences(scenarios[PERIODS], seed)
            if one.kind == "partition"
        }
        ((node,),) = cut
        assert node in changed
    assert targets(HALVES, "upgrade") == targets(SWAPPED, "restart") == {"v1", "v3", "f2"}
    assert targets(HALVES, "restart") == targets(SWAPPED, "upgrade") == {"v2", "f1"}
    assert len({one.start_s for one in occurrences(scenarios[HALVES], 1) if one.kind != "reset"}) == 1


@pytest.mark.parametrize(
    ("waived", "periods", "halves"),
    [
        ("upgrade", {"upgrade", "restart-previous"}, {"upgrade", "restart-previous"}),
        ("isolation-nodes", {"cut-previous", "cut-candidate"}, {"reconnects"}),
        ("kill", set(), set()),
    ],
)
def test_a_waiver_covers_the_steps_that_resemble_its_own(tmp_path, waived, periods, halves):
    scenarios = read(tmp_path, waive={"check": "connected", "steps": waived, "reason": "why"}).scenarios
    covered = [
        {step for one in waivers_of(scenarios[name]) for step in one.steps} for name in (PERIODS, HALVES)
    ]
    assert covered == [periods, halves]


@pytest.mark.parametrize("candidate", ["true", "false"])
def test_only_a_scenario_that_compares_may_have_no_trial(tmp_path, candidate):
    file = standard_gate().with_name("restart-all.yaml" if candidate == "true" else f"{HALVES}.yaml")
    (tmp_path / "gate.yaml").write_text(
        f"seatrial: 2\ngate: g\ncandidate: {candidate}\nscenarios:\n  - file: {file}\n    times: 0\n"
    )
    (problem,) = read_gate(tmp_path / "gate.yaml").problems
    assert problem.line == 6


def test_only_a_failure_before_the_candidate_ran_is_blamed_on_the_previous_version(tmp_path):
    (failed,) = results(PERIODS, "-", damage=(Incident("crash", 3.0, ("n1",), "n1 crashed"),), began=True)
    failed = replace(failed, trial=replace(failed.trial, role="candidate"), reasons=("n1 crashed",))
    for intervals, is_earlier in (((), True), ((Interval(9.0, 9.0, None, None),), False)):
        verdict = SimpleNamespace(faults=[FaultVerdict("upgrade", "upgrade", ("n1",), intervals)])
        assert precedes_upgrade(failed, verdict) == is_earlier
    scenarios = read(tmp_path).scenarios
    excused = without_blame(failed)
    assert (excused.outcome, excused.damage) == ("inconclusive", ())
    assert steps_on_previous(scenarios[PERIODS]) == ["restart-previous", "cut-previous"]
    assert steps_on_previous(scenarios[HALVES]) == []


@pytest.mark.parametrize(("nodes", "caveats"), [(NODES, 1), (OLD, 0)])
def test_a_gate_without_a_candidate_says_that_it_compares_no_versions(tmp_path, nodes, caveats):
    file = standard_gate().with_name("restart-all.yaml")
    (tmp_path / "gate.yaml").write_text(f"seatrial: 2\ngate: g\nscenarios: [{{file: {file}}}]\n")
    network = network_file(tmp_path, {"driver": "local", "observe": "cometbft", "nodes": nodes})
    assert len(read_gate(tmp_path / "gate.yaml", network=network).gate.caveats) == caveats
