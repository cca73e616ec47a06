"""``explore`` finds a live network's failure from expectations alone and writes a minimal scenario."""

import json
from pathlib import Path

import pytest
import yaml

from tests.builders import mock_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(360)]


def test_known_bug_is_found_shrunk_and_confirmed(tmp_path):
    bugs = "network.nodes.bugs=[forgets-peers]"
    words = ["--set", bugs, "--jobs", "2", "--seed", "4442", "--json"]
    ended = seatrial("explore", "scenarios/devnet/explore.yaml", *words, "--out", str(tmp_path), within_s=300)
    assert ended.code == 1, str(ended)
    report = json.loads(ended.out)
    found = max(report["findings"], key=lambda finding: finding["confirmed"]["broke"])
    assert len(found["timeline"]) == 1
    assert found["confirmed"]["broke"] >= 2
    assert yaml.safe_load(Path(found["file"]).read_text())["timeline"] == found["timeline"]
    (page,) = tmp_path.glob("*/report.html")
    assert "violated" in page.read_text()


def test_a_failed_recovery_in_a_multi_round_trial_is_traced_to_its_schedule(tmp_path):
    (tmp_path / "s.yaml").write_text(f"""seatrial: 1
network:
  driver: local
  nodes: {mock_node.nodes("leader=n2@n2:restart", count=2)}
  observe: {{http: /status, ports: {{api: {mock_node.PORT}}}, facts: {{chief: leader}}}}
timeline: [{{at: 0s, restart: n1}}]
expect:
  - {{before: faults, hold: 500ms, that: {{agree: chief}}}}
  - {{after: faults, within: 5s, hold: 1s, that: {{agree: chief}}}}
""")
    (tmp_path / "f.yaml").write_text("- {for: 1s, kill: n1}\n- {for: 1s, pause: {pick: 1}}\n")
    words = ["--faults", str(tmp_path / "f.yaml"), "--steps", "1", "--seed", "5", "--jobs", "3", "--json"]
    ended = seatrial(
        "explore", str(tmp_path / "s.yaml"), *words, "--out", str(tmp_path / "runs"), within_s=300
    )
    assert ended.code == 1, str(ended)
    assert "1  violated: pause; kill\n" in ended.err
    assert [step["kill"] for step in json.loads(ended.out)["found"]["timeline"]] == ["n1"]
    (page,) = tmp_path.glob("runs/*/report.html")
    assert 'href="found.yaml"' in page.read_text()
