"""Searching a log for a literal text, for readiness checks.

Logs may be large and are polled repeatedly. So they are read in time slices, and the container runtime's
framing is parsed only for candidate lines.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from time import monotonic
from typing import Any

from faults.agent.excerpt import excerpt
from faults.agent.monitor.event_loop import SLICE_S, Task
from faults.agent.monitor.logs import container_logs

_BLOCK = 1 << 20
_END = 1 << 14
_LAST = 300
"""The maximum characters to report of a log's last line."""


def search_log(path: str, text: str, start: int) -> Task[dict[str, Any]]:
    """Search for a text from byte ``start``, or from 0 if the log is now shorter (it was replaced).

    Return ``{"found": bool, "read": BYTES, "last": TEXT}``. ``read`` is the offset for the next search, and
    ``last`` is the last line.
    """
    paths = container_logs.files(path)
    sizes = [container_logs.size_of(one) for one in paths]
    start = start if start <= sum(sizes) else 0
    until, before = monotonic() + SLICE_S, 0
    for one, size in zip(paths, sizes):
        start = max(start, before) if before + size > start else start
        for lines, ended in _blocks(one, start - before) if before + size > start else ():
            if _has(lines, text):
                return {"found": True, "read": start, "last": _last(paths)}
            start += len(lines) if ended else 0
            if monotonic() >= until:
                yield None
                until = monotonic() + SLICE_S
        before += size
    return {"found": False, "read": start, "last": _last(paths)}


def _last(paths: Sequence[str]) -> str:
    """Return the last line of the last non-empty file."""
    for one in reversed(paths):
        try:
            with open(one, "rb") as file:
                file.seek(max(0, container_logs.size_of(one) - _END))
                line = file.read(_END).rstrip().rpartition(b"\n")[2]
        except OSError:
            continue
        if line:
            return excerpt(container_logs.read(line).text.decode(errors="replace").strip(), _LAST)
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
            lines, end, rest = (rest + block).rpartition(b"\n")
            if end:
                yield lines + end, True
        if rest:
            yield rest, False


def _has(lines: bytes, text: str) -> bool:
    """Return whether any of these lines contains the text."""
    plain = text.encode()
    for written in dict.fromkeys((plain, *_in_json(text))):
        offset = lines.find(written)
        while offset >= 0:
            begin = lines.rfind(b"\n", 0, offset) + 1
            end = lines.find(b"\n", offset)
            end = len(lines) if end < 0 else end
            if plain in container_logs.read(lines[begin:end]).text:
                return True
            offset = lines.find(written, end)
    if b"\x1b" not in lines and b"\\u001b" not in lines:
        return False
    return any(
        plain in container_logs.strip_escapes(container_logs.read(line).text) for line in lines.split(b"\n")
    )


def _in_json(text: str) -> Iterator[bytes]:
    """Yield a text's JSON encodings, without and with the Go HTML escaping that Docker uses."""
    written = json.dumps(text, ensure_ascii=False)[1:-1]
    yield written.encode()
    for sign in "<>&":
        written = written.replace(sign, f"\\u{ord(sign):04x}")
    yield written.encode()
