"""Link faults, DNS failures, connection resets and resource limits are verified and healed."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from runner.verification.fault_effects import EFFECT
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]


def fault(verdict: dict, name: str) -> dict:
    return next(f for f in verdict["faults"] if f["name"] == name)


def lacks_only_an_effect(verdict: dict, name: str) -> bool:
    """Check that the mechanism was verified and removed, although the nodes never met it."""
    found = fault(verdict, name)
    lacking = [e["what"] for e in found["evidence"] if e["agrees"] is not True]
    return (found["effective"], found["healed"], lacking) == (None, True, [EFFECT])


def pieces(verdict: dict, name: str) -> dict[str, bool | None]:
    """Return a fault's evidence, as the first word of each subject → whether it agrees."""
    return {e["what"].split()[0]: e["agrees"] for e in fault(verdict, name)["evidence"]}


def test_every_link_impairment_is_verified_and_healed(trial, scenario):
    ended = trial(
        scenario(
            "timeline:\n"
            "  - {at: 3s, for: 5s, link: {of: n1, delay: 60ms, jitter: 15ms, loss: 8%}, name: slow}\n"
            "  - at: 10s\n    for: 5s\n    name: messy\n"
            "    link: {from: n2, to: n3, delay: 50ms, reorder: 20%, duplicate: 15%, corrupt: 10%}\n"
            "  - {at: 17s, for: 5s, link: {between: [n1, n4], rate: 2mbit}, name: narrow}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
    ).end()
    assert ended.code == 0, str(ended)
    for name in ("slow", "messy", "narrow"):
        found = fault(ended.verdict, name)
        assert (found["effective"], found["healed"]) == (True, True), found
    assert set(pieces(ended.verdict, "slow")) == {"delay", "jitter", "loss"}
    assert set(pieces(ended.verdict, "messy")) == {"delay", "reordering", "duplicates", "corruption"}
    assert set(pieces(ended.verdict, "narrow")) == {"rate"}


def test_partition_is_verified_on_a_slow_and_lossy_network(trial, scenario):
    """Neither heartbeats nor reachability scans confuse packet loss with a partition."""
    ended = trial(
        scenario(
            "  links: [{between: [nodes, nodes], delay: 200ms, jitter: 20ms, loss: 20%}]\n"
            "timeline:\n  - {at: 3s, for: 7s, partition: halves, name: split}\n"
            "expect:\n  - {before: faults, within: 30s, hold: 2s, that: matches_model}\n"
            "  - {during: split, within: 3s, that: [matches_model, components == 2]}\n",
        ),
        "--json",
    ).end()
    assert ended.code == 0, str(ended)
    assert (fault(ended.verdict, "split")["effective"], fault(ended.verdict, "split")["healed"]) == (
        True,
        True,
    )


def test_flushed_link_rules_disprove_the_fault(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 3s, for: 8s, link: {of: n1, loss: 30%, delay: 50ms}, name: bad}\nexpect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    live.at(4.0)
    assert live.in_switch("nft", "flush", "ruleset").returncode == 0
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert fault(ended.verdict, "bad")["effective"] is False
    assert "fault" in ended.verdict["gaps"]


def test_connection_reset_is_verified_but_ineffective_dns_and_memory_faults_are_unverified(trial, scenario):
    ended = trial(
        scenario(
            "timeline:\n"
            "  - {at: 2s, for: 4s, dns: {of: [n1, n2], fail: api.example.com}, name: names}\n"
            "  - {at: 8s, reset: {between: [n1, [n2, n3, n4]]}, name: gone}\n"
            "  - {at: 9s, for: 3s, starve: {of: n3, memory: 64MiB}, name: small}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
    ).end()
    assert ended.code == 3, str(ended)
    assert lacks_only_an_effect(ended.verdict, "names"), str(ended)
    assert lacks_only_an_effect(ended.verdict, "small"), str(ended)
    found = fault(ended.verdict, "gone")
    assert (found["effective"], found["healed"]) == (True, True), found


def test_cpu_quota_on_an_idle_node_is_unverified(trial, scenario):
    ended = trial(
        scenario(
            "timeline:\n  - {at: 1s, for: 3s, starve: {of: n1, cpu: 90%}, name: idle}\nexpect: [{before: faults, that: up}]\n"
        ),
        "--json",
    ).end()
    assert ended.code == 3, str(ended)
    found = fault(ended.verdict, "idle")
    assert (found["effective"], found["healed"]) == (None, True)
    assert "was never throttled" in found["reason"]


def test_link_dns_and_reset_faults_apply_to_an_attached_network(run, tmp_path: Path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalDevnet(4) as network:
        path = tmp_path / "found.yaml"
        path.write_text(
            f"seatrial: 1\nname: found\nseed: 5\n{network.network()}"
            "timeline:\n"
            "  - {at: 3s, for: 5s, link: {of: n1, delay: 60ms, loss: 10%}, name: slow}\n"
            "  - {at: 9s, for: 4s, dns: {of: n2, fail: api.example.com}, name: names}\n"
            "  - {at: 15s, reset: {between: [n1, n2]}, name: gone}\n"
            "  - {at: 16s, for: 5s, link: {from: n2, to: n3, rate: 2mbit}, name: narrow}\n"
            "expect: [{before: faults, that: up}]\n"
        )
        ended = run(path)
    assert ended.code == 3, str(ended)
    assert lacks_only_an_effect(ended.verdict, "names"), str(ended)
    for name in ("slow", "gone", "narrow"):
        found = fault(ended.verdict, name)
        assert (found["effective"], found["healed"]) == (True, True), found


DIALS_FROM_ITS_PORT = """
import socket, sys, time
from contextlib import suppress

def bound():
    own = socket.socket()
    own.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    own.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    own.bind((sys.argv[1], 7000))
    return own

listener = bound()
listener.listen()
while True:
    with suppress(OSError), listener.accept()[0] if sys.argv[1] == sys.argv[2] else bound() as peer:
        if sys.argv[1] != sys.argv[2]:
            peer.connect((sys.argv[2], 7000))
        peer.recv(1)
    time.sleep(0.02)
"""


def test_reset_is_verified_if_the_nodes_reconnect_with_the_same_ports(run, tmp_path: Path):
    """libp2p dials from its listening port."""
    (tmp_path / "node.py").write_text(DIALS_FROM_ITS_PORT)
    (path := tmp_path / "ports.yaml").write_text(
        "seatrial: 1\nnetwork:\n  driver: local\n"
        f"  nodes: {{count: 2, run: [{sys.executable}, node.py, $address, $n1.address], ready: {{port: 7000}}}}\n"
        "timeline: [{at: 1s, reset: {between: [n1, n2]}, name: gone}]\n"
        "expect: [{before: faults, that: connected}, {after: gone, within: 5s, that: connected}]\n"
    )
    ended = run(path)
    assert (ended.code, fault(ended.verdict, "gone")["effective"]) == (0, True), str(ended)
