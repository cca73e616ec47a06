"""A gate refuses a difference or a failure, and launches once the lines that it printed are pasted."""

import json

import pytest

from tests.builders import mock_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

SCENARIO = """seatrial: 2
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {restart: {signal: term}, measure: 1s, name: restart-previous}
  - {upgrade: {to: last version}, measure: 1s, name: upgrade}
"""
GATE = "seatrial: 2\ngate: g\ncandidate: true\nscenarios: [{file: periods.yaml, times: 2}]\nlimits: {parallel: 2}\n"


class Project:
    def __init__(self, path):
        self.path, self.network = path, path / "network.yaml"
        (path / "periods.yaml").write_text(SCENARIO)
        (path / "gate.yaml").write_text(GATE)

    def start(self, previous, candidate):
        nodes = json.loads(mock_node.nodes(*previous, count=1))
        nodes["versions"] = {"new": {"run": json.loads(mock_node.nodes(*candidate))["run"]}}
        self.network.write_text(
            f"driver: local\nnodes: {json.dumps(nodes)}\nrecovery: 5s\n"
            "observe: {http: /status, facts: {height: height}}\n"
        )
        return seatrial("gate", str(self.path / "gate.yaml"), "--out", str(self.path / "runs"), within_s=120)

    @property
    def folder(self):
        return next(self.path.glob("runs/*-g"))

    @property
    def data(self):
        return json.loads((self.folder / "gate.json").read_text())

    def paste(self, key, ended):
        lines = self.data[key]["lines"]
        assert set(lines) <= set(ended.out.splitlines()), str(ended)
        self.network.write_text(self.network.read_text() + "".join(f"{line}\n" for line in lines))
        return seatrial("gate", str(self.folder), within_s=120)


def test_a_difference_refuses_until_its_line_is_pasted(tmp_path):
    project = Project(tmp_path)
    refused = project.start(["echo"], [])  # the field 'echo' is gone
    assert refused.code == 1, str(refused)
    trials = set(project.folder.glob("trials/*"))
    launched = project.paste("to_accept", refused)
    assert (launched.code, set(project.folder.glob("trials/*"))) == (0, trials), str(launched)
    evidence = json.loads((project.folder / "evidence.json").read_text())
    assert "answer" in {one["difference"] for one in evidence["accepted"]}
    assert seatrial("verify", str(project.folder)).code == 0


def test_a_failure_of_the_previous_version_does_not_refuse_its_fix(tmp_path):
    project = Project(tmp_path)
    undecided = project.start(["halt:restart"], [])
    assert (undecided.code, project.data["invalid"]) == (3, ""), str(undecided)
    assert [one["steps"] for one in project.data["to_waive"]["waivers"]] == [["restart-previous"]]
    assert seatrial("verify", str(project.folder)).code == 0
    launched = project.paste("to_waive", undecided)
    assert launched.code == 0, str(launched)


def test_a_failure_that_both_versions_share_refuses_until_its_line_is_pasted(tmp_path):
    project = Project(tmp_path)
    (tmp_path / "periods.yaml").write_text(SCENARIO.partition("  -")[0] + "  - {pause: n1, for: 1s}\n")
    (tmp_path / "gate.yaml").write_text(GATE.replace("times: 2", "times: 1"))
    defect = 'log=panic: [$$x] the "index" {is} # damaged:restart'
    refused = project.start([defect], [defect, "prune=1000"])
    assert refused.code == 1, str(refused)
    launched = project.paste("to_waive", refused)
    assert launched.code == 0, str(launched)
    assert seatrial("verify", str(project.folder)).code == 0
