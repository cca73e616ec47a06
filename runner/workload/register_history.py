"""The recorded operations of a register workload, on one clock, with the results of its controls."""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import Any, NamedTuple

from faults.agent.workload.register_operations import (
    CAS,
    CONFLICT,
    NEVER_WRITTEN,
    OK,
    READ,
    UNKNOWN,
    UNSENT,
    WRITE,
    origin,
    register_key,
    written_value,
)
from runner.workload.linearizability import Anomaly, anomalies
from runner.workload.operations import Operation

_OUTCOMES = {name: name for name in (OK, CONFLICT, UNKNOWN, UNSENT)}
_KINDS = {name: name for name in (READ, WRITE, CAS)}
"""These tables validate a recorded word, and let all operations share one copy of it."""


class _Batch(NamedTuple):
    """Operations on their host's clock. Adding ``offset_s`` gives the run clock, within ``error_s``."""

    host: str
    offset_s: float
    error_s: float
    operations: list[Operation]


@dataclass
class RegisterHistory:
    """The operations of one workload. The cached properties need the whole journal."""

    prefix: str
    has_cas: bool
    rejects_unwritten: bool | None = None
    """Whether every compare-and-set that expected a value that was never written was rejected."""
    has_repeats: bool = False
    """Whether two hosts sent the same request, after a node had moved. A value then has two writes."""
    _batches: list[_Batch] = field(default_factory=list)
    _recorded: dict[int, set[int]] = field(default_factory=dict)
    _keys: dict[int, str] = field(default_factory=dict)
    _write_ends: dict[tuple[str, bool], list[float]] = field(default_factory=dict)
    """(Node, whether the writes succeeded) → their sorted end times, on the run clock."""

    def record(self, node: str, stream: int, rows: Sequence[Sequence[Any]], clock: Mapping[str, Any]) -> None:
        """Add a node's operations from a ``load`` event. Raises KeyError or ValueError if one is invalid.

        ``rows`` has one row per request. Requests are numbered within their ``stream``, and a written value
        is derived from those two numbers.

        ``clock`` names the recording host, with its clock's offset to the run clock and that offset's error.
        """
        recorded = self._recorded.setdefault(stream, set())
        operations = []
        for number, kind, register_index, start_us, end_us, outcome, text in rows:
            if end_us < start_us:
                raise ValueError(f"operation {number} of {node} ends before it starts")
            self.has_repeats |= number in recorded  # a repeated request may write its value twice
            recorded.add(number)
            key = self._keys.get(register_index)
            if not key:
                key = self._keys[register_index] = register_key(self.prefix, register_index)
            # ``text`` is the value that a read returned, or the value that a compare-and-set expected.
            value, expected = (text, None) if kind == READ else (written_value(stream, number), text)
            if expected == NEVER_WRITTEN:
                self._record_self_test(outcome)
            start, end = start_us / 1e6, end_us / 1e6
            operations.append(
                Operation(start, end, _KINDS[kind], key, value, expected, _OUTCOMES[outcome], node)
            )
            # Index the end times of served and of failed writes. A rejected compare-and-set is neither.
            if kind != READ and outcome != CONFLICT:
                ends = self._write_ends.setdefault((node, outcome == OK), [])
                insort(ends, end + float(clock["offset_s"]))
        self._batches.append(
            _Batch(clock["host"], float(clock["offset_s"]), float(clock["error_s"]), operations)
        )

    def _record_self_test(self, outcome: str) -> None:
        """Record the outcome of a compare-and-set that expected a value that is never written.

        Such requests test the workload itself: each one that is answered must be rejected with a conflict.
        """
        if outcome in (OK, CONFLICT):
            has_failed_before = self.rejects_unwritten is False  # None until the first result
            self.rejects_unwritten = outcome == CONFLICT and not has_failed_before

    def write_outage(self, nodes: Collection[str], start: float, end: float) -> tuple[float, int]:
        """Return the last time in a range at which a node served a write, and the failed writes since then.

        The time is ``start`` if no write was served.
        """
        # ``_write_ends`` maps (node, whether the writes succeeded) to their sorted end times.
        served_at = start
        for node in nodes:
            ends = self._write_ends.get((node, True), [])
            if count := bisect_right(ends, end):
                served_at = max(served_at, ends[count - 1])
        failed = [self._write_ends.get((node, False), []) for node in nodes]
        return served_at, sum(bisect_right(ends, end) - bisect_right(ends, served_at) for ends in failed)

    def recorded(self, stream: int) -> int:
        """Count the recorded operations of a stream."""
        return len(self._recorded.get(stream, ()))

    @cached_property
    def clock_error_s(self) -> float:
        """The largest error of a host's clock offset, or 0 if one host recorded all operations.

        Each operation's interval is widened by at most this much at each end.
        """
        is_one_clock = len({batch.host for batch in self._batches}) < 2
        return 0.0 if is_one_clock else max(batch.error_s for batch in self._batches)

    @cached_property
    def operations(self) -> list[Operation]:
        """All operations on the run clock, by start. Each interval contains the true one.

        A single host's clock orders its operations exactly, so later offset measurements are ignored.
        """
        result = []
        for batch in self._batches:
            start_offset_s = end_offset_s = self._batches[0].offset_s
            if self.clock_error_s:  # several hosts: widen each interval by its offset's error
                start_offset_s, end_offset_s = batch.offset_s - batch.error_s, batch.offset_s + batch.error_s
            result += [
                Operation(operation.start + start_offset_s, operation.end + end_offset_s, *operation[2:])
                for operation in batch.operations
            ]
        return sorted(result, key=lambda operation: operation.start)

    @cached_property
    def reads_written(self) -> bool:
        """Whether any read returned a value that the workload writes, which shows that reads work.

        ``origin`` returns the request that writes a value, or None for any other text.
        """
        return any(
            operation.kind == READ and operation.value and origin(operation.value)
            for operation in self.operations
        )

    @cached_property
    def cas_problem(self) -> str:
        """Why compare-and-set outcomes cannot be trusted; empty if they can, or if the workload has none.

        They are trusted if at least one succeeded, and those that expected a value that was never written
        (``rejects_unwritten``) were rejected.
        """
        if not self.has_cas:
            return ""
        if self.rejects_unwritten is None:
            return "no compare-and-set with a wrong expected value was rejected"
        if not self.rejects_unwritten:
            return "a compare-and-set succeeded although its expected value was never written"
        succeeded = any(operation.kind == CAS and operation.outcome == OK for operation in self.operations)
        return "" if succeeded else "no compare-and-set succeeded"

    @cached_property
    def anomalies(self) -> list[Anomaly]:
        """An anomaly of each register that is not linearizable, as far as the requests can be trusted."""
        # Nothing can be proved if a value was written twice, or if no read ever returned a written value.
        if self.has_repeats or not self.reads_written:
            return []
        operations = self.operations
        # Compare-and-set failed its self-test, so treat each as a write that may or may not have applied.
        if self.cas_problem:
            operations = [
                operation._replace(kind=WRITE, expected=None, outcome=UNKNOWN)
                if operation.kind == CAS
                else operation
                for operation in operations
            ]
        return anomalies([*operations, *self._unrecorded_writes()])

    def _unrecorded_writes(self) -> Iterator[Operation]:
        """Yield a write for each observed value whose request is missing in the journal.

        The write has an unknown outcome and may have happened at any time, so it explains the value without
        implying any order.
        """
        # The values that reads returned, and those that compare-and-set requests expected.
        observed = {
            (operation.key, operation.value if operation.kind == READ else operation.expected)
            for operation in self.operations
        }
        for key, value in sorted((key, value) for key, value in observed if value):
            request = origin(str(value))  # a written value encodes its request's stream and number
            if not request:  # the workload writes no such value
                continue
            stream, number = request
            if number not in self._recorded.get(stream, ()):
                yield Operation(-inf, inf, WRITE, key, value, outcome=UNKNOWN, node="an unrecorded request")
