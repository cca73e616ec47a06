"""The scenarios and gates that each release shipped still load. Their large data files are stored empty."""

import re
import tarfile

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.scenario import load
from tests.ci.marks import full_except
from tests.released.test_released import HERE, RELEASES

pytestmark = pytest.mark.long


@pytest.mark.parametrize("release", full_except(RELEASES, RELEASES[-1]))
def test_every_shipped_scenario_loads_and_can_be_planned(release, tmp_path):
    with tarfile.open(HERE / "scenarios.tar.xz") as archive:
        archive.extractall(tmp_path, [one for one in archive if one.name.startswith(release)])
    planned = 0
    for file in sorted(tmp_path.rglob("*.yaml")):
        keys = re.findall(r"(?m)^(\w+):", file.read_text())
        if "gate" in keys:
            problems = read_gate(file, allow_exec=True).problems
            # 'adapt' has an upgrade step, which its one error gives.
            expected = [True] if re.search(r"\badapt:", file.read_text()) else []
            assert ["'adapt'" in str(problem) for problem in problems] == expected
        elif "seatrial" in keys and "explore" not in keys:
            loaded = load(file, allow_exec=True)
            assert not loaded.problems
            if loaded.scenario.network.surveyed:
                planned += bool(make(loaded.scenario, nodes_of(loaded.scenario.network), 1).nodes)
    assert planned >= 30
