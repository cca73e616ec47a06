"""Reduces a log line to its template, so that the lines of one log statement compare equal."""

from __future__ import annotations

import re

MAX_CHARS = 400
"""Only this many characters of a line are compared."""
_VARIABLE = re.compile(r"(?<![\w+/])(?:[A-Za-z_+/]*\d[\w+/]*=*|[a-fA-F]{6,}\b)")
_SEQUENCE = re.compile(r"-?#(?:[\s.,:|-]*#)*")
_JSON_MESSAGE = re.compile(r'"(?:level|severity|msg|message|err|error)": ?"((?:[^"\\]|\\.)*)')


def log_template(line: str) -> str:
    """Replace the timestamps, numbers, hashes, addresses and numbered names of a line with ``#``.

    A JSON line with a message is reduced to its level, message and error.
    """
    line = line[:MAX_CHARS]
    if line.startswith("{") and ('"msg"' in line or '"message"' in line):
        line = " ".join(_JSON_MESSAGE.findall(line)) or line
    # Mask each variable token, merge runs of masks such as ``#:#:#``, then normalize the whitespace.
    return " ".join(_SEQUENCE.sub("#", _VARIABLE.sub("#", line)).split())
