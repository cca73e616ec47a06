"""A plan must not stop a node that nothing would start again."""

from contextlib import nullcontext

import pytest

from faults.fault import NodeInfo
from runner.networks.drivers import nodes_of
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.scenario import load

DOCKER = "{driver: docker, project: chain, nodes: {group: miners, find: {service: miner}}}"
ATTACH = "{driver: attach, nodes: {count: 2, find: {netns: $name}}}"


def discover(network, *, folder):
    group = network.groups[0].name
    return {group: (NodeInfo("n1", group, 1, comes_back=False), NodeInfo("n2", group, 2))}


@pytest.mark.parametrize(
    ("network", "fault", "is_refused"),
    [
        (DOCKER, "kill: n1, for: 1s", True),
        (DOCKER, "restart: n1", True),
        (DOCKER, "restart: n2", False),
        (DOCKER, "pause: n1, for: 1s", False),
        (ATTACH, "kill: n1, for: 1s", True),
        (ATTACH, "restart: n1", False),
    ],
)
def test_fault_is_rejected_only_if_it_stops_a_node_that_cannot_be_restarted(network, fault, is_refused):
    loaded = load(f"seatrial: 2\nnetwork: {network}\ntimeline: [{{at: 1s, {fault}}}]", survey=discover)
    assert loaded.problems == []
    with pytest.raises(PlanError, match="n1") if is_refused else nullcontext():
        make(loaded.scenario, nodes_of(loaded.scenario.network), seed=1)
