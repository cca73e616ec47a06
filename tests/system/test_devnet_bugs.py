"""Every known devnet bug is detected by its scenario, with the documented reason."""

import shutil

import pytest

from runner.devnet import bugs
from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab]
KNOWN = {b["name"]: b for b in bugs.as_json()["bugs"]}


@pytest.mark.quick
def test_devnet_has_at_least_ten_known_bugs():
    assert len(KNOWN) >= 10


@pytest.mark.parametrize("name", sorted(KNOWN))
def test_known_bug_is_caught_by_its_scenario_with_the_documented_reason(run, name):
    bug = KNOWN[name]
    may_show_late = name in ("loses-its-disk", "forks-for-ever")
    early = [] if may_show_late else ["--fail-early"]
    ended = run(ROOT / bug["caught_by"], *early, "--set", f"network.nodes.bugs=[{name}]")
    assert ended.code == 1, str(ended)
    # A list's reason quotes one sample, in which a member may be unknown. The causes cover every member.
    causes = [
        cause["reason"] for result in ended.verdict["expectations"] for cause in result.get("causes", ())
    ]
    reasons = [*ended.verdict["reasons"], *causes]
    assert any(bug["reason_has"] in reason for reason in reasons), reasons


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
