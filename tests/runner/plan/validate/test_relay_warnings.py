"""Warnings about helper nodes that stay connected to several sides of a partition."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.scenario import load

TEXT = """seatrial: 2
network:
  driver: local
  units: {epoch: 10s}
  genesis: start
  nodes: [{count: 4, run: [node]}, {group: proxy, helper: true, run: [proxy]}]
timeline: [STEP]
"""


@pytest.mark.parametrize(
    ("step", "warns"),
    [
        ("{at: 1s, for: 5s, partition: halves}", True),
        ("{at: next epoch, for: 5s, partition: halves}", True),
        ("{at: 1s, for: 5s, cut: {between: [n1, [n2, n3, n4]]}}", True),
        ("{at: 1s, for: 5s, partition: {sides: [[n1, n2, proxy], [n3, n4]]}}", False),
        ("{at: 1s, for: 5s, partition: halves}, {at: 1s, for: 5s, isolate: proxy}", False),
        ("{at: 1s, for: 5s, cut: {between: [n1, n2]}}", False),
        ("{at: 1s, for: 5s, isolate: n1}", False),
    ],
)
def test_validation_warns_if_a_helper_bridges_the_sides_of_a_partition(step, warns):
    scenario = load(TEXT.replace("STEP", step), file="x.yaml").scenario
    warnings = make(scenario, describe_nodes(scenario.network), 1).warnings
    assert any("helper proxy" in warning for warning in warnings) == warns
