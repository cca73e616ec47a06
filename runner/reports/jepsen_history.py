"""Formats register operations as a Jepsen history, which Knossos and other checkers read. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from heapq import heappop, heappush
from itertools import count

from faults.agent.workload.register_operations import CAS, OK, READ, UNKNOWN
from runner.workload.operations import Operation

_TYPES = {OK: "ok", UNKNOWN: "info"}


def jepsen_history(operations: Iterable[Operation]) -> Iterator[str]:
    """Yield one line of EDN per invocation and completion. Values are ``[key value]``; times are in ns.

    A Jepsen process has one operation in flight, and none after an indefinite write. Requests overlap, so
    each gets the lowest process number that is free.
    """
    for index, (t, _, process, event_type, operation) in enumerate(_sorted_events(operations)):
        is_read_without_result = operation.kind == READ and event_type != "ok"
        value = _edn(None if is_read_without_result else operation.value)
        if operation.kind == CAS:  # a compare-and-set has the value [expected new]
            value = f"[{_edn(operation.expected)} {value}]"
        yield (
            f"{{:index {index}, :time {round(t * 1e9)}, :type :{event_type}, :process {process}, "
            f":f :{operation.kind}, "
            f":value [{_edn(operation.key)} {value}], :node {_edn(operation.node)}}}\n"
        )


def _sorted_events(operations: Iterable[Operation]) -> list[tuple[float, bool, int, str, Operation]]:
    """Return all invocations and completions as (time, is completion, process, type, operation)."""
    events = []
    for process, operation in _with_processes(operations):
        events.append((operation.start, False, process, "invoke", operation))
        is_failed_read = operation.kind == READ and operation.outcome != OK
        # A read changes nothing, so one with an unknown outcome counts as failed.
        completion_type = "fail" if is_failed_read else _TYPES.get(operation.outcome, "fail")
        events.append((operation.end, True, process, completion_type, operation))
    events.sort(key=lambda event: event[:3])  # by time, with invocations first, then by process
    return events


def _with_processes(operations: Iterable[Operation]) -> Iterator[tuple[int, Operation]]:
    """Yield each operation, in order of start, with the lowest process number that is free.

    A write with an unknown outcome never frees its process.
    """
    # Two heaps: (end time, process) of the operations in flight, and the free process numbers.
    busy: list[tuple[float, int]] = []
    free: list[int] = []
    unused = count()
    for operation in sorted(operations, key=lambda operation: operation.start):
        while busy and busy[0][0] < operation.start:
            _, released = heappop(busy)
            heappush(free, released)
        process = heappop(free) if free else next(unused)
        if operation.outcome != UNKNOWN or operation.kind == READ:
            heappush(busy, (operation.end, process))
        yield process, operation


def _edn(text: str | None) -> str:
    return "nil" if text is None else json.dumps(text)
