"""The code that a running process loads besides its executable and script, on this machine."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import Any

from faults.agent.processes.executables import SCRIPTS
from runner.engine.input_hashes import content_sha256
from runner.records.running_programs import RunningProgram
from runner.scenario.files.command_files import CommandFiles
from runner.scenario.files.referenced_files import is_top_level, members

Process = Mapping[str, Any]
"""A process in the agent's reply to ``invocations``, with its details."""
_SYSTEM = ("/usr/lib", "/lib", "/usr/bin/", "/usr/sbin/", "/usr/local/bin/", "/bin/", "/sbin/")
_CODE = (*SCRIPTS, ".class", ".node", ".wasm")


def sha256_of(path: str) -> str:
    """Hash a file, or the code in a folder whose path ends with a slash. Empty if it cannot be read."""
    if path.endswith("/"):
        hashes = sorted(map(sha256_of, code_in(path)))
        return hashlib.sha256(" ".join(hashes).encode()).hexdigest() if hashes else ""
    try:
        stat = os.stat(path)
        stamp = stat.st_ino, stat.st_size, stat.st_ctime_ns
        return _cached_sha256(path, *stamp) if os.path.isfile(path) else ""
    except OSError:
        return ""


@lru_cache(maxsize=1 << 15)
def _cached_sha256(path: str, *_stamp: int) -> str:
    return content_sha256(path)


def code_in(folder: str) -> list[str]:
    """Return the scripts, classes and jars below a folder."""
    return [path for path in members(folder) if path.endswith(_CODE)]


def changed_on_disk(programs: Sequence[RunningProgram]) -> Iterator[str]:
    """Describe the programs whose path now leads to other content.

    A start script may install each version at one path. A program that is gone may have been temporary.
    """
    ran = {(one.name, one.sha256) for one in programs}
    for one in {one.name: one for one in sorted(programs) if one.is_shared}.values():
        if (now := sha256_of(one.name)) and (one.name, now) not in ran:
            yield f"node program {one.name} ({one.sha256[:7]} → {now[:7]})"


def is_own_folder(folder: str, project: str) -> bool:
    """Return whether a folder can belong to one release: it is not the system's, and lacks the scenario."""
    is_system = f"{folder}/".startswith(_SYSTEM) or folder in ("/usr", "/usr/local") or is_top_level(folder)
    return not is_system and not Path(project).resolve().is_relative_to(Path(folder).resolve())


def release_folder(program: str) -> str:
    """Return a program's installation folder: that of its npm package, or the one above ``bin``."""
    folder = Path(program).resolve().parent
    if program.endswith(("js", ".ts")):
        folder = next(
            (one for one in (folder, *folder.parents[:2]) if (one / "package.json").exists()), folder
        )
    return str(folder.parent if folder.name == "bin" else folder)


def libraries(process: Process) -> list[str]:
    """Return the shared libraries and jars that a process has loaded, other than the system's."""
    return [path for path in process["libraries"] if not path.startswith(_SYSTEM)]


def modules(process: Process, project: str) -> list[str]:
    """Return a Python script's imports, or the folders (with a final slash) of another script's code."""
    executable, *scripts = (name for name, _ in process["programs"])
    folder = process["folders"][0]
    if os.path.basename(os.path.realpath(executable)).startswith(("python", "pypy")):
        path = tuple(filter(None, process["env"].get("PYTHONPATH", "").split(":")))
        return _imports(scripts[0], sha256_of(scripts[0]), folder, path) if scripts else []
    class_paths = (value for option, value in pairwise(process["argv"]) if option in ("-cp", "-classpath"))
    folders = [
        os.path.normpath(os.path.join(folder, one)) for value in class_paths for one in value.split(":")
    ]
    if not process["is_shell"]:
        folders += (
            release_folder(one) for one in scripts if one.endswith(_CODE) and not one.endswith(".jar")
        )
    return [f"{one}/" for one in folders if os.path.isdir(one) and is_own_folder(one, project)]


@lru_cache(maxsize=64)
def _imports(script: str, _content: str, folder: str, python_path: Sequence[str]) -> list[str]:
    return sorted(CommandFiles([script], folder, search=False, python_path=python_path).files - {script})
