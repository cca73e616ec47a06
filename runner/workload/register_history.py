"""The recorded operations of a register workload, on one clock, with the results of its controls."""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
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
    last_reads: dict[str, float] = field(default_factory=dict, kw_only=True)
    """Node → when its latest successful read began."""
    is_absent: Callable[[str, float], bool] = field(default=lambda node, t: False, kw_only=True)
    """Whether a node was no member of the network at a time, so that its data may be outdated."""
    _batches: list[_Batch] = field(default_factory=list)
    _recorded: dict[int, set[int]] = field(default_factory=dict)
    _keys: dict[int, str] = field(default_factory=dict)
    _write_ends: dict[tuple[str, bool], list[float]] = field(default_factory=dict)
    """(Node, whether the writes succeeded) → their sorted end times, on the run clock."""

    def record(self, node: str, stream: int, rows: Sequence[Sequence[Any]], clock: Mapping[str, Any]) -> None:
        """Add a node's requests from a ``load`` event to the history. Raises KeyError or ValueError.

        ``rows`` has one row per request. A row does not contain the value that it wrote: that is derived from
        the number of the ``stream`` and the request's number within it.

        The rows' times are on the clock of the recording host. ``clock`` has that host's name, the offset
        from its clock to the run clock, and the error of that offset.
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
            if kind == READ and outcome == OK:
                self.last_reads[node] = max(start + float(clock["offset_s"]), self.last_reads.get(node, -inf))
            elif kind != READ and outcome != CONFLICT:
                ends = self._write_ends.setdefault((node, outcome == OK), [])
                insort(ends, end + float(clock["offset_s"]))
        self._batches.append(
            _Batch(clock["host"], float(clock["offset_s"]), float(clock["error_s"]), operations)
        )

    def _record_self_test(self, outcome: str) -> None:
        """Record the outcome of a self-test: a compare-and-set that expects a value that is never written.

        A working compare-and-set must reject such a request with a conflict. If even one succeeds,
        ``rejects_unwritten`` becomes False and stays so. Any other outcome, such as a timeout, proves
        nothing.
        """
        if outcome == OK:
            self.rejects_unwritten = False
        elif outcome == CONFLICT and self.rejects_unwritten is None:  # None until the first result
            self.rejects_unwritten = True

    def write_outage(self, nodes: Collection[str], start: float, end: float) -> tuple[float, int]:
        """Measure an ongoing write outage of ``nodes``, looking only at the time from ``start`` to ``end``.

        Return (when any of the nodes last served a write, how many writes have failed since then). The time
        is ``start`` if no write was served.
        """
        served_at = start
        for node in nodes:
            success_times = self._write_ends.get((node, True), [])
            successes_by_end = bisect_right(success_times, end)
            if successes_by_end:
                served_at = max(served_at, success_times[successes_by_end - 1])
        failed_count = 0
        for node in nodes:
            failure_times = self._write_ends.get((node, False), [])
            failed_count += bisect_right(failure_times, end) - bisect_right(failure_times, served_at)
        return served_at, failed_count

    def written_at(self, node: str) -> list[float]:
        """Return the times at which a node acknowledged a write."""
        return self._write_ends.get((node, True), [])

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
        """All operations, converted from their hosts' clocks to the run clock, and sorted by start.

        With several hosts, each clock offset has an error. Each operation's interval is widened by that
        error, so that it certainly contains the true interval.

        With one host, its clock already orders the operations exactly. They are then all shifted by the first
        measured offset, because using different offsets could reorder them.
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
    def binding_operations(self) -> list[Operation]:
        """The operations without the reads and failed comparisons at nodes that had left the network."""
        return [
            operation
            for operation in self.operations
            if (operation.kind != READ and operation.outcome != CONFLICT)
            or not self.is_absent(operation.node, operation.end)
        ]

    @cached_property
    def reads_written(self) -> bool:
        """Whether any read returned a value that the workload writes, which shows that reads work."""
        return any(
            operation.kind == READ and operation.value and origin(operation.value)
            for operation in self.operations
        )

    @cached_property
    def cas_problem(self) -> str:
        """Why the outcomes of compare-and-set requests cannot be trusted; empty if they can, or none is used.

        The workload must have seen compare-and-set both reject and succeed. To test rejection, it sends some
        requests that expect a value that is never written. ``rejects_unwritten`` is whether all of those were
        rejected, or None if none was answered.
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
        """The violations of linearizability, one for each register that has any.

        The list is empty if the history cannot prove a violation. The check needs each value to be written
        only once, and needs reads that are known to work.
        """
        if self.has_repeats or not self.reads_written:
            return []
        return anomalies(self.checked_operations)

    @property
    def checked_operations(self) -> list[Operation]:
        """The operations that must have a valid order."""
        operations = self.binding_operations
        # If compare-and-set outcomes cannot be trusted, treat each as a write with an unknown outcome.
        if self.cas_problem:
            operations = [
                operation._replace(kind=WRITE, expected=None, outcome=UNKNOWN)
                if operation.kind == CAS
                else operation
                for operation in operations
            ]
        return [*operations, *self._unrecorded_writes()]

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
