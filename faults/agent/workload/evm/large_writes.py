"""Sends writes that a node may reject for their size, from an account whose nonces no other write needs."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from time import monotonic
from typing import Any

from faults.agent.workload.evm.fees import MIN_GAS, Market
from faults.agent.workload.evm.rpc import Failure, Rpc, Steps
from faults.agent.workload.keys import Key
from faults.agent.workload.outcomes import DONE, REFUSED, UNKNOWN, Outcome

_GAS_PER_BYTE = 40
"""The price of data since EIP-7623, for a node that gives no estimate."""
_POLL_S = 0.2


class LargeWrites:
    """Sends one transaction at a time, so that the next can take the nonce of a rejected one."""

    def __init__(
        self,
        rpc: Rpc,
        market: Market,
        sign: Callable[[Any], Steps[str]],
        borrow: Callable[[], Steps[tuple[str, str]]],
        done: Callable[[Key, float, Outcome], None],
        depth: int,
    ) -> None:
        self._rpc, self._market, self._sign, self._borrow = rpc, market, sign, borrow
        self._done, self._depth = done, depth
        self._queue: deque[tuple[Key, str]] = deque()
        self._deadlines: dict[Key, float] = {}
        self._account: tuple[str, str] | None = None
        self._nonce, self._is_sending = 0, False

    def ask(self, asked: Key, data: str, until: float) -> None:
        """Queue a write."""
        self._deadlines[asked] = until
        self._queue.append((asked, data))
        if not self._is_sending:
            self._is_sending = True
            self._rpc.start(self._send_queued())

    def look(self, now: float) -> None:
        """Fail the writes whose deadline has passed. One of them may block the account for good."""
        for asked in [one for one, until in self._deadlines.items() if until <= now]:
            self._account = None
            self._settle(asked, (UNKNOWN, "timeout"))

    def _settle(self, asked: Key, outcome: Outcome) -> None:
        if self._deadlines.pop(asked, None) is not None:
            self._done(asked, monotonic(), outcome)

    def _send_queued(self) -> Steps[None]:
        while self._queue:
            if self._account is None:
                self._account, self._nonce = (yield from self._borrow()), 0
            asked, data = self._queue.popleft()
            try:
                if asked in self._deadlines:
                    yield from self._send(asked, data, *self._account)
            except Failure as failure:
                if not failure.is_rejection:  # its nonce may be taken
                    self._account = None
                self._settle(asked, (REFUSED if failure.is_rejection else UNKNOWN, failure.reason))
        self._is_sending = False

    def _send(self, asked: Key, data: str, name: str, address: str) -> Steps[None]:
        call = {"from": address, "to": address, "data": "0x" + data.encode().hex()}
        gas = yield from self._rpc.gas_limit(call, MIN_GAS + _GAS_PER_BYTE * len(data))
        fields = {"from": name, "to": name, "nonce": self._nonce, "chain": self._market.chain, "value": 0}
        signed = yield from self._sign(
            {**fields, "data": data, **self._market.fees._replace(gas=gas)._asdict()}
        )
        yield from self._rpc.call("eth_sendRawTransaction", signed)
        self._rpc.start(self._confirm(asked, address, self._nonce))
        self._nonce += 1

    def _confirm(self, asked: Key, address: str, nonce: int) -> Steps[None]:
        while asked in self._deadlines:
            yield from self._rpc.pause(_POLL_S)
            try:
                if (
                    yield from self._rpc.count(address, (yield from self._rpc.block_at(self._depth)))
                ) > nonce:
                    self._settle(asked, DONE)
            except Failure:
                continue
