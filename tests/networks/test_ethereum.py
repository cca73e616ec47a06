"""The Ethereum scenarios. CI has no Prysm, so it plans them, and judges journals of real nodes."""

import json
import runpy
import tarfile
from collections import Counter
from pathlib import Path

import pytest
import yaml
from eth_keys.datatypes import PrivateKey

from runner.campaigns.gate.gate_file import read_gate
from runner.cli.main import main
from runner.networks.base import describe_nodes
from runner.observers.facts import read
from runner.plan import planner
from runner.scenario import load
from runner.scenario.observers.observe import preset
from tests.system.conftest import ROOT

EXAMPLE = ROOT / "scenarios" / "ethereum"
KEYS = runpy.run_path(str(EXAMPLE / "keys.py"))
FORK_RUNS = "ethereum_fork_runs.tar.xz"
STEADY_AT_S = 140
FIRST_FAULTS = {
    "halves": [[3, 3], [3, 3]],
    "minority-offline": [[3]],
    "third-offline": [[3, 3]],
    "clock-skew": [[3]],
    "execution-restart": [[1]],
    "full-restart": [[3, 3, 3, 3]],
    "transactions": [[1]],
    "mixed": [[3, 3], [3, 3]],
}
"""For each side of the first fault, or for its targets: the number of clients of each participant."""
RECORDED = {
    "halves": {"heads": 59.8, "finality": 128.3},
    "full-restart": {"heads": 20.0, "finality": 108.0},
    "third-offline": {"heads": 20.3, "finality": 89.3},
}
"""Recovery times in seconds, as an independent poller measured them during the recorded runs."""
TWO_SAMPLES_S = 2.0
"""The presets read the finalized block once a second."""


@pytest.fixture(autouse=True)
def without_blind_spots(monkeypatch):
    monkeypatch.setattr("runner.judge.blind_spots.analysis.BUDGET", 0)


@pytest.mark.parametrize("name", FIRST_FAULTS)
def test_planned_first_fault_targets_the_expected_nodes(name):
    loaded = load(EXAMPLE / f"{name}.yaml")
    assert loaded.problems == []
    scenario = loaded.scenario
    plan, step = planner.make(scenario, describe_nodes(scenario.network), 1), scenario.timeline[0].name
    chosen = planner.activate(plan, step, planner.opens_at(plan, step, -STEADY_AT_S)).occurrences[0].chosen
    sides = [side for side in chosen.sides.values() if side] or [chosen.targets]
    assert [list(Counter(node[-1] for node in side).values()) for side in sides] == FIRST_FAULTS[name]


def assert_held_as_far_as_recorded(verdict):
    """The recordings are of format 1, which waits neither for the standard steady state nor its recovery."""
    for result in verdict["expectations"]:
        is_unrecorded = result["name"].startswith(("steady state", "full recovery"))
        assert result["verdict"] in (("held", "unknown") if is_unrecorded else ("held",)), result["reason"]
    assert all(fault["effective"] and (fault["healed"] or fault["permanent"]) for fault in verdict["faults"])


def judge_recording(name, scenario, folder, capsys, recordings="ethereum_runs.tar.xz"):
    with tarfile.open(Path(__file__).with_name(recordings)) as archive:
        archive.extractall(folder)
    with pytest.raises(SystemExit) as ended:
        main(["judge", str(folder / name), "--json", *(["--scenario", str(scenario)] if scenario else [])])
    return ended.value.code, json.loads(capsys.readouterr().out)


@pytest.mark.full
@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", RECORDED)
def test_a_recorded_run_holds_and_its_recovery_times_match_an_independent_poller(name, tmp_path, capsys):
    # The recording of 'halves' is shorter than the shipped deadline.
    scenario = None if name == "halves" else EXAMPLE / f"{name}.yaml"
    _, verdict = judge_recording(name, scenario, tmp_path, capsys)
    assert_held_as_far_as_recorded(verdict)
    assert not verdict.get("incidents")
    times = {e["name"]: e["recovery_s"] for e in verdict["expectations"] if e["name"] in RECORDED[name]}
    assert times == pytest.approx(RECORDED[name], abs=TWO_SAMPLES_S)


@pytest.mark.timeout(300)
def test_rollback_is_detected_on_the_same_killed_geth_nodes_as_an_independent_poller_found(tmp_path, capsys):
    scenario = yaml.safe_load((EXAMPLE / "third-offline.yaml").read_text())
    scenario["seatrial"] = 1
    scenario["network"] = str(EXAMPLE / "network.yaml")
    scenario["expect"] = [{"always": {"never_back": "finalized"}}]
    (file := tmp_path / "strict.yaml").write_text(yaml.safe_dump(scenario))
    (result,) = judge_recording("third-offline", file, tmp_path, capsys)[1]["expectations"]
    assert {node for node, own in result["nodes"].items() if own["verdict"] == "violated"} == {"el1", "el2"}


@pytest.mark.full
@pytest.mark.timeout(300)
def test_the_recorded_fork_holds_and_its_times_match_the_beacon_nodes_logs(tmp_path, capsys):
    _, verdict = judge_recording("fork", EXAMPLE / "fork.yaml", tmp_path, capsys, FORK_RUNS)
    assert_held_as_far_as_recorded(verdict)
    times = {e["name"]: e["recovery_s"] for e in verdict["expectations"]}
    assert 0 <= times["forked"] - 170.5 <= 3.5  # these facts are polled every 2 s, and sampled every second
    assert 0 <= times["finality"] - 268.0 <= 3.5


@pytest.mark.full
@pytest.mark.timeout(300)
def test_the_recorded_fork_is_violated_at_the_participants_that_missed_it(tmp_path, capsys):
    code, verdict = judge_recording("fork-missed", None, tmp_path, capsys, FORK_RUNS)
    (forked,) = (e for e in verdict["expectations"] if e["name"] == "forked")
    assert code == 1
    assert {node for node, own in forked["nodes"].items() if own["verdict"] == "violated"} == {"cl3", "cl4"}


def test_the_upgrade_gate_can_leave_participants_without_the_fork():
    (scenario,) = read_gate(EXAMPLE / "upgrade.yaml", params={"upgraded": "[1, 2]"}).scenarios.values()
    (release,) = planner.make(scenario, describe_nodes(scenario.network), 1).occurrences
    assert {node[-1] for node in release.chosen.targets} == {"1", "2"}


def test_the_gate_runs_each_scenario_twice():
    gate = read_gate(EXAMPLE / "launch.yaml").gate
    assert {Path(series.file).stem: series.times for series in gate.series} == dict.fromkeys(
        FIRST_FAULTS.keys() - {"mixed"}, 2
    )


def test_the_example_network_file_has_at_most_40_lines():
    assert len((EXAMPLE / "network.yaml").read_text().splitlines()) <= 40


def test_a_generated_node_key_matches_the_returned_public_key(tmp_path):
    public = KEYS["new_node_key"](tmp_path / "node.key")
    assert PrivateKey(bytes.fromhex((tmp_path / "node.key").read_text())).public_key.to_bytes() == public


def test_the_derived_peer_id_equals_the_one_that_prysm_reported():
    x = "cbb725744cc1576302a305bd94fecc3fb1b45d4282912e1c4e179167dec67805"
    y = "eb6390ae3cf148311522f171c6290fa276e93e80e91f2d7f5acb966cbb647594"
    assert KEYS["peer_id"](bytes.fromhex(x + y)) == "16Uiu2HAm98ticArjGAep6eHWaeVdUZHZV5gQyVdj51d9BHc2xv9z"


def test_genesis_funds_the_workloads_key():
    address = PrivateKey(bytes.fromhex((EXAMPLE / "test.key").read_text())).public_key.to_address()
    assert int(json.loads((EXAMPLE / "genesis.json").read_text())["alloc"][address]["balance"], 16)


@pytest.mark.parametrize(
    ("address", "entry"),
    [
        ("/ip4/10.77.0.5/tcp/13000", "/ip4/10.77.0.5/tcp/13000/p2p/16Uiu2"),
        ("/ip4/10.77.0.5/tcp/13000/p2p/16Uiu2", "/ip4/10.77.0.5/tcp/13000/p2p/16Uiu2"),
        (None, "/p2p/16Uiu2"),
    ],
    ids=["prysm", "lodestar", "no address"],
)
def test_peer_entry_has_the_id_once(address, entry):
    peer = {"state": "connected", "peer_id": "16Uiu2", "last_seen_p2p_address": address}
    assert read({"data": [peer]}, preset("beacon").queries[-1].facts).facts["graph:peers"] == entry


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_recorded_mixed_network_recovers_when_an_independent_poller_saw_it(tmp_path, capsys):
    _, verdict = judge_recording("mixed", None, tmp_path, capsys, "ethereum_mixed_run.tar.xz")
    results = {result["name"]: result for result in verdict["expectations"]}
    assert results.pop("finality-after-stop")["verdict"] == "violated"  # the poller saw it 21.6 s late
    assert {result["verdict"] for result in results.values()} == {"held"}
    polled = {"heads-after-split": 58.1, "finality-after-split": 126.5, "heads-after-stop": 44.8}
    assert {name: results[name]["recovery_s"] for name in polled} == pytest.approx(polled, abs=TWO_SAMPLES_S)
