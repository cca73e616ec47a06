"""Searching a log for a literal text, for readiness checks.

Logs may be large and are polled repeatedly. So they are read in time slices, and the container runtime's
framing is parsed only for candidate lines.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from time import monotonic
from typing import Any

from faults.agent.logs import container_logs
from faults.agent.protocol.excerpt import excerpt
from faults.agent.worker.event_loop import SLICE_S, Task

_BLOCK = 1 << 20
_TAIL_BYTES = 1 << 14
_MAX_LINE_CHARS = 300
"""The maximum characters to report of a log's last line."""


def search_log(path: str, text: str, start: int) -> Task[dict[str, Any]]:
    """Search for a text from byte ``start``, or from 0 if the log is now shorter (it was replaced).

    Return ``{"found": bool, "read": BYTES, "last": TEXT}``. ``read`` is the offset for the next search, and
    ``last`` is the last line.
    """
    paths = container_logs.files(path)
    sizes = [container_logs.size_of(file_path) for file_path in paths]
    start = start if start <= sum(sizes) else 0
    slice_end = monotonic() + SLICE_S
    file_end = 0  # offsets count through all the files, as if they were concatenated
    for file_path, size in zip(paths, sizes):
        file_start, file_end = file_end, file_end + size
        if file_end <= start:  # this file has already been searched
            continue
        start = max(start, file_start)
        if not size:
            continue
        for lines, is_terminated in _blocks(file_path, start - file_start):
            if _contains(lines, text):
                return {"found": True, "read": start, "last": _last_line(paths)}
            # An unterminated last line is searched again next time.
            start += len(lines) if is_terminated else 0
            if monotonic() >= slice_end:
                yield None  # the time slice is over, so let the event loop run
                slice_end = monotonic() + SLICE_S
    return {"found": False, "read": start, "last": _last_line(paths)}


def _last_line(paths: Sequence[str]) -> str:
    """Return the last line of the last non-empty file."""
    for file_path in reversed(paths):
        try:
            with open(file_path, "rb") as file:
                file.seek(max(0, container_logs.size_of(file_path) - _TAIL_BYTES))
                _, _, line = file.read(_TAIL_BYTES).rstrip().rpartition(b"\n")
        except OSError:
            continue
        if line:
            unframed = container_logs.read(line).text  # without the container runtime's framing
            return excerpt(unframed.decode(errors="replace").strip(), _MAX_LINE_CHARS)
    return ""


def _blocks(path: str, start: int) -> Iterator[tuple[bytes, bool]]:
    """Yield (block of complete lines, True), and finally any (unterminated line, False)."""
    try:
        file = open(path, "rb", buffering=0)  # noqa: SIM115
    except OSError:
        return
    with file:
        file.seek(start)
        rest = b""
        while block := file.read(_BLOCK):
            lines, newline, rest = (rest + block).rpartition(b"\n")
            if newline:
                yield lines + newline, True
        if rest:
            yield rest, False


def _contains(lines: bytes, text: str) -> bool:
    """Return whether any of these log lines contains the text, ignoring a container runtime's framing.

    For speed, only the lines whose raw bytes contain the text, plain or JSON-escaped, are parsed at first.
    """
    plain = text.encode()
    distinct_encodings = dict.fromkeys((plain, *_json_encodings(text)))
    for encoding in distinct_encodings:
        offset = lines.find(encoding)
        while offset >= 0:
            line_start = lines.rfind(b"\n", 0, offset) + 1
            line_end = lines.find(b"\n", offset)
            line_end = len(lines) if line_end < 0 else line_end
            if plain in container_logs.read(lines[line_start:line_end]).text:
                return True
            offset = lines.find(encoding, line_end)
    # ANSI colour codes inside the text would hide it from that search. If the lines have an ESC character,
    # raw or JSON-escaped, parse them all and search them without the codes.
    if b"\x1b" not in lines and b"\\u001b" not in lines:
        return False
    return any(
        plain in container_logs.strip_escapes(container_logs.read(line).text) for line in lines.split(b"\n")
    )


def _json_encodings(text: str) -> Iterator[bytes]:
    """Yield a text's JSON encodings, without and with the Go HTML escaping that Docker uses."""
    encoded = json.dumps(text, ensure_ascii=False)[1:-1]
    yield encoded.encode()
    for character in "<>&":
        encoded = encoded.replace(character, f"\\u{ord(character):04x}")
    yield encoded.encode()
