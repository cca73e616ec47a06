"""The flags by which a gate and its long trial coordinate."""

from __future__ import annotations

import os
from enum import IntEnum

from faults.agent.kernel import syscalls


class Flag(IntEnum):
    """A flag's position. Each has one writer."""

    GATE_GOES_ON = 0
    """Set by the gate: the trial must keep watching."""
    HOST_IS_OVERLOADED = 1
    """Set by the gate while another trial saturates the machine."""
    IS_WATCHING = 2
    """Set by the trial once its faults and their deadlines have passed."""


class WatchFlags:
    """Flags in a memory file that the trial inherits, so nothing remains if either process is killed."""

    def __init__(self, descriptor: int | None = None) -> None:
        """Use an inherited ``descriptor``, or else create the file with all flags cleared."""
        self.descriptor = syscalls.memfd_create("watch-flags") if descriptor is None else descriptor

    def __getitem__(self, flag: Flag) -> bool:
        return os.pread(self.descriptor, 1, flag) == b"\1"

    def __setitem__(self, flag: Flag, is_set: bool) -> None:
        os.pwrite(self.descriptor, bytes([is_set]), flag)

    def close(self) -> None:
        """Close this process's descriptor."""
        os.close(self.descriptor)
