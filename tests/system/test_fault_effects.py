"""Faults on real nodes are verified only if they meet the nodes' own traffic, at their planned time."""

import json

import pytest

from runner.verification.fault_effects import EFFECT, TIMING

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]

NODE = r"""
import contextlib, socket, sys, time
name, first = sys.argv[1:]
listeners = [socket.create_server(("", port), backlog=999) for port in (7001, 7002)]
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("127.0.0.53", 53))
udp.settimeout(0.05)
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
while not time.sleep(0.2):
    with contextlib.suppress(OSError):
        if name == "n2":
            sender.sendto(b"x", (first, 7003))
            socket.create_connection((first, 7001), 0.1).close()
        if name == "n3":  # a DNS response to the node itself
            udp.sendto(bytes(12) + b"\4used\7example\0\0\1\0\1", ("127.0.0.1", 5300))
"""
TIMELINE = """
limits: {lose_quorum: true, hit: 100%}
expect: [{always: no_crash}]
timeline:
  - {at: 2s, for: 3s, cut: {between: [n1, n2], ports: 7001}, name: short_connections}
  - {at: 2s, for: 3s, cut: {between: [n1, n2], ports: 7002}, name: only_listening}
  - {at: 2s, for: 3s, cut: {from: n2, to: n1, ports: 7003}, name: datagrams}
  - {at: 2s, for: 3s, cut: {from: n1, to: n3, ports: 7003}, name: other_link}
  - {at: 2s, for: 3s, dns: {of: n3, fail: used.example}, name: queried}
  - {at: 2s, for: 3s, dns: {of: n4, fail: used.example}, name: never_queried}
  - {at: epoch 1, for: 1s, pause: n5, name: past_epoch}
  - {at: next epoch, for: 1s, pause: n6, name: next_epoch}
"""
TWINS = """
  setup: [{of: nodes, run: [touch, $data/key]}]
limits: {lose_quorum: true, hit: 100%}
expect: [{always: no_crash}]
timeline:
  - {at: 1s, for: 3s, twins: {of: [n1], spares: spare, keys: [key]}, name: double}
  - {at: 2s, byzantine: n2}
"""
TWIN = """
import socket, sys, time
while not time.sleep(0.2):
    for address in sys.argv[1:]:
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b"vote", (address, 7000))
"""


def missing_evidence(ended):
    """Return, for each unverified fault, the subjects of the evidence that it lacks."""
    return {
        fault["name"]: [e["what"] for e in fault["evidence"] if e["what"] in (EFFECT, TIMING)]
        for fault in ended.verdict["faults"]
        if not fault["effective"]
    }


@pytest.mark.core
def test_fault_is_not_verified_if_it_affects_no_traffic_or_misses_its_planned_time(run, scenario, tmp_path):
    (tmp_path / "node.py").write_text(NODE)
    nodes = json.dumps({"count": 6, "run": ["python3", "-S", "node.py", "$name", "$n1.address"]})
    clock = "  units: {epoch: 2s}\n  genesis: 2020-01-01T00:00:00Z"
    ended = run(scenario(clock + TIMELINE, network=nodes))
    assert ended.code == 3, str(ended)
    untouched = {name: [EFFECT] for name in ("only_listening", "other_link", "never_queried")}
    assert missing_evidence(ended) == {**untouched, "past_epoch": [TIMING]}, str(ended)


@pytest.mark.core("peers0-0")
@pytest.mark.parametrize(("peers", "code"), [(["$n2.address", "$n3.address"], 0), (["$n1.address"], 3)])
def test_a_twins_fault_is_verified_only_if_the_twin_reaches_the_nodes_on_its_side(
    run, scenario, tmp_path, peers, code
):
    (tmp_path / "twin.py").write_text(TWIN)
    spare = {"group": "spare", "waits": True, "helper": True, "run": ["python3", "-S", "twin.py", *peers]}
    ended = run(scenario(TWINS, network=json.dumps([{"count": 3, "run": ["sleep", "100"]}, spare])))
    assert ended.code == code, str(ended)
    assert missing_evidence(ended) == ({"double": [EFFECT]} if code else {})
    assert ended.verdict["byzantine"] == pytest.approx({"n1": 1, "n2": 2, "spare": 2}, abs=0.5)
