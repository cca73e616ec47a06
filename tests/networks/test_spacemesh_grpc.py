"""The gRPC preset, on gRPC servers that replay the recording across the first real layer."""

import json
import sys

import pytest

from tests.networks.preset_facts import promised, reported_facts
from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(240)]
SERVER = ROOT / "tests" / "networks" / "spacemesh_grpc.py"
RECORDING = ROOT / "scenarios" / "spacemesh" / "recording" / "recorded.tar.xz"
REST = """  observe: {use: spacemesh-grpc, timeout: 10s}
timeline: [{at: 0s, for: 1s, isolate: n1}]
limits: {lose_quorum: true}
expect:
  - before: faults
    within: 120s
    that: [synced, height == 12, {agree: head}, {agree: state}, {connected: {graph: peers}}]
"""


def network(first, last, delay_s=0):
    playback = [str(RECORDING), "$name", str(first), str(last), "$peers", str(delay_s)]
    nodes = {
        "count": 2,
        "run": [sys.executable, str(SERVER), *playback],
        "lists": {"peers": {"of": "nodes", "each": "/ip4/$address/tcp/7513"}},
        "ready": {"port": 9093, "within": "90s"},
    }
    return json.dumps(nodes)


def test_the_grpc_preset_extracts_every_fact_from_recorded_responses(trial, scenario):
    running = trial(scenario(REST, network=network(51, 60)), "--json")
    ended = running.end(220)
    assert ended.verdict["expectations"][0]["verdict"] == "held", str(ended)
    facts = reported_facts(running)
    assert facts.pop("verified") == facts["head"]  # its name in format 1
    assert facts.keys() == promised("spacemesh-grpc") == promised("spacemesh")
    assert any(head.startswith("[12, '59b0585760") for head in facts["head"])
    assert not any(head.startswith("[9,") for head in facts["head"])


def test_the_grpc_preset_waits_for_a_node_that_is_slower_than_the_default_timeout(trial, scenario):
    rest = REST.replace(", timeout: 10s", "")
    ended = trial(scenario(rest, network=network(60, 60, delay_s=1.6)), "--json").end(220)
    assert ended.verdict["expectations"][0]["verdict"] == "held", str(ended)
