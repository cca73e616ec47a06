"""Locating container runtime log files, and parsing their CRI and Docker JSON entries."""

from __future__ import annotations

import json
import os
import re
from datetime import datetime
from glob import glob
from typing import NamedTuple

from faults.agent.logs.word_search import contains

DOCKER_PIECE = 1 << 14
"""The size in bytes at which Docker splits long lines."""
_MAX_SYMLINKS = 40
_CRI = re.compile(rb"\d{4}-\d\d-\d\dT\S+ (stdout|stderr) ([PF])(?::\S*)? ")
_STAMP = re.compile(r"(.{19})(\.\d+)?(Z|[+-]\d\d:\d\d)")
_ESCAPE = re.compile(rb"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~])")
_ROOT = re.compile(r"(/proc/\d+/root)(/.*)")


class Entry(NamedTuple):
    """A fragment of a log line, and whether it ends the line.

    The fragments of a line share a ``stream``, and may be interleaved with those of another stream.
    """

    stream: str
    text: bytes
    ends: bool
    stamp: str = ""


def strip_escapes(text: bytes) -> bytes:
    """Remove terminal escape sequences, such as colour codes, and carriage returns at the ends of lines."""
    if b"\x1b" in text:
        text = _ESCAPE.sub(b"", text)
    return text.replace(b"\r\n", b"\n").rstrip(b"\r") if b"\r" in text else text


def may_be_framed(lines: bytes) -> bool:
    """Check cheaply whether any of these lines could be an entry of a container runtime."""
    return any(contains(lines, mark) for mark in (b'{"log":"', b" stdout ", b" stderr "))


def may_continue(lines: bytes) -> bool:
    """Check cheaply whether any of these lines could be an entry that a later entry continues."""
    if contains(lines, b'{"log":"'):
        # A piece that long covers one of these windows entirely.
        step = DOCKER_PIECE // 2
        return any(lines.find(b"\n", at, at + step) < 0 for at in range(0, len(lines) - step + 1, step))
    return contains(lines, b"stdout P") or contains(lines, b"stderr P")


def parse_timestamp(stamp: str) -> float | None:
    """Convert an entry's RFC 3339 timestamp to Unix time; return None if it is not valid."""
    parts = _STAMP.fullmatch(stamp)
    if parts is None:
        return None
    date_and_time, fraction, utc_offset = parts.groups()
    try:
        whole_seconds = datetime.fromisoformat(date_and_time + utc_offset.replace("Z", "+00:00"))
    except ValueError:
        return None
    return whole_seconds.timestamp() + float(fraction or 0)


def read(line: bytes) -> Entry:
    """Parse a CRI or Docker log entry. Return any other line unchanged, as a complete entry.

    The CRI format is ``TIME stdout|stderr TAGS TEXT``. The first tag is P for a partial line or F for the
    final fragment; further tags may follow after a colon. containerd also writes P if a program exits without
    a final newline.

    Docker writes ``{"log": …, "stream": …, "time": …}``, and a partial line has no newline in ``log``. A
    program's last output may lack the newline too, and the next start appends to the same file. So a fragment
    shorter than ``DOCKER_PIECE`` also ends its line.
    """
    cri = _CRI.match(line)
    if cri:
        return Entry(
            stream=cri[1].decode(),
            text=line[cri.end() :],
            ends=cri[2] == b"F",
            stamp=line[: cri.start(1) - 1].decode("latin-1"),
        )
    if line.startswith(b'{"log":"') and b'","stream":"std' in line:
        try:
            docker_entry = json.loads(line)
            text = str(docker_entry["log"]).encode("utf-8", "replace")
        except ValueError:
            return Entry(stream="", text=line, ends=True)
        ends_line = text.endswith(b"\n") or len(text) < DOCKER_PIECE
        return Entry(
            stream=str(docker_entry.get("stream", "")),
            text=text.rstrip(b"\n"),
            ends=ends_line,
            stamp=str(docker_entry.get("time", "")),
        )
    return Entry(stream="", text=line, ends=True)


def resolve_symlinks(path: str) -> str:
    """Resolve the symlinks of a ``/proc/PID/root/…`` path within that process's root.

    The kernel would resolve absolute symlinks against the agent's root. cri-dockerd links each pod's log to
    Docker's file, and hosts may link ``/var/log`` or ``/var/lib/docker`` to another disk.
    """
    match = _ROOT.fullmatch(path)
    if match is None:
        return path
    root, path_in_root = match[1], match[2]
    pending_names = path_in_root.split("/")[::-1]  # a stack of the components that remain to be resolved
    resolved = ""
    symlink_count = 0
    while pending_names:
        name = pending_names.pop()
        if name in ("", "."):
            continue
        if name == "..":
            resolved = os.path.dirname(resolved).rstrip("/")
            continue
        try:
            target = os.readlink(f"{root}{resolved}/{name}")
        except OSError:
            resolved += f"/{name}"
            continue
        symlink_count += 1
        if symlink_count > _MAX_SYMLINKS:
            return path
        resolved = "" if target.startswith("/") else resolved
        pending_names += target.split("/")[::-1]
    return root + resolved


def files(path: str) -> list[str]:
    """Return the resolved files that match a glob, oldest first by the runtime's numbering."""
    if "*" not in path:
        return [resolve_symlinks(path)]
    before_wildcard, _, _ = path.partition("*")
    folder, _, _ = before_wildcard.rpartition("/")
    paths = glob(resolve_symlinks(folder) + path[len(folder) :])
    # Shorter names come first, so that 9.log precedes 10.log.
    return [resolve_symlinks(file) for file in sorted(paths, key=lambda name: (len(name), name))]


def size(path: str) -> int:
    """Return the total size in bytes of the files that match a glob."""
    return sum(map(size_of, files(path)))


def size_of(file: str) -> int:
    """Return a file's size in bytes, or 0 if it is inaccessible."""
    try:
        return os.stat(file).st_size
    except OSError:
        return 0
