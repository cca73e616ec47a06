"""A trial of a candidate's gate injects no fault if the gate as a whole has a gap."""

import json

import pytest

from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_results import read_result
from runner.engine.run import RunOptions
from runner.engine.trial_request import flags_of
from runner.judge.judge import judge
from tests.builders.simulated_engine import simulated_run
from tests.runner.judge.standard.test_first_try import QUERY, document

pytestmark = pytest.mark.long

ISOLATION = {"for": "2s", "isolate": "n1"}
STARVATION = {"for": "2s", "starve": {"of": "n1", "cpu": "10%"}}
KNOWN = {"cause": "no_quorum", "text": "no quorum", "add": {}}


def needs(*gaps, **requirements):
    hosts = [
        {"scenario": name, "requirements": [one], "is_optional": True} for name, one in requirements.items()
    ]
    return {"hosts": hosts, "gaps": list(gaps), "allows_same": False}


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("step", "gate_needs", "cause", "gaps"),
    [
        (ISOLATION, needs(later="cut"), "", []),
        (ISOLATION, needs(later="power_loss"), "unjudgeable", ["host"]),
        (ISOLATION, needs(KNOWN, later="power_loss"), "unjudgeable", ["no_quorum", "host"]),
        (STARVATION, needs(own="starve_cpu"), "unjudgeable", ["host"]),
        (STARVATION, needs(), "unsupported", []),
    ],
)
def test_the_hosts_are_checked_for_the_whole_gate(monkeypatch, tmp_path, step, gate_needs, cause, gaps):
    with simulated_run(
        monkeypatch, tmp_path, gate_needs=gate_needs, **document() | {"timeline": [step]}
    ) as run:
        run.end()
    assert bool(run.events("step")) == (not cause)
    (directory,) = tmp_path.iterdir()
    run.live._directory.write_verdict(judge(run.live.watch.scenario, run.written))
    result = read_result(GateTrial("own", 1), directory)
    assert ([gap.cause for gap in result.gaps], bool(result.unsupported)) == (gaps, cause == "unsupported")
    assert (result.failed_start, result.is_unreadable) == (False, False)


def test_a_chain_that_may_rest_without_a_workload_makes_a_gate_blind(monkeypatch, tmp_path):
    preset = {"protocol": {"blocks": "on_demand"}, "observe": [QUERY | {"facts": {"height": "height"}}]}
    (file := tmp_path / "resting.yaml").write_text(json.dumps(preset))
    with simulated_run(monkeypatch, tmp_path, gate_needs=needs(), **document(observe=str(file))) as run:
        run.hosts.halts_at = 0.0
        run.end()
    assert [gap["cause"] for gap in run.events("end")[0]["gaps"]] == ["blind"]
    assert not run.events("step")


def test_a_trial_in_a_pod_gets_the_needs_of_its_gate():
    assert {"--gate-needs", "--needs-all-checks"} <= set(
        flags_of(RunOptions(gate_needs=needs(), needs_all_checks=True))
    )
