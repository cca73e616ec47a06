"""The CI recipes upload no key, and enough for ``verify`` and for a baseline."""

import json

import pytest

from runner.campaigns.gate import baselines
from tests.builders.ci_recipes import CANARY, files_with_canary, uploaded_gates
from tests.system.conftest import seatrial

pytestmark = pytest.mark.system


@pytest.mark.lab
def test_uploaded_gate_artifacts_omit_secrets_but_still_pass_verification_and_work_as_a_baseline(tmp_path):
    (tmp_path / "key").write_text(CANARY)
    keygen = {"of": "nodes", "run": ["sh", str(tmp_path / "keygen.sh"), str(tmp_path / "key"), "$run"]}
    (tmp_path / "keygen.sh").write_text('tee "$2/genesis.json" < "$1"')
    scenario = {
        "seatrial": 2,
        "network": {"driver": "local", "nodes": {"count": 4, "run": ["sleep", "999"]}, "setup": [keygen]},
        "timeline": [{"at": "0s", "for": "2s", "pause": {"pick": 1}}],
        "expect": [{"always": "no_crash"}],
    }
    gate = {"seatrial": 1, "gate": "keys", "scenarios": [{"file": "pause.yaml"}], "pass": {"inconclusive": 3}}
    (tmp_path / "pause.yaml").write_text(json.dumps(scenario))
    (tmp_path / "gate.yaml").write_text(json.dumps(gate))
    done = seatrial("gate", str(tmp_path / "gate.yaml"), "--out", str(tmp_path / "runs"), within_s=400)
    assert done.code == 0, done
    # A held trial's data is removed, but a failed trial keeps it.
    (data := next(tmp_path.glob("runs/*/trials/*/")) / "data/n1").mkdir(parents=True)
    for name in ("node.key", "verdict.json"):
        (data / name).write_text(CANARY)
    left = {name.rpartition("/")[2] for name in files_with_canary(tmp_path / "runs")}
    assert left == {"node.key", "verdict.json", "genesis.json", "setup.log"}

    (original,) = tmp_path.glob("runs/*/")
    for copy in uploaded_gates(tmp_path):
        verified = seatrial("verify", str(copy), "--json")
        assert verified.code == 0, verified
        assert any(name.endswith("/genesis.json") for name in verified.verdict["omitted"])
        assert baselines.read(copy) == baselines.read(original)
    alone = baselines.read((copy / "gate.json").rename(tmp_path / "previous-gate.json"))
    assert (alone.problem, list(alone.identities)) == ("", ["pause"])

    next(original.glob("trials/*/genesis.json")).write_text("edited")
    next(original.glob("trials/*/logs/setup.log")).unlink()
    findings = seatrial("verify", str(original), "--json").verdict["findings"]
    assert sorted(one["what"] for one in findings) == ["changed", "missing"]
