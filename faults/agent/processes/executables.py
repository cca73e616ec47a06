"""The executables and scripts that processes run, and their SHA-256."""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from faults.agent.event_loop import Loop

SCRIPTS = frozenset(
    (".cjs", ".exs", ".jar", ".js", ".lua", ".mjs", ".php", ".pl", ".py", ".pyz", ".rb", ".sh", ".ts")
)
"""Extensions of interpreted programs. Other files must be executable: a command may also name secrets, and
the plain hash of a short secret reveals it.
"""
_CHUNK_BYTES = 1 << 19
_digests: dict[tuple[int, ...], str] = {}


def is_program(path: str) -> bool:
    """Return whether a path is an executable file or a script."""
    return os.path.isfile(path) and (os.path.splitext(path)[1] in SCRIPTS or os.access(path, os.X_OK))


def script_of(arguments: Sequence[str], folder: str, *, root: str = "", modules: Sequence[str] = ()) -> str:
    """Return the path of the script that an interpreter runs, or "" if its ``arguments`` name none.

    This is the first argument that names a script or an executable file. For Python's ``-m a.b``, it is
    ``a/b.py`` or ``a/b/__main__.py``, which may also be in one of the folders ``modules``. A relative path is
    looked up in ``folder``. An absolute path is looked up below ``root``, the process's root directory.
    """
    for previous_argument, argument in zip(["", *arguments], arguments):
        candidates = [argument]
        if previous_argument == "-m":
            stems = [os.path.join(base, argument.replace(".", "/")) for base in ("", *modules)]
            candidates = [stem + ending for stem in stems for ending in (".py", "/__main__.py")]
        for candidate in candidates:
            path = root + candidate if candidate.startswith("/") else os.path.join(folder, candidate)
            if not candidate.startswith("-") and is_program(path):
                return path
    return ""


def of_processes(pids: Collection[int]) -> Iterator[tuple[str, str, bool]]:
    """Yield the executable of each process, and the script that it runs, if any.

    Each item is (path as the process sees it, path to read it from, whether the parent is among ``pids``).
    Processes that have exited or cannot be inspected are skipped.
    """
    for pid in pids:
        proc = f"/proc/{pid}"
        try:
            exe_path, cwd = os.readlink(f"{proc}/exe"), os.readlink(f"{proc}/cwd")
            argv = Path(f"{proc}/cmdline").read_bytes().decode(errors="surrogateescape").split("\0")
            # The parent is the second field after the parenthesized command name.
            parent_pid = int(Path(f"{proc}/stat").read_bytes().rpartition(b")")[2].split()[1])
            is_child = parent_pid in pids
        except (OSError, IndexError):
            continue
        yield exe_path, f"{proc}/exe", is_child  # the running file, even if it was replaced on disk
        root = f"{proc}/root"
        if script := script_of(argv[1:], root + cwd, root=root):
            yield os.path.normpath(script.removeprefix(root)), script, is_child


def identify(loop: Loop, pids: Mapping[str, Collection[int]], done: Callable[[Any], None]) -> None:
    """Hash the programs of nodes (name → PIDs), and pass ``{"programs": rows}`` to ``done``."""

    def hash_programs() -> Generator[None, None, Any]:
        rows = []
        for node, node_pids in pids.items():
            for name, path, is_child in of_processes(node_pids):
                with contextlib.suppress(OSError):  # the process has exited
                    sha256 = yield from sha256_of(path)
                    rows.append({"node": node, "program": name, "sha256": sha256, "child": is_child})
        return {"programs": rows}

    in_steps(loop, hash_programs(), done)


def in_steps(loop: Loop, work: Generator[None, None, Any], done: Callable[[Any], None]) -> None:
    """Advance ``work`` once per turn of the event loop, so that it delays no timer; pass on its result."""
    try:
        next(work)
    except StopIteration as end:
        done(end.value)
    else:
        loop.after(0, lambda: in_steps(loop, work, done))


def sha256_of(path: str) -> Generator[None, None, str]:
    """Return a file's SHA-256, yielding after each chunk. It is read again only after it was written."""
    with open(path, "rb") as file:
        stat = os.fstat(file.fileno())
        key = stat.st_dev, stat.st_ino, stat.st_size, stat.st_ctime_ns
        if key not in _digests:
            digest = hashlib.sha256()
            while chunk := file.read(_CHUNK_BYTES):
                digest.update(chunk)
                yield
            _digests[key] = digest.hexdigest()
    return _digests[key]
