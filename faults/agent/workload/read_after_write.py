"""Reads each write at other nodes as soon as it is acknowledged."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from time import monotonic
from typing import Any

from faults.agent.workload import number_ranges
from faults.agent.workload.keys import Key, key_text
from faults.agent.workload.lookup_controls import Lookup
from faults.agent.workload.outcomes import ACKED, REFUSED, TWICE, WRONG, Outcome

_MAX_IN_FLIGHT = 1000
"""Per reader, so that a node that hangs does not keep the others from being read."""
_RESULTS = {ACKED: "there", TWICE: "there", REFUSED: "missing", WRONG: "wrong"}


class Reader:
    """The reads at one node, and their results since the last report."""

    def __init__(self, lookup: Lookup, described: Mapping[str, Any]) -> None:
        """Open a transport to the node whose name and endpoint are in ``described``. Raises Refused."""
        self.node = str(described["node"])
        self.transport = lookup.open_transport(described, self._on_response)
        self.in_flight = 0
        self._results: dict[str, list[Key]] = {}
        self._failure = ""
        self._mismatch: dict[str, Any] | None = None

    def _on_response(self, key: Key, _: float, outcome: Outcome) -> None:
        """Record the outcome of reading ``key``, for the next report.

        The key is listed as ``there`` (found), ``missing`` or ``wrong`` (found with another value). The first
        wrong value is also described. A read that failed lists no key, and only its reason is kept.
        """
        self.in_flight -= 1
        kind, reason = outcome
        if kind == WRONG and not self._mismatch:
            stream, number = key
            self._mismatch = {"stream": stream, "number": number, "text": reason}
        if kind in _RESULTS:
            self._results.setdefault(_RESULTS[kind], []).append(key)
        else:
            self._failure = reason

    def report(self) -> dict[str, Any] | None:
        """Return the fields of a ``read`` event, or None if nothing is new."""
        update: dict[str, Any] = {name: number_ranges.by_stream(keys) for name, keys in self._results.items()}
        if self._failure:
            update["why"] = self._failure
        if self._mismatch:
            update["mismatch"] = self._mismatch
        self._results, self._failure, self._mismatch = {}, "", None
        return {"node": self.node, "there": {}, "missing": {}, **update} if update else None


class Reads:
    """Takes the readers round-robin, separately for each writer, so that every pair gets its turn."""

    def __init__(self, prefix: str, timeout: float, *, own_writes: bool) -> None:
        self._prefix, self._timeout, self._own_writes = prefix, timeout, own_writes
        self.readers: list[Reader] = []
        self._last_reader_index: dict[int, int] = {}

    def add(self, lookup: Lookup, described: Sequence[Mapping[str, Any]]) -> None:
        """Open transports to the nodes at which writes are read. Raises Refused."""
        for spec in described:
            self.readers.append(Reader(lookup, spec))

    def ask(self, key: Key, writer: str, fanout: int) -> None:
        """Read a key, which the node ``writer`` has acknowledged, at the next ``fanout`` readers in turn.

        The writer itself is skipped unless ``_own_writes`` is set. A reader with too many reads in flight
        gets no request, but still counts towards ``fanout``.
        """
        # Each writer's stream has its own round-robin position, which starts at the stream's index.
        stream, _number = key
        index = self._last_reader_index.get(stream, stream)
        wire_key = key_text(self._prefix, key)
        for _ in self.readers:  # at most one full cycle
            index = (index + 1) % len(self.readers)
            reader = self.readers[index]
            if reader.node == writer and not self._own_writes:
                continue
            if reader.in_flight < _MAX_IN_FLIGHT:
                reader.in_flight += 1
                reader.transport.ask(key, wire_key, monotonic() + self._timeout)
            fanout -= 1
            if not fanout:
                break
        self._last_reader_index[stream] = index
