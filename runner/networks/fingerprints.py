"""Identifies the nodes' programs by SHA-256 for the ``programs`` event, emitted once per run.

Drivers supply commands or processes, and this module resolves them to files. Each file is hashed once, in a
background thread, so that large files do not delay the run.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from faults.agent.processes import executables
from runner.networks.agents.link import LinkError, OnEvent

_TOOL = re.compile(r"^(/usr)?/bin/|/\.?(\w+env|asdf)/(shims|libexec|plugins)/")
"""A system tool, or a script through which a version manager such as pyenv starts an interpreter."""


@dataclass(frozen=True)
class NodeProgram:
    """A program run by a group's nodes. ``file`` is the path to hash; if empty, ``sha256`` is used."""

    group: str
    name: str
    file: str = ""
    sha256: str | None = None
    version: str = ""
    """The key in the group's ``versions``; empty for the initial program."""
    child: bool = False
    """Whether another process of the node started it."""
    native: bool = False
    """Whether it is an image, or the command's own executable and neither a shell nor a script."""


def of_command(
    group: str, words: Sequence[str], *, folder: str, path: str, version: str = ""
) -> Iterator[NodeProgram]:
    """Yield the executable of the command ``words``, and any script or program that it is given to run.

    ``folder`` is the command's working directory, and ``path`` is its PATH.
    """
    if not words:
        return
    name = words[0]
    file = os.path.join(folder, name) if "/" in name else shutil.which(name, path=path) or name
    executable = NodeProgram(group, os.path.normpath(file), file, version=version)
    yield replace(executable, native=not may_be_wrapper(executable))
    if script := executables.script_of(words[1:], folder):
        yield NodeProgram(group, os.path.normpath(script), script, version=version)


def of_process(group: str, *pids: int) -> Iterator[NodeProgram]:
    """Yield the programs of one node's processes on this machine."""
    for name, path, child in executables.of_processes(pids):
        yield NodeProgram(group, name, path, child=child)


def of_agents(request: Callable[..., Any], groups: Mapping[str, str]) -> Iterator[NodeProgram]:
    """Have the agents hash the nodes' programs on their hosts, and yield the results.

    ``request`` sends a request to the agents, and ``groups`` maps each node to its group.
    """
    # A failed request is safe to ignore: the run reports a lost host anyway, and a gate does not approve a
    # launch if the programs are unknown.
    with suppress(LinkError):
        for row in request("programs", nodes=list(groups), within_s=120)["programs"]:
            yield NodeProgram(groups[row["node"]], row["program"], sha256=row["sha256"], child=row["child"])


def may_be_wrapper(program: NodeProgram) -> bool:
    """Return whether a program is a shell or a script, and so may only start the real one."""
    if os.path.basename(program.file) in ("sh", "bash", "dash", "zsh", "env"):
        return True
    try:
        with open(program.file, "rb") as file:
            return file.read(4) != b"\x7fELF"
    except OSError:
        return False


def behind_wrappers(named: Sequence[NodeProgram], running: Iterable[NodeProgram]) -> Iterator[NodeProgram]:
    """Yield the running programs that the commands do not name, except a wrapper's passing system tools."""
    known = {(program.group, os.path.realpath(program.file)) for program in named}
    for program in running:
        is_tool = program.child and _TOOL.search(program.name)
        if not is_tool and (program.group, os.path.realpath(program.name)) not in known:
            yield replace(program, child=True)


def of_image(group: str, name: str, digest: str) -> NodeProgram:
    """Describe a container image by the digest (``[NAME@]sha256:…``) that its engine reports."""
    _, separator, sha256 = digest.rpartition("sha256:")
    return NodeProgram(group, name, sha256=sha256 if separator else None, native=True)


def emit_programs(programs: Iterable[NodeProgram], on_event: OnEvent) -> None:
    """Hash the programs in a background thread, then emit the ``programs`` event."""
    unique = list(dict.fromkeys(programs))

    def hash_and_emit() -> None:
        hashes: dict[tuple[int, int], str] = {}
        entries = {  # keyed by content, to drop duplicates
            tuple(entry.items()): entry for entry in (_fingerprint(program, hashes) for program in unique)
        }
        on_event({"event": "programs", "at": time.monotonic(), "programs": list(entries.values())})

    if unique:
        threading.Thread(target=hash_and_emit, name="programs", daemon=True).start()


def _fingerprint(program: NodeProgram, hashes: dict[tuple[int, int], str]) -> dict[str, Any]:
    """Return a program's entry in the ``programs`` event. ``hashes`` caches digests by device and inode."""
    sha256, reason = program.sha256, ""
    if program.file:
        try:
            with open(program.file, "rb") as file:
                stat = os.fstat(file.fileno())
                key = stat.st_dev, stat.st_ino
                if key not in hashes:
                    hashes[key] = hashlib.file_digest(file, "sha256").hexdigest()
                sha256 = hashes[key]
        except OSError as error:
            reason = f"cannot read the executable: {error.strerror}"
    entry = {"group": program.group, "program": program.name, "sha256": sha256}
    optional = {"version": program.version, "why": reason, "child": program.child, "native": program.native}
    return entry | {field: value for field, value in optional.items() if value}
