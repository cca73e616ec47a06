"""An experiment's results, derived from the outcome of its run."""

import pytest
from chaoslib.exceptions import ActivityFailed

from runner.chaostoolkit import experiment_results, network_client

HELD = {"verdict": "held", "reason": "holds from 0.3 s after the end of split"}
BAD = {"verdict": "violated", "reason": "not within 1 s"}
OVER = {"exit_code": 0, "verdict": "held", "reasons": ["nothing was expected, the fault proved and gone"]}
OVER["faults"] = ["the fault proved and gone"]


@pytest.mark.parametrize(
    ("results", "verdict", "reasons"),
    [
        ({}, "held", OVER["reasons"]),
        ({"after split": HELD}, "held", [f"after split: {HELD['reason']}", "the fault proved and gone"]),
        ({"after split": HELD, "always": BAD}, "violated", ["always: not within 1 s"]),
        ({"always": {"verdict": "unknown", "reason": "why"}}, "inconclusive", ["always: why"]),
    ],
)
def test_probe_results_are_merged_into_the_runs_outcome(results, verdict, reasons):
    over = experiment_results.merge_outcome(OVER, results)
    assert (over["verdict"], over["reasons"]) == (verdict, reasons)
    assert bool(over["exit_code"]) is (verdict != "held")


def test_held_probes_do_not_override_an_inconclusive_run():
    over = {"exit_code": 3, "verdict": "inconclusive", "reasons": ["the run was aborted"]}
    assert experiment_results.merge_outcome(over, {"after split": HELD}) == over


def test_missing_live_network_error_names_the_searched_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ActivityFailed, match=f"no live network in {tmp_path}/runs: .*'seatrial_run'"):
        network_client.running({})
