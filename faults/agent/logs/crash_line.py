"""Finding the log line that explains a crash, such as a panic or a failed assertion."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from faults.agent.logs import container_logs, crash_reports
from faults.agent.logs.usage_text import BAD_OPTION, are_usage
from faults.agent.logs.word_search import Words
from faults.agent.protocol.excerpt import excerpt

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
_ERROR = re.compile(r"\b(?:err(?:or)?|eror|fail(?:ed|ure)|cannot|can't|could not|unable)\b", re.IGNORECASE)
_TRACEBACK = "Traceback (most recent call last):\n"
_FRAMES_AND_ERROR = re.compile(r"(?: .*\n)+(?!KeyboardInterrupt|[\w.]*CancelledError)(\S.*)")
"""Those two exceptions are how many programs stop."""
_LAST_LINES = 5
_TAIL_BYTES = 1 << 18
"""Leaves room for the stack traces that follow a panic."""
_DUMP_BYTES = 1 << 24
"""The longest dump of Go's stacks before which a panic is found."""
_MAX_CHARS = 300


def crash_line(path: str, start: int = 0) -> str:
    """Return the last fatal line after byte ``start`` of a log, or "" if there is none."""
    return excerpt(_last_fatal(_without_usage(path, start), FATAL), _MAX_CHARS)


def last_words(path: str, start: int = 0) -> str:
    """Return the last line after byte ``start`` of a log, preceded by an error that came just before it.

    A usage text does not count.
    """
    lines = [line.strip() for line in _without_usage(path, start) if line.strip()][-_LAST_LINES:]
    errors = [line for line in lines if _ERROR.search(line, 0, _MAX_CHARS) or BAD_OPTION.match(line)]
    return " … ".join(excerpt(line, _MAX_CHARS) for line in dict.fromkeys([*errors[-1:], *lines[-1:]]))


def panic_line(path: str, start: int) -> str:
    """Return the last panic after byte ``start`` of a log, or "" if there is none."""
    data = _since(path, start, _DUMP_BYTES)
    return _search(data[-_TAIL_BYTES:].split(b"\n"), PANIC) or _search(
        [
            _line_at(data, at)
            for word in (b"panic:", b"panicked at", b"fatal error:")
            if (at := data.rfind(word)) >= 0
        ],
        PANIC,
    )


def final_exception_line(path: str, start: int) -> str:
    """Return the exception of a Python traceback with which a log ends after byte ``start``, or ""."""
    text = "\n".join(line.rstrip() for line in _decoded(_since(path, start, _TAIL_BYTES).split(b"\n")))
    _, is_found, rest = text.rstrip().rpartition(_TRACEBACK)
    match = _FRAMES_AND_ERROR.fullmatch(rest) if is_found else None
    return excerpt(match[1], _MAX_CHARS) if match else ""


def dead_thread_line(path: str, start: int) -> str:
    """Return the last report of a dead thread after byte ``start`` of a log, or "" if there is none."""
    data = _since(path, start, _DUMP_BYTES)
    for line in reversed(_decoded(Words(crash_reports.WORDS).lines(data))):
        is_rust_panic = "panicked" in line and crash_reports.is_report(crash_reports.PANIC, line)
        if is_rust_panic or crash_reports.is_report(crash_reports.THREAD, line):
            return excerpt(line.strip(), _MAX_CHARS)
    return ""


def _without_usage(path: str, start: int) -> list[str]:
    """Return the lines since ``start`` that are not in a usage text; its first line if there is no other."""
    lines = [line.rstrip() for line in _decoded(_since(path, start, _TAIL_BYTES).split(b"\n"))]
    others = [line for line, is_usage in zip(lines, are_usage(lines)) if not is_usage]
    return others if any(others) else [line for line in lines if line][:1]


def _line_at(data: bytes, at: int) -> bytes:
    start = data.rfind(b"\n", 0, at) + 1
    return data[start : start + _TAIL_BYTES].partition(b"\n")[0]


def _since(path: str, start: int, most_bytes: int) -> bytes:
    size = container_logs.size(path)
    # If ``start`` lies outside the log, as after a truncation, the whole log counts as new.
    new_bytes = size - start if 0 <= start <= size else size
    return _log_tail(path, min(most_bytes, new_bytes))


def _search(raw_lines: Sequence[bytes], pattern: re.Pattern[str]) -> str:
    return excerpt(_last_fatal(_decoded(raw_lines), pattern), _MAX_CHARS)


def _decoded(raw_lines: Sequence[bytes]) -> list[str]:
    entries = (container_logs.strip_escapes(container_logs.read(line).text) for line in raw_lines)
    return [entry.decode(errors="replace") for entry in entries]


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
