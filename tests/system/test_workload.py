"""Whole runs with a workload against mock nodes."""

import pytest

from tests.builders import mock_node

pytestmark = [pytest.mark.system, pytest.mark.root]

STORE = """
workload:
  send: {http: /kv/$key, method: PUT, body: $word, ports: {api: 8000}}
  find: {http: /kv/$key, value: value == $word, ports: {api: 8000}, within: 3s}
  read: {http: /kv/$key, value: value == $word, ports: {api: 8000}}
  to: n1
timeline: [{at: 1s, for: 1s, kill: n3, name: crash}]
expect:
  - {always: nothing_lost}
  - {always: no_stale_read}
  - {after: crash, within: 3s, hold: 1s, that: up}
"""


@pytest.mark.core("corrupt@n2:restart-another value at n2")
@pytest.mark.parametrize(
    ("defect", "reason"),
    [("lose:restart", "is missing at n1"), ("corrupt@n2:restart", "another value at n2")],
)
def test_lost_writes_and_corrupted_values_are_violations(run, scenario, defect, reason):
    ended = run(scenario(STORE, network=mock_node.nodes(defect)))
    lost, stale, _ = ended.verdict["expectations"]
    assert (ended.code, lost["verdict"], stale["verdict"]) == (1, "violated", "violated"), str(ended)
    assert reason in lost["reason"]
