"""The client of the workload preset ``spacemesh``."""

import base64
import hashlib
import json
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from math import inf
from pathlib import Path
from urllib.error import URLError

import pytest

from runner.workload.spacemesh import funding, layout
from runner.workload.spacemesh.funding import TREASURY, EmptyTreasury, Funding
from runner.workload.spacemesh.payments import BASE, Payments, find
from runner.workload.spacemesh.wallet import Wallet, address_of, format_address
from tests.runner.workload.spacemesh_node import Node
from tests.system.conftest import ROOT

pytestmark = pytest.mark.quick


def test_a_wallet_reproduces_the_transactions_that_real_nodes_applied():
    wallet, genesis_id = Wallet("n1/70"), bytes.fromhex("b27f8991c57980660f5e6104680bbffc2b99784f")
    recipient = bytes.fromhex("00000000aaec5e6e64877ff837eb28a06e8624d7d6097625")
    signed = wallet.spawn(genesis_id), wallet.spend(genesis_id, 1, recipient, 10**8 + 70)
    digests = [hashlib.sha256(one).hexdigest()[:16] for one in signed]
    assert digests == ["75d27600c04f4457", "ab12caeab70b6751"]
    assert format_address("stest", wallet.address) == "stest1qqqqqqxp3zx35yuu0lc72vnxnjq8qvy0clvp8escjm7fl"


@pytest.mark.parametrize(
    "file", ["runner/workload/presets/spacemesh.yaml", "scenarios/spacemesh/live/node.json"]
)
def test_the_documented_genesis_line_funds_the_treasury(file):
    assert (
        f'"{format_address("stest", TREASURY.address)}": {funding.GENESIS_FUNDS}' in (ROOT / file).read_text()
    )


@pytest.mark.parametrize(("streams", "rate"), [(1, 0.1), (4, 2), (7, 50), (100, 2)])
def test_each_wallet_rests_through_a_long_fork_and_an_overload_finds_idle_ones(streams, rate):
    banks = layout.bank_count(streams, 60 * rate)
    own = banks // streams * layout.WALLETS_PER_BANK
    assert own / (rate / streams) >= 900
    assert own / 2 < layout.spare_wallets(streams, 60 * rate) <= own - 60 * rate / streams


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(funding, "WALLETS_PER_BANK", 3)
    return Node()


def fund(node, stream):
    """Take one step as a client that has just started."""
    return [one.address for one in Funding(node.gateway, "w", banks=4, stream=stream, streams=2).advance()]


@pytest.mark.parametrize("lossy_layer", [None, 0, 1, 2, 3, 4])
def test_clients_fund_wallets_of_their_own_even_if_a_transaction_is_lost(node, lossy_layer):
    while not all(wallets := [fund(node, 0), fund(node, 1)]):
        if node.layer == lossy_layer:
            del node.pool[0]
        node.apply_layer()
        assert node.layer <= 5 + (lossy_layer is not None)
    assert [node.nonces[one] for one in {*wallets[0], *wallets[1]}] == [1] * 12
    assert not node.pool


@pytest.mark.parametrize("step", range(5))
def test_stranded_funding_is_replaced_at_a_higher_price(node, monkeypatch, step):
    client = Funding(node.gateway, "w", banks=1, stream=0, streams=1)
    monkeypatch.setattr(funding, "monotonic", lambda: 12.0 * node.layer)
    while not client.advance():
        if node.layer == step:
            node.stranded, node.pool = node.pool, []
        node.apply_layer()
        assert node.layer < 10


def test_a_restarted_client_begins_with_the_wallets_that_have_rested_longest(node):
    while not (wallets := fund(node, 0)):
        node.apply_layer()
    node.changed[wallets[0]] = 99
    assert fund(node, 0) == [*wallets[1:], wallets[0]]


def test_a_genesis_without_the_treasury_is_reported(node):
    node.balances.clear()
    with pytest.raises(EmptyTreasury):
        fund(node, 0)


class Client:
    """Payments from two wallets. ``replies`` has the first word of each key's last reply."""

    def __init__(self, node):
        self.node, self.replies, wallets = node, {}, [Wallet("a"), Wallet("b")]
        for wallet in wallets:
            node.balances[wallet.address], node.nonces[wallet.address] = 100 * BASE, 1
        self.payments = Payments(node.gateway, wallets, self._note)

    def _note(self, key, reply):
        self.replies[key] = reply.split()[0]

    def send(self, keys):
        for key in keys:
            self.payments.send(key, 7, inf)
        return [self.replies[key] for key in keys]

    def layer(self):
        applied = self.node.apply_layer()
        self.payments.poll()
        return applied


@pytest.fixture
def client(node):
    return Client(node)


def test_payments_of_a_block_have_different_senders_and_are_acknowledged_once_applied(client):
    client.send("k")
    client.layer()
    assert client.send("lmn") == ["accepted", "accepted", "refused"]
    client.payments.poll()
    assert client.replies["l"] == "accepted"
    assert [one[:2] for one in client.layer()] == [(Wallet("b").address, 1), (Wallet("a").address, 2)]
    assert [client.replies[key] for key in "klm"] == ["ok"] * 3
    assert [find(client.node.gateway, key) for key in "mn"] == ["found 7", "missing"]


@pytest.mark.parametrize("returns_to_the_pool", [True, False])
def test_a_reverted_payment_is_neither_overtaken_nor_replaced_nor_repaired(client, returns_to_the_pool):
    node = client.node
    client.send("kl")
    reverted, _ = client.layer()
    node.nonces[reverted[0]], node.pool = 1, [reverted] * returns_to_the_pool
    assert client.send("mn") == ["accepted", "refused"]
    assert [one for one in node.pool if one[0] == reverted[0]] == [reverted] * returns_to_the_pool


@pytest.mark.parametrize(("is_dropped", "next_reply"), [(True, "accepted"), (False, "refused")])
def test_a_wallet_whose_payment_timed_out_is_reused_only_if_the_node_has_dropped_it(
    client, monkeypatch, is_dropped, next_reply
):
    client.send("kl")
    with monkeypatch.context() as later:
        later.setattr("runner.workload.spacemesh.payments.monotonic", lambda: inf)
        client.payments.poll()
    client.node.pool *= not is_dropped
    assert (client.replies["k"], client.send("m")) == ("unknown", [next_reply])


@pytest.mark.parametrize(
    ("method", "error", "reply"),
    [
        ("List", 500, "refused"),
        ("SubmitTransaction", 400, "refused"),
        ("SubmitTransaction", URLError(ConnectionRefusedError()), "refused"),
        ("SubmitTransaction", 500, "unknown"),
        ("SubmitTransaction", ConnectionResetError(), "unknown"),
        ("SubmitTransaction", TimeoutError(), "unknown"),
    ],
)
def test_a_payment_is_refused_only_if_it_cannot_take_effect(client, method, error, reply):
    client.node.failures[method] = error
    assert client.send("klm") == [reply] * 3
    client.node.failures.clear()
    assert client.send("no") == ["accepted"] * 2


def test_a_long_row_of_stranded_wallets_is_passed_over(node):
    wallets, replies = [Wallet(str(index)) for index in range(151)], []
    for wallet in wallets:
        node.balances[wallet.address], node.nonces[wallet.address] = 2 * BASE, 1
    node.stranded = [(wallet.address, 1, b"", 0) for wallet in wallets[:-1]]
    Payments(node.gateway, wallets, lambda _, reply: replies.append(reply)).send("k", 0, inf)
    assert (replies, node.pool[0][0]) == (["accepted"], wallets[-1].address)


def test_a_payment_is_acknowledged_after_its_node_has_restarted(client):
    client.send("k")
    client.node.failures["List"] = URLError(ConnectionRefusedError())
    client.layer()
    assert (client.replies["k"], find(client.node.gateway, "k").split()[0]) == ("accepted", "unknown")
    client.node.failures.clear()
    client.payments.poll()
    assert client.replies["k"] == "ok"


@pytest.mark.parametrize(
    ("balance", "reply"), [(BASE + 6, "found 6"), (2 * BASE, "twice"), (5, f"found {5 - BASE}")]
)
def test_the_balance_shows_a_wrong_amount_and_a_duplicate(node, balance, reply):
    node.balances[address_of(b"k")] = balance
    assert find(node.gateway, "k") == reply


def test_lookups_never_occupy_all_database_connections_of_a_node(node):
    active, crowds = [], []

    def slow_list(**_):
        active.append(None)
        time.sleep(0.02)
        crowds.append(len(active))
        active.pop()
        return {}

    node.List = slow_list
    with ThreadPoolExecutor(16) as threads:
        assert set(threads.map(partial(find, node.gateway), "k" * 16)) == {"missing"}
    assert max(crowds) <= 2


# From go-spacemesh 1.7.4: the first transaction funded a bank, and the second was the write KEY.
RECORDED = json.loads(Path(__file__).with_name("spacemesh_responses.json").read_text())
KEY = "sta833bbs0000n000000139"


@pytest.fixture
def real_gateway(node):
    node.Info = lambda: RECORDED["NetworkService/Info"]
    node.List = lambda **_: RECORDED["AccountService/List"]
    return node.gateway


def test_real_accounts_show_a_payment_and_a_pending_wallet(real_gateway):
    wallets = [Wallet(f"spacemesh wallet 0 {index}").address for index in (1, 9)]
    assert [(one.nonce, one.is_pending) for one in real_gateway.accounts(wallets)] == [(2, False), (1, True)]
    assert [find(real_gateway, key) for key in (KEY, "never sent")] == ["found 139", "missing"]


def test_large_amounts_and_the_genesis_id_are_encoded_as_real_nodes_applied_them(real_gateway):
    genesis_id = real_gateway.genesis_id
    transfer = TREASURY.spend(genesis_id, 31, Wallet("spacemesh bank 30").address, 10**14)
    payment = Wallet("spacemesh wallet 0 1").spend(genesis_id, 1, address_of(KEY.encode()), BASE + 139)
    assert [transfer, payment] == [base64.b64decode(RECORDED[name]) for name in ("funding", "payment")]
