"""The state of a node according to its container engine or systemd, and the commands for a systemd unit."""

from __future__ import annotations

from typing import NamedTuple

_UNIT_PROPERTIES = (
    "ActiveState,SubState,ExecMainCode,ExecMainStatus,NRestarts,ExecMainStartTimestampMonotonic"
)
_KILLED = ("2", "3")
"""CLD_KILLED and CLD_DUMPED, with which ``ExecMainStatus`` is a signal."""


class SupervisorState(NamedTuple):
    """The output of a node's ``state`` command. ``status`` is empty if the command failed."""

    status: str = ""
    """``running``, ``restarting`` (waiting for an automatic restart), ``exited``, or another engine state."""
    code: int = 0
    restarts: int | None = None
    """The number of automatic restarts since the last manual start."""
    instance: str = ""
    """A value that changes with each start of the node's process; empty if there has been none."""


def parse_state(line: str) -> SupervisorState:
    """Parse ``STATUS CODE RESTARTS INSTANCE``, or a unit's properties as ``NAME=VALUE`` words."""
    words = line.split()
    if not words or "=" not in words[0]:
        status, code, restarts, *instance = (*words, "", "", "")
        return SupervisorState(status, _number(code) or 0, _number(restarts), " ".join(instance).strip())
    unit = {name: value for name, _, value in (word.partition("=") for word in words)}
    status = "exited" if unit.get("ActiveState") in ("inactive", "failed") else "running"
    number = _number(unit.get("ExecMainStatus", "")) or 0
    return SupervisorState(
        "restarting" if unit.get("SubState", "").startswith("auto-restart") else status,
        -number if unit.get("ExecMainCode") in _KILLED else number,
        _number(unit.get("NRestarts", "")),
        unit.get("ExecMainStartTimestampMonotonic", "").lstrip("0"),
    )


def unit_commands(unit: str) -> dict[str, list[str]]:
    """Return a systemd unit's ``down``, ``back`` and ``state`` commands."""
    # ``reset-failed`` clears the start rate limit, which repeated faults reach, and the restart counter.
    start = 'systemctl reset-failed -- "$0" 2>/dev/null; exec systemctl start -- "$0"'
    return {
        "down": ["systemctl", "stop", "--", unit],
        "back": ["sh", "-c", start, unit],
        "state": ["sh", "-c", f'echo $(systemctl show --property={_UNIT_PROPERTIES} -- "$0")', unit],
    }


def _number(text: str) -> int | None:
    return int(text) if text.isdecimal() else None
