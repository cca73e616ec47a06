"""Funds and spawns a client's wallets from the one account that the genesis must fund.

That account, the treasury, pays the banks, and each bank its wallets. With the spawns, these are five
steps. Each follows from the node's state alone, so a restarted client continues where it was. All
clients sign the same transactions for the treasury, and thus need no coordination.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from time import monotonic

from runner.workload.spacemesh.gateway import Account, Gateway
from runner.workload.spacemesh.layout import WALLETS_PER_BANK
from runner.workload.spacemesh.wallet import Wallet

TREASURY = Wallet("seatrial treasury")
GENESIS_FUNDS = 10**18
_BANK_FUNDS, _WALLET_FUNDS = 10**14, 10**12
_MAX_PENDING = 100
"""The most transactions of one account that a mempool holds."""
_STRANDED_S = 30.0
"""After this time, pending transactions are replaced at a higher price. go-spacemesh 1.7 may never propose a
transaction again once its proposal has missed the block.
"""


class EmptyTreasury(Exception):
    """The genesis has not funded the treasury."""


class Funding:
    """The wallets of the stream with the index ``stream``, in the workload ``name``."""

    def __init__(self, gateway: Gateway, name: str, *, banks: int, stream: int, streams: int) -> None:
        self._gateway = gateway
        self._pending_since: dict[Wallet, float] = {}
        self._replacements: Counter[Wallet] = Counter()
        self._banks = [Wallet(f"{name} bank {bank}") for bank in range(banks)]
        self._wallets = {
            self._banks[bank]: [Wallet(f"{name} wallet {bank} {one}") for one in range(WALLETS_PER_BANK)]
            for bank in range(stream, banks, streams)
        }

    def advance(self) -> list[Wallet]:
        """Submit the next transactions. Raises NodeError, EmptyTreasury.

        Once all wallets are spawned, return them, the least recently used first. Until then, return none.
        """
        accounts = self._read([TREASURY, *self._wallets])
        if not all(accounts[bank].balance for bank in self._wallets):
            self._check_treasury(accounts[TREASURY])
            self._submit(self._step(TREASURY, accounts[TREASURY], self._banks, _BANK_FUNDS))
            return []
        wallets: dict[Wallet, Account] = {}
        for bank, own in self._wallets.items():
            self._submit(self._step(bank, accounts[bank], own, _WALLET_FUNDS))
            if accounts[bank].nonce > 1:
                wallets |= self._read(own)
        for wallet, account in wallets.items():
            if account.balance:
                self._submit(self._step(wallet, account))
        if sum(account.nonce > 0 for account in wallets.values()) < len(self._wallets) * WALLETS_PER_BANK:
            return []
        return sorted(wallets, key=lambda wallet: wallets[wallet].layer)

    def _check_treasury(self, account: Account) -> None:
        if not account.nonce and account.balance <= len(self._banks) * _BANK_FUNDS:
            address = self._gateway.format(TREASURY.address)
            raise EmptyTreasury(f'add "{address}": {GENESIS_FUNDS} to genesis.accounts')

    def _step(
        self, payer: Wallet, account: Account, payees: Sequence[Wallet] = (), amount: int = 0
    ) -> Iterator[bytes]:
        """Yield an account's spawn, or else its payments to those that have no funds yet."""
        if account.is_pending:
            if monotonic() < self._pending_since.setdefault(payer, monotonic()) + _STRANDED_S:
                return
            self._replacements[payer] += 1
        self._pending_since.pop(payer, None)
        genesis_id, price = self._gateway.genesis_id, 1 + self._replacements[payer]
        if not account.nonce:
            yield payer.spawn(genesis_id, gas_price=price)
            return
        unfunded = [payee for payee, own in self._read(payees).items() if not own.balance]
        for nonce, payee in enumerate(unfunded[:_MAX_PENDING], account.nonce):
            yield payer.spend(genesis_id, nonce, payee.address, amount, gas_price=price)

    def _submit(self, transactions: Iterator[bytes]) -> None:
        for transaction in transactions:
            self._gateway.submit(transaction)

    def _read(self, wallets: Sequence[Wallet]) -> dict[Wallet, Account]:
        return dict(zip(wallets, self._gateway.accounts([one.address for one in wallets]), strict=True))
