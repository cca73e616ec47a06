"""Re-read blocks, slow responses and the final audit on live nodes. The journals must match the event
types.
"""

import pytest

from tests.builders import mock_node
from tests.builders.event_types import type_errors

pytestmark = [pytest.mark.system, pytest.mark.lab]

REWRITE = """  observe:
    - {http: /status, timeout: 5s, facts: {finalized: [height, hash], ok: "state == 'ok'"}}
    - {http: /block/$height, timeout: 5s, facts: {finalized: [height, hash]}}
timeline: [{at: 1s, for: 1s, kill: n3, name: hit}]
expect:
  - {after: hit, within: 5s, hold: 1s, that: {prefix_intact: {of: n3}}, name: rewritten}
  - {after: hit, within: 5s, hold: 1s, that: {prefix_intact: {of: n2}}, name: intact}
  - {always: {is: ok, of: n1}, name: slow}
"""
REORGS = """  observe:
    - {http: /status, facts: {head: [height, hash]}}
    - {http: /block/$height, facts: {head: [height, hash]}}
timeline: [{at: 500ms, for: 1s, pause: n3, name: hit}]
expect: [{always: {is: reorg_depth <= 1, of: n1}}]
"""
DEVNET = """timeline: [{at: 1s, for: 2s, kill: {of: n4, wipe: true}, name: hit}]
expect:
  - {before: faults, hold: 500ms, that: finalized >= 1}
  - {after: hit, within: 10s, hold: 3s, that: prefix_intact}
  - {always: [reorg_depth <= 3, {no_conflict: finalized}]}
"""


@pytest.mark.core
def test_rewritten_blocks_are_detected_and_a_slow_node_is_still_observed(trial, scenario):
    nodes = mock_node.nodes("fork@n3:restart", "slow=1.6@n1:restart")
    live = trial(scenario(REWRITE, network=nodes), "--json")
    ended = live.end()
    results = {one["name"]: one["verdict"] for one in ended.verdict["expectations"]}
    expected = {"rewritten": "violated", "no conflict": "violated", "intact": "held", "slow": "held"}
    assert results == expected, str(ended)
    assert type_errors(live.events()) == set()


def test_the_timeline_begins_when_a_reorg_of_the_first_head_can_be_measured(trial, scenario):
    live = trial(scenario(REORGS, network=mock_node.nodes()), "--json")
    live.end()
    (steady,) = live.events("steady")
    reports = [one["nodes"].get("n1", {}) for one in live.events("sample") if one["t"] <= steady["t"]]
    first_height = next(one["facts"]["head"][0] for one in reports if "head" in one.get("facts", {}))
    assert first_height - 1 in {
        height for one in reports for height, _ in one.get("points", {}).get("head", ())
    }


def test_the_heads_are_audited_again_after_the_last_sample(trial, scenario):
    live = trial(scenario(REORGS, network=mock_node.nodes()), "--json")
    assert live.end().code == 0
    (heal,), (end,) = live.events("heal"), live.events("end")
    last_sample = max(one["t"] for one in live.events("sample") if one["t"] <= end["over"])
    audit = live.events("audit")[-1]
    assert heal["t"] < last_sample < audit["t"] <= end["over"]
    assert all(node["points"] for node in audit["nodes"].values())


def test_wiped_devnet_node_restores_its_chain_and_the_final_audit_runs_even_with_the_brief_option(
    trial, scenario
):
    live = trial(scenario(DEVNET), "--json", "--brief")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert {audit["fact"] for audit in live.events("audit")} == {"finalized", "head"}
    assert all(node["points"] for audit in live.events("audit") for node in audit["nodes"].values())
    assert type_errors(live.events()) == set()
