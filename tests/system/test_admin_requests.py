"""``request`` steps on live nodes."""

import pytest

from tests.builders import mock_node
from tests.builders.event_types import type_errors

pytestmark = [pytest.mark.system, pytest.mark.lab]

STEPS = """  observe: {http: /status, timeout: 5s, facts: {height: height}}
timeline:
  - {at: 0s, request: {of: [n1, n2], http: /kv/$name, post: by-$name, ports: {api: 8000}}, name: write}
  - {at: end of write, request: {of: write, http: /kv/$name, ports: {api: 8000}}, name: read}
  - {at: end of write, request: {of: n3, http: /kv/$name, ports: {api: 8000}}, name: absent}
  - {at: 0s, request: {of: n3, command: [sh, -c, 'exit $$0', 3], may_fail: true}, name: tolerated}
expect: [{always: no_crash}]
"""


@pytest.mark.core
def test_admin_requests_reach_only_their_targets_and_a_failed_request_makes_the_run_inconclusive(
    trial, scenario
):
    live = trial(scenario(STEPS, network=mock_node.nodes()), "--json", "--allow-exec")
    ended = live.end()
    results = {event["trial"]: event for event in live.events("activity")}
    assert "by-n2" in results["read"]["output"]["n2"], str(ended)
    assert "exit code 3" in results["tolerated"]["output"]["n3"]
    assert [name for name, event in results.items() if event["status"] != "succeeded"] == ["absent"]
    assert ended.verdict["verdict"] == "inconclusive"
    assert "request 'absent'" in ended.verdict["reasons"][0]
    assert type_errors(live.events()) == set()
