"""An unresponsive network counts as not recovered, rather than as inconclusive."""

import os
import signal

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]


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
