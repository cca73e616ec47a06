"""``seatrial gate``: text and JSON output when it reaches no decision."""

import json

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import to_json
from runner.cli.main import main
from tests.runner.campaigns.builders import gate

SCENARIO = """seatrial: 1
network: {driver: DRIVER}
timeline:
  - {at: 1s, for: 1s, kill: {pick: 1}, name: crash}
expect:
  - {after: crash, within: 8s, that: connected}
"""
LOCAL = "local, nodes: {count: 3, use: devnet}"
DOCKER = "docker, project: x, nodes: {group: all, find: {service: x}}"


@pytest.fixture
def said(tmp_path, monkeypatch, capsys):
    """What ``gate --json`` of a scenario ends with: its exit code, the JSON, and the lines for people."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/nobody")

    def call(*words, more="", driver=LOCAL):
        (tmp_path / "crash.yaml").write_text(SCENARIO.replace("DRIVER", driver))
        (tmp_path / "gate.yaml").write_text(
            f"seatrial: 1\ngate: x\nscenarios: [{{file: crash.yaml}}]\n{more}"
        )
        capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main(["gate", "--json", *(words or ["gate.yaml"])])
        found = capsys.readouterr()
        return ended.value.code, json.loads(found.out), found.err

    return call


def test_gate_that_cannot_start_prints_the_usual_json_keys_with_a_reason(said, tmp_path):
    (tmp_path / "taken").touch()
    (tmp_path / "gate.json").write_text("{}")
    cases = [
        (said(more="brief: yes"), 2, "gate.yaml:4:8: 'yes' is not true or false"),
        (said("nobody.yaml"), 2, "nobody.yaml: cannot be read"),
        (said("gate.json"), 2, "not a valid gate result"),
        (said("gate.yaml", "--baseline", "nobody"), 2, "nobody: cannot be read"),
        (said("gate.yaml", "--out", "taken/runs"), 4, "choose another folder with --out"),
        (said(driver=DOCKER), 4, "nobody"),
        (said(more="reset: {run: [nobody-has-this]}", driver=DOCKER), 4, "nobody"),
    ]
    asked = gate("a")
    usual = to_json(asked, decide(asked, []), [], is_over=True)
    for (code, data, err), expected, why in cases:
        assert (code, data["answer"], data["over"]) == (expected, "cannot tell", False), err
        assert why in " ".join(data["reasons"]), data["reasons"]
        assert why in err
        assert data.keys() == usual.keys()
    assert not (tmp_path / "runs").exists()
