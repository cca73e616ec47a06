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
_CLOCK_REALTIME = 0
_UNMEASURED_NS = 1 << 62
"""The initial value of a minimum, larger than any measured time."""
_RESPONSE = struct.Struct("<qqqq")


class _Timespec(ctypes.Structure):
    _fields_ = [("s", ctypes.c_int64), ("ns", ctypes.c_int64)]

    def total(self) -> int:
        """Return the time in nanoseconds."""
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
        # Read and cache this process's vDSO before the fork, so that a Refusal is raised in the parent.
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
            response = self._socket.recv(_RESPONSE.size)
        except OSError as e:
            raise Refusal(f"the clock measurement process does not respond ({e})") from None
        if len(response) != _RESPONSE.size:
            raise Refusal("the clock measurement process has died")
        at_ns, offset_ns, window_ns, disagreement_ns = _RESPONSE.unpack(response)
        if abs(disagreement_ns) > SECOND // 50:  # 20 ms
            raise Refusal(f"gettimeofday differs from clock_gettime by {disagreement_ns} ns")
        # The skewed clock was read within a window whose middle is ``at_ns``, so the error is half of it.
        return Reading(at_ns, offset_ns, error_ns=window_ns // 2 + 1)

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
    """Measure the clock offset of each vDSO image received on the socket, until it closes.

    The image temporarily replaces this process's vDSO, so that this process sees the target's clock.
    """
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, signal.SIG_IGN)
    base, own_image = vdso.own_vdso()
    clocks = _Clocks(base, own_image)
    memory_fd = os.open("/proc/self/mem", os.O_RDWR)
    while image := requests.recv(len(own_image) + 1):  # one extra byte reveals an oversized image
        if len(image) != len(own_image):
            break
        os.pwrite(memory_fd, image, base)
        real_time_ns, offset_ns, window_ns = clocks.measure_offset()
        disagreement_ns = clocks.measure_disagreement()
        os.pwrite(memory_fd, own_image, base)
        requests.send(_RESPONSE.pack(real_time_ns, offset_ns, window_ns, disagreement_ns))


class _Clocks:
    """Reads the real clock by system call, and the skewed clock through the image in this process's vDSO."""

    def __init__(self, base: int, own_image: bytes) -> None:
        """Make the vDSO's functions callable. They run the code of whichever image is at ``base``."""
        functions = vdso.parse(own_image).functions
        gettime, timeofday = current_architecture().functions[:2]
        self._syscall = ctypes.CDLL(None).syscall
        self._gettime_number = gettime.call
        gettime_offset, _ = functions[gettime.name]
        gettime_type = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_void_p)
        self._vdso_clock_gettime = gettime_type(base + gettime_offset)
        timeofday_offset, _ = functions[timeofday.name]
        timeofday_type = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p)
        self._vdso_gettimeofday = timeofday_type(base + timeofday_offset)

    def measure_offset(self) -> tuple[int, int, int]:
        """Return the real time, the skewed clock's offset from it and the measurement's window, all in ns.

        Each round reads the skewed clock between two readings of the real clock. The window is the time
        between those two, and the round with the narrowest window gives the result.
        """
        # Look everything up in advance, to keep the windows narrow.
        syscall, gettime_number = self._syscall, self._gettime_number
        vdso_clock_gettime = self._vdso_clock_gettime
        before, skewed, after = _Timespec(), _Timespec(), _Timespec()
        before_pointer, after_pointer = ctypes.byref(before), ctypes.byref(after)
        skewed_address = ctypes.addressof(skewed)
        best_window_ns, real_time_ns, offset_ns = _UNMEASURED_NS, 0, 0
        for _ in range(ROUNDS):
            syscall(gettime_number, _CLOCK_REALTIME, before_pointer)
            vdso_clock_gettime(_CLOCK_REALTIME, skewed_address)
            syscall(gettime_number, _CLOCK_REALTIME, after_pointer)
            start, stop = before.total(), after.total()
            if 0 <= stop - start < best_window_ns:
                best_window_ns, real_time_ns = stop - start, (start + stop) // 2
                offset_ns = skewed.total() - real_time_ns
        return real_time_ns, offset_ns, best_window_ns

    def measure_disagreement(self) -> int:
        """Return by how many ns the vDSO's gettimeofday is ahead of its clock_gettime."""
        timespec, timeval = _Timespec(), _Timespec()
        disagreement_ns = _UNMEASURED_NS
        for _ in range(3):  # keep the closest result: a strobing offset may flip between the two calls
            self._vdso_clock_gettime(_CLOCK_REALTIME, ctypes.addressof(timespec))
            self._vdso_gettimeofday(ctypes.addressof(timeval), None)
            microseconds = int(timeval.ns)  # a timeval has the same layout, but another unit
            timeofday_ns = int(timeval.s) * SECOND + microseconds * 1000
            disagreement_ns = min(disagreement_ns, timeofday_ns - timespec.total(), key=abs)
        return disagreement_ns


def uses_vdso(pid: int) -> bool:
    """Return whether the process may be reading the clock through the vDSO.

    True if any of its mapped executable files contains the vDSO's clock_gettime symbol name or is unreadable.
    """
    any_unreadable = False
    for path in _program_files(pid):
        try:
            if _contains_vdso_symbol(path):
                return True
        except OSError:
            any_unreadable = True
    return any_unreadable


def _program_files(pid: int) -> list[str]:
    """List the process's mapped executable files: libc, then the program, then the rest."""
    paths: dict[str, None] = {}
    try:
        with open(f"/proc/{pid}/maps") as rows:
            for row in rows:
                fields = row.rstrip("\n").split(None, 5)
                # Fields: address range, permissions, offset, device, inode, path.
                if len(fields) == 6 and fields[1][2] == "x" and fields[5].startswith("/"):
                    paths[f"/proc/{pid}/root{fields[5]}"] = None
    except OSError:
        return []
    libc_paths = [path for path in paths if os.path.basename(path).startswith(("libc.", "libc-", "ld-musl"))]
    return [*libc_paths, f"/proc/{pid}/exe", *(path for path in paths if path not in libc_paths)]


# A cache by file identity. A run has few programs.
_has_symbol_by_file: dict[tuple[int, int, int, int], bool] = {}


def _contains_vdso_symbol(path: str) -> bool:
    """Return whether a file contains the name of the vDSO's clock_gettime. Raises OSError."""
    status = os.stat(path)
    key = (status.st_dev, status.st_ino, status.st_mtime_ns, status.st_size)
    if key not in _has_symbol_by_file:
        if not status.st_size:  # an empty file cannot be mapped
            return False
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            clock_gettime_symbol = current_architecture().functions[0].name.encode()
            _has_symbol_by_file[key] = data.find(clock_gettime_symbol) >= 0
    return _has_symbol_by_file[key]
