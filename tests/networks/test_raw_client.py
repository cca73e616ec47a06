"""Nonces of the geth example's workload client, against a simulated transaction pool."""

import runpy

import pytest
from eth_account import Account

from tests.system.conftest import ROOT

pytestmark = pytest.mark.quick
Sender = runpy.run_path(str(ROOT / "scenarios" / "geth" / "raw_client.py"))["Sender"]


class Node:
    """Reports `count` as the account's transaction count, and records the nonces that it accepts."""

    def __init__(self):
        self.count = 0
        self.accepted = {}
        self.loses = None

    def call(self, _port, method, *params):
        if method != "eth_sendRawTransaction":
            return hex(self.count if method == "eth_getTransactionCount" else 1)
        if self.loses == "request":
            raise TimeoutError
        if params[0] in self.accepted:
            raise ValueError({"code": -32000, "message": "already known"})
        self.accepted[params[0]] = bytes.fromhex(params[0][2:])[2] % 0x80  # the first item of the RLP list
        if self.loses == "response":
            raise TimeoutError
        return "0x00"


@pytest.fixture
def node(monkeypatch):
    node = Node()
    monkeypatch.setitem(Sender.send.__globals__, "call", node.call)
    return node


@pytest.fixture
def sender():
    return Sender(0, Account.from_key(b"\1" * 32))


def test_no_nonce_is_reused_when_the_nodes_transaction_count_falls_after_a_restart(node, sender):
    for node.count in (5, 6, 2):
        assert sender.send(f"key{node.count}") == "ok"
    assert list(node.accepted.values()) == [5, 6, 7]


@pytest.mark.parametrize("lost", ["request", "response"])
def test_client_neither_skips_nor_reuses_a_nonce_after_a_transaction_with_an_unknown_outcome(
    node, sender, lost
):
    node.loses = lost
    assert sender.send("first").split()[0] == "unknown"
    node.loses = None
    assert sender.send("second") == "ok"
    assert list(node.accepted.values()) == [0, 1]


def test_no_new_transaction_is_sent_while_an_earlier_outcome_stays_unknown(node, sender):
    node.loses = "request"
    assert [sender.send(key).split()[0] for key in ("first", "second")] == ["unknown", "refused"]
