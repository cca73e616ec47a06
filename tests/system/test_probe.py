"""``seatrial probe`` against live nodes."""

import json

import pytest

from tests.builders import mock_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(300)]

SECRET = "s3cr3t/Tok3n-0123456789"
WORKING = """
  observe:
    - {http: /status, timeout: 10s, facts: {height: height, head: [height, hash]}}
    - {http: /block/$height, timeout: 10s, facts: {finalized: [height, hash]}}
    - {facts: {tall: height > `0`}}
workload:
  - name: keys
    send: {http: /kv/$key, method: PUT, body: $word, ports: {api: 8000}}
    find: {http: /kv/$key, value: value == $word, ports: {api: 8000}}
  - name: blocks
    send: {http: /kv/$key, method: PUT, body: $word, ports: {api: 8000}}
    find: {http: /block/$height, ports: {api: 8000}}
timeline: [{at: 0s, for: 1h, kill: n1}]
"""
BROKEN = """
  observe:
    - {http: /status, timeout: 10s, token: {env: PROBE_TOKEN}, facts: {height: result.hieght, state: state}}
    - {http: /status, timeout: 10s, ports: {other: 8001}, facts: {leader: leader}}
workload:
  send: {http: /kv/$key, method: PUT, ports: {api: 8000}}
  find: {http: /kv/$key, ports: {api: 8000}, within: 1s}
"""


def test_probe_of_a_correct_scenario_shows_its_facts_and_reads_back_its_writes(scenario):
    file = scenario(WORKING, network=mock_node.nodes(count=2))
    done = seatrial("probe", str(file), "--json", "--wait", "100s", within_s=280)
    assert done.code == 0, done
    requests = json.loads(done.out)["requests"]
    status, block, derived = requests[:3]
    assert status["facts"]["height"] == json.loads(status["response"])["height"]
    assert block["request"].endswith(f"/block/{block['facts']['finalized'][0]}")
    assert derived["facts"] == {"tall": True}
    roles = ["keys send", "keys find", "keys find control", "blocks send", "blocks find"]
    tried = [(request["role"], request["node"]) for request in requests[6:]]
    assert sorted(tried) == sorted((role, node) for role in roles for node in ("n1", "n2"))


def test_probe_quotes_a_later_node_that_rejects_writes_and_waits_for_the_first_block(scenario):
    text = """
  observe:
    - {http: /status, timeout: 10s, facts: {height: height}}
    - {http: /block/$height, timeout: 10s, facts: {finalized: [height, hash]}}
workload: {send: {http: /kv/$key, method: PUT, ports: {api: 8000}}}
"""
    file = scenario(text, network=mock_node.nodes("reject=nonce too low@n2", "unborn", count=2))
    done = seatrial("probe", str(file), "--json", within_s=280)
    assert done.code == 0, done
    requests = json.loads(done.out)["requests"]
    [declined] = [request for request in requests if request["declined"]]
    assert (declined["node"], "nonce too low" in declined["outcome"]) == ("n2", True)
    blocks = [request for request in requests if "/block/" in request["request"]]
    assert [request["status"] for request in blocks] == [None, None, 200, 200]


def test_probe_warns_about_a_candidate_that_does_not_exist(tmp_path):
    (file := tmp_path / "network.yaml").write_text(
        "driver: local\nnodes: {count: 1, run: [sleep, 600], versions: {new: {run: [no-such-node]}}}\n"
        "observe: {command: [echo, 'height: 1'], facts: {height: height}}\n"
    )
    done = seatrial("probe", str(file), "--json", "--allow-exec", within_s=280)
    assert done.code == 0, done
    assert sum("no-such-node" in text for text in json.loads(done.out)["advice"]) == 1


def test_probe_explains_scenario_mistakes_without_revealing_credentials(scenario, monkeypatch):
    monkeypatch.setenv("PROBE_TOKEN", SECRET)
    file = scenario(BROKEN, network=mock_node.nodes("echo", "lose", count=2))
    done = seatrial("probe", str(file), within_s=280)
    assert done.code == 1, done
    assert "height is missing: the response has no 'result.hieght'; did you mean 'height'?" in done.out
    assert "connection refused; the node listens on 8000" in done.out
    assert "likewise: n2" in done.out
    assert "the write was not found within 1 s: status 404" in done.out
    assert "denied Bearer ***" in done.out
    assert SECRET[-8:] not in str(done)


@pytest.mark.parametrize(("timeout", "code"), [("8s", 0), ("500ms", 1)])
def test_probe_waits_for_a_slow_response_as_long_as_the_query_allows(scenario, timeout, code):
    observe = f"\n  observe: {{http: /status, timeout: {timeout}, facts: {{height: height}}}}\n"
    file = scenario(observe, network=mock_node.nodes("slow=1.5", count=1))
    done = seatrial("probe", str(file), "--wait", "5s", within_s=280)
    assert done.code == code, done
