"""Finds the words of a command that are only arguments, although a system program has the same name."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterable, Sequence
from contextlib import suppress

from runner.networks import program_lookup

SYSTEM_FOLDERS = ("/usr/bin/", "/bin/", "/usr/sbin/", "/sbin/")
_PYTHON = re.compile(r"python[\d.]*")
_STARTS_PROGRAMS = re.compile(rb"subprocess|\bos\.(?:exec|spawn|posix_spawn|system|popen)|from os import")
_LAUNCHER = re.compile(r".*(?:sh|exec|init|run|wrap\w*|launch\w*|super\w*)|tini|gosu|uv|node|java|ruby|perl")


def plain_arguments(commands: Iterable[Sequence[str]], folder: str) -> set[str]:
    """Return the words that occur only after a program that does not start others, as ``sync`` may.

    If in doubt, a word counts as a program, because a missed program could change unnoticed.
    """
    plain: set[str] = set()
    others: set[str] = set()
    for words in commands:
        words = words[1:] if words and words[0] == "exec" else words
        first = _first_argument(words, folder) if words else 0
        others.update(words[:first])
        plain.update(words[first:])
    return plain - others


def _first_argument(words: Sequence[str], folder: str) -> int:
    name = os.path.basename(words[0])
    if _PYTHON.fullmatch(name):
        script = _content(os.path.join(folder, words[1])) if words[1:] else b""
        return 2 if script and not _STARTS_PROGRAMS.search(script) else len(words)
    on_path = shutil.which(name, path=program_lookup.path()) or ""
    path = os.path.join(folder, words[0]) if "/" in words[0] else on_path
    # System programs include launchers, such as nice and timeout.
    may_launch = path.startswith(SYSTEM_FOLDERS) or _LAUNCHER.fullmatch(name) or "--" in words
    return len(words) if may_launch or _content(path, 4) != b"\x7fELF" else 1


def _content(path: str, size: int = 1 << 20) -> bytes:
    if os.path.isfile(path):
        with suppress(OSError), open(path, "rb") as file:
            return file.read(size)
    return b""
