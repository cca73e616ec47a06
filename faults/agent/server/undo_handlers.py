"""The undo handlers for each kind of record.

A handler in ``UNDO`` takes a record and returns None on success, or a description of the remaining state. It
may raise OSError. It must be idempotent, tolerate a missing object, process or namespace, and never touch
objects of other owners. It can rely only on the record, because it may run in another process (the watchdog,
``heal`` or the next daemon).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from faults.agent.clock.undo import undo as undo_clock
from faults.agent.conditions.cuts.ruleset import undo_table
from faults.agent.conditions.registry import KINDS
from faults.agent.discovery.restart_records import undo_kill
from faults.agent.processes.pause_records import undo as undo_stopped
from faults.agent.undo import Record

UNDO: dict[str, Callable[[Mapping[str, Any]], str | None]] = {
    "stopped": undo_stopped,
    "clock": undo_clock,
    "table": undo_table,
    "down": undo_kill,
    **{what: act for kind in KINDS for what, act in kind.undo.items()},
}
"""Handlers by the record's ``what`` field."""


def undo_all(
    records: Iterable[Record], done: Callable[[int], None] = lambda _: None
) -> tuple[list[Record], list[Record]]:
    """Undo records in reverse order, calling ``done(n)`` after each success.

    Return the undone records and the failed records. Each failed record has its reason in ``why``.
    """
    undone: list[Record] = []
    failed: list[Record] = []
    for record in sorted(records, key=lambda entry: entry["n"], reverse=True):
        error = _undo(record)
        if error is None:
            undone.append(record)
            done(record["n"])
        else:
            failed.append({**record, "why": error})
    return undone, failed


def _undo(record: Record) -> str | None:
    """Run a record's undo handler, and return an error message or None. Never raises."""
    handler = UNDO.get(record["what"])
    if handler is None:
        return f"this version of the agent cannot undo {record['what']!r}"
    try:
        return handler(record)
    except Exception as problem:  # continue with the remaining records
        return f"{type(problem).__name__}: {problem}"
