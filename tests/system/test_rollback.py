"""A one-way migration is a difference, and accepting it hides no damage of the candidate."""

import json

import pytest

from tests.system import migrating_node
from tests.system.conftest import ROOT, seatrial
from tests.system.test_accepted_differences import Project

pytestmark = [pytest.mark.system, pytest.mark.lab]


def start(tmp_path, nodes, **settings):
    project = Project(tmp_path)
    scenario = (ROOT / "scenarios/standard/rollback.yaml").read_text()
    (tmp_path / "rollback.yaml").write_text(scenario.replace("10s", "2s").replace("1 failover", "2s"))
    (gate := tmp_path / "gate.yaml").write_text(
        "seatrial: 2\ngate: g\ncandidate: true\nscenarios: [{file: rollback.yaml}]\n"
    )
    observe = {"http": "/status", "facts": {"height": "height"}}
    network = {"driver": "local", "nodes": nodes, "recovery": "20s", "observe": observe, **settings}
    project.network.write_text("".join(f"{key}: {json.dumps(value)}\n" for key, value in network.items()))
    return project, seatrial("gate", str(gate), "--out", str(tmp_path / "runs"), within_s=540)


def statuses(project):
    return {one["measure"]: one["status"] for one in project.data["comparisons"]}


def test_a_reversible_migration_launches(tmp_path):
    project, ended = start(tmp_path, migrating_node.nodes("safe"))
    assert (ended.code, statuses(project)) == (0, {"rollback": "same"}), str(ended)


def test_a_one_way_migration_refuses_until_its_line_is_pasted(tmp_path):
    project, refused = start(tmp_path, migrating_node.nodes("one-way"))
    assert (refused.code, statuses(project)) == (1, {"rollback": "different"}), str(refused)
    launched = project.paste("to_accept", refused)
    assert (launched.code, statuses(project)) == (0, {"rollback": "accepted"}), str(launched)
    assert len(list(project.folder.glob("trials/*"))) == 1
    assert seatrial("verify", str(project.folder)).code == 0


@pytest.mark.timeout(600)  # the failure is repeated three times on each version
def test_a_write_that_the_candidate_lost_is_no_failure_of_the_rollback(tmp_path):
    key = {"http": "/kv/$key", "ports": {"api": 8000}}
    find = key | {"value": "value == $word", "within": "2s"}
    workload = {"rate": "10/s", "send": key | {"method": "PUT", "body": "$word"}, "find": find}
    project, ended = start(tmp_path, migrating_node.nodes("one-way", "lose=3"), workload=workload)
    assert (ended.code, statuses(project)) == (1, {}), str(ended)
    assert "failed" in {one["status"] for one in project.data["rules"] if one["rule"] == "no damage"}
