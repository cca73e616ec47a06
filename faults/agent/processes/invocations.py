"""What a node's processes execute behind any start script, and with which arguments and environment."""

from __future__ import annotations

import contextlib
import glob
import os
import re
import struct
from collections.abc import Generator, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from faults.agent.kernel.members import Member
from faults.agent.node_state import Node, Program
from faults.agent.processes import process_info
from faults.agent.processes.crash_rules import SHELLS
from faults.agent.processes.executables import is_program, script_of, sha256_of
from faults.agent.processes.process_roles import ProcessRoles

_MAX_PROCESSES = 64
_MAX_ARGUMENTS, _MAX_ARGUMENT_BYTES = 4096, 1 << 17
_CLASS_PATH = ("-cp", "-classpath", "--class-path")


def describe_nodes(
    nodes: Sequence[Node], members: Mapping[str, Sequence[Member]], *, details: bool
) -> Generator[None, None, Any]:
    """Return the reply to ``invocations``, yielding often. Nodes that end meanwhile are left out."""
    starts = [(node, node.version, node.pid) for node in nodes if members[node.name]]
    described = {}
    for node, version, pid in starts:
        own = members[node.name]
        oldest = min(own, key=lambda member: (member.started, member.pid)).pid
        roles = ProcessRoles(pid if pid and any(member.pid == pid for member in own) else oldest, own)
        # ``ProcessRoles`` looks for servers only among several processes.
        listens = bool(roles.servers) or (len(own) == 1 and process_info.listens(oldest, os.getpid()))
        declared = node.spec.program(version if version in node.spec.versions else None)
        processes = []
        yield
        for process, role in _roles(roles):
            try:
                invocation = _Invocation(process, declared, node.spec.cwd)
                programs = []
                for name, path in invocation.programs():
                    programs.append([name, (yield from sha256_of(path))])
                row = {"role": role, "programs": programs, "is_shell": roles.names[process] in SHELLS}
                processes.append({**row, **(invocation.details() if details else {})})
            except OSError:  # it has ended, or may not be inspected
                if role == "main":
                    break
        else:
            described[node.name] = {
                "version": version,
                "pid": roles.main,
                "listens": listens,
                "processes": processes,
            }
    return {"nodes": described}


def _roles(roles: ProcessRoles) -> list[tuple[int, str]]:
    """Return the processes that do the node's work, those that started them, and its other programs."""
    by_pid = dict.fromkeys(roles.principals, "main")
    for pid in roles.principals:
        for ancestor in roles.ancestors(pid):
            by_pid.setdefault(ancestor, "wrapper")
    for pid in roles.programs:
        if pid not in roles.log_readers:
            by_pid.setdefault(pid, "helper")
    return list(by_pid.items())[:_MAX_PROCESSES]


class _Invocation:
    """One process. What it has overwritten with a process title is taken from the ``declared`` command."""

    def __init__(self, pid: int, declared: Program, declared_folder: str | None) -> None:
        """Read the process. Raises OSError."""
        self._proc, self._root = f"/proc/{pid}", f"/proc/{pid}/root"
        self._exe = os.readlink(f"{self._proc}/exe").removesuffix(" (deleted)")
        self._invoked, argv = _command_line(self._proc)
        variables = _strings(Path(f"{self._proc}/environ").read_bytes())
        has_env = bool(variables) and all(re.match(r"[^\s=]+=", variable) for variable in variables)
        self._env = dict(one.split("=", 1) for one in variables) if has_env else dict(declared.env)
        self._arguments, self._declared = argv, declared
        self._is_hidden = argv is None or not has_env
        # A shell's PWD keeps the symlinks in its path, and a program may have changed its folder since.
        folders = [self._env.get("PWD"), os.readlink(f"{self._proc}/cwd"), declared_folder]
        self._folders = list(dict.fromkeys(one for one in folders if one and one.startswith("/")))
        self._folders.sort(key=lambda one: not _is_same_file(self._root + one, f"{self._proc}/cwd"))

    def programs(self) -> Iterator[tuple[str, str]]:
        """Yield the executable, its script and its jars, each as (name, path to read it from).

        A name keeps the symlinks through which the file was started, so that a retargeted link shows.
        """
        exe, arguments = f"{self._proc}/exe", (self._arguments or [""])[1:]
        words = [self._invoked, *(self._arguments or ())[:1]]
        paths = (os.path.normpath(os.path.join(folder, word)) for word in words for folder in self._folders)
        name = next((path for path in paths if _is_same_file(self._root + path, exe)), self._exe)
        yield name, exe
        prefix = glob.escape(self._root + os.path.dirname(os.path.dirname(name)))
        installed = [one[len(self._root) :] for one in glob.glob(f"{prefix}/lib/python*/site-packages")]
        modules = [*self._env.get("PYTHONPATH", "").split(":"), *installed]
        scripts = (
            script_of(arguments, self._root + folder, root=self._root, modules=modules)
            for folder in self._folders
        )
        for path in dict.fromkeys([next(filter(None, scripts), ""), *self._jars(arguments)]):
            if path:
                yield os.path.normpath(path[len(self._root) :]), path

    def _jars(self, arguments: Sequence[str]) -> Iterator[str]:
        if os.path.basename(self._exe) != "java":
            return
        given = [value for option, value in zip(arguments, arguments[1:]) if option in _CLASS_PATH]
        for entry in (given[-1] if given else self._env.get("CLASSPATH", "")).split(":"):
            path = self._root + os.path.join(self._folders[0], entry)
            is_wildcard = path.endswith("*")
            yield from filter(
                is_program, sorted(glob.glob(f"{glob.escape(path[:-1])}*.jar")) if is_wildcard else [path]
            )

    def details(self) -> dict[str, Any]:
        """Return how the process was started, and the files that it has mapped or opened."""
        maps = os.fsdecode(Path(f"{self._proc}/maps").read_bytes())
        libraries = set(re.findall(r"(?m)^\S+ ..x. \S+ \S+ \S+ +(/.*)$", maps))
        writes, stdin = set(), ""
        for fd in os.listdir(f"{self._proc}/fd"):
            with contextlib.suppress(OSError):
                path = os.readlink(f"{self._proc}/fd/{fd}")
                if not path.startswith("/"):
                    continue
                if os.lstat(f"{self._proc}/fd/{fd}").st_mode & 0o200:  # the link has the descriptor's mode
                    writes.add(path)
                elif path.endswith(".jar"):
                    libraries.add(path)
                elif fd == "0":
                    stdin = path
        return {
            "argv": ["", *self._declared.run] if self._arguments is None else self._arguments,
            "env": self._env,
            "folders": self._folders,
            "limits": Path(f"{self._proc}/limits").read_text(),
            "libraries": sorted(path for path in libraries - {self._exe} if not path.endswith(" (deleted)")),
            "writes": sorted(writes),
            "stdin": stdin,
            "is_hidden": self._is_hidden,
        }


def _command_line(proc: str) -> tuple[str, list[str] | None]:
    """Return the path that was given to ``execve``, and the arguments; None if a process title hides them.

    Redis and libbsd write their title over the arguments, but point the vector on the stack at copies.
    """
    raw = Path(f"{proc}/cmdline").read_bytes()
    shown = _strings(raw)
    invoked = ""
    with contextlib.suppress(OSError, ValueError, OverflowError, struct.error):
        # After the command name: the stack's start (25), and the area of arguments and variables (45 to 48).
        fields = Path(f"{proc}/stat").read_bytes().rpartition(b")")[2].split()
        stack, start, end = (int(fields[index]) for index in (25, 45, 48))
        with open(f"{proc}/mem", "rb", buffering=0) as memory:

            def text_at(address: int) -> str:
                return os.fsdecode(
                    os.pread(memory.fileno(), _MAX_ARGUMENT_BYTES, address).partition(b"\0")[0]
                )

            invoked = text_at(end)  # AT_EXECFN follows the variables
            (count,) = struct.unpack("P", os.pread(memory.fileno(), 8, stack))
            if count == len(shown):
                return invoked, shown
            if 0 < count <= _MAX_ARGUMENTS:
                _, *addresses = struct.unpack(f"{count}P", os.pread(memory.fileno(), 8 * count, stack + 8))
                if all(address and not start <= address < end for address in addresses):
                    return invoked, [invoked, *map(text_at, addresses)]
    is_title = not shown or raw.endswith(b"\0\0") or (len(shown) == 1 and " " in shown[0])
    return invoked, None if is_title else shown


def _strings(data: bytes) -> list[str]:
    return os.fsdecode(data).removesuffix("\0").split("\0") if data else []


def _is_same_file(path: str, other: str) -> bool:
    try:
        return os.path.samefile(path, other)
    except OSError:
        return False
