"""What a transaction has to pay.

Nodes derive their quote from what recent transactions paid, and the workload's may be the only ones. So a
margin is only ever added to a price that does not follow those payments.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from faults.agent.workload.evm.rpc import Failure, Rpc, Steps, integer

MIN_GAS = 30_000


class Fees(NamedTuple):
    """A transaction's price and gas limit."""

    price: int
    """The gas price, or with a ``tip`` (EIP-1559) its upper limit."""
    tip: int | None
    gas: int = MIN_GAS

    def replacing(self, old: Fees) -> Fees:
        """Raise both fees to over 10% above those of a pooled transaction, as nodes demand."""
        tip = None if self.tip is None else max(self.tip, (old.tip or 0) * 9 // 8 + 1)
        return Fees(max(self.price, old.price * 9 // 8 + 1), tip, self.gas)


class Market:
    """The fees at one node."""

    def __init__(self, rpc: Rpc) -> None:
        self._rpc = rpc
        self.chain = 0
        self.block: Mapping[str, Any] = {}
        self.fees = Fees(0, None)
        self.legacy_price = 0
        self._lowest_price = 0
        self._floor = 0
        """The lowest quote that got transactions included. The node's minimum price cannot be higher."""

    def read(self, write: Mapping[str, str], *, is_waiting: bool) -> Steps[None]:
        """Update the fees of a ``write``. ``is_waiting`` means that the price may be too low."""
        rpc = self._rpc
        self.chain = self.chain or (yield from rpc.quantity("eth_chainId"))
        price = yield from rpc.quantity("eth_gasPrice")
        block = yield from rpc.call("eth_getBlockByNumber", "latest", False)
        self.block = block if isinstance(block, dict) else {}
        gas = yield from rpc.gas_limit(write, self.fees.gas)
        self._floor = min(price, self._floor or price)
        if self.block.get("baseFeePerGas") is None:
            # Some nodes quote a tenth more than was paid.
            if price > self._floor * (2 if is_waiting else 3):
                self._floor = price
            self.legacy_price, self._lowest_price = 2 * self._floor, self._floor
            self.fees = Fees(self.legacy_price, None, gas)
            return
        base_fee = integer(self.block["baseFeePerGas"], "baseFeePerGas")
        try:
            tip = yield from rpc.quantity("eth_maxPriorityFeePerGas")
        except Failure:
            tip = 0
        # The tip alone covers a minimum price, however far the base fee falls.
        tip = max(tip, price - base_fee, self._floor)
        self.fees, self._lowest_price = Fees(4 * max(base_fee, price) + tip, tip, gas), base_fee + tip
        self.legacy_price = base_fee + max(tip, base_fee // 2)

    def is_underpriced(self, fees: Fees) -> bool:
        """Return whether a node may ignore a transaction with these fees."""
        return fees.price < self._lowest_price or (fees.tip is not None and fees.tip < (self.fees.tip or 0))
