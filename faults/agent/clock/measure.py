"""Measurement of a target's clock offset without stopping or changing the target.

The *mirror* is a helper process that copies the target's vDSO over its own and calls it between two readings
of the real clock. A process that bypasses the vDSO sees the real clock despite the patch; ``uses_vdso``
detects those whose files do not contain the vDSO symbol name. A program that contains the name but still
makes direct system calls cannot be detected, which is a documented limit.
"""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os
import signal
import socket
import struct
from dataclasses import dataclass

from faults.agent.clock import vdso
from faults.agent.clock.errors import Refusal
from faults.agent.clock.skew_parameters import SECOND
from faults.agent.clock.supported_architectures import current_architecture

ROUNDS = 25
_RESPONSE = struct.Struct("<qqqq")
_LARGEST = 1 << 30


class _Timespec(ctypes.Structure):
    _fields_ = [("s", ctypes.c_int64), ("ns", ctypes.c_int64)]

    def total(self) -> int:
        return int(self.s) * SECOND + int(self.ns)


@dataclass(frozen=True)
class Reading:
    """A measurement: at real time ``at_ns`` the clock was ahead by ``offset_ns`` ± ``error_ns``."""

    at_ns: int
    offset_ns: int
    error_ns: int


class Mirror:
    """A helper process that measures clock offsets by running a copy of the target's vDSO.

    Fork it before creating threads or large data; stop it with ``end``.
    """

    def __init__(self) -> None:
        parent_sock, child_sock = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        vdso.own_vdso()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                close_other_fds(child_sock.fileno())
                _serve_mirror(child_sock)
            finally:
                os._exit(0)
        child_sock.close()
        parent_sock.settimeout(2)
        self._socket = parent_sock

    def read(self, image: bytes) -> Reading:
        """Measure the clock offset that a process with this vDSO image sees now.

        Raises Refusal if the mirror does not respond, or if gettimeofday and clock_gettime disagree.
        """
        try:
            self._socket.send(image)
            answer = self._socket.recv(_RESPONSE.size)
        except OSError as e:
            raise Refusal(f"the clock measurement process does not respond ({e})") from None
        if len(answer) != _RESPONSE.size:
            raise Refusal("the clock measurement process has died")
        at, offset, window, other = _RESPONSE.unpack(answer)
        if abs(other) > SECOND // 50:
            raise Refusal(f"gettimeofday differs from clock_gettime by {other} ns")
        return Reading(at, offset, window // 2 + 1)

    def end(self) -> None:
        """Stop and reap the helper process that measures clock offsets."""
        self._socket.close()
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self.pid, 0)


def close_other_fds(*keep_fd: int) -> None:
    """Close all file descriptors except ``keep_fd``, stdin, stdout and stderr."""
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in keep_fd:
            with contextlib.suppress(OSError):
                os.close(int(name))


def _serve_mirror(requests: socket.socket) -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    base, own = vdso.own_vdso()
    facts = vdso.parse(own).functions
    clocks, days = current_architecture().functions[:2]
    call = ctypes.CDLL(None).syscall
    clock = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_void_p)(base + facts[clocks.name][0])
    day = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p)(base + facts[days.name][0])
    memory = os.open("/proc/self/mem", os.O_RDWR)
    before, seen, after = _Timespec(), _Timespec(), _Timespec()
    first, last = ctypes.byref(before), ctypes.byref(after)
    address = ctypes.addressof(seen)
    while image := requests.recv(len(own) + 1):
        if len(image) != len(own):
            break
        os.pwrite(memory, image, base)
        best = (1 << 62, 0, 0)
        for _ in range(ROUNDS):
            call(clocks.call, 0, first)
            clock(0, address)
            call(clocks.call, 0, last)
            start, stop = before.total(), after.total()
            if 0 <= stop - start < best[0]:
                best = (stop - start, (start + stop) // 2, seen.total() - (start + stop) // 2)
        other = 1 << 62
        for _ in range(3):  # repeat, because a strobe may flip between the two calls
            clock(0, ctypes.addressof(before))
            day(address, None)
            other = min(other, int(seen.s) * SECOND + int(seen.ns) * 1000 - before.total(), key=abs)
        os.pwrite(memory, own, base)
        requests.send(_RESPONSE.pack(best[1], best[2], best[0], other))


def uses_vdso(pid: int) -> bool:
    """Return whether the process may be reading the clock through the vDSO.

    True if any of its mapped executable files contains the vDSO's clock_gettime symbol name or is unreadable.
    """
    unread = False
    for path in _program_files(pid):
        try:
            if _contains_vdso_symbol(path):
                return True
        except OSError:
            unread = True
    return unread


def _program_files(pid: int) -> list[str]:
    """List the process's mapped executable files: libc, then the program, then the rest."""
    paths: dict[str, None] = {}
    try:
        with open(f"/proc/{pid}/maps") as rows:
            for row in rows:
                words = row.rstrip("\n").split(None, 5)
                if len(words) == 6 and words[1][2] == "x" and words[5].startswith("/"):
                    paths[f"/proc/{pid}/root{words[5]}"] = None
    except OSError:
        return []
    libraries = [p for p in paths if os.path.basename(p).startswith(("libc.", "libc-", "ld-musl"))]
    return [*libraries, f"/proc/{pid}/exe", *(p for p in paths if p not in libraries)]


_named: dict[tuple[int, int, int, int], bool] = {}  # cache by file identity; a run has few programs


def _contains_vdso_symbol(path: str) -> bool:
    status = os.stat(path)
    key = (status.st_dev, status.st_ino, status.st_mtime_ns, status.st_size)
    if key not in _named:
        if not 0 < status.st_size < _LARGEST:
            return False
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            _named[key] = data.find(current_architecture().functions[0].name.encode()) >= 0
    return _named[key]
