"""A description of the runner's machine, recorded because timings depend on it."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from typing import Any


def machine() -> dict[str, Any]:
    """Return the hostname, kernel, architecture, CPU model and CPU count."""
    uname = os.uname()
    return {
        "name": uname.nodename,
        "kernel": f"{uname.sysname} {uname.release}",
        "architecture": uname.machine,
        "processor": _model(),
        "processors": os.cpu_count(),
    }


def _model() -> str:
    """Return the CPU model from ``/proc/cpuinfo``, or an empty string if it is not listed."""
    with suppress(OSError), open("/proc/cpuinfo") as file:
        match = re.search(r"^model name\s*:\s*(.+)$", file.read(4096), re.MULTILINE)
        return match[1].strip() if match else ""
    return ""
