"""A gate tests the candidate that really runs behind a start script."""

import hashlib
import json
import shutil

import pytest

from tests.builders import mock_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

NETWORK = """driver: local
observe: {http: /status, ports: {api: 8000}, facts: {height: height}}
nodes:
  count: 1
  run: [sh, start.sh, v1, $name, $run/mock]
  versions: {v2: {run: [sh, start.sh, v2, $name, $run/mock]}}
"""
FILES = {
    "network.yaml": NETWORK,
    "start.sh": 'release=$1; shift; exec python3 -BS "$release/node.py" "$@"',
    "pause.yaml": "seatrial: 2\nnetwork: network.yaml\nlimits: {lose_quorum: true}\ntimeline: [{pause: n1, for: 1s}]",
    "gate.yaml": "seatrial: 2\ngate: g\ncandidate: true\nscenarios: [{file: pause.yaml}]",
}


@pytest.fixture
def gate(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    for version in ("v1", "v2"):
        (tmp_path / version).mkdir()
        shutil.copy(mock_node.__file__, tmp_path / version / "node.py")
    return lambda *flags: seatrial(
        "gate", str(tmp_path / "gate.yaml"), "--out", str(tmp_path / "runs"), "--json", *flags, within_s=120
    )


def edit(file):
    file.write_text(file.read_text() + "#")
    return hashlib.sha256(file.read_bytes()).hexdigest()


@pytest.mark.core
def test_an_identical_candidate_stops_the_gate_before_its_first_fault(gate, tmp_path):
    ended = gate()
    assert ended.verdict["answer"] == "cannot tell", str(ended)
    assert [gap["cause"] for gap in ended.verdict["gaps"]] == ["same_candidate"]
    (journal,) = tmp_path.glob("runs/*/trials/*/journal.jsonl")
    assert "paused" not in {json.loads(line)["event"] for line in journal.open()}


def test_an_identical_candidate_can_be_allowed_also_for_a_resume(gate, tmp_path):
    assert gate("--allow-same").verdict["answer"] == "launch"
    assert seatrial("gate", str(next(tmp_path.glob("runs/*-g")))).code == 0


def test_the_evidence_names_the_candidate_and_a_replaced_one_cannot_resume(gate, tmp_path):
    sha256 = edit(tmp_path / "v2/node.py")
    assert gate().verdict["answer"] == "launch"
    (folder,) = tmp_path.glob("runs/*-g")
    programs = json.loads((folder / "evidence.json").read_text())["programs"]
    assert {"name": str(tmp_path / "v2/node.py"), "sha256": sha256, "runs": 1, "ran_as": ["v2"]} in programs
    assert seatrial("verify", str(folder)).code == 0
    edit(tmp_path / "v2/node.py")
    assert seatrial("gate", str(folder)).code == 2
