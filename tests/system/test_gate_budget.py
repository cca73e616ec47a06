"""A launched gate continues with a budget, and its evidence covers the repeats and the search."""

import json

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]


def test_a_budget_adds_repeats_and_a_search_to_a_launched_gate(tmp_path):
    nodes = {"count": 4, "use": "devnet", "layer": "300ms", "versions": {"v2": {}}}
    files = {
        "network": {"driver": "local", "nodes": nodes},
        "crash": {"seatrial": 2, "name": "crash", "timeline": [{"for": "2s", "kill": {"pick": 1}}]},
        "gate": {"seatrial": 2, "gate": "g", "candidate": True, "scenarios": [{"file": "crash.yaml"}]},
    }
    for name, content in files.items():
        (tmp_path / f"{name}.yaml").write_text(json.dumps(content))
    options = "--network", str(tmp_path / "network.yaml"), "--out", str(tmp_path / "runs"), "--jobs", "1"
    assert seatrial("gate", str(tmp_path / "gate.yaml"), *options, within_s=120).code == 0
    (folder,) = (tmp_path / "runs").iterdir()

    ended = seatrial("gate", str(folder), "--budget", "150s", "--jobs", "1", "--json", within_s=240)
    assert ended.code == 0, str(ended)
    trials = [*ended.verdict["trials"], *ended.verdict["interrupted"]]
    assert {one["series"] for one in trials if one.get("extra")} == {"crash", "fault-search"}
    assert ended.verdict["search"]["schedules"]
    assert seatrial("verify", str(folder)).code == 0
    (folder / "schedules" / "1.yaml").write_text("")
    assert seatrial("verify", str(folder)).code == 1
