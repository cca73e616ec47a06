"""Crash points: a node crashes at a chosen system call."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from pydantic import Field, model_validator

from faults.conditions.syscalls import SyscallRule, SyscallRules
from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel
from faults.storage_fields import FilesField, OrdinalField


class CrashPoint(Fault, Targets, kind="crash_point", short="of"):
    """Crashes each target once, at a chosen ``fsync``, ``rename`` or log line, and restarts it immediately.

    The fault is unverified if a target does not reach that point during the step. It requires
    ``driver: local``. The deadline of ``after`` counts from the last restart.

    A crash at a system call (not at a ``log`` line) needs Linux 5.9. The targets then run under a seccomp
    filter from their start: each sync call and ``rename`` waits for the agent, even outside the step. ``call:
    fsync`` counts only ``fsync`` and ``fdatasync``. A rename counts if its old or its new path matches
    ``files``.

    With ``then: pause``, the call executes, but returns only after the pause. Such a step cannot overlap an
    ``fsync`` fault on the same node.
    """

    call: Literal["fsync", "rename"] = "fsync"
    """System call to count, including its variants such as ``fdatasync`` and ``renameat``."""
    files: FilesField = "*"
    """Glob pattern for the file's name, or for its path within the data folder."""
    log: str | None = Field(default=None, min_length=1, max_length=1000)
    """Literal text to wait for in a line of the node's output, instead of a system call."""
    nth: OrdinalField = 1
    """Number of the matching call or line at which to crash, counted from the step's start."""
    then: Literal["kill", "power_loss", "pause"] = "kill"
    """Kind of crash. ``power_loss`` also discards unsynced writes, and requires root. ``pause`` suspends
    the node (SIGSTOP) until the step ends, instead of restarting it."""

    @model_validator(mode="after")
    def _one_trigger(self) -> CrashPoint:
        if self.log is not None and (self.call, self.files) != ("fsync", "*"):
            raise ValueError("'log' replaces the system call: remove 'call' and 'files'")
        if self.log is not None and "\n" in self.log:
            raise ValueError("'log' must be part of a single line: remove the line break")
        return self

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Add a rule that crashes each target at its ``nth`` matching system call or log line."""
        call = "log" if self.log else self.call
        # The start time serves as the rule's ID, so that each occurrence counts from its own start.
        rule = SyscallRule(
            do=self.then, call=call, files=self.files, nth=self.nth, id=hit.since_s, text=self.log or ""
        )
        return model.with_nodes(hit.targets(), SyscallRules(frozenset({rule})))

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Return an error message if this and another crash point have any ``nodes`` in common, else None.

        The evidence of two crash points on one node could not be distinguished.
        """
        return "a node can have only one crash point at a time" if list(nodes) else None

    def claims(self) -> frozenset[str]:
        """Require evidence of the crash, and of any power loss or pause."""
        crash = "log_crash" if self.log else "crash_point"
        return frozenset({crash} if self.then == "kill" else {crash, f"crash_{self.then}"})
