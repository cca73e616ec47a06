"""A minimal DNS server and client. Every query resolves to 192.0.2.1."""

from __future__ import annotations

import contextlib
import socket
import struct
import threading
from collections.abc import Callable
from typing import Any

PORT = 53
_ANSWER = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + bytes([192, 0, 2, 1])


def question(host: str, kind: int = 1) -> bytes:
    """Build a DNS query for a host's addresses."""
    labels = b"".join(bytes([len(x)]) + x.encode() for x in host.split("."))
    return struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">HH", kind, 1)


def answer(query: bytes, also: bytes = b"") -> bytes:
    """Build the response to a query, optionally preceded by an alias record."""
    count = 2 if also else 1
    alias = b"\xc0\x0c\0\5\0\1\0\0\0\x3c" + struct.pack(">H", len(also)) + also if also else b""
    return query[:2] + struct.pack(">5H", 0x8180, 1, count, 0, 0) + query[12:] + alias + _ANSWER


class NameServer:
    """A DNS server on UDP and TCP, in the namespace that ``inside`` enters.

    ``alias`` is an encoded name that every response also contains.
    """

    def __init__(self, address: str, inside: Callable[[Callable[[], Any]], Any], alias: bytes = b"") -> None:
        self._alias = alias
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self.asked: list[bytes] = []

        def open_socket(kind: int) -> socket.socket:
            one = socket.socket(family, kind)
            one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            one.bind((address, PORT))
            return one

        self._udp = inside(lambda: open_socket(socket.SOCK_DGRAM))
        self._tcp = inside(lambda: open_socket(socket.SOCK_STREAM))
        self._tcp.listen()
        self._threads = [threading.Thread(target=t, daemon=True) for t in (self._serve_udp, self._serve_tcp)]
        for thread in self._threads:
            thread.start()

    def _serve_udp(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                query, peer = self._udp.recvfrom(512)
                if len(query) > 12:
                    self.asked.append(query)
                    self._udp.sendto(answer(query, self._alias), peer)

    def _serve_tcp(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                stream, _ = self._tcp.accept()
                with contextlib.suppress(OSError), stream:
                    query = stream.recv(514)[2:]
                    response = answer(query, self._alias)
                    stream.sendall(struct.pack(">H", len(response)) + response)
                    stream.settimeout(1)
                    stream.recv(1)

    def close(self) -> None:
        """End it."""
        for one in (self._udp, self._tcp):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()
        for thread in self._threads:
            thread.join(3)

    def __enter__(self) -> NameServer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def resolves(
    inside: Callable[[Callable[[], Any]], Any],
    server: str,
    host: str,
    *,
    tcp: bool = False,
    within: float = 0.4,
) -> bool:
    """Return whether a host name resolves in a namespace. Raises OSError if the query cannot be sent."""
    family = socket.AF_INET6 if ":" in server else socket.AF_INET

    def send_query() -> bool:
        with socket.socket(family, socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as one:
            one.settimeout(within)
            one.connect((server, PORT))
            query = question(host)
            one.sendall((struct.pack(">H", len(query)) if tcp else b"") + query)
            try:
                return bytes([192, 0, 2, 1]) in one.recv(1024)
            except TimeoutError:
                return False

    return bool(inside(send_query))
