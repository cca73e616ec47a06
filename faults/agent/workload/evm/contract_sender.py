"""Deploys the contract, and sends its transactions in turn.

They have an account of their own, so one that a chain rejects or never includes delays no write.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from time import monotonic
from typing import Any

from faults.agent.workload.evm.accounts import Wait
from faults.agent.workload.evm.contract import contract, input_of
from faults.agent.workload.evm.fees import MIN_GAS, Fees, Market
from faults.agent.workload.evm.operations import (
    BLOB,
    CREATION,
    DEPLOYMENT,
    REVERTING,
    SET_CODE,
    SUITES,
    ZERO_BLOB_HASH,
)
from faults.agent.workload.evm.rpc import Failure, Rpc, Steps, integer

GAS_PER_S = 1_200_000
"""The sum of all senders' ``Suite.gas``. The transactions use about two thirds of it."""
_POLL_S, _RESEND_S = 0.25, 2.0
_BATCH = 10
_DEPLOYMENT_GAS = 1_700_000
_SHORT_SUITE = "legacy transaction"
_VALUE = 10
"""More wei than a suite pays out."""


class _Spent(Exception):
    """The account cannot continue."""


class ContractSender:
    """Sender number ``turn`` of ``turns``. ``take_account`` returns a funded account's name and address."""

    def __init__(
        self,
        rpc: Rpc,
        market: Market,
        sign: Callable[[Any], Steps[str]],
        take_account: Callable[[], Steps[tuple[str, str]]],
        prefix: str,
        turn: int,
        turns: int,
    ) -> None:
        self._rpc, self._market, self._sign, self._take_account = rpc, market, sign, take_account
        self._prefix, self._turns = prefix, turns
        self._suites = deque(SUITES)
        self._suites.rotate(-turn * len(SUITES) // turns)
        self._name = self._address = self._contract = ""
        self._gas: dict[str, int] = {}
        self.rejections: dict[str, str] = {}
        """Suite or ``DEPLOYMENT`` → why the node rejected it. The transport reports and clears these."""
        self.is_stopped = False

    def run(self) -> Steps[None]:
        """Send batches, each once the previous one is in a block."""
        while not self.is_stopped:
            began, gas = monotonic(), 0
            try:
                if not self._address:
                    self._name, self._address = yield from self._take_account()
                if self._contract and (yield from self._is_deployed()):
                    gas = yield from self._send_batch()
                else:
                    yield from self._deploy()
            except _Spent:
                self._address = ""
            except Failure:
                yield from self._rpc.pause(_RESEND_S)
            yield from self._rpc.pause(max(_POLL_S, began + gas * self._turns / GAS_PER_S - monotonic()))

    @property
    def _block_gas(self) -> int:
        return integer(self._market.block.get("gasLimit", "0x0"), "gasLimit")

    def _is_deployed(self) -> Steps[bool]:
        return len((yield from self._rpc.call("eth_getCode", self._contract, "latest")) or "") > 100

    def _deploy(self) -> Steps[None]:
        data = contract().deployment
        try:
            needed = yield from self._rpc.quantity("eth_estimateGas", {"from": self._address, "data": data})
            if needed < 4 * MIN_GAS:
                raise Failure(f"error: the node estimates only {needed} gas, so it executes no code")
            nonce, gas = (yield from self._next_nonce()), max(_DEPLOYMENT_GAS, needed * 9 // 8)
            gas = min(gas, self._block_gas) if needed <= self._block_gas else gas
            signed = yield from self._send(nonce, {"to": None, "input": data}, self._fees(gas))
        except Failure as failure:
            self._note(DEPLOYMENT, failure)
            raise
        self._contract = yield from self._sign({"creator": self._name, "nonce": nonce})
        yield from self._await(nonce, [signed])

    def _next_nonce(self) -> Steps[int]:
        nonce = yield from self._rpc.count(self._address, "latest")
        waiting = (yield from self._rpc.count(self._address, "pending")) - nonce
        if waiting > 0:  # after a reorg, or a response that was lost
            yield from self._await(nonce, [""] * waiting)
        return nonce + max(0, waiting)

    def _send_batch(self) -> Steps[int]:
        """Fill this sender's share of half a block, so that the base fee does not rise.

        Return the batch's work in gas. Its limits may be much higher, to pay for state or a rollup's data.
        """
        room = self._block_gas // (2 * self._turns)
        first, gas, batch = (yield from self._next_nonce()), 0, dict[str, str]()
        for _ in range(_BATCH):
            suite = self._suites[0]
            is_blob = SUITES[suite].type == BLOB  # pools take no other transaction of its sender with it
            if is_blob and self._market.block.get("excessBlobGas") is None:
                self.rejections[suite] = "its blocks have no blobs"
                self._suites.rotate(-1)
                continue
            if batch and (is_blob or gas >= room):
                break
            try:
                batch[suite] = yield from self._send_suite(suite, first + len(batch))
                gas += self._gas[suite]
            except Failure as failure:
                self._gas.pop(suite, None)  # a rollup rejects a limit that no longer pays for the data
                self._note(suite, failure)
            finally:
                self._suites.rotate(-1)
            if is_blob and batch:
                break
        if not batch:
            raise Failure("every transaction was rejected")
        try:
            yield from self._await(first, [*batch.values()])
        except _Spent:  # the transactions behind the one that is stuck get their turn first
            included = max(0, (yield from self._rpc.count(self._address, "latest")) - first)
            for suite in [*batch][included + 1 :][:1]:
                self._suites.rotate(-self._suites.index(suite))
            raise
        return sum(SUITES[suite].gas for suite in batch)

    def _note(self, what: str, failure: Failure) -> None:
        if not (failure.is_rejection or failure.reason.startswith("status")):
            raise failure
        self.rejections[what] = failure.reason

    def _send_suite(self, suite: str, nonce: int) -> Steps[str]:
        kind, data = SUITES[suite].type, input_of(suite, self._prefix, f"{self._name} {nonce}")
        to = {} if suite == CREATION else {"to": self._contract}
        yield from self._update_gas(suite, to)
        fields: dict[str, Any] = {
            "to": None,
            **to,
            "input": data,
            "type": kind,
            "slots": [1, 2] if kind else [],
        }
        fees = self._fees(self._gas[suite], kind)
        if kind == SET_CODE:
            fields |= {"to": f"{self._name} {nonce}", "delegate": self._contract}
        if kind == BLOB:
            fields["blob_hash"] = f"{ZERO_BLOB_HASH:064x}"
            try:
                return (yield from self._send(nonce, fields | {"cell_proofs": True}, fees))
            except Failure as failure:
                if not failure.is_rejection:
                    raise
        return (yield from self._send(nonce, fields, fees))

    def _update_gas(self, suite: str, to: dict[str, str]) -> Steps[None]:
        """Estimate a suite's gas limit, unless a call shows that the last one is still enough."""
        # With all the gas that it asks for, the transaction that is meant to revert would succeed.
        data = input_of(_SHORT_SUITE if suite == REVERTING else suite, self._prefix, "never sent")
        call, known = {"from": self._address, "data": data, "value": hex(_VALUE), **to}, self._gas.get(suite)
        if known:
            try:
                yield from self._rpc.call("eth_call", call | {"gas": hex(known)}, "latest")
            except Failure as failure:
                if not failure.is_rejection:
                    raise
            else:
                return
        gas = yield from self._rpc.gas_limit(call, SUITES[suite].limit)
        if SUITES[suite].type:  # the estimate lacks its lists, and the account that a delegation creates
            transfer = {"from": self._address, "to": (yield from self._sign("never funded")), "value": "0x1"}
            gas += yield from self._rpc.gas_limit(transfer, MIN_GAS)
        if known and gas > known:  # a fork may have repriced what no call shows
            self._gas.clear()
        self._gas[suite] = gas

    def _fees(self, gas: int, kind: int | None = None) -> Fees:
        price, tip, _ = self._market.fees
        if kind in (0, 1):
            return Fees(self._market.legacy_price, None, gas)
        return Fees(price, price if kind and tip is None else tip, gas)

    def _send(self, nonce: int, fields: dict[str, Any], fees: Fees) -> Steps[str]:
        common = {"from": self._name, "nonce": nonce, "chain": self._market.chain, "value": _VALUE}
        signed = yield from self._sign(common | fields | fees._asdict())
        try:
            yield from self._rpc.call("eth_sendRawTransaction", signed)
        except Failure:
            if nonce and (yield from self._rpc.balance(self._address)) < 2 * fees.gas * fees.price + _VALUE:
                raise _Spent from None
            raise
        return signed

    def _await(self, first: int, batch: list[str]) -> Steps[None]:
        """Wait until the nonces from ``first`` are used. Raises _Spent if the chain goes on without them."""
        sent_at, wait = monotonic(), Wait()
        while (included := (yield from self._rpc.count(self._address, "latest")) - first) < len(batch):
            if wait.is_overdue(self._market.block.get("number")):
                raise _Spent
            if monotonic() > sent_at + _RESEND_S:
                sent_at = monotonic()
                pooled = (yield from self._rpc.count(self._address, "pending")) - first
                missing = batch[max(0, included, pooled) :]
                if pooled < 0 or "" in missing:
                    return
                for signed in missing:
                    with suppress(Failure):
                        yield from self._rpc.call("eth_sendRawTransaction", signed)
            yield from self._rpc.pause(_POLL_S)
