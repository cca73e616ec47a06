"""Undo records for processes that the agent pauses with SIGSTOP."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterable, Mapping
from typing import Any

from faults.agent.kernel import syscalls
from faults.agent.kernel.members import Member
from faults.agent.undo import UndoLog, same_process, start_ticks

KIND = "stopped"


class PausedProcesses:
    """The processes that the agent has stopped, by node."""

    def __init__(self, undo: UndoLog) -> None:
        self._undo = undo
        self._records: dict[str, dict[int, dict[str, Any]]] = {}

    def record_undo(self, node: str, pids: Iterable[int]) -> None:
        """Record processes before stopping them. If this raises OSError, do not stop any of them."""
        records = self._records.setdefault(node, {})
        for pid in pids:
            fields = {"node": node, "pid": pid, "started": start_ticks(pid)}
            existing = records.get(pid)
            # Another start time means that the PID was reused.
            if existing is None or existing["started"] != fields["started"]:
                record_number = self._undo.record_undo(KIND, **fields)
                records[pid] = {**fields, "n": record_number}

    def paused_by_agent(self, node: str, process: Member) -> bool:
        """Return whether the agent, rather than another program, stopped the process."""
        record = self._records.get(node, {}).get(process.pid)
        return record is not None and record["started"] == process.started

    def resume(self, node: str) -> None:
        """Resume a node's recorded processes, including former members, and close their records."""
        for record in self._records.pop(node, {}).values():
            # ``n`` is the record's number in the undo log, or 0 if the log skips this kind of record.
            if record["n"]:
                undo(record)
                self._undo.done(record["n"])


def undo(record: Mapping[str, Any]) -> str | None:
    """Send SIGCONT to the process identified by ``pid`` and ``started``.

    Do so even if it does not appear stopped: SIGSTOP may be pending, and a running process ignores SIGCONT.
    """
    try:
        pidfd = syscalls.pidfd_open(record["pid"])
    except ProcessLookupError:
        return None
    try:
        if same_process(record):
            with contextlib.suppress(ProcessLookupError):
                syscalls.pidfd_send_signal(pidfd, signal.SIGCONT)
    finally:
        os.close(pidfd)
    return None
