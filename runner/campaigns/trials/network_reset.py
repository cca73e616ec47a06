"""Checks, wraps and diagnoses the user's command that resets an existing network between trials."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from runner.campaigns.model import Reset

GRACE_S = 10
"""Delay between SIGTERM and SIGKILL to the command's process group."""
TIMED_OUT = (124, -9)
"""Exit codes of ``timeout`` after it has terminated or killed the command."""


def missing(reset: Reset, folder: str) -> str:
    """Return why the command cannot be run in ``folder``, or "" if it can."""
    program = reset.run[0]
    path = Path(folder, program)
    if "/" not in program:
        if shutil.which(program):
            return ""
        hint = f": write ./{program}" if path.is_file() else " (it is not in PATH)"
        return f"reset command '{program}' was not found on this machine{hint}"
    if not path.is_file():
        return f"reset command '{program}' was not found in {folder}"
    return "" if os.access(path, os.X_OK) else f"'{program}' is not executable: run chmod +x {path}"


def command(reset: Reset) -> list[str]:
    """Wrap the command in ``timeout``, which stops it and its children on expiry or a signal."""
    return ["timeout", f"--kill-after={GRACE_S}", f"{reset.within_s:g}", *reset.run]


def describe_failure(reset: Reset, code: int, last_words: str) -> str:
    """Describe a failed reset from its exit code and its last line of stderr (``last_words``)."""
    detail = f": {last_words}" if last_words else ""
    if code in TIMED_OUT:
        return f"'{' '.join(reset.run)}' did not end within {reset.within_s:g} s{detail}"
    return f"'{' '.join(reset.run)}' ended with status {code}{detail}"
