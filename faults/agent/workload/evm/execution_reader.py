"""Reads how one node executes the contract: from receipts, and by repeating the calls with ``eth_call``.

A node that executes a block differently rejects it, and has no receipt to show why. It still answers a call.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from time import monotonic
from typing import Any

from faults.agent.workload.evm.contract import (
    CALLABLE,
    Results,
    digest,
    input_of,
    read_output,
    read_receipt,
    suite_of,
)
from faults.agent.workload.evm.rpc import Failure, Rpc, Steps, integer

_POLL_S, _CALLS_EVERY_S = 0.5, 4.0
"""A node that takes long for the calls gets them up to three times less often."""
_MAX_BACKLOG = 64
"""The most blocks, and receipts, that are read to catch up."""
_RECEIPT_WAIT_S = 10.0
"""A node may index a block's transactions some time after it has the block."""
_CALL_GAS = 8_000_000
"""Since Amsterdam, a limit above 2**24 pays for state unseen, so results would depend on a node's default."""
_MALFORMED = (AttributeError, LookupError, TypeError, ValueError)

Json = Mapping[str, Any]


class ExecutionReader:
    """Follows a node's chain. ``report`` returns the fields of an ``executed`` event."""

    def __init__(self, rpc: Rpc, prefix: str) -> None:
        self._rpc, self._prefix, self.node, self.close = rpc, prefix, rpc.node, rpc.close
        self._height: int | None = None
        self._height_at = self._calls_due = float("-inf")
        self._awaited: deque[tuple[str, Json, float, float]] = deque(maxlen=_MAX_BACKLOG)
        """Each suite and transaction, when the node last lacked its block, and when to give up."""
        self._contract = ""
        self._last_calls: dict[str, tuple[Results, str, Json]] = {}
        self._last_receipts: dict[str, Results] = {}
        self._known: set[str] = set()
        self._results: dict[str, Results] = {}
        self._executions: list[dict[str, Any]] = []
        self._errors: dict[str, str] = {}
        rpc.start(self._run())

    def report(self, now: float) -> dict[str, Any] | None:
        """Return what was read since the last call, with times in seconds before ``now``."""
        if not (self._executions or self._errors):
            return None
        executions = [one | {"ago": [round(now - t, 3) for t in one["ago"]]} for one in self._executions]
        fields = {
            "node": self.node,
            "executions": executions,
            "results": self._results,
            "errors": self._errors,
        }
        self._executions, self._results, self._errors = [], {}, {}
        return {key: value for key, value in fields.items() if value}

    def _run(self) -> Steps[None]:
        receipts: deque[tuple[Results, dict[str, Any]]] = deque(maxlen=_MAX_BACKLOG)
        while True:
            try:
                yield from self._read_blocks()
                receipts += yield from self._read_receipts()
                # Before a new result is reported, the calls show whether a fork explains it.
                if any(
                    self._last_receipts.get(one["suite"], results) != results for results, one in receipts
                ):
                    yield from self._repeat_calls()
                while receipts:
                    results, fields = receipts.popleft()
                    self._last_receipts[fields["suite"]] = results
                    self._record(results, fields)
                if monotonic() > self._calls_due:
                    yield from self._repeat_calls()
            except (Failure, *_MALFORMED):
                self._calls_due = float("-inf")
            yield from self._rpc.pause(_POLL_S)

    def _read_blocks(self) -> Steps[None]:
        asked_at, head = monotonic(), (yield from self._rpc.quantity("eth_blockNumber"))
        first = head + 1 if self._height is None else max(self._height, head - _MAX_BACKLOG) + 1
        for height in range(first, head + 1):
            block = yield from self._rpc.call("eth_getBlockByNumber", hex(height), True)
            for transaction in block["transactions"] if block else ():
                if suite := suite_of(transaction.get("input") or "", self._prefix):
                    self._awaited.append((suite, transaction, self._height_at, monotonic() + _RECEIPT_WAIT_S))
                    self._contract = transaction["to"] if suite in CALLABLE else self._contract
            self._height = height
        self._height, self._height_at = head, asked_at

    def _read_receipts(self) -> Steps[list[tuple[Results, dict[str, Any]]]]:
        receipts = []
        for awaited in [*self._awaited]:
            suite, transaction, since, until = awaited
            try:
                receipt = yield from self._rpc.call("eth_getTransactionReceipt", transaction["hash"])
                results, particular = read_receipt(suite, transaction.get("to") or "", receipt)
                fields = {
                    "suite": suite,
                    "ago": [since, monotonic()],
                    "height": integer(receipt["blockNumber"], "blockNumber"),
                    "transaction": transaction["hash"][:66],
                    "block": receipt["blockHash"][:18],
                    "particular": particular,
                }
                receipts.append((results, fields))
            except (Failure, *_MALFORMED) as error:
                if isinstance(error, Failure) and not error.is_rejection:
                    break
                if monotonic() < until:
                    continue
                self._errors["eth_getTransactionReceipt"] = getattr(error, "reason", "no valid receipt")
            self._awaited.remove(awaited)
        return receipts

    def _repeat_calls(self) -> Steps[None]:
        if not self._contract:
            return
        began, calls = monotonic(), []
        block = yield from self._rpc.call("eth_getBlockByNumber", "latest", False)
        for suite in CALLABLE:
            if not (call := (yield from self._call(suite, self._contract, block))):
                continue
            last = self._last_calls.get(suite)
            if last and last[0] != call[0]:  # after a fork, the earlier block still gives the earlier result
                calls.append((yield from self._call(suite, *last[1:])))
            calls.append(call)
        self._calls_due = began + min(max(_CALLS_EVERY_S, 20 * (monotonic() - began)), 3 * _CALLS_EVERY_S)
        for results, fields in filter(None, calls):
            self._last_calls[fields["suite"]] = results, self._contract, block
            self._record(results, fields)

    def _call(self, suite: str, contract: str, block: Json) -> Steps[tuple[Results, dict[str, Any]] | None]:
        gas = min(_CALL_GAS, int(block.get("gasLimit") or "0x0", 16) or _CALL_GAS)
        call = {"to": contract, "data": input_of(suite, self._prefix, "never sent"), "gas": hex(gas)}
        since = monotonic()
        try:
            results = read_output(suite, (yield from self._rpc.call("eth_call", call, block["number"])))
        except Failure as failure:
            if not failure.is_rejection:
                raise
            self._errors["eth_call"] = failure.reason
            return None
        position = {"height": int(block["number"], 16), "time": int(block["timestamp"], 16)}
        return (results, {"suite": suite, "ago": [since, monotonic()], **position}) if results else None

    def _record(self, results: Results, fields: dict[str, Any]) -> None:
        key = digest(results)
        if key not in self._known:
            self._known.add(key)
            self._results[key] = results
        self._executions.append(fields | {"results": key})
