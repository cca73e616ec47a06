"""System calls that Python does not wrap, or that builds for old systems (such as conda-forge's) omit.

Failures raise OSError with the name of the call, for use in error messages.
"""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import struct
from collections.abc import Sequence

CLONE_NEWNS = 0x0002_0000
CLONE_NEWIPC = 0x0800_0000
CLONE_NEWUSER = 0x1000_0000
CLONE_NEWPID = 0x2000_0000
CLONE_NEWNET = 0x4000_0000
MS_NOSUID, MS_NODEV, MS_NOEXEC, MS_REC, MS_PRIVATE = 2, 4, 8, 0x4000, 0x40000
MS_BIND, MS_MOVE = 0x1000, 0x2000
PR_SET_PDEATHSIG = 1
_FSCONFIG, _FSPICK = 431, 433
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434
_MFD_CLOEXEC = 1
_IN_MODIFY = 2
_IN_MOVED_TO, _IN_CREATE, _IN_DELETE = 0x80, 0x100, 0x200
_SO_ATTACH_FILTER = 26
_TMPFS_MAGIC, _RAMFS_MAGIC = 0x01021994, 0x858458F6
_AT_FDCWD, _FSPICK_CLOEXEC, _RECONFIGURE = -100, 1, 7
_SET_FLAG, _SET_STRING = 0, 1  # commands of fsconfig(2), like _RECONFIGURE

_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, operation: str) -> None:
    """Raise OSError with the current errno if a libc call returned a negative result."""
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{operation}: {os.strerror(code)}")


def unshare(flags: int) -> None:
    """Move into new namespaces of the types in ``flags``."""
    _check(_libc.unshare(flags), "unshare")


def setns(fd: int, kind: int = CLONE_NEWNET) -> None:
    """Move the calling thread into the namespace that ``fd`` refers to."""
    _check(_libc.setns(fd, kind), "setns")


def mount(source: str, target: str, kind: str, flags: int, data: str = "") -> None:
    """Call mount(2)."""
    options = data.encode() or None
    arguments = (os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags), options)
    _check(_libc.mount(*arguments), f"mount {target}")


def unmount(target: str, flags: int = 0) -> None:
    """Call umount2(2)."""
    _check(_libc.umount2(os.fsencode(target), flags), f"umount {target}")


def syncfs(folder: str) -> None:
    """Flush the file system that contains ``folder``."""
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        _check(_libc.syncfs(fd), f"syncfs {folder}")
    finally:
        os.close(fd)


def is_in_memory(path: str) -> bool:
    """Return whether a path exists on a tmpfs or ramfs."""
    status = (ctypes.c_ulong * 32)()  # struct statfs, which begins with the type
    return not _libc.statfs(os.fsencode(path), status) and status[0] in (_TMPFS_MAGIC, _RAMFS_MAGIC)


def attach_filter(sock: socket.socket, program: Sequence[tuple[int, int, int, int]]) -> None:
    """Attach a classic BPF program. An instruction is (opcode, jump if true, jump if false, constant)."""
    bytecode = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *one) for one in program))
    sock_fprog = struct.pack("@HP", len(program), ctypes.addressof(bytecode))
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, sock_fprog)


def inotify_init() -> int:
    """Return a close-on-exec descriptor of a new inotify instance."""
    fd: int = _libc.inotify_init1(os.O_CLOEXEC)
    _check(fd, "inotify_init")
    return fd


def inotify_watch_writes(inotify: int, path: str) -> int:
    """Watch a file for writes and return the watch's number."""
    watch: int = _libc.inotify_add_watch(inotify, os.fsencode(path), _IN_MODIFY)
    _check(watch, f"inotify_add_watch {path}")
    return watch


def inotify_watch_changes(inotify: int, folder: str) -> None:
    """Watch a folder for entries that are written, created, renamed or deleted."""
    mask = _IN_MODIFY | _IN_MOVED_TO | _IN_CREATE | _IN_DELETE
    _check(_libc.inotify_add_watch(inotify, os.fsencode(folder), mask), f"inotify_add_watch {folder}")


def inotify_remove(inotify: int, watch: int) -> None:
    """Remove a watch, if it still exists."""
    _libc.inotify_rm_watch(inotify, watch)


def reconfigure(target: str, *, flag: str | None = None, **values: str) -> None:
    """Set a flag and named options of the file system mounted at ``target``, using fsconfig(2).

    Unlike a remount with mount(2), this preserves all other options, including per-mount options.
    """
    path = ctypes.c_char_p(target.encode())
    fd = _libc.syscall(_FSPICK, _AT_FDCWD, path, _FSPICK_CLOEXEC)
    _check(fd, f"fspick {target}")
    try:
        if flag is not None:
            _check(_libc.syscall(_FSCONFIG, fd, _SET_FLAG, flag.encode(), None, 0), f"set {flag} of {target}")
        for name, value in values.items():
            arguments = (name.encode(), value.encode(), 0)
            _check(_libc.syscall(_FSCONFIG, fd, _SET_STRING, *arguments), f"set {name} of {target}")
        _check(_libc.syscall(_FSCONFIG, fd, _RECONFIGURE, None, None, 0), f"reconfigure {target}")
    finally:
        os.close(fd)


def die_with_parent(signal_number: int) -> None:
    """Ask the kernel to send ``signal_number`` to this process when the thread that forked it ends."""
    _check(_libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal_number), 0, 0, 0), "prctl")


def net_namespace() -> int:
    """Open the calling thread's network namespace and return the descriptor."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def pidfd_open(pid: int) -> int:
    """Return a close-on-exec descriptor of a process, which becomes readable when the process exits."""
    if hasattr(os, "pidfd_open"):  # some Python builds lack it
        return os.pidfd_open(pid)  # noqa: TID251
    if ctypes.c_int(pid).value != pid:  # ctypes would truncate it to the ID of another process
        raise OverflowError(f"process ID {pid} is out of range")
    fd: int = _libc.syscall(_PIDFD_OPEN, pid, 0)
    _check(fd, "pidfd_open")
    return fd


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Send a signal to the process that ``pidfd`` refers to."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(pidfd, number)  # noqa: TID251
    else:
        _check(_libc.syscall(_PIDFD_SEND_SIGNAL, pidfd, int(number), None, 0), "pidfd_send_signal")


def memfd_create(name: str) -> int:
    """Return a close-on-exec descriptor of a new anonymous file in memory."""
    fd: int = _libc.memfd_create(name.encode(), _MFD_CLOEXEC)
    _check(fd, "memfd_create")
    return fd
