"""Sends writes as payments, and reads them back.

A transaction has no data field. Each write therefore pays ``BASE`` plus its number to an address derived from
its key, whose balance then shows whether the write was applied, how often, and with which value.

These rules keep the client from causing or hiding a loss:

- A payment is submitted once, and acknowledged when the node has applied it.
- Wallets take turns, so the payments of a block have different senders.
- A wallet is passed over while the node has a pending transaction of it, or lacks its acknowledged payment.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from threading import Lock
from time import monotonic
from typing import NamedTuple

from runner.workload.spacemesh.gateway import Gateway, NodeError
from runner.workload.spacemesh.wallet import Wallet, address_of

BASE = 10**9
"""Above every write's number, so that a payment that is applied twice looks like no other."""
_SEARCH = (1, 100, 100, 100, 100, 100)
"""How many wallets each query for a usable one reads. An overload can strand hundreds of payments."""

Reply = Callable[[str, str], None]
"""Takes a key, and a reply of the line protocol."""


def find(gateway: Gateway, key: str) -> str:
    """Return the reply to a lookup."""
    try:
        balance = gateway.accounts([address_of(key.encode())])[0].balance
    except NodeError as error:
        return f"unknown {error}"
    return "missing" if balance == 0 else "twice" if balance >= 2 * BASE else f"found {balance - BASE}"


class _Payment(NamedTuple):
    wallet: Wallet
    nonce: int
    recipient: bytes
    deadline: float


class Payments:
    """The payments from spawned ``wallets`` through one node. Any thread may send, and one may poll."""

    def __init__(self, gateway: Gateway, wallets: Iterable[Wallet], reply: Reply) -> None:
        self._gateway, self._idle, self._reply = gateway, deque(wallets), reply
        self._acknowledged_nonce = dict.fromkeys(self._idle, 0)
        self._open: dict[str, _Payment] = {}
        self._choosing = Lock()
        """Guards the front of ``_idle``. Any thread may append."""

    def send(self, key: str, number: int, deadline: float) -> None:
        """Submit a payment, unless its ``deadline`` in monotonic seconds has passed."""
        try:
            wallet, nonce = self._take_wallet(deadline)
        except NodeError as error:
            self._reply(key, f"refused {error}")
            return
        recipient = address_of(key.encode())
        try:
            self._gateway.submit(wallet.spend(self._gateway.genesis_id, nonce, recipient, BASE + number))
        except NodeError as error:
            self._idle.append(wallet)
            self._reply(key, f"{'refused' if error.is_refusal else 'unknown'} {error}")
            return
        self._reply(key, "accepted")
        self._open[key] = _Payment(wallet, nonce, recipient, deadline)

    def _take_wallet(self, deadline: float) -> tuple[Wallet, int]:
        with self._choosing:
            if monotonic() > deadline:
                raise NodeError("timeout")
            for count in _SEARCH:
                wallets = [self._idle[index] for index in range(min(count, len(self._idle)))]
                accounts = self._gateway.accounts([one.address for one in wallets])
                for wallet, account in zip(wallets, accounts, strict=True):
                    self._idle.popleft()
                    if not account.is_pending and account.nonce > self._acknowledged_nonce[wallet]:
                        return wallet, account.nonce
                    self._idle.append(wallet)
        raise NodeError("the node has not applied the wallets' earlier transactions")

    def poll(self) -> None:
        """Acknowledge the payments that the node has applied, and give up those past their deadline."""
        payments, applied = self._open.copy(), set()
        with suppress(NodeError):
            accounts = self._gateway.accounts([one.recipient for one in payments.values()])
            applied = {key for key, account in zip(payments, accounts, strict=True) if account.balance}
        for key, payment in payments.items():
            if key in applied:
                self._acknowledged_nonce[payment.wallet] = payment.nonce
            elif monotonic() < payment.deadline:
                continue
            del self._open[key]
            self._idle.append(payment.wallet)
            self._reply(key, "ok" if key in applied else "unknown timeout")
