"""The Spacemesh example's workload client."""

import base64
import hashlib
import io
import runpy
import sys
from urllib.error import HTTPError

import pytest

from tests.system.conftest import ROOT

pytestmark = pytest.mark.quick
LIVE = ROOT / "scenarios" / "spacemesh" / "live"
PAYMENT = 10**8 + 7


@pytest.fixture
def script(monkeypatch):
    monkeypatch.syspath_prepend(LIVE)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield runpy.run_path(str(LIVE / "client.py"))
    del sys.modules["wallet"]


@pytest.fixture
def exchange(script, monkeypatch, capfd):
    """Return the client's reply to a line, and the transactions that it submitted to a fake gateway."""
    monkeypatch.setattr(sys.modules["wallet"], "WALLETS_PER_NODE", 2)
    client = script["Client"]("n1", "")
    client.send.__globals__.update(POLL_S=0)
    recipient = script["bech32"](script["address_of"](b"k"))

    def run(line, *, balances=(), nonce=1, pending=0, submission=None):
        submitted, balances = [], list(balances)

        def call(method, addresses=(), transaction=None, **_):
            if transaction:
                submitted.append(transaction)
                if submission:
                    raise submission
            if addresses == [recipient]:
                balance = balances.pop(0)
                if isinstance(balance, Exception):
                    raise balance
                return {"accounts": [{"current": {"balance": str(balance)}}] if balance else []}
            wallet = {"current": {"counter": str(nonce)}, "projected": {"counter": str(nonce + pending)}}
            return {"genesisId": base64.b64encode(bytes(20)), "accounts": [wallet]}

        monkeypatch.setattr(client, "_call", call)
        client.respond(line)
        assert not balances
        key, *reply = capfd.readouterr().out.split()
        assert key == "k"
        return reply, submitted

    return run


def test_a_wallet_reproduces_the_transactions_that_real_nodes_applied(script):
    wallet, genesis_id = (
        script["wallets_of"]("n1")[70],
        bytes.fromhex("b27f8991c57980660f5e6104680bbffc2b99784f"),
    )
    recipient = bytes.fromhex("00000000aaec5e6e64877ff837eb28a06e8624d7d6097625")
    signed = wallet.spawn(genesis_id), wallet.spend(genesis_id, 1, recipient, 10**8 + 70)
    assert [hashlib.sha256(one).hexdigest()[:16] for one in signed] == [
        "75d27600c04f4457",
        "ab12caeab70b6751",
    ]
    assert script["bech32"](wallet.address) == "stest1qqqqqqxp3zx35yuu0lc72vnxnjq8qvy0clvp8escjm7fl"


def status(code):
    return HTTPError("", code, "", {}, io.BytesIO(b"two\nlines"))


@pytest.mark.parametrize(
    ("balance", "reply"),
    [
        (0, ["missing"]),
        (PAYMENT, ["found", "7"]),
        (PAYMENT - 1, ["found", "6"]),
        (2 * PAYMENT, ["twice"]),
        (status(400), ["unknown", "status"]),
    ],
)
def test_the_balance_shows_how_often_a_payment_was_applied(exchange, balance, reply):
    assert exchange("find k", balances=[balance])[0][:2] == reply


@pytest.mark.parametrize(
    ("node", "outcome", "submissions"),
    [
        ({"balances": [0, status(400), ConnectionResetError(), PAYMENT]}, "ok", 1),
        ({"submission": status(400)}, "refused", 1),
        ({"submission": status(500)}, "unknown", 1),
        ({"submission": TimeoutError()}, "unknown", 1),
        ({"pending": 1}, "refused", 0),
        ({"nonce": 0}, "refused", 2),
        ({"nonce": 0, "pending": 1}, "refused", 0),
    ],
)
def test_a_payment_is_submitted_once_and_acknowledged_only_when_applied(exchange, node, outcome, submissions):
    reply, submitted = exchange("send k 7 word", **node)
    assert (reply[0], len(submitted)) == (outcome, submissions)
