"""The waivers that a gate proposes for a failure of both versions."""

import pytest

from runner.campaigns.gate.candidate.shared_failures import _further_waivers, _Run
from tests.recorded import store

pytestmark = pytest.mark.long


@pytest.mark.full
def test_the_waiver_for_a_power_loss_does_not_excuse_the_upgrade(tmp_path):
    files = store.files_of("recorded/runs::geth-power-loss", 0)
    runs = [_Run(tmp_path / version, files["scenario.yaml"]) for version in ("candidate", "previous")]
    for run in runs:
        run.folder.mkdir()
        for name, data in files.items():
            (run.folder / name).write_bytes(data)
    (waiver,) = _further_waivers(*runs, [])
    assert (waiver["check"], waiver["steps"]) == ("nothing_lost", ["stall-all", "outage"])
