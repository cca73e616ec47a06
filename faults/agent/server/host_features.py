"""The host's capabilities, as reported by ``hello`` and ``seatrial doctor``."""

from __future__ import annotations

import platform
from collections.abc import Iterable
from typing import Any

from faults.agent import tcp_resets
from faults.agent.conditions.kind import Reconciler
from faults.agent.storage import power


def machine_facts(holders: Iterable[Reconciler]) -> dict[str, Any]:
    """Return the agent's capabilities by name: a boolean, a reason for absence, or a text value.

    Probing takes up to 0.1 s, so callers should cache the result. ``holders`` are the fault reconcilers, each
    of which adds its own capabilities.
    """
    return {
        # Yama's scope 3 forbids ptrace even for root.
        "ptrace": _read_sysctl("/proc/sys/kernel/yama/ptrace_scope", default="0") != "3",
        "user_namespaces": _read_sysctl("/proc/sys/user/max_user_namespaces", default="0") != "0",
        "diag_destroy": tcp_resets.supported(),
        "loop_device": power.unsupported_reason() or True,
        **{name: value for reconciler in holders for name, value in reconciler.capabilities().items()},
        "kernel": platform.release(),
        "machine": platform.machine(),
    }


def _read_sysctl(path: str, default: str) -> str:
    try:
        with open(path) as file:
            return file.read().strip()
    except OSError:
        return default
