"""The scenarios for real Spacemesh nodes. CI has no go-spacemesh, so they are planned but not run."""

import base64
import json
import runpy
from pathlib import Path

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.networks.base import describe_nodes
from runner.plan import planner
from runner.scenario import load
from tests.system.conftest import ROOT

pytestmark = pytest.mark.quick
LIVE = ROOT / "scenarios" / "spacemesh" / "live"
LAYER_S, STEADY_AT_S = 12, 150
HELPERS = ("poet1", "beacon1")
EXPECTED = {
    "partition-30-70": ([1, 3], 14, 5),
    "partition-50-50": ([2, 2], 14, 5),
    "time-skew": ([1], 13, 2),
    "failed-nodes": ([2], 15, 8),
}
"""The sizes of the sides or targets, the first layer, and the number of layers."""


@pytest.mark.parametrize("name", EXPECTED)
def test_plan(name):
    scenario = load(LIVE / f"{name}.yaml").scenario
    plan, step = planner.make(scenario, describe_nodes(scenario.network), 1), scenario.timeline[0].name
    (trial,) = planner.activate(plan, step, planner.opens_at(plan, step, -STEADY_AT_S)).trials
    sides = {*trial.chosen.sides.values()} - {HELPERS} or {trial.chosen.targets}
    first, layers = (trial.start_s + STEADY_AT_S) / LAYER_S, (trial.end_s - trial.start_s) / LAYER_S
    assert (sorted(map(len, sides)), first, layers) == EXPECTED[name]
    assert not set(HELPERS) & {node for side in sides for node in side}


def test_the_gate_runs_each_scenario_twice():
    gate = read_gate(LIVE / "gate.yaml").gate
    assert {Path(series.file).stem: series.times for series in gate.series} == dict.fromkeys(EXPECTED, 2)


def test_an_identity_has_the_libp2p_format(tmp_path, capsys):
    script, file = runpy.run_path(str(LIVE / "identity.py")), tmp_path / "p2p" / "p2p.key"
    script["main"](file)
    identity = json.loads(file.read_text())
    key = base64.b64decode(identity["Key"])
    assert len(key) == 68
    assert identity["ID"] == capsys.readouterr().out == script["peer_id"](key[-32:])
    assert identity["ID"].startswith("12D3KooW")
