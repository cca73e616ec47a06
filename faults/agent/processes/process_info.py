"""Reading the executable, listening sockets and exit status of a process that is not the agent's child."""

from __future__ import annotations

import contextlib
import fcntl
import os
import struct

_PIDFD_GET_INFO, _PIDFD_INFO_EXIT = 0xC040FF0B, 8
_PIDFD_INFO = struct.Struct("=Q52xi")
_TCP_LISTEN, _UDP_UNCONNECTED = "0A", "07"
_FIRST_EPHEMERAL_PORT = 32768


def executable(pid: int) -> str:
    """Return the file name of a process's executable; empty if the process has ended."""
    try:
        return os.path.basename(os.readlink(f"/proc/{pid}/exe")).removesuffix(" (deleted)")
    except OSError:
        return ""


def exit_code(pid: int, pidfd: int) -> int | None:
    """Return the exit code of an ended process, negative for a signal.

    Before Linux 6.15 the status is lost once the parent has reaped the process; the result is then None.
    """
    with contextlib.suppress(OSError, IndexError, ValueError), open(f"/proc/{pid}/stat", "rb") as file:
        fields_after_name = file.read().rpartition(b")")[2].split()  # the command name is in parentheses
        state = fields_after_name[0]
        if state in (b"Z", b"X"):  # zombie or dead
            wait_status = int(fields_after_name[49])  # ``exit_code`` in proc(5)
            return os.waitstatus_to_exitcode(wait_status)
    # The process is already reaped, so ask the pidfd for the status.
    with contextlib.suppress(OSError, ValueError):
        reply = fcntl.ioctl(pidfd, _PIDFD_GET_INFO, _PIDFD_INFO.pack(_PIDFD_INFO_EXIT, 0))
        mask, status = _PIDFD_INFO.unpack(reply)
        if mask & _PIDFD_INFO_EXIT:
            return os.waitstatus_to_exitcode(status)
    return None


def listens(pid: int, parent: int) -> bool:
    """Check whether a process has a TCP or UDP server socket that it did not inherit from its parent."""
    socket_inodes = _socket_inodes(pid)
    # Discount the sockets that the parent also has, unless the parent is the agent itself.
    if socket_inodes and parent != os.getpid():
        socket_inodes -= _socket_inodes(parent)
    if not socket_inodes:
        return False
    return any(_has_server_socket(pid, table, socket_inodes) for table in ("udp", "udp6", "tcp", "tcp6"))


def _has_server_socket(pid: int, table: str, socket_inodes: set[str]) -> bool:
    """Check whether ``/proc/PID/net/TABLE`` lists one of these sockets as a TCP listener or a UDP server."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/net/{table}") as file:
        file.readline()  # the header
        for fields in map(str.split, file):
            state = fields[3]
            if table.startswith("tcp") and state != _TCP_LISTEN:
                break  # listening sockets come first
            local_address, inode = fields[1], fields[9]
            # A UDP server's socket is unconnected and has a fixed port (the last 4 hex digits).
            is_udp_server = state == _UDP_UNCONNECTED and int(local_address[-4:], 16) < _FIRST_EPHEMERAL_PORT
            if inode in socket_inodes and (is_udp_server or state == _TCP_LISTEN):
                return True
    return False


def _socket_inodes(pid: int) -> set[str]:
    """Return the inodes of a process's open sockets, whose descriptors link to ``socket:[INODE]``."""
    inodes = set()
    with contextlib.suppress(OSError):
        for fd in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                target = os.readlink(f"/proc/{pid}/fd/{fd}")
                if target.startswith("socket:["):
                    inodes.add(target[len("socket:[") : -1])
    return inodes
