"""``check`` warns where the right side of a comparison reads like a numeric fact, but is text."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.validate.unobserved_facts import unobserved_fact_warnings
from runner.scenario import load

TEXT = """seatrial: 2
network:
  driver: local
  nodes: {{count: 2, run: [node]}}
  observe: {{http: /status, ports: {{api: 80}}, facts: {{height: h, pruned: p, role: r, leader: l}}}}
timeline: [{{at: 1s, for: 5s, isolate: n1}}]
expect: [{{always: {that}}}]
"""


@pytest.mark.parametrize(
    ("that", "count"),
    [("pruned != height", 1), ("pruned == height", 1), ("pruned != 3", 0), ("role == leader", 0)],
)
def test_validation_warns_if_the_right_operand_is_the_name_of_a_numeric_fact(that, count):
    scenario = load(TEXT.format(that=that)).scenario
    plan = make(scenario, describe_nodes(scenario.network), 1)
    assert len(list(unobserved_fact_warnings(plan))) == count
