"""Calls to an EVM node, as coroutines on the agent's event loop."""

from __future__ import annotations

import json
from collections.abc import Callable, Generator, Mapping
from time import monotonic
from typing import Any, TypeVar

from faults.agent.queries.model import QueryResult, read_request
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.outcomes import ACKED, ResponseClassifier

CALL_TIMEOUT_S = 10.0

R = TypeVar("R")
Resume = Callable[[Any], None]
Steps = Generator[Callable[[Resume], object], Any, R]
"""A coroutine that yields the start of an operation, and is resumed with its result."""


class Failure(Exception):
    """A call to the node or the signer has failed."""

    def __init__(self, reason: str) -> None:
        self.reason, self.is_rejection = reason, reason.startswith("error")


class Rpc:
    """The JSON-RPC endpoint that ``described`` has. Raises Refused; its calls raise Failure."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, described: Mapping[str, Any]) -> None:
        self._loop, self._described, self.node = loop, described, str(described["node"])
        read_request(self.node, described, most=None)
        self._router, self._classifier = QueryRouter(loop, nodes), ResponseClassifier({"rpc": True})
        self._is_closed = False

    def call(self, method: str, *params: Any) -> Steps[Any]:
        """Return a method's result."""
        post = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        query = read_request(self.node, {**self._described, "post": post}, most=None)

        def start(resume: Resume) -> None:
            self._loop.at(monotonic() + CALL_TIMEOUT_S, self._router.ask(query, 0, resume).expire)

        result: QueryResult = yield start
        kind, reason = (
            self._classifier.judge(result.status, result.body) if result.status else ("", result.why)
        )
        if kind != ACKED:
            raise Failure(reason)
        try:
            return json.loads(result.body)["result"]
        except (ValueError, LookupError, TypeError):
            raise Failure(f"{method} has no result") from None

    def quantity(self, method: str, *params: Any) -> Steps[int]:
        """Return a result that is a number."""
        return integer((yield from self.call(method, *params)), method)

    def count(self, address: str, block: str) -> Steps[int]:
        """Return an account's next nonce."""
        return self.quantity("eth_getTransactionCount", address, block)

    def block_at(self, depth: int) -> Steps[str]:
        """Name the block that has ``depth`` blocks above it."""
        return hex(max(0, (yield from self.quantity("eth_blockNumber")) - depth)) if depth else "latest"

    def balance(self, address: str) -> Steps[int]:
        """Return an account's wei."""
        return self.quantity("eth_getBalance", address, "latest")

    def gas_limit(self, call: Mapping[str, str], limit: int) -> Steps[int]:
        """Return a gas limit for a call: ``limit``, unless the node says that it needs nearly as much."""
        try:
            needed = yield from self.quantity("eth_estimateGas", call)
        except Failure:
            return limit
        return limit if needed * 9 // 8 <= limit else needed * 5 // 4

    def pause(self, seconds: float) -> Steps[None]:
        """Wait without blocking the event loop."""
        yield lambda resume: self._loop.at(monotonic() + seconds, lambda: resume(None))

    def start(self, steps: Steps[Any], result: Any = None) -> None:
        """Run a coroutine up to its next operation. The event loop resumes it."""
        if self._is_closed:
            return
        try:
            operation = steps.send(result)
        except StopIteration:
            return

        def resume(value: Any) -> None:
            self._loop.at(0.0, lambda: self.start(steps, value))

        operation(resume)

    def close(self) -> None:
        """End all coroutines."""
        self._is_closed = True
        self._router.close()


def integer(quantity: Any, source: str) -> int:
    """Decode a hexadecimal number. Raises Failure."""
    try:
        return int(quantity, 16)
    except (TypeError, ValueError):
        raise Failure(f"{source} is not a hexadecimal number") from None
