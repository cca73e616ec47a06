"""A client need not serve a workload while its participant cannot reach a quorum of participants."""

import pytest

from runner.evidence.observed.node_states import Duty
from runner.plan.changes import model_at
from runner.state.desired_state import AppliedState, ModelTimeline
from runner.state.node_timeline import NodeTimeline
from tests.builders.participants import clients, header, planned

EVERY_CLIENT = clients(1, 2, 3, 4)


@pytest.mark.parametrize(
    ("fault", "consensus", "excused"),
    [
        ("isolate: {participant: 2}", "", clients(2)),
        ("partition: halves", "", EVERY_CLIENT),
        ("pause: vc2", "", {"vc2"}),
        ("pause: cl2", "cl", clients(2)),
        ("pause: [el1, vc2]", "", EVERY_CLIENT),
        ("partition: {shape: halves, of: cl}", "cl", EVERY_CLIENT),
        ("partition: {shape: halves, of: el}", "cl", set()),
        ("partition: {shape: halves, of: el}", "", set()),
    ],
)
def test_only_nodes_that_lack_a_quorum_are_excused_from_serving_requests(fault, consensus, excused):
    line = ModelTimeline([AppliedState(1, 1, 1, model_at(planned(f"for: 9s, {fault}"), 1).describe())])
    states = NodeTimeline(line)
    states.record_header(header(consensus))
    assert {node for node in EVERY_CLIENT if states.exempt(node, Duty.SERVE)} == excused
