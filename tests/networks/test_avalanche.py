"""The Avalanche example. CI has no avalanchego, so it plans the gate, and judges journals of real nodes."""

import json
import tarfile
from pathlib import Path

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.cli.main import main
from runner.networks.base import describe_nodes
from runner.plan import planner
from tests.ci.shipped import SCENARIOS

pytestmark = pytest.mark.quick
EXAMPLE = SCENARIOS / "avalanche"


def test_the_gate_plans_every_scenario():
    targets = {}
    for scenario in read_gate(EXAMPLE / "gate.yaml", params={"release": "unsafe"}).scenarios.values():
        (fault,) = planner.make(scenario, describe_nodes(scenario.network), 1).occurrences
        targets[scenario.name] = len(fault.chosen.targets)
    assert targets == {"avalanche-partition": 5, "avalanche-blackout": 5}


def test_the_network_file_has_at_most_30_lines():
    assert len((EXAMPLE / "network.yaml").read_text().splitlines()) <= 30


@pytest.mark.parametrize(
    ("name", "result", "acknowledged", "lost"),
    [("synced", "held", 145, 0), ("unsynced", "violated", 357, 73)],
)
def test_recorded_losses_equal_those_of_an_independent_ledger(
    name, result, acknowledged, lost, tmp_path, capsys, monkeypatch
):
    """All five validators of avalanchego 1.13.5 lose power, with Pebble's 'sync' on or off."""
    monkeypatch.setattr("runner.judge.blind_spots.analysis.BUDGET", 0)
    with tarfile.open(Path(__file__).with_name("avalanche_runs.tar.xz")) as archive:
        archive.extractall(tmp_path)
    scenario = SCENARIOS / "known-bugs" / "avalanche-power-loss.yaml"
    with pytest.raises(SystemExit):
        main(["judge", str(tmp_path / name), "--json", "--scenario", str(scenario)])
    verdict = json.loads(capsys.readouterr().out)
    (check,) = (one for one in verdict["expectations"] if one["name"] == "no lost write")
    writes = verdict["workload"]["evm"]
    assert (check["verdict"], writes["acknowledged"], writes["lost"]) == (result, acknowledged, lost)
