"""Whether exactly two thirds are a quorum depends on the protocol."""

import pytest

from faults.quorum import is_quorum, tolerated
from runner.scenario import load


@pytest.mark.parametrize(("preset", "is_enough"), [("beacon", True), ("cometbft", False)])
def test_two_of_three_nodes(preset, is_enough):
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"]}, "observe": preset}
    network["units"] = {"slot": "2s", "epoch": "16s"}
    document = {"seatrial": 2, "network": network, "timeline": [{"for": "3s", "pause": "n1"}]}
    quorum = load(document).scenario.network.quorum
    assert (is_quorum(2, 3, quorum), tolerated(3, quorum)) == (is_enough, is_enough)
