"""Every shipped scenario holds on the healthy built-in network."""

import sys

import pytest

from tests.system import conftest
from tests.system.conftest import SCENARIOS

pytestmark = [pytest.mark.system, pytest.mark.lab]

MARKS = {"first": pytest.mark.quick}
NAMES = [*sorted(p.stem for p in SCENARIOS.glob("*.yaml")), "../halves", "../gossip"]


@pytest.mark.core("eclipse")
@pytest.mark.parametrize("name", [pytest.param(n, marks=MARKS.get(n, ())) for n in NAMES])
def test_bundled_scenario_holds_unmodified(run, name):
    options = ["--blind-spots"] if name in ("first", "halves") else ["--brief"]
    ended = run(SCENARIOS / f"{name}.yaml", *options)
    assert ended.code == 0, str(ended)
    assert ended.verdict["verdict"] == "held"
    healed = None if name == "upgrade" else True  # a permanent upgrade stays
    assert all(f["effective"] is True and f["healed"] is healed for f in ended.verdict["faults"])
    if "--blind-spots" in options:
        caught = {claim["defect"] for claim in ended.verdict["would_have_caught"]}
        assert caught >= {"crash", "conflict", "rollback"}  # a host stall can void the other claims


def test_blind_spots_of_a_large_run_are_analysed_only_on_request(run, scenario, monkeypatch):
    without_budget = "from runner.judge.blind_spots import analysis; analysis.BUDGET = 0"
    main = "import sys; from runner.cli.main import main; main(sys.argv[1:])"
    monkeypatch.setattr(conftest, "COMMAND", [sys.executable, "-c", f"{without_budget}; {main}"])
    file = scenario("timeline: [{at: 1s, for: 1s, kill: n1}]\nexpect: [{always: no_crash}]\n")
    assert run(file).verdict["blind_spot_analysis"] == "skipped"
    assert run(file, "--blind-spots").verdict["blind_spot_analysis"] == "complete"
