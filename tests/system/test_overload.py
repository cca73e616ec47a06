"""Overloads of a small store that has one defect at a time."""

import json
import sys

import pytest

from tests.system.conftest import ROOT, causes, seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(400)]


def network(previous: str, candidate: str | None = None) -> dict:
    def run(defect: str) -> list[str]:
        return [sys.executable, f"{ROOT}/tests/builders/small_store.py", "$data", defect]

    versions = {"version": "old", "versions": {"new": {"run": run(candidate)}}} if candidate else {}
    request = {"http": "/$key", "ports": {"api": 8000}}
    return {
        "driver": "local",
        "quorum": "1/2",
        "recovery": "10s",
        "nodes": {"count": 1, "run": run(previous), "ready": {"port": 8000}, **versions},
        "workload": {
            "send": {**request, "method": "PUT", "body": "$word"},
            "find": {**request, "value": "$word", "within": "2s"},
        },
    }


def trial(tmp_path, defect: str, raises: str):
    scenario = {"seatrial": 2, "network": network(defect), "timeline": [{"overload": raises}]}
    (tmp_path / "s.yaml").write_text(json.dumps(scenario))
    return seatrial(
        "run", str(tmp_path / "s.yaml"), "--out", str(tmp_path), "--json", "--brief", within_s=200
    )


@pytest.mark.core
def test_truncated_value_is_a_lost_write(tmp_path):
    ended = trial(tmp_path, "truncates", "size")
    assert ended.code == 1, str(ended)
    assert [(one["condition"], one["key"][-2:]) for one in causes(ended)] == [("nothing_lost", "13")]  # 2**13


@pytest.mark.parametrize(("defect", "condition"), [("drops", "nothing_lost"), ("wedges", "serves")])
def test_defect_of_a_full_pool_is_violated(tmp_path, defect, condition):
    ended = trial(tmp_path, defect, "rate")
    assert ended.code == 1, str(ended)
    assert condition in {one["condition"] for one in causes(ended)}


@pytest.mark.parametrize(
    ("name", "previous", "candidate", "differences"),
    [
        ("overload", "wedges", "none", set()),
        ("overload", "none", "slow", {"peak_writes"}),
        ("large-values", "truncates", "none", set()),
        ("large-values", "none", "refuses-large", {"largest_value"}),
    ],
)
def test_gate_compares_what_the_versions_can_take(tmp_path, name, previous, candidate, differences):
    scenarios = [{"file": f"{ROOT}/scenarios/standard/{name}.yaml"}]
    gate = {"seatrial": 2, "gate": "overload", "candidate": True, "scenarios": scenarios}
    for file, content in (("gate", gate), ("network", network(previous, candidate))):
        (tmp_path / f"{file}.yaml").write_text(json.dumps(content))
    words = [str(tmp_path / "gate.yaml"), "--network", str(tmp_path / "network.yaml"), "--out", str(tmp_path)]
    ended = seatrial("gate", *words, "--json", within_s=380)
    assert ended.code == int(bool(differences)), str(ended)
    found = {one["measure"] for one in ended.verdict["comparisons"] if one["status"] == "different"}
    assert found == differences
