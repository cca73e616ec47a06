"""Batched datagram I/O with sendmmsg and recvmmsg, through ctypes.

Each datagram is one unsigned 64-bit integer in host byte order, whose meaning the caller defines.
"""

from __future__ import annotations

import ctypes
import socket
import struct
from collections.abc import Sequence

_libc = ctypes.CDLL(None, use_errno=True)
_MAX_MESSAGES = 1024  # the kernel's limit per call
_BATCH = 256
SIZE = 8


class _Iovec(ctypes.Structure):
    _fields_ = (("base", ctypes.c_void_p), ("length", ctypes.c_size_t))


class _Header(ctypes.Structure):
    """struct msghdr."""

    _fields_ = (
        ("name", ctypes.c_void_p),
        ("name_length", ctypes.c_uint32),
        ("vector", ctypes.c_void_p),
        ("vector_length", ctypes.c_size_t),
        ("control", ctypes.c_void_p),
        ("control_length", ctypes.c_size_t),
        ("flags", ctypes.c_int),
    )


class _Message(ctypes.Structure):
    """struct mmsghdr."""

    _fields_ = (("header", _Header), ("length", ctypes.c_uint32))


def _sockaddr(host: str, port: int) -> bytes:
    """Encode a ``struct sockaddr_in`` or ``sockaddr_in6``."""
    # The address family is in host byte order, and the port and address in network byte order.
    if ":" in host:
        address, flow_info, scope_id = socket.inet_pton(socket.AF_INET6, host), 0, 0
        return struct.pack("=H", socket.AF_INET6) + struct.pack("!HI16sI", port, flow_info, address, scope_id)
    return struct.pack("=H", socket.AF_INET) + struct.pack("!H4s8x", port, socket.inet_aton(host))


class Sender:
    """Sends one number from any of n sockets to the n - 1 others; the message headers are made once."""

    def __init__(self, hosts: Sequence[tuple[str, int]]) -> None:
        """Prepare one sendmmsg message for each (address, port) in ``hosts``.

        All messages point to the same payload, ``_value``. The list of messages is stored twice in a row, so
        that one contiguous slice addresses all hosts but the sender. For example, with A B C A B C, host B
        sends the slice C A.
        """
        self._host_count = count = len(hosts)
        self._value = ctypes.c_uint64()
        self._vector = _Iovec(ctypes.addressof(self._value), SIZE)
        addresses = [_sockaddr(host, port) for host, port in hosts]
        self._sockaddrs = [ctypes.create_string_buffer(address, len(address)) for address in addresses]
        self._messages = (_Message * (2 * count))()
        for index in range(2 * count):
            header = self._messages[index].header
            header.name = ctypes.addressof(self._sockaddrs[index % count])
            header.name_length = len(addresses[index % count])
            header.vector, header.vector_length = ctypes.addressof(self._vector), 1

    def to_others(self, fd: int, i: int, value: int) -> list[tuple[int, int]]:
        """Send ``value`` from socket ``fd`` of host ``i`` to all other hosts.

        Return (host index, errno) for each failed send.
        """
        self._value.value = value
        failed, handled = [], 0
        # The messages are stored twice in a row, so those to the other hosts follow index ``i`` directly.
        while handled < self._host_count - 1:
            batch_size = min(_MAX_MESSAGES, self._host_count - 1 - handled)
            next_index = i + 1 + handled
            start = ctypes.byref(self._messages, next_index * ctypes.sizeof(_Message))
            sent = _libc.sendmmsg(fd, start, batch_size, socket.MSG_DONTWAIT)
            if sent > 0:
                handled += sent
            else:  # the batch's first message failed: record it, and continue after it
                failed.append((next_index % self._host_count, ctypes.get_errno()))
                handled += 1
        return failed


class Receiver:
    """A non-blocking batch receiver."""

    def __init__(self) -> None:
        """Prepare ``_BATCH`` message headers for recvmmsg, each pointing to its own part of one buffer."""
        self._bytes = ctypes.create_string_buffer(SIZE * _BATCH)
        # The buffer as 64-bit integers. A memoryview can be cast to those only from plain bytes ("B").
        self._view = memoryview(self._bytes).cast("B").cast("Q")
        self._vectors = (_Iovec * _BATCH)()
        self._messages = (_Message * _BATCH)()
        for index in range(_BATCH):
            vector = self._vectors[index]
            vector.base = ctypes.addressof(self._bytes) + SIZE * index
            vector.length = SIZE
            header = self._messages[index].header
            header.vector = ctypes.addressof(self._vectors) + index * ctypes.sizeof(_Iovec)
            header.vector_length = 1

    def receive(self, fd: int) -> list[int]:
        """Return all integers queued at ``fd``. A datagram of another size yields an arbitrary value."""
        received: list[int] = []
        while True:
            # Clear the buffer, so that a short datagram cannot expose an earlier value.
            ctypes.memset(self._bytes, 0, len(self._bytes))
            count = _libc.recvmmsg(fd, self._messages, _BATCH, socket.MSG_DONTWAIT, None)
            if count <= 0:
                return received
            received += self._view[:count].tolist()
            if count < _BATCH:
                return received
