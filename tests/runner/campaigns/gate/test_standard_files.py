"""The standard gate's scenarios are plain files, under the names that network files and presets use."""

import json
import shutil
from dataclasses import replace

import pytest

from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.candidate.shared_trials import scenario_names
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.gate.trial_order import remaining_trials
from runner.campaigns.trials import trial_records
from runner.scenario import load
from runner.scenario.checks.waivers import waivers_of
from tests.runner.campaigns.builders import results
from tests.runner.campaigns.gate.planned_faults import COMPLETE, NODES, OLD, faults, network_file, standard_on

pytestmark = pytest.mark.long

STEPS = {
    "compare-periods": "restart-previous cut-previous upgrade cut-candidate",
    "compare-halves": "upgrade restart-previous reconnects",
    "rollback": "upgrade rollback",
    "interrupted-migration": "migration",
    "pause-leader": "pause pause-others pause-candidate",
    "pause-any-node": "",
    "long": "resync outage crash crash-candidate restart pause stall skew slow leave isolation split",
    "partition-halves": "split",
    "partition-thirds": "split-thirds",
    "crash-all": "blackout",
    "crash-f-plus-one": "crash-f-plus-one crash-f-plus-one-candidate",
    "rolling-restart": "restart",
    "restart-all": "restart-all",
    "isolate-each-group": "isolation-voters isolation-more isolation-full",
    "isolate-leader": "isolation isolation-candidate",
    "partition-f": "split split-others",
    "clock-skew": "skew skew-far",
    "crash-f": "crash crash-others",
    "replace-containers": "",
    "resync": "resync resync-others resync-more resync-more-others crash resync-again "
    "resync-again-start resync-again-more resync-again-more-start",
    "mixed-crash": "crash-new crash-old",
    "mixed-partition": "split",
    "upgrade": "upgrade",
    "power-loss": "restart stall-all outage",
    "disk-stall": "stall crash stall-candidate crash-candidate",
    "restart-isolated": "alone restart-alone",
    "membership": "leave leave-others",
    "epoch": "crash crash-others",
    "slow-links": "slow",
    "large-values": "",
    "overload": "",
}
"""The released scenarios, with their steps on the complete network. Add to these, but never rename one."""


def test_every_released_name_can_be_skipped(tmp_path):
    skips = {"skip": {name: name for name in STEPS if name != "upgrade"}, "skip_if_unsupported": [*STEPS]}
    gate = standard_on(tmp_path, COMPLETE | skips).gate
    assert all(name in gate.left_out[name] for name in skips["skip"])
    assert [(series.name, series.optional) for series in gate.series] == [("upgrade", True)]


def test_every_released_step_can_be_waived(tmp_path):
    names = sorted({step for steps in STEPS.values() for step in steps.split()})
    waive = [{"check": "connected", "steps": name, "reason": name} for name in names]
    covered = {}
    for series, scenario in standard_on(tmp_path, COMPLETE | {"waive": waive}).scenarios.items():
        for name in scenario_names([series]):
            covered[name] = {one.reason: set(one.steps) for one in waivers_of(scenario)}
    assert all(step in covered[name][step] for name, steps in STEPS.items() for step in steps.split())
    assert covered["resync"]["resync"] == set(STEPS["resync"].split()) - {"crash"}
    assert covered["isolate-each-group"]["isolation"] >= set(STEPS["isolate-each-group"].split())
    assert covered["clock-skew"]["skew"] == {"skew", "skew-candidate"}


@pytest.mark.full
def test_each_file_injects_by_itself_what_it_does_in_the_gate(tmp_path):
    nodes = [NODES | {"group": "voters", "stake": [1, 1, 3, 1]}, NODES | {"group": "more", "names": "m"}]
    loaded = standard_on(tmp_path, COMPLETE | {"nodes": nodes})
    assert set(loaded.gate.left_out) == {"replace-containers"}
    for series, in_gate in loaded.scenarios.items():
        alone = {}
        for name in scenario_names([series]):
            scenario = load(
                standard_gate().with_name(f"{name}.yaml"), network=tmp_path / "network.yaml"
            ).scenario
            alone |= faults(scenario)
            if "restart-previous" in alone:  # the gate makes it replace what the upgrade replaces
                alone["restart-previous"] = alone["restart-previous"].replace(" ", " replace=False ", 1)
            assert (scenario.workload, scenario.network.setup) == (in_gate.workload, in_gate.network.setup)
            assert [one.that for one in scenario.explicit] == [one.that for one in in_gate.explicit]
        assert faults(in_gate) == {"upgrade": faults(in_gate)["upgrade"]} | alone


def test_an_unmet_need_is_one_error_alone_and_a_reason_in_the_gate(tmp_path):
    network = network_file(tmp_path, {"driver": "local", "nodes": OLD | {"count": 1}})
    left_out = standard_on(tmp_path, network).gate.left_out
    for name in ("upgrade", "mixed-crash", "pause-leader", "slow-links", "membership", "epoch", "resync"):
        file = standard_gate().with_name(f"{name}.yaml")
        (problem,) = load(file, network=network).problems
        assert file.read_text().splitlines()[problem.line - 1].startswith("needs:")
        assert problem.message.endswith(left_out[name])


def test_a_gate_with_adapt_gets_one_error_at_that_key(tmp_path):
    entries = (
        "  - {file: a.yaml}\n  - {file: pause.yaml, adapt: [leader, relay]}\n  - {file: b.yaml, adapt: disk}"
    )
    (tmp_path / "gate.yaml").write_text(f"seatrial: 2\ngate: mine\ncandidate: true\nscenarios:\n{entries}\n")
    (problem,) = read_gate(tmp_path / "gate.yaml").problems
    assert (problem.line, problem.column) == (6, 24)
    assert "seatrial init --from standard" in problem.message


@pytest.mark.parametrize(
    ("old", "new"), [("[leader]", "[laeder]"), ("role: [", "role: [boss, "), ("only_if", "if")]
)
def test_a_mistake_in_a_portable_key_does_not_leave_its_scenario_out(tmp_path, old, new):
    file = shutil.copytree(standard_gate().parent, tmp_path / "copy") / "pause-leader.yaml"
    file.write_text(file.read_text().replace(old, new))
    file.with_name("gate.yaml").write_text(
        "seatrial: 2\ngate: g\ncandidate: true\nscenarios: [{file: pause-leader.yaml, optional: true}]"
    )
    (problem,) = read_gate(file.with_name("gate.yaml"), network=network_file(tmp_path, COMPLETE)).problems
    assert problem.file == str(file)
    assert new in file.read_text().splitlines()[problem.line - 1]


def test_a_role_in_its_own_upgrade_spares_no_node_of_a_candidate_trial(tmp_path):
    (tmp_path / "own.yaml").write_text("seatrial: 2\ntimeline: [{upgrade: {to: new}, role: first}]")
    (tmp_path / "gate.yaml").write_text(
        "seatrial: 2\ngate: g\ncandidate: true\nscenarios: [{file: own.yaml}]"
    )
    loaded = read_gate(tmp_path / "gate.yaml", network=network_file(tmp_path, COMPLETE | {"nodes": NODES}))
    assert faults(loaded.scenarios["own"]) == {"upgrade": "upgrade to=new: n1,n2,n3,n4"}


def test_the_standard_gate_rejects_a_byzantine_group(tmp_path):
    nodes = [NODES, {"group": "evil", "run": ["node"], "byzantine": True}]
    (problem,) = standard_on(tmp_path, COMPLETE | {"nodes": nodes}).problems
    assert "'evil' is Byzantine" in problem.message


def test_a_trial_records_its_role_and_versions(tmp_path):
    gate = standard_on(tmp_path, COMPLETE | {"nodes": NODES}).gate
    trials = remaining_trials(gate, decide(gate, []).tallies, [])
    ended = [replace(results(trial.series, "+")[0], trial=trial) for trial in trials]
    listed = folder.to_json(gate, decide(gate, ended), ended, is_over=True)["trials"]
    assert {(one["role"], *one["versions"]) for one in listed} == {
        ("candidate", "new"),
        ("mixed", "old", "new"),
    }

    (tmp_path / trial_records.FOLDER).mkdir()
    control = trial_records.Attempt(1, gate.trial(gate.series[0], 1, role="previous"), "run")
    trial_records.write(tmp_path / trial_records.FOLDER, control)
    ((stored,), _) = trial_records.read(tmp_path)
    assert (stored.trial.role, stored.trial.versions) == ("previous", ("old",))


@pytest.mark.parametrize(
    ("series", "previous", "expected"),
    [
        ("a", False, ("candidate", "new")),
        ("m", False, ("mixed", "old", "new")),
        ("m", True, ("previous", "old")),
    ],
)
def test_a_stored_trial_without_a_role_gets_it_from_its_gate(tmp_path, series, previous, expected):
    candidate = {"versions": {"nodes": "new"}, "previous": "old"}
    definition = {
        "format": 2,
        "candidate": candidate,
        "series": [{"name": "a"}, {"name": "m", "mixed": True}],
    }
    (tmp_path / "definition.json").write_text(json.dumps(definition))
    trial = {"series": series, "number": 1, "undisturbed": False, "previous": previous}
    (tmp_path / "attempts").mkdir()
    (tmp_path / "attempts/00001.json").write_text(json.dumps({"sequence": 1, "trial": trial, "run": "r"}))
    ((stored,), _) = trial_records.read(tmp_path)
    assert (stored.trial.role, *stored.trial.versions) == expected
