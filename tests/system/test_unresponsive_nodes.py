"""An unresponsive network counts as not recovered, rather than as inconclusive."""

import os
import signal

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

REST = """
timeline:
  - {at: 1s, for: 7s, partition: halves, name: split}
expect:
  - {after: split, within: 4s, hold: 3s, that: [connected, {progress: height}]}
"""


def test_a_network_that_hangs_after_the_heal_is_violated(run, scenario):
    network = "{count: 4, use: devnet, layer: 500ms, bugs: [hangs-after-heal]}"
    ended = run(scenario(REST, network=network))
    assert ended.code == 1, str(ended)
    only = ended.verdict["expectations"][0]
    assert only["verdict"] == "violated"
    assert ended.verdict["faults"][0]["effective"] is True
    assert ended.verdict["faults"][0]["healed"] is True


def test_nodes_stopped_externally_with_sigstop_violate_recovery(trial, scenario):
    """This applies to any node program: another process stops the nodes permanently as the fault ends."""
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 1s, partition: halves, name: split}\n"
            "expect:\n  - {after: split, within: 2s, hold: 1s, that: [connected, {agree: head}]}\n"
        ),
        "--json",
    )
    live.at(1.3)
    for pid in live.pids_of("n1", "n2", "n3", "n4"):
        os.kill(pid, signal.SIGSTOP)
    ended = live.end()
    assert ended.code == 1, str(ended)
    assert ended.verdict["expectations"][0]["verdict"] == "violated"
