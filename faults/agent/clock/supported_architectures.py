"""The CPU architectures that support clock skew."""

from __future__ import annotations

import functools
import platform
import struct

from faults.agent.clock.aarch64 import AARCH64
from faults.agent.clock.architecture import Architecture
from faults.agent.clock.errors import Refusal
from faults.agent.clock.x86_64 import X86_64

ARCHITECTURES = {"x86_64": X86_64, "aarch64": AARCH64}
"""Architectures by their ``uname -m`` name."""


@functools.cache
def current_architecture() -> Architecture:
    """Return the architecture of this process. Raises Refusal if it is unsupported."""
    name = platform.machine()
    if name not in ARCHITECTURES or struct.calcsize("P") != 8:
        supported_names = " or ".join(architecture.name for architecture in ARCHITECTURES.values())
        raise Refusal(f"clock skew requires a 64-bit program on {supported_names}, not {name}")
    return ARCHITECTURES[name]
