"""``seatrial gate``: text and JSON output when it reaches no decision."""

import json

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import to_json
from runner.cli.main import main
from tests.runner.campaigns.builders import gate

SCENARIO = """seatrial: 2
network: {driver: DRIVER}
timeline:
  - {at: 1s, for: 1s, kill: {pick: 1}, name: crash}
expect:
  - {after: crash, within: 8s, that: connected}
"""
LOCAL = "local, nodes: {count: 3, use: devnet}"
DOCKER = "docker, project: x, nodes: {group: all, find: {service: x}}"


@pytest.fixture
def run_gate(tmp_path, monkeypatch, capsys):
    """Run ``gate --json`` on a scenario. Return the exit code, the JSON and the human-readable lines."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/nobody")

    def call(*arguments, more="", driver=LOCAL):
        (tmp_path / "crash.yaml").write_text(SCENARIO.replace("DRIVER", driver))
        (tmp_path / "gate.yaml").write_text(
            f"seatrial: 2\ngate: x\nscenarios: [{{file: crash.yaml}}]\n{more}"
        )
        capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main(["gate", "--json", *(arguments or ["gate.yaml"])])
        found = capsys.readouterr()
        return ended.value.code, json.loads(found.out), found.err

    return call


def test_gate_that_cannot_start_prints_the_usual_json_keys_with_a_reason(run_gate, tmp_path):
    (tmp_path / "taken").touch()
    (tmp_path / "gate.json").write_text("{}")
    cases = [
        (run_gate(more="brief: yes"), 2, "gate.yaml:4:8: 'yes' is not true or false"),
        (run_gate("nobody.yaml"), 2, "nobody.yaml: cannot be read"),
        (run_gate("gate.json"), 2, "not a valid gate result"),
        (run_gate("gate.yaml", "--baseline", "nobody"), 2, "nobody: cannot be read"),
        (run_gate("gate.yaml", "--out", "taken/runs"), 4, "choose another folder with --out"),
        (run_gate(driver=DOCKER), 4, "nobody"),
        (run_gate(more="reset: {run: [nobody-has-this]}", driver=DOCKER), 4, "nobody"),
    ]
    definition = gate("a")
    usual = to_json(definition, decide(definition, []), [], is_over=True)
    for (code, data, err), expected, why in cases:
        assert (code, data["answer"], data["over"]) == (expected, "cannot tell", False), err
        assert why in " ".join(data["reasons"]), data["reasons"]
        assert why in err
        assert data.keys() == usual.keys()
    assert not (tmp_path / "runs").exists()
