"""Slow, stalled and failing ``fsync``."""

from __future__ import annotations

from collections.abc import Iterable

from pydantic import model_validator

from faults.conditions.syscalls import SyscallRule, SyscallRules
from faults.fault import Fault, Hit
from faults.fields import DurationField, Targets
from faults.model import NetworkModel
from faults.storage_fields import FilesField, OrdinalField


class Fsync(Fault, Targets, kind="fsync"):
    """Delays, stalls or fails the targets' ``fsync`` and other sync calls, such as ``syncfs`` and ``msync``.

    The fault is unverified if a target makes no matching call during the step, or if it writes to a matching
    file with ``O_SYNC`` or ``O_DSYNC`` instead. It requires ``driver: local``.

    It affects ``fsync`` and ``fdatasync``; ``msync``, ``sync_file_range`` and ``pwritev2`` if they wait for
    the disk; and ``syncfs`` and ``sync``, whatever ``files`` is. ``sync`` cannot fail. Like ``crash_point``,
    it needs Linux 5.9 and a seccomp filter, but not root.

    A failed call loses no data: the dirty pages stay in the page cache. Many programs exit on purpose after a
    failed sync; set ``restarts: always`` for them.
    """

    files: FilesField = "*"
    """Glob pattern for the file's name, or for its path within the data folder."""
    nth: OrdinalField = 1
    """Number of the first matching call to affect, counted from the step's start."""
    delay: DurationField | None = None
    """Latency to add to each call."""
    stall: bool = False
    """Whether calls block until the step ends."""
    fail: bool = False
    """Whether calls fail with ``EIO``."""
    optional: bool = False
    """Whether a trial with other faults can hold although this one is not triggered. The verdict then lists
    it as not checked."""

    @model_validator(mode="after")
    def _one_effect(self) -> Fsync:
        effects_given = [self.delay is not None, self.stall, self.fail]
        if sum(effects_given) != 1:
            raise ValueError("give exactly one of 'delay', 'stall: true' and 'fail: true'")
        if self.delay is not None and (self.delay.unit not in ("ms", "s", "m", "h") or self.delay.value <= 0):
            raise ValueError("'delay' must be a positive time in ms, s, m or h, such as 200ms")
        return self

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Add a rule that delays, stalls or fails the targets' sync calls on the matching files."""
        if self.stall:
            action = "stall"
        elif self.fail:
            action = "fail"
        else:
            action = "delay"
        delay_s = 0.0 if self.delay is None else self.delay.seconds()
        # The start time serves as the rule's ID, so that each occurrence counts from its own start.
        rule = SyscallRule(
            action, call="fsync", files=self.files, nth=self.nth, delay_s=delay_s, id=hit.since_s
        )
        return model.with_nodes(hit.targets(), SyscallRules(frozenset({rule})))

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Return an error message if two fsync faults share a node, because a call can have only one outcome.
        Otherwise return None.
        """
        return "a node can have only one fsync fault at a time" if list(nodes) else None

    def claims(self) -> frozenset[str]:
        """Require evidence that a call was affected."""
        return frozenset({"fsync"})

    def must_trigger(self) -> bool:
        """Return False if the fault is ``optional``."""
        return not self.optional
