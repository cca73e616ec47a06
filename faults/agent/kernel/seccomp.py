"""Interception of sync calls and ``rename`` with seccomp user notifications; see seccomp_unotify(2)."""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import re
import struct
from typing import NamedTuple

_RECEIVE, _SEND = 0xC0502100, 0xC0182101
_SET_FILTER, _NEW_LISTENER, _WAIT_KILLABLE, _CONTINUE = 1, 8, 32, 1
_LOAD, _JUMP_IF_EQUAL, _JUMP_IF_SET, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_NOTIFICATION = struct.Struct("=QIIiIQ6Q")
_AT_FDCWD, _PATH_MAX = -100, 4096


class _Abi(NamedTuple):
    """An architecture's AUDIT_ARCH value, the number of seccomp(2), and the intercepted calls by number."""

    audit: int
    seccomp: int
    calls: dict[int, str]


_ABIS = {
    "x86_64": _Abi(
        0xC000003E,
        317,
        {74: "fsync", 75: "fsync", 82: "rename", 264: "renameat", 316: "renameat", 2: "open", 257: "openat"}
        | {162: "sync", 306: "syncfs", 26: "msync", 277: "sync_file_range", 328: "pwritev2"},
    ),
    "aarch64": _Abi(
        0xC00000B7,
        277,
        {82: "fsync", 83: "fsync", 38: "renameat", 276: "renameat", 56: "openat"}
        | {81: "sync", 267: "syncfs", 227: "msync", 84: "sync_file_range", 287: "pwritev2"},
    ),
}
O_DSYNC = 0o10000
"""Also a part of ``O_SYNC``."""
_REQUIRED_FLAGS = {
    "open": (1, O_DSYNC),
    "openat": (2, O_DSYNC),
    "msync": (2, 4),  # MS_SYNC
    "sync_file_range": (3, 4),  # SYNC_FILE_RANGE_WAIT_AFTER
    "pwritev2": (5, 6),  # RWF_DSYNC, RWF_SYNC
}
"""Call → (argument, mask). These calls are intercepted only with a flag that waits for the disk."""
SYNC_CALLS = frozenset({"fsync", "sync", "syncfs", "msync", "sync_file_range", "pwritev2"})
_MACHINE = os.uname().machine


class Call(NamedTuple):
    """A system call that waits for a reply on ``listener``."""

    listener: int
    id: int
    thread: int
    name: str
    arguments: tuple[int, ...]

    def reply(self, error: int = 0) -> bool:
        """Execute the call, or fail it with an errno. Return whether the caller was still waiting."""
        # struct seccomp_notif_resp: the call's ID, a return value, the negated errno, and flags.
        flags = 0 if error else _CONTINUE
        try:
            fcntl.ioctl(self.listener, _SEND, struct.pack("=QqiI", self.id, 0, -error, flags))
        except OSError:
            return False
        return True

    def paths(self) -> list[str]:
        """Return the call's file, or a rename's target and source. Invalid arguments yield nothing."""
        first, second, third, fourth = self.arguments[:4]
        try:
            if self.name == "sync":
                return []
            if self.name == "msync":
                return self._mapped_files(first, first + second)  # address and length
            if self.name in SYNC_CALLS:
                return [self._path_of_fd(first)]
            if self.name == "open":  # (path)
                return [self._read_path(_AT_FDCWD, first)]
            if self.name == "openat":  # (directory, path)
                return [self._read_path(first, second)]
            if self.name == "rename":  # (old path, new path)
                return [self._read_path(_AT_FDCWD, second), self._read_path(_AT_FDCWD, first)]
            # renameat(old directory, old path, new directory, new path)
            return [self._read_path(third, fourth), self._read_path(first, second)]
        except (OSError, OverflowError):
            return []

    def _mapped_files(self, start: int, end: int) -> list[str]:
        """Return the files that the caller has mapped within an address range."""
        with open(f"/proc/{self.thread}/maps", "rb") as file:
            # A line is "START-END permissions offset device inode /PATH", with the addresses in hex.
            mappings = re.findall(rb"(?m)^(\w+)-(\w+) [^/\n]*(/.*)$", file.read())
        return [
            os.fsdecode(path)
            for map_start, map_end, path in mappings
            if int(map_start, 16) < end and start < int(map_end, 16)
        ]

    def _path_of_fd(self, argument: int) -> str:
        """Return the path behind a descriptor argument of the call, which may be AT_FDCWD."""
        fd = ctypes.c_int(argument).value  # the argument is an unsigned register, but AT_FDCWD is negative
        return os.readlink(f"/proc/{self.thread}/" + ("cwd" if fd == _AT_FDCWD else f"fd/{fd}"))

    def _read_path(self, directory_fd: int, address: int) -> str:
        """Read a path from the caller's memory, and resolve it relative to a directory descriptor."""
        with open(f"/proc/{self.thread}/mem", "rb", buffering=0) as memory:
            path = os.fsdecode(os.pread(memory.fileno(), _PATH_MAX, address).partition(b"\0")[0])
        if not os.path.isabs(path):
            path = os.path.join(self._path_of_fd(directory_fd), path)
        # Resolve symlinks only in the directory: ``rename`` acts on a link itself, not on its target.
        return os.path.join(os.path.realpath(os.path.dirname(path)), os.path.basename(path))


def unsupported_reason() -> str:
    """Return why system calls cannot be intercepted on this host, or an empty string."""
    if _MACHINE not in _ABIS:
        return f"{_MACHINE} is not supported"
    kernel_version = [int(part) for part in re.findall(r"\d+", os.uname().release)[:2]]
    if kernel_version < [5, 9]:
        return "the kernel is too old"
    return "" if os.path.exists("/proc/sys/kernel/seccomp") else "the kernel has no seccomp filters"


def _build_filter(abi: _Abi) -> list[tuple[int, int, int, int]]:
    """Build the BPF instructions of the filter.

    An instruction is (opcode, jump if true, jump if false, operand). It loads from ``struct seccomp_data``,
    which has the call's number at offset 0, the architecture at 4, and the arguments from 16.
    """
    allow, notify = (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _NOTIFY)
    # Allow the calls of other architectures, then load the call's number.
    load_architecture, load_number = (_LOAD, 0, 0, 4), (_LOAD, 0, 0, 0)
    program = [load_architecture, (_JUMP_IF_EQUAL, 1, 0, abi.audit), allow, load_number]
    for number, name in abi.calls.items():
        # Notify the agent of this call. Some calls count only if an argument has a certain flag.
        decision = [notify]
        if name in _REQUIRED_FLAGS:
            argument, mask = _REQUIRED_FLAGS[name]
            load_argument = (_LOAD, 0, 0, 16 + 8 * argument)  # each argument takes 8 bytes
            decision = [load_argument, (_JUMP_IF_SET, 0, 1, mask), notify, allow]
        # For any other call, skip the decision's instructions.
        program += [(_JUMP_IF_EQUAL, 0, len(decision), number), *decision]
    return [*program, allow]


def install() -> int:
    """Install the seccomp filter in this process and its future descendants. Raises OSError.

    Returns the descriptor on which the intercepted calls arrive.
    """
    abi = _ABIS[_MACHINE]
    program = _build_filter(abi)
    bytecode = ctypes.create_string_buffer(
        b"".join(struct.pack("HBBI", *instruction) for instruction in program)
    )
    sock_fprog = struct.pack("HP", len(program), ctypes.addressof(bytecode))
    libc = ctypes.CDLL(None, use_errno=True)
    # Signals do not interrupt a real fsync. Linux 5.19 added the flag that preserves this.
    listener: int = libc.syscall(abi.seccomp, _SET_FILTER, _NEW_LISTENER | _WAIT_KILLABLE, sock_fprog)
    if listener < 0 and ctypes.get_errno() == errno.EINVAL:
        listener = libc.syscall(abi.seccomp, _SET_FILTER, _NEW_LISTENER, sock_fprog)
    if listener < 0:
        raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")
    return listener


def receive(listener: int) -> Call | None:
    """Read a call from a readable listener. Return None if the caller has stopped waiting."""
    buffer = bytearray(_NOTIFICATION.size)
    try:
        fcntl.ioctl(listener, _RECEIVE, buffer)
    except OSError:
        return None
    identifier, thread, _flags, number, _architecture, _ip, *arguments = _NOTIFICATION.unpack(buffer)
    return Call(listener, identifier, thread, _ABIS[_MACHINE].calls[number], tuple(arguments))
