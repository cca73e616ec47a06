"""Every known devnet bug violates a standard check, with the timeline of its scenario and no expectation."""

import shutil

import pytest
import yaml

from runner.devnet import bugs
from runner.records.checks import STANDARD
from tests.system.conftest import ROOT, SEED, causes

pytestmark = [pytest.mark.system, pytest.mark.lab]
KNOWN = {b["name"]: b for b in bugs.as_json()["bugs"]}
OF_THE_RECOVERY = ("up", "connected", "agree", "progress", "healthy")
"""With ``--fail-early``, another check could end the run before these are due."""


@pytest.mark.quick
def test_devnet_has_at_least_ten_known_bugs():
    assert len(KNOWN) >= 10


@pytest.mark.quick
def test_each_known_bug_names_a_standard_check():
    assert {bug["expectation"] for bug in KNOWN.values()} <= set(STANDARD)


@pytest.mark.parametrize("name", sorted(KNOWN))
def test_known_bug_is_caught_by_its_scenario_with_the_documented_reason(run, tmp_path, name):
    bug = KNOWN[name]
    scenario = {"seed": SEED} | yaml.safe_load((ROOT / bug["caught_by"]).read_text())
    scenario.pop("expect", None)
    (file := tmp_path / "timeline.yaml").write_text(yaml.safe_dump(scenario, sort_keys=False))
    early = [] if bug["expectation"] in OF_THE_RECOVERY else ["--fail-early"]
    ended = run(file, *early, "--set", f"network.nodes.bugs=[{name}]")
    assert ended.code == 1, str(ended)
    assert all(result["standard"] for result in ended.verdict["expectations"])
    reasons = [cause["reason"] for cause in causes(ended) if cause["condition"] == bug["expectation"]]
    assert any(bug["reason_has"] in reason for reason in reasons), str(ended)


def test_custom_bug_loaded_from_bugs_path_is_caught(run, tmp_path):
    name = "hangs" if "hangs" in KNOWN else sorted(KNOWN)[0]
    module = next(p for p in (ROOT / "runner/devnet/bugs").glob("*.py") if f'"{name}"' in p.read_text())
    own = tmp_path / "bugs"
    own.mkdir()
    text = module.read_text().replace(f'"{name}"', '"my-own"')
    (own / "my_own.py").write_text(text)
    shutil.rmtree(own / "__pycache__", ignore_errors=True)
    ended = run(
        ROOT / KNOWN[name]["caught_by"],
        "--set", f"network.nodes.bugs_path={own}",
        "--set", "network.nodes.bugs=[my-own]",
    )  # fmt: skip
    assert ended.code == 1, str(ended)
