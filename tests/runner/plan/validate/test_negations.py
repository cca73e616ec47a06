"""``check`` warns where ``not`` means "not all nodes", but reads like "no node"."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.validate.negations import negation_warnings
from runner.scenario import load

TEXT = """seatrial: 2
network: {{driver: local, nodes: {{count: 4, use: devnet}}}}
timeline: [{{at: 1s, for: 5s, isolate: n1, name: alone}}]
expect: [{{during: alone, that: {that}}}]
"""


@pytest.mark.parametrize(
    ("that", "count"),
    [
        ("{not: isolated}", 1),
        ("{not: synced}", 1),
        ("{not: {progress: height}}", 1),
        ("{not: {isolated: {but: alone}}}", 1),
        ("{isolated: {share: none}}", 0),
        ("{not: {isolated: {share: all}}}", 0),
        ("{not: {is: synced, of: alone}}", 0),
        ("{not: {is: synced, of: n2}}", 0),
        ("{not: [{not: up}, {not: synced}]}", 0),
        ("{not: {agree: head}}", 0),
        ("{not: {log: panic}}", 0),
    ],
)
def test_validation_warns_about_a_negated_condition_on_several_nodes_without_a_node_count(that, count):
    scenario = load(TEXT.format(that=that)).scenario
    plan = make(scenario, describe_nodes(scenario.network), 1)
    warnings = list(negation_warnings(plan))
    assert len(warnings) == count
    assert set(warnings) <= set(plan.warnings)
