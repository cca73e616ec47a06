"""The check for the Linux capabilities that a host agent needs."""

from __future__ import annotations

_NEEDED = {"CAP_KILL": 5, "CAP_NET_ADMIN": 12, "CAP_SYS_PTRACE": 19, "CAP_SYS_ADMIN": 21}


def missing() -> str:
    """Return a one-line message with the missing capabilities and the remedy; empty if none."""
    with open("/proc/self/status") as file:
        # The line "CapEff: HEX" has the effective capabilities as a bit mask.
        effective_mask = next(int(row.split()[1], 16) for row in file if row.startswith("CapEff:"))
    missing_names = [name for name, bit in _NEEDED.items() if not effective_mask & (1 << bit)]
    if not missing_names:
        return ""
    return (
        f"the agent needs {', '.join(missing_names)} to control existing nodes: run it as root, "
        "and in a container"
        " use --privileged --pid host"
    )
