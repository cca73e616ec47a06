"""Crash points: a node crashes at a chosen system call."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from faults.conditions.syscalls import SyscallRule, SyscallRules
from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel
from faults.storage_fields import FilesField, OrdinalField


class CrashPoint(Fault, Targets, kind="crash_point", short="of"):
    """Crashes each target once, just before a chosen ``fsync`` or ``rename``, and restarts it immediately.

    The fault is unverified if a target does not reach the call during the step. It requires
    ``driver: local``.
    """

    call: Literal["fsync", "rename"] = "fsync"
    """System call to count, including its variants such as ``fdatasync`` and ``renameat``."""
    files: FilesField = "*"
    """Glob pattern for the file's name, or for its path within the data folder."""
    nth: OrdinalField = 1
    """Number of the matching call at which to crash, counted from the step's start."""
    then: Literal["kill", "power_loss"] = "kill"
    """Kind of crash. ``power_loss`` also discards unsynced writes, and requires root."""

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Arm the crash point on the targets."""
        rule = SyscallRule(self.then, self.call, self.files, self.nth, id=hit.since_s)
        return model.with_nodes(hit.targets(), SyscallRules(frozenset({rule})))

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Reject overlaps, whose evidence could not be told apart."""
        return "a node can have only one crash point at a time" if list(nodes) else None

    def claims(self) -> frozenset[str]:
        """Require evidence of the crash, and of any power loss."""
        return frozenset({"crash_point"} | ({"crash_power_loss"} if self.then == "power_loss" else set()))
