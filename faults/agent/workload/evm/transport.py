"""Sends each write to an EVM node as a signed transaction, and acknowledges it once it is in a block.

These rules keep the client from causing or hiding a failure:

- A sender's nonce only ever carries one key. So the sender's transaction count proves inclusion without
  receipts, which depend on the node's index, and no write can be included twice or displace another.
- A transaction is resent, and its fees are raised, until it is confirmed, but never afterwards: that would
  repair a loss. If the node lacks a confirmed transaction, a new sender takes over, because the old one's
  later transactions would wait behind the gap.
- A node announces a transaction once, and a peer that is starting may ignore it. So once its request has
  failed, it is replaced, as a wallet would do. Otherwise all of the sender's later writes would fail too.
- Nonce n of the funding account always pays sender n, which belongs to stream n modulo the number of streams.
  So clients fund themselves without coordination, and all sides of a fork pay the same senders.
"""

from __future__ import annotations

import json
import re
import sys
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import count
from math import ceil
from time import monotonic
from typing import Any

from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.evm.accounts import Account, Transaction
from faults.agent.workload.evm.contract_sender import ContractSender
from faults.agent.workload.evm.fees import MIN_GAS, Fees, Market
from faults.agent.workload.evm.large_writes import LargeWrites
from faults.agent.workload.evm.rpc import CALL_TIMEOUT_S, Failure, Resume, Rpc, Steps
from faults.agent.workload.keys import Key, key_text
from faults.agent.workload.large_values import MAX_RESPONSE_BYTES
from faults.agent.workload.outcomes import (
    ACKED,
    DONE,
    UNFUNDED,
    UNKNOWN,
    UNSENT,
    ClientFailure,
    Outcome,
    Pooled,
)
from faults.agent.workload.program_transport import ProgramTransport
from faults.agent.workload.request_template import RandomWords

_POLL_S = 0.2
_CHECK_S = 1.0
"""The interval at which fees and the node's transaction pool are checked, and transactions are resent."""
_SIGNER_TIMEOUT_S = 60.0
_POOL_SLOTS, _MAX_SENDERS = 16, 64
"""The transactions per sender that geth guarantees and reth allows in a pool, and a stream's most senders."""
_FUNDED_BY_ANOTHER = re.compile(r"(?i)already|\bknown|replace|nonce.{0,8}low|oldnonce")
_BATCH = 16
"""The most queued writes that are sent at once."""
_RESEND_LIMIT = 256
_FUNDS, _RESERVE = 20_000, 50
"""A sender's funds, and the balance at which it retires, in transactions at the highest price."""
_RUN_SIGNER = "import os; exec(os.environ['EVM_SIGNER'])"


class _Signer(ProgramTransport):
    max_line = MAX_RESPONSE_BYTES

    def call(self, number: int, request: Any) -> None:
        line = b"%d %b\n" % (number, json.dumps(request).encode())
        self._submit((0, number), b"%d" % number, line, monotonic() + _SIGNER_TIMEOUT_S)


class EvmTransport:
    """The transport of one stream.

    ``described`` has the HTTP endpoint, the settings ``evm``, and ``in_flight``: the requests per timeout.
    """

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        prefix: str,
        described: Mapping[str, Any],
        done: Callable[[Key, float, Outcome], None],
    ) -> None:
        self._loop, self._prefix, self._described, self._done = loop, prefix, described, done
        self._rpc, settings = Rpc(loop, nodes, described), described["evm"]
        self._streams, self._depth = int(settings["streams"]), int(settings["behind"])
        self._signatures: dict[int, Resume] = {}
        self._numbers = count()
        self._signer = _Signer(
            loop,
            nodes,
            RandomWords(0),
            {
                "node": self._rpc.node,
                "program": [sys.executable, "-c", _RUN_SIGNER],
                "env": settings["env"],
                "cwd": "/",
            },
            done=lambda key, _, outcome: self._signatures.pop(key[1])(outcome),
            compare=lambda _, text: (ACKED, text.decode()),
        )
        self._market = Market(self._rpc)
        self._funder = Account("")
        self._index = int(described["stream"])
        """The number of the next sender."""
        self._wanted_senders: int = min(_MAX_SENDERS, ceil(described.get("in_flight", 1) / _POOL_SLOTS))
        self._senders: list[Account] = []
        self._accounts: list[Account] = []
        """The senders, and the retired senders for which requests still wait."""
        self._funding_gas, self._funding_error = MIN_GAS, ""
        self._queue: deque[tuple[Key, str, float]] = deque()
        self._is_ready = self._has_spare = False
        self._is_new = not described.get("number")
        """Whether the workload has just begun, and has had no funded sender at this node yet."""
        self._obstacle: str = UNFUNDED
        """Why queued requests are not sent."""
        self._state_error = ""
        """Why the node cannot report transaction counts at the confirmation depth."""
        self._dropped: list[tuple[int, float, float]] | None = None
        """Each write that the pool has lost, when it was accepted, and when missed. None until the node has
        shown that it counts pooled transactions."""
        self._borrower: Resume | None = None
        self._extra: deque[tuple[Key, str, float]] = deque()
        """The writes of an overload that wait for one of its ``_BATCH`` calls."""
        self._extra_calls = 0
        self._large = LargeWrites(self._rpc, self._market, self._sign, self._lend, done, self._depth)
        self._contracts = None
        if turn := settings.get("contracts"):
            self._contracts = ContractSender(self._rpc, self._market, self._sign, self._lend, prefix, *turn)
            self._rpc.start(self._contracts.run())
        self._rpc.start(self._run())

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Send a write, or queue it until the node responds and has a funded sender."""
        if self._is_new and self._queue:  # a backlog from the first funding would inflate the baseline
            self._done(self._queue.popleft()[0], monotonic(), (UNSENT, self._obstacle))
        self._queue.append((asked, key.decode(), until))
        if self._is_ready and len(self._queue) == 1:
            self._send_queued()

    def write_extra(self, asked: Key, key: bytes, word: bytes, until: float) -> None:
        """Send a write of an overload. Few are sent at once, which leaves connections for the polls."""
        self._extra.append((asked, key.decode(), until))
        if self._extra_calls < _BATCH:
            self._extra_calls += 1
            self._rpc.start(self._send_extra())

    def write_large(self, asked: Key, key: bytes, word: bytes, until: float) -> None:
        """Send a write that the node may reject for the size of its key."""
        self._large.ask(asked, key.decode(), until)

    def _send_extra(self) -> Steps[None]:
        while self._extra:
            if self._is_ready and self._senders:
                yield from self._send(*self._assign_nonce(*self._extra.popleft(), number=None))
            else:
                yield from self._rpc.pause(_POLL_S)
        self._extra_calls -= 1

    def look(self, now: float) -> None:
        """Fail the requests whose deadline has passed. Their transactions keep their nonces."""
        self._signer.look(now)
        self._large.look(now)
        for queue in (self._queue, self._extra):
            while queue and queue[0][2] <= now:
                self._done(queue.popleft()[0], now, (UNSENT, self._obstacle))
        for account in self._accounts:
            for transaction in account.unconfirmed.values():
                if transaction.deadline <= now:
                    reason = transaction.failure
                    if self._state_error and isinstance(reason, Pooled):
                        reason = Pooled(f"no state at the depth 'find.behind': {self._state_error}")
                    self._settle(transaction, (UNKNOWN, reason))

    def reset(self, why: str) -> None:
        """Restart the signer in the node's new namespace. The HTTP client reconnects by itself."""
        self._signer.reset(why)

    def close(self) -> None:
        """Stop sending, and kill the signer."""
        self._signer.close()
        self._rpc.close()

    def stop_contracts(self) -> None:
        """Send no further contract transaction."""
        if self._contracts:
            self._contracts.is_stopped = True

    def report(self, now: float) -> dict[str, Any]:
        """Return the further fields of the stream's outcomes, with times in seconds before ``now``."""
        fields: dict[str, Any] = {}
        if self._dropped is not None:
            fields["dropped"] = [
                (n, round(now - start, 3), round(now - end, 3)) for n, start, end in self._dropped
            ]
            self._dropped = []
        if self._contracts and self._contracts.rejections:
            fields["rejected"], self._contracts.rejections = self._contracts.rejections, {}
        return fields

    def _lend(self) -> Steps[tuple[str, str]]:
        def await_funding(resume: Resume) -> None:
            self._borrower, self._has_spare = resume, False

        while self._borrower:
            yield from self._rpc.pause(_POLL_S)
        account: Account = yield await_funding
        return account.name, account.address

    @property
    def _missing_accounts(self) -> int:
        return self._wanted_senders - len(self._senders) + bool(self._borrower)

    def _settle(self, transaction: Transaction, outcome: Outcome) -> None:
        request, transaction.request = transaction.request, None
        if request is not None:
            self._done(request, monotonic(), outcome)

    def _run(self) -> Steps[None]:
        """Poll the node until the transport is closed."""
        check_at = 0.0
        while True:
            try:
                self._funder.address = self._funder.address or (yield from self._sign(""))
                is_behind = yield from self._confirm()
                if is_behind or not self._is_ready or monotonic() >= check_at:
                    yield from self._check()
                    check_at = monotonic() + _CHECK_S
                self._is_ready = bool(self._senders)
                if self._is_ready:
                    self._is_new, self._obstacle = False, "timeout"
                    self._send_queued()
                else:
                    self._obstacle = self._why_unfunded()
            except Failure as failure:
                self._is_ready, self._obstacle = False, failure.reason
                while self._queue and failure.reason != "timeout":
                    self._done(self._queue.popleft()[0], monotonic(), (UNSENT, failure.reason))
            yield from self._rpc.pause(_POLL_S)

    def _why_unfunded(self) -> str:
        failures = (one.failure for nonce, one in self._funder.unconfirmed.items() if nonce <= self._index)
        rejections = (
            one for one in failures if one.startswith("error") and not _FUNDED_BY_ANOTHER.search(one)
        )
        if not (error := next(rejections, self._funding_error)):
            return UNFUNDED
        # A node that has accepted such a transfer before is itself to blame.
        return (ClientFailure if self._is_new else str)(f"funding a sender failed: {error}")

    def _confirm(self) -> Steps[bool]:
        """Acknowledge the confirmed writes. Return whether the node lacks one that it had confirmed."""
        block, is_behind = (yield from self._rpc.block_at(self._depth)), False
        for account in self._accounts[:]:
            if not account.unconfirmed and account in self._senders[1:]:
                continue
            try:
                included, self._state_error = (yield from self._rpc.count(account.address, block)), ""
            except Failure as failure:
                if not self._depth or not failure.is_rejection:
                    raise
                # A restarted node may lack old states until new blocks come, which may need transactions.
                included, self._state_error = account.confirmed, failure.reason
            is_behind |= account in self._senders and included < account.confirmed
            while account.confirmed < min(included, account.next_nonce):
                self._settle(account.unconfirmed.pop(account.confirmed), DONE)
                account.confirmed += 1
            if account not in self._senders and not any(t.request for t in account.unconfirmed.values()):
                self._accounts.remove(account)
        return is_behind

    def _check(self) -> Steps[None]:
        """Read the fees, resend what the node's pool lacks, and replace a sender that cannot continue."""
        own, data = self._funder.address, "0x" + key_text(self._prefix, (0, 0)).hex()
        yield from self._market.read({"from": own, "to": own, "data": data}, is_waiting=self._is_waiting())
        yield from self._retire_senders()
        for account in self._accounts:
            yield from self._resend(account)
        if not self._has_spare:
            yield from self._fund()

    def _is_waiting(self) -> bool:
        """Return whether the node rejects an account's next transaction, or it has outlasted its timeout."""
        nexts = filter(None, (one.unconfirmed.get(one.included) for one in (self._funder, *self._senders)))
        return any(one.failure.startswith("error") or 0 < one.deadline < monotonic() for one in nexts)

    def _cost(self, transactions: int) -> int:
        return transactions * self._market.fees.gas * max(1, self._market.fees.price)

    def _retire_senders(self) -> Steps[None]:
        """Drop the senders that lack funds, or of which the node has lost a confirmed transaction."""
        has_paused = False
        for sender in self._senders[:]:
            has_gap = yield from self._has_gap(sender)
            if has_gap and not has_paused:
                self._is_ready, has_paused = False, True
                yield from self._rpc.pause(_POLL_S)  # a reorg takes a moment to refill the pool
                has_gap = yield from self._has_gap(sender)
            if has_gap or (yield from self._rpc.balance(sender.address)) < self._cost(
                len(sender.unconfirmed) + _RESERVE
            ):
                self._senders.remove(sender)
                self._is_ready = self._has_spare = False

    def _has_gap(self, sender: Account) -> Steps[bool]:
        return (
            sender.confirmed > 0
            and (yield from self._rpc.count(sender.address, "pending")) < sender.confirmed
        )

    def _take_senders(self, paid: int) -> Steps[None]:
        streams, wanted = self._streams, self._wanted_senders + bool(self._contracts)
        while self._missing_accounts and self._index < paid:
            # On a chain with a history, the earlier nonces have paid others.
            self._index += max(0, (paid - self._index) // streams - wanted - 1) * streams
            name = self._name(self._index)
            account = Account(name, (yield from self._sign(name)))
            balance = yield from self._rpc.balance(account.address)
            if balance >= self._cost(2 * _RESERVE) and not (
                yield from self._rpc.count(account.address, "pending")
            ):
                if self._borrower and self._senders:
                    self._borrower(account)
                    self._borrower = None
                else:
                    self._senders.append(account)
                    self._accounts.append(account)
                self._funding_error = ""
            elif (
                not balance
                and (sent := self._funder.unconfirmed.get(self._index))
                and isinstance(sent.failure, Pooled)
            ):
                self._funding_error = (
                    f"eth_getBalance returns 0 after a transfer with {sent.fees.gas} gas, so it has "
                    "reverted, or another program uses 'key'"
                )
            self._index += streams

    def _fund(self) -> Steps[None]:
        """Take funded senders, and pay for those that are still missing, and for a spare one."""
        funder, streams = self._funder, self._streams
        paid = yield from self._rpc.count(funder.address, "latest")
        yield from self._take_senders(paid)
        nonces = range(paid, self._index + self._missing_accounts * streams + 1)
        self._has_spare = not nonces
        if not nonces:
            return
        balance = yield from self._rpc.balance(funder.address)
        shares = (self._wanted_senders + 7) * streams
        value = min(self._cost(_FUNDS), balance // shares)
        if value >= self._cost(4 * _RESERVE):
            transfer = {
                "from": funder.address,
                "to": (yield from self._sign("never funded")),
                "value": hex(value),
            }
            self._funding_gas = yield from self._rpc.gas_limit(transfer, self._funding_gas)
            fees = self._fees_of(funder)
            funder.unconfirmed = {
                nonce: funder.unconfirmed.get(nonce) or Transaction(self._name(nonce), value, "", fees)
                for nonce in nonces
            }
            yield from self._resend(funder)
        elif not self._senders:
            needed = shares * self._cost(4 * _RESERVE)
            text = f"the account of 'key', {funder.address}, has {balance} wei: fund it with {needed} or more"
            raise Failure(ClientFailure(text))

    def _fees_of(self, account: Account) -> Fees:
        return (
            self._market.fees._replace(gas=self._funding_gas)
            if account is self._funder
            else self._market.fees
        )

    def _name(self, index: int) -> str:
        """Name a sender. A stream that continues another cannot know which nonces that one has used."""
        is_own = index % self._streams == self._described["stream"]
        return f"{self._prefix} {index} {self._described.get('number', 0) if is_own else 0}"

    def _send_queued(self) -> None:
        for _ in range(min(_BATCH, len(self._queue))):
            request, key, deadline = self._queue.popleft()
            self._rpc.start(self._send(*self._assign_nonce(request, key, deadline, number=request[1])))
        if self._queue:
            self._loop.at(monotonic() + 0.02, lambda: self._send_queued() if self._is_ready else None)

    def _assign_nonce(
        self, request: Key, key: str, deadline: float, *, number: int | None
    ) -> tuple[Account, int, Transaction]:
        # Each busy sender is polled, so use few of them while they have room.
        sender = min(self._senders, key=lambda one: len(one.unconfirmed) // (_POOL_SLOTS // 2))
        nonce = sender.next_nonce
        sender.next_nonce += 1
        sender.unconfirmed[nonce] = Transaction(
            sender.name, 0, key, self._market.fees, request, deadline, number
        )
        return sender, nonce, sender.unconfirmed[nonce]

    def _resend(self, account: Account) -> Steps[None]:
        """Send the first transactions that the node's pool lacks, or whose fees have become too low."""
        if not account.unconfirmed or account.is_resending:
            return
        included = yield from self._rpc.count(account.address, "latest")
        pooled = yield from self._rpc.count(account.address, "pending")
        if included < account.included:  # a reorg need not return transactions to the pool
            for transaction in account.unconfirmed.values():
                transaction.number = None
        account.included = max(account.included, included)
        due = [(n, t) for n, t in account.unconfirmed.items() if n >= included and t.resend_at <= monotonic()]
        first = account.unconfirmed.get(included)
        if first and included < pooled and first.take_speed_up(self._market.block.get("number")):
            for nonce, transaction in due[:_RESEND_LIMIT]:
                if nonce < pooled:  # a later one may have been dropped, which only its own hash can show
                    transaction.replace_fees(self._fees_of(account))
            pooled = included
        lacking = [(n, t) for n, t in due if n >= pooled or self._is_underpriced(account, t.fees)]
        self._rpc.start(self._send_in_order(account, lacking[:_RESEND_LIMIT]))

    def _send_in_order(self, account: Account, transactions: list[tuple[int, Transaction]]) -> Steps[None]:
        account.is_resending = True
        for nonce, transaction in transactions:
            if account.unconfirmed.get(nonce) is not transaction:  # confirmed meanwhile
                continue
            if self._is_underpriced(account, transaction.fees):
                transaction.replace_fees(self._fees_of(account))
            lost = transaction.accepted if (yield from self._is_lost(account, nonce, transaction)) else None
            if not (yield from self._send(account, nonce, transaction)):
                break
            # A node that had it after all would have rejected it as known, or for its nonce.
            if (
                lost
                and transaction.accepted != lost
                and self._dropped is not None
                and transaction.number is not None
            ):
                self._dropped.append((transaction.number, lost[1], monotonic()))
                transaction.number = None
        account.is_resending = False

    def _is_underpriced(self, account: Account, fees: Fees) -> bool:
        return self._market.is_underpriced(fees) or fees.gas < self._fees_of(account).gas

    def _is_lost(self, account: Account, nonce: int, transaction: Transaction) -> Steps[bool]:
        """Return whether the node lacks an accepted transaction that no common pool rule lets it evict."""
        is_owed = account in self._senders and account.included <= nonce < account.included + _POOL_SLOTS
        if not is_owed or transaction.accepted is None or transaction.number is None or self._dropped is None:
            return False
        try:
            for pause_s in (0.0, _POLL_S):  # it may be on its way between the pool and a block
                yield from self._rpc.pause(pause_s)
                if (yield from self._rpc.count(account.address, "pending")) != nonce:
                    return False
        except Failure:
            return False
        try:
            return not isinstance(
                (yield from self._rpc.call("eth_getTransactionByHash", transaction.accepted[0])), dict
            )
        except Failure as failure:
            return failure.is_rejection

    def _watch_pool(self, account: Account) -> Steps[None]:
        """Find out whether the node counts pooled transactions. One that only forwards them does not."""
        yield from self._rpc.pause(0.05)
        with suppress(Failure):
            pooled = yield from self._rpc.count(account.address, "pending")
            if pooled > (yield from self._rpc.count(account.address, "latest")):
                self._dropped = self._dropped or []

    def _send(self, account: Account, nonce: int, transaction: Transaction) -> Steps[bool]:
        """Send a transaction. Return False if the node did not respond."""
        responded = True
        transaction.resend_at = monotonic() + CALL_TIMEOUT_S
        fields = {"from": account.name, "nonce": nonce, "chain": self._market.chain}
        fields |= {"to": transaction.to, "value": transaction.value, "data": transaction.data}
        try:
            transaction.signed = transaction.signed or (
                yield from self._sign(fields | transaction.fees._asdict())
            )
            sent_at = monotonic()
            transaction.accepted = (
                (yield from self._rpc.call("eth_sendRawTransaction", transaction.signed)),
                sent_at,
            )
            transaction.failure = Pooled("timeout: accepted, but not confirmed by a block")
            if self._dropped is None and nonce < _POOL_SLOTS:
                self._rpc.start(self._watch_pool(account))
        except Failure as failure:
            responded = failure.reason != "timeout"
            if not isinstance(transaction.failure, Pooled):
                transaction.failure = failure.reason
        transaction.resend_at = monotonic() + _CHECK_S
        return responded

    def _sign(self, request: Any) -> Steps[str]:
        """Return the signer's response. Raises Failure."""
        number = next(self._numbers)

        def start(resume: Resume) -> None:
            self._signatures[number] = resume
            self._signer.call(number, request)

        kind, text = yield start
        if kind != ACKED:
            raise Failure(ClientFailure(f"the signer failed: {text}"))
        return str(text)
