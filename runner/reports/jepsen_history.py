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
    events = []
    for process, one in _with_processes(operations):
        events.append((one.start, False, process, "invoke", one))
        is_harmless = one.kind == READ and one.outcome != OK
        events.append(
            (one.end, True, process, "fail" if is_harmless else _TYPES.get(one.outcome, "fail"), one)
        )
    for index, (t, _, process, kind, one) in enumerate(sorted(events, key=lambda event: event[:3])):
        value = _edn(None if one.kind == READ and kind != "ok" else one.value)
        if one.kind == CAS:
            value = f"[{_edn(one.expected)} {value}]"
        yield (
            f"{{:index {index}, :time {round(t * 1e9)}, :type :{kind}, :process {process}, :f :{one.kind}, "
            f":value [{_edn(one.key)} {value}], :node {_edn(one.node)}}}\n"
        )


def _with_processes(operations: Iterable[Operation]) -> Iterator[tuple[int, Operation]]:
    busy: list[tuple[float, int]] = []
    free: list[int] = []
    unused = count()
    for one in sorted(operations, key=lambda one: one.start):
        while busy and busy[0][0] < one.start:
            heappush(free, heappop(busy)[1])
        process = heappop(free) if free else next(unused)
        if one.outcome != UNKNOWN or one.kind == READ:
            heappush(busy, (one.end, process))
        yield process, one


def _edn(text: str | None) -> str:
    return "nil" if text is None else json.dumps(text)
