"""The kernel's process events connector, which reports every fork, exec and exit on the host."""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

from faults.agent.kernel.netlink import message

FORK, EXEC, EXIT = 1, 2, 0x80000000
_NETLINK_CONNECTOR, _NLMSG_DONE, _SO_RCVBUFFORCE = 11, 3, 33
_CN_PROC, _LISTEN, _IGNORE = 1, 1, 2
_BUFFER = 8 << 20
_EVENT = struct.Struct("=36xI12x4I")
"""The netlink and connector headers, the event's type, its CPU and time, and four words of data."""


class ProcessEvent(NamedTuple):
    """An event of a process, not of its threads. ``value`` is a fork's parent, or an exit's code."""

    kind: int
    pid: int
    value: int


class ProcessEvents:
    """A subscription. It needs the host's initial namespaces; in others it raises OSError or stays silent."""

    def __init__(self) -> None:
        kind = socket.SOCK_DGRAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK
        self.socket = socket.socket(socket.AF_NETLINK, kind, _NETLINK_CONNECTOR)
        self.overflows = 0
        """How often the kernel has dropped events."""
        try:
            self.socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER)
            self.socket.bind((0, _CN_PROC))
            self._request(_LISTEN)
        except OSError:
            self.socket.close()
            raise

    def read(self, limit: int) -> Iterator[ProcessEvent]:
        """Yield the events that have arrived, from at most ``limit`` messages."""
        for _ in range(limit):
            try:
                data = self.socket.recv(256)
            except OSError as error:
                if error.errno != errno.ENOBUFS:
                    return
                self.overflows += 1
                continue
            kind, *details = _EVENT.unpack_from(data.ljust(_EVENT.size, b"\0"))
            # Skip the events of secondary threads: only a main thread's ID equals its process ID.
            if kind == FORK:
                _, parent_pid, child_tid, child_pid = details
                if child_tid == child_pid:
                    yield ProcessEvent(kind, child_pid, parent_pid)
            elif kind in (EXEC, EXIT):
                tid, pid, wait_status, _ = details
                if tid == pid:
                    exit_code = os.waitstatus_to_exitcode(wait_status) if kind == EXIT else 0
                    yield ProcessEvent(kind, pid, exit_code)

    def close(self) -> None:
        """End the subscription. Older kernels keep producing events until they receive this request."""
        with self.socket:
            self._request(_IGNORE)

    def _request(self, operation: int) -> None:
        """Send ``_LISTEN`` or ``_IGNORE`` to the process connector, in a ``struct cn_msg``."""
        # The connector's ID (index and value), sequence, ACK, payload length (4), flags, and the payload.
        body = struct.pack("=4I2HI", _CN_PROC, _CN_PROC, 0, 0, 4, 0, operation)
        self.socket.send(message(_NLMSG_DONE, 0, body))
