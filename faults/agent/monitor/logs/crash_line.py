"""Finding the log line that explains a crash, such as a panic or a failed assertion."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from faults.agent.excerpt import excerpt
from faults.agent.monitor.logs import container_logs

FATAL = re.compile(
    r"\bpanic(?::|ked at)|\b[Ff]atal(?: error)?:(?! ?(?:0|false)\b)"
    r"|\b(?:PANIC|FATAL|FTL|CRIT(?:ICAL)?)\b"
    r'|level"?[:=] ?"?(?:fatal|panic|crit)|[Aa]ssertion .{0,200}failed|ASSERTION FAILED|Segmentation fault'
    r"|crashed by signal|terminate called|^Exception in thread|^[\w.]*(?:Error|Exception)(?::|$)"
    r'|CONSENSUS FAILURE|"s":"F"'
)
"""How Go, Rust, C, C++, Java, Python, Node.js, CometBFT, MongoDB and common loggers report a fatal error."""
PANIC = re.compile(
    r"\bpanic(?::|ked at)|^fatal error:|[Aa]ssertion .{0,200}failed|Segmentation fault|crashed by signal"
    r'|terminate called|level"?[:=] ?"?panic'
)
"""The reports that an orderly shutdown never prints, unlike an error that ends it."""
_TAIL_BYTES = 1 << 18
"""Leaves room for the stack traces that follow a panic."""
_MAX_CHARS = 300


def crash_line(path: str, start: int = 0, pattern: re.Pattern[str] = FATAL) -> str:
    """Return the last fatal line after byte ``start`` of a log, or "" if there is none."""
    size = container_logs.size(path)
    # If ``start`` lies outside the log, as after a truncation, the whole log counts as new.
    new_bytes = size - start if 0 <= start <= size else size
    data = _log_tail(path, min(_TAIL_BYTES, new_bytes))
    entries = (container_logs.strip_escapes(container_logs.read(line).text) for line in data.split(b"\n"))
    lines = [entry.decode(errors="replace") for entry in entries]
    return excerpt(_last_fatal(lines, pattern), _MAX_CHARS)


def _log_tail(path: str, size: int) -> bytes:
    """Return up to ``size`` bytes from the end of a log, which may consist of several files."""
    data = b""
    for file in reversed(container_logs.files(path)):  # the newest first
        length = min(size - len(data), container_logs.size_of(file))
        if length:
            data = _tail(file, length) + data
    return data


def _tail(path: str, size: int) -> bytes:
    """Return the last ``size`` bytes of a file, or nothing if it cannot be read."""
    try:
        with open(path, "rb") as file:
            file.seek(-size, os.SEEK_END)
            return file.read(size)
    except OSError:
        return b""


def _last_fatal(lines: Sequence[str], pattern: re.Pattern[str]) -> str:
    for index in reversed(range(len(lines))):
        if pattern.search(lines[index], 0, _MAX_CHARS):
            # Rust prints the position of a panic, and its message on the next line.
            line_count = 2 if lines[index].endswith(":") else 1
            return " ".join(lines[index : index + line_count]).strip()
    return ""
