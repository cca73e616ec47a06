"""Telling a node's programs from the wrappers and log pipes around them."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import stat
from collections.abc import Iterator, Sequence

from faults.agent.kernel.members import Member
from faults.agent.processes import process_info
from faults.agent.processes.crash_rules import SHELLS, UTILITIES

_MAX_SCRIPT_BYTES = 1 << 17


class ProcessRoles:
    """A snapshot of a node's processes. Lists of PIDs have the main process first, and then the oldest."""

    def __init__(self, main: int, members: Sequence[Member]) -> None:
        self.main = main
        self._parents = {main: 0} | {
            member.pid: member.parent for member in sorted(members, key=lambda one: (one.started, one.pid))
        }
        self.names = {pid: process_info.executable(pid) for pid in self._parents}
        self.programs = [pid for pid, name in self.names.items() if name and name not in UTILITIES]
        self.servers: list[int] = []
        self.log_readers: set[int] = set()
        if len(self.names) > 1:
            self.servers = [pid for pid in self.programs if process_info.listens(pid, self._parents[pid])]
            outputs = {_pipe(pid, fd) for pid in self.names for fd in (1, 2)} - {None}
            self.log_readers = {pid for pid in self.names if _pipe(pid, 0) in outputs} - {main, *self.servers}
            if self.log_readers.issuperset(self.programs):  # as in ``yes | node``
                self.log_readers.difference_update(self.programs)

    @property
    def principals(self) -> list[int]:
        """The processes that do the node's work: its servers, or else its first program."""
        return self.servers or [
            next((pid for pid in self.programs if pid not in self.log_readers), self.main)
        ]

    @property
    def roots(self) -> set[int]:
        """The processes that were started from outside the node."""
        return {pid for pid, parent in self._parents.items() if parent not in self._parents}

    def ancestors(self, pid: int) -> Iterator[int]:
        """Yield a process's ancestors within the node."""
        for _ in self._parents:
            if (pid := self._parents[pid]) not in self._parents:
                return
            yield pid

    def recipients(self, signum: int) -> set[int]:
        """Return the processes to signal so that each program gets the signal once, and keeps its output."""
        candidates = self.names.keys() - self.log_readers
        if len(candidates) == 1 or not self.programs:
            return candidates
        handlers = {pid for pid in candidates if self._takes_charge(pid, signum)}
        outermost = {pid for pid in handlers if handlers.isdisjoint(self.ancestors(pid))}
        if self.names[self.main] in SHELLS and not _has_signal(self.main, "SigCgt", signum):
            outermost.add(self.main)  # or its script would go on, perhaps to start the program again
        return outermost

    def _takes_charge(self, pid: int, signum: int) -> bool:
        if self.names[pid] in SHELLS:
            return _has_signal(pid, "SigCgt", signum) and _forwards(_script(pid), signum)
        return pid in self.programs and (pid in self.principals or not _has_signal(pid, "SigIgn", signum))


def _pipe(pid: int, fd: int) -> tuple[int, int] | None:
    with contextlib.suppress(OSError):
        if stat.S_ISFIFO((status := os.stat(f"/proc/{pid}/fd/{fd}")).st_mode):
            return status.st_dev, status.st_ino
    return None


def _has_signal(pid: int, mask: str, signum: int) -> bool:
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status", errors="replace") as file:
        return any(int(line.split()[1], 16) >> (signum - 1) & 1 for line in file if line.startswith(mask))
    return False


def _script(pid: int) -> str:
    """Return a shell's arguments and its script file, which dash keeps on descriptor 10 and bash on 255."""
    parts = []
    for path in filter(os.path.isfile, (f"/proc/{pid}/{name}" for name in ("cmdline", "fd/10", "fd/255"))):
        with contextlib.suppress(OSError), open(path, errors="replace") as file:
            parts.append(file.read(_MAX_SCRIPT_BYTES))
    return re.sub(r"(?m)^[ \t]*#.*", "", "\n".join(parts))


def _forwards(script: str, signum: int) -> bool:
    # The kernel's masks do not suffice: bash catches every signal for an EXIT trap, and a shell defers its
    # traps while a program runs in the foreground.
    name = signal.Signals(signum).name.removeprefix("SIG")
    traps = re.findall(rf"""\btrap\s+('[^']*'|"[^"]*"|\S+)[\w \t]*\s(?:(?:SIG)?{name}|{signum})\b""", script)
    outside_traps = script
    for handler in traps:
        function = re.escape(handler.strip("'\""))
        outside_traps = re.sub(rf"(?s)\b{function}\s*(\(\))?\s*{{.*?[\s;]}}", "", outside_traps).replace(
            handler, ""
        )
    return bool(traps and re.search(r"\bp?kill\b", script) and re.search(r"\bwait\b", outside_traps))
