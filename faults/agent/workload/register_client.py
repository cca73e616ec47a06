"""Turns a request stream into reads, writes and compare-and-sets of a few registers, and records them.

A stream alternates between reading a random register and changing it. A change is a write or, half of the
time, a compare-and-set that expects the value that the stream last read there.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from math import ceil
from time import monotonic
from typing import Any

from faults.agent.protocol.excerpt import excerpt
from faults.agent.protocol.reply import Refused
from faults.agent.workload import outcomes
from faults.agent.workload.keys import Key
from faults.agent.workload.register_operations import (
    CAS,
    CONFLICT,
    MAX_KEYS,
    NEVER_WRITTEN,
    NO_REVISION,
    OK,
    READ,
    UNKNOWN,
    UNSENT,
    WRITE,
    origin,
    register_key,
    written_value,
)
from faults.agent.workload.register_transports import Call, Response, open_transport
from faults.agent.workload.transports import Done, TransportFactory

_MAX_VALUE_LENGTH = 80  # characters of an unexpected value that are reported
_OUTCOMES = {outcomes.ACKED: OK, CONFLICT: CONFLICT, outcomes.UNSENT: UNSENT}
"""Any other failure is indefinite: some stores respond with status 4xx to a write that they still apply."""


class RegisterClient:
    """The transport of one node's register stream. Raises Refused for invalid settings.

    ``done`` sees a rejected compare-and-set and a read of an empty register as acknowledged: the node served.
    """

    def __init__(
        self, factory: TransportFactory, described: Mapping[str, Any], seed: int, done: Done
    ) -> None:
        """Validate the stream's ``register`` settings and open its transport.

        ``described`` has the stream's settings. ``done`` is called with the outcome of each request.
        """
        register = described["register"]
        register_count = register.get("keys") if isinstance(register, Mapping) else None
        if (
            not isinstance(register_count, int)
            or not 1 <= register_count <= MAX_KEYS
            or not register.get(READ)
        ):
            raise Refused(f"'register' needs 'read', and 'keys' from 1 to {MAX_KEYS}")
        self._register_count, self._prefix, self._done = register_count, factory.prefix, done
        self._has_cas = bool(register.get(CAS))
        self._random = random.Random(f"{seed} {described['stream']}")
        self._register_index = 0
        self._last_read: dict[int, tuple[str, str]] = {}
        """Register → the value and the revision that this stream last read."""
        self._needs_self_test = True  # until the compare-and-set self-test has a result
        self._pending: dict[Key, tuple[Call, int, float]] = {}
        """Request → its call, the index of its register, and its start time."""
        self._finished: list[list[Any]] = []
        self._failures = 0
        """The number of requests that have failed since the node last served one."""
        self._transport = open_transport(factory, described, self._on_response)
        # These methods are the transport's own. ``look`` expires overdue requests.
        self.look, self.reset, self.close = self._transport.look, self._transport.reset, self._transport.close

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Send the next register operation.

        ``asked`` is the request's stream and number, ``key`` its key as text, and ``until`` its deadline.
        """
        call = self._next_call(asked)
        self._pending[asked] = call, self._register_index, monotonic()
        self._transport.call(asked, key, call, until)

    def _next_call(self, request_key: Key) -> Call:
        """Choose the next operation: alternately a read of a random register, and a write or CAS of it."""
        # Adding the stream's index to the request number makes one stream read while its neighbour writes.
        stream, number = request_key
        if (stream + number) % 2 == 0:
            self._register_index = self._random.randrange(self._register_count)
            return Call(READ, register_key(self._prefix, self._register_index))
        if self._failures > 1 and not self._pending:
            # The node serves nothing. If it is just coming back, a write could overwrite the evidence that it
            # has lost a register, so write to a spare one.
            self._register_index = self._register_count
            return Call(WRITE, register_key(self._prefix, self._register_index), written_value(*request_key))
        key, value = register_key(self._prefix, self._register_index), written_value(*request_key)
        if self._has_cas and self._random.random() < 0.5:
            # As a self-test, first expect a value that was never written: the store must reject the CAS.
            if self._needs_self_test:
                return Call(CAS, key, value, expected=NEVER_WRITTEN, revision=NO_REVISION)
            if self._register_index in self._last_read:
                last_value, last_revision = self._last_read[self._register_index]
                return Call(CAS, key, value, expected=last_value, revision=last_revision)
        return Call(WRITE, key, value)

    def _on_response(self, key: Key, at: float, response: Response) -> None:
        """Record a read, write or compare-and-set (CAS) that finished at ``at``, and report its outcome.

        The operation is added to the history in ``_finished``. The value of a read is also remembered, so
        that a later CAS can expect it.
        """
        _, request_number = key
        call, register_index, started_at = self._pending.pop(key)
        response_kind, _ = response.outcome
        outcome = _OUTCOMES.get(response_kind, UNKNOWN)
        self._failures = 0 if outcome in (OK, CONFLICT) else self._failures + 1
        value = None
        if call.kind == READ and response.value is not None:
            value = excerpt(response.value, _MAX_VALUE_LENGTH)
            # A value has an ``origin`` if it has the form that this workload writes. Other text from a node
            # must never go into a request, so it is not remembered.
            if origin(value):
                self._last_read[register_index] = value, response.revision
        elif call.expected == NEVER_WRITTEN and outcome in (OK, CONFLICT):
            # This CAS was the self-test, which expects a value that was never written. It has a definite
            # result, so it need not be repeated.
            self._needs_self_test = False
        # Round outwards, so that the recorded interval contains the real one.
        start_us, end_us = int(started_at * 1e6), ceil(at * 1e6)
        read_or_expected = value or call.expected or None
        row = [request_number, call.kind, register_index, start_us, end_us, outcome, read_or_expected]
        self._finished.append(row)
        # For availability, a CAS that found another value (``CONFLICT``) also counts as served.
        self._done(key, at, outcomes.DONE if outcome in (OK, CONFLICT) else response.outcome)

    def report(self) -> list[list[Any]]:
        """Return the operations that have finished since the last report, for a ``load`` event."""
        finished, self._finished = self._finished, []
        return finished
