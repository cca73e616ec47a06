"""The state of a node according to its container engine or systemd, and the commands for a systemd unit."""

from __future__ import annotations

import re
import signal
import subprocess
from typing import NamedTuple

_UNIT_PROPERTIES = (
    "ActiveState,SubState,ExecMainCode,ExecMainStatus,NRestarts,ExecMainStartTimestampMonotonic"
)
_KILLED = ("2", "3")
"""CLD_KILLED and CLD_DUMPED, with which ``ExecMainStatus`` is a signal."""
_SECONDS = {"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86400, "w": 604800}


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
    """Parse the output of the command that reports a node's state.

    For a systemd unit, the line has ``NAME=VALUE`` properties. Otherwise it has the form ``STATUS EXIT_CODE
    RESTART_COUNT INSTANCE``, where the rest of the line identifies the running instance.
    """
    fields = line.split()
    if fields and "=" in fields[0]:
        return _parse_unit_properties(fields)
    status, code, restarts, *instance = (*fields, "", "", "")  # missing fields are empty
    return SupervisorState(
        status=status,
        code=_parse_int(code) or 0,
        restarts=_parse_int(restarts),
        instance=" ".join(instance).strip(),
    )


def _parse_unit_properties(fields: list[str]) -> SupervisorState:
    """Parse a systemd unit's ``NAME=VALUE`` properties."""
    properties = {name: value for name, _, value in (field.partition("=") for field in fields)}
    status = "exited" if properties.get("ActiveState") in ("inactive", "failed") else "running"
    code_or_signal = _parse_int(properties.get("ExecMainStatus", "")) or 0
    return SupervisorState(
        status="restarting" if properties.get("SubState", "").startswith("auto-restart") else status,
        # A fatal signal is reported as a negative exit code.
        code=-code_or_signal if properties.get("ExecMainCode") in _KILLED else code_or_signal,
        restarts=_parse_int(properties.get("NRestarts", "")),
        # The start time identifies the instance. It is 0, and so becomes empty, if there has been none.
        instance=properties.get("ExecMainStartTimestampMonotonic", "").lstrip("0"),
    )


def unit_commands(unit: str) -> dict[str, list[str]]:
    """Return the commands that stop (``stop``, ``down``), start (``back``) and inspect (``state``) a unit."""
    # ``reset-failed`` clears the start rate limit, which repeated faults reach, and the restart counter.
    start = 'systemctl reset-failed -- "$0" 2>/dev/null; exec systemctl start -- "$0"'
    return {
        "down": ["systemctl", "stop", "--", unit],
        # Units that require this one would stop too, and ``back`` would not start them again.
        "stop": ["systemctl", "stop", "--job-mode=ignore-requirements", "--", unit],
        "back": ["sh", "-c", start, unit],
        "state": ["sh", "-c", f'echo $(systemctl show --property={_UNIT_PROPERTIES} -- "$0")', unit],
    }


def unit_property(unit: str, name: str) -> str:
    """Return a property of a unit; empty if systemd does not report it."""
    argv = ["systemctl", "show", f"--property={name}", "--value", "--", unit]
    try:
        return subprocess.run(argv, capture_output=True, text=True, timeout=5, check=False).stdout.strip()
    except (OSError, subprocess.TimeoutExpired):
        return ""


def unit_stop_s(unit: str, name: str = "TimeoutStopUSec") -> float | None:
    """Return one of a unit's timeouts: -1 if it has no limit, and None if systemd does not report it."""
    text = unit_property(unit, name)
    parts = re.findall(rf"\b(\d+(?:\.\d+)?)({'|'.join(_SECONDS)})\b", text)  # such as "1min 30s"
    return -1 if text == "infinity" else sum(float(number) * _SECONDS[name] for number, name in parts) or None


def unit_success_codes(unit: str) -> list[int]:
    """Return a unit's ``SuccessExitStatus``, with 128 + n for the signal n."""
    signals = {one.name.removeprefix("SIG"): 128 + one for one in signal.Signals}
    words = unit_property(unit, "SuccessExitStatus").split()  # such as "75 143 USR1"
    return [code for word in words if (code := _parse_int(word) or signals.get(word))]


def _parse_int(text: str) -> int | None:
    return int(text) if text.isdecimal() else None
