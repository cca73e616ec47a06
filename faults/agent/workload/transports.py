"""Workload transports. Each reports exactly one outcome (see ``outcomes``) per request.

A request is an HTTP request or a ``command`` as in ``queries.model``, or a long-running ``program``. A stream
with ``evm`` sends signed transactions (``evm.transport``), and one with ``register`` reads and writes
registers. These fields classify a response:

- ``ok``: a ``ResponseCondition`` that must hold.
- ``errors``: JSON paths that must be absent, empty or zero.
- ``value``: the ``Value`` that a lookup must return.
- ``rpc``: whether the request is JSON-RPC, so that a response with ``error`` is no success.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from time import monotonic
from typing import Any, Protocol

from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.command_transport import CommandTransport
from faults.agent.workload.connection_pool import Pool
from faults.agent.workload.evm.transport import EvmTransport
from faults.agent.workload.keys import Key, key_text
from faults.agent.workload.large_values import MAX_RESPONSE_BYTES
from faults.agent.workload.outcomes import DONE, UNKNOWN, UNSENT, Outcome, ResponseClassifier, value_of
from faults.agent.workload.program_transport import ProgramTransport
from faults.agent.workload.request_template import RandomWords, Template, substitute

Done = Callable[[Key, float, Outcome], None]
"""Callback with a request's key, completion time and outcome."""


class Transport(Protocol):
    """A transport to one node, for writes or lookups."""

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Send a request as soon as possible.

        ``asked`` identifies the request as (stream, number). ``key`` is the key to write or to look up, and
        ``until`` the deadline in monotonic seconds.
        """

    def look(self, now: float) -> None:
        """Expire overdue requests; call this several times a second."""

    def reset(self, why: str) -> None:
        """Handle the replacement of the node's network namespace."""

    def close(self) -> None:
        """Release all resources without invoking callbacks."""


@dataclass(frozen=True)
class TransportFactory:
    """Transport factory. ``max_connections`` applies to each transport."""

    loop: MonitorLoop
    nodes: WatchedNodes
    words: RandomWords
    prefix: str
    max_connections: int

    def fill(self, key: Key, text: str) -> str:
        """Substitute a request's ``$key``, ``$word`` and ``$number`` in a text."""
        whole_key = self.words.key(key_text(self.prefix, key), key[1])
        return substitute(text, whole_key, key[1], self.words.of(*key))

    def create(self, described: Mapping[str, Any], done: Done, *, finding: bool = False) -> Transport:
        """Create the transport that the settings ``described`` specify.

        ``done`` receives each outcome. ``finding`` means that the requests are lookups. Raises Refused.
        """
        value = value_of(described)

        def compare(key: Key, output: bytes) -> Outcome:
            """Check a program's output against the expected ``value``, if the settings specify one."""
            return DONE if value is None else value.compare(output, partial(self.fill, key))

        if described.get("evm") is not None:
            return EvmTransport(self.loop, self.nodes, self.prefix, described, done)
        if described.get("program") is not None:
            return ProgramTransport(
                self.loop, self.nodes, self.words, described, done, compare if finding else None
            )
        if described.get("command") is not None:
            return CommandTransport(self.loop, self.nodes, self.words, described, done, compare)
        return HttpTransport(self, described, done, finding)


class HttpTransport:
    """The HTTP transport."""

    def __init__(
        self, factory: TransportFactory, described: Mapping[str, Any], done: Done, finding: bool
    ) -> None:
        """Build the request template and the connection pool from the settings ``described``.

        ``done`` receives each request's outcome. ``finding`` means that the requests are lookups.
        """
        node = str(described["node"])
        key_length = len(key_text(factory.prefix, (0, 0)))  # all keys have the same length
        template = Template(node, described, key_length, factory.words)
        classify = ResponseClassifier(described, finding).judge
        fill = factory.fill  # fills in the placeholders of a text for one request

        def on_response(key: Key, at: float, status: int, body: bytes) -> None:
            done(key, at, classify(status, body, partial(fill, key)))

        def on_failure(key: Key, was_sent: bool, reason: str) -> None:
            outcome = UNKNOWN if was_sent else UNSENT  # a request that was sent may have taken effect
            done(key, monotonic(), (outcome, reason))

        def large_request(key: bytes, stream: int, number: int) -> bytes:
            return template.filled(partial(fill, (stream, number)))

        is_large = factory.words.are_large
        query = replace(template.query, max_response_bytes=MAX_RESPONSE_BYTES) if is_large else template.query
        self._pool = Pool(
            factory.loop, factory.nodes, query, factory.max_connections, on_response, on_failure
        )
        self._request, self._send = large_request if is_large else template.request, self._pool.ask
        # The pool implements the other ``Transport`` methods; ``look`` expires overdue requests.
        self.look, self.reset, self.close = self._pool.look, self._pool.reset, self._pool.close

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Send the request ``asked`` (stream, number) through the pool, with the deadline ``until``."""
        self._send(asked, self._request(key, *asked), until)
