"""A gate on a single node that starts from existing data, and whose chain does not grow."""

import json
import sys

import pytest

from runner.networks.snapshots import survey
from tests.builders import archive_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(600)]

BLOCK = {"ports": {"api": 8000}, "facts": {"finalized": ["height", "hash"]}}
TIMELINE = [
    {"restart": {"signal": "term"}, "measure": "5s", "name": "restart-previous"},
    {"upgrade": {"to": "last version"}, "measure": "5s", "name": "upgrade"},
]


@pytest.mark.parametrize(("mode", "code"), [("migrates", 0), ("damages", 1)])
def test_a_migration_may_not_damage_one_old_block_in_a_thousand(tmp_path, mode, code):
    (snapshot := tmp_path / "snapshot").mkdir()
    (snapshot / "blocks").write_text("1\n" * 2000)
    run = [sys.executable, "-S", archive_node.__file__, "$data"]
    nodes = {"snapshot": "snapshot", "run": run, "versions": {"v2": {"run": [*run, mode]}}}
    tip = {"http": "/", **BLOCK, "facts": {"height": "height", **BLOCK["facts"]}}
    network = {"driver": "local", "observe": [tip, {"http": "/$height", **BLOCK}], "nodes": nodes}
    scenario = {"network": "network.yaml", "limits": {"lose_quorum": True}, "timeline": TIMELINE}
    files = {
        "network": {**network, "nodes": {**nodes, "ready": {"port": 8000}}},
        "periods": {"seatrial": 2, **scenario},
        "gate": {"seatrial": 2, "gate": "old", "candidate": True, "scenarios": [{"file": "periods.yaml"}]},
    }
    for name, content in files.items():
        (tmp_path / f"{name}.yaml").write_text(json.dumps(content))
    before = survey(snapshot).digest
    options = "--network", str(tmp_path / "network.yaml"), "--out", str(tmp_path / "runs"), "--json"
    ended = seatrial("gate", str(tmp_path / "gate.yaml"), *options, within_s=400)
    assert ended.code == code, str(ended)
    differences = [one["fields"] for one in ended.verdict["comparisons"] if one["status"] == "different"]
    assert differences == [["payload[]"]] * code
    assert survey(snapshot).digest == before
    (folder,) = (tmp_path / "runs").glob("*-old")
    assert not list(folder.glob("trials/*/data"))
    assert seatrial("verify", str(folder)).code == 0
    assert seatrial("gate", str(folder)).code == code
