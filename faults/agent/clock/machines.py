"""The CPU architectures that support clock skew."""

from __future__ import annotations

import functools
import platform
import struct

from .aarch64 import AARCH64
from .machine import Processor
from .refusal import Refusal
from .x86_64 import X86_64

MACHINES = {"x86_64": X86_64, "aarch64": AARCH64}
"""Architectures by their ``uname -m`` name."""


@functools.cache
def here() -> Processor:
    """Return the architecture of this process. Raises Refusal if it is unsupported."""
    name = platform.machine()
    if name not in MACHINES or struct.calcsize("P") != 8:
        able = " or ".join(machine.name for machine in MACHINES.values())
        raise Refusal(f"clock skew requires a 64-bit program on {able}, not {name}")
    return MACHINES[name]
