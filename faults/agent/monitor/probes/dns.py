"""DNS probes: A queries over UDP from a node's namespace, to check whether responses reach it.

If no server is given, the monitor process runs a temporary server on the node's loopback. DNS faults drop its
responses too, so no real server is needed. Any response counts, including NXDOMAIN; ``why`` gives the
response code. Each query is sent up to three times, to tolerate packet loss.
"""

from __future__ import annotations

import contextlib
import os
import random
import select
import socket
import struct
from collections.abc import Callable, Iterable
from functools import partial
from time import monotonic
from typing import Any

from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

PORT = 53
_HEADER = struct.Struct(">HHHHHH")
_FLAG_RECURSION = 0x0100
_FLAG_RESPONSE = 0x8000
_TYPE_A_CLASS_IN = b"\0\1\0\1"
_TRIES = 3
_MAX_HOSTS = 64
_CODES = {
    0: "ok",
    1: "format error",
    2: "server failure",
    3: "no such name",
    4: "not implemented",
    5: "refused",
}

Outcome = dict[str, Any]


def resolve(
    loop: MonitorLoop,
    nodes: WatchedNodes,
    node: WatchedNode,
    hosts: Iterable[str],
    server: str | None,
    timeout: float,
    done: Callable[[dict[str, Outcome]], Any],
) -> None:
    """Query ``server`` (address or address:port; None: a temporary server) for every host.

    ``done`` receives ``{host: {"answered", "why"}}``. Raises Refused.
    """
    encoded = {host: _encode_name(host) for host in dict.fromkeys(hosts)}
    if not 1 <= len(encoded) <= _MAX_HOSTS:
        raise Refused(f"resolve: between 1 and {_MAX_HOSTS} hosts can be queried at once")
    outcomes: dict[str, Outcome] = {}

    def record(host: str, outcome: Outcome) -> None:
        outcomes[host] = outcome
        if len(outcomes) == len(encoded):
            if temp_server is not None:
                temp_server.close()
            done({h: outcomes[h] for h in encoded})

    temp_server = _Server(loop, nodes, node) if server is None else None
    address = temp_server.address if temp_server is not None else _parse_server(server or "")
    queries: list[_DnsQuery] = []
    try:
        for host, name in encoded.items():
            queries.append(_DnsQuery(loop, nodes, node, address, name, partial(record, host)))
    except BaseException:
        for query in queries:
            query.close()
        if temp_server is not None:
            temp_server.close()
        raise
    for query in queries:
        query.begin(timeout)


class _Server:
    """A DNS server on the node's loopback that always replies NOERROR, without records.

    Raises Refused.
    """

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, node: WatchedNode) -> None:
        self._loop = loop
        self.address = f"127.{random.randint(1, 254)}.{random.randint(1, 254)}.53", PORT
        self._sock = nodes.open(node, socket.AF_INET, socket.SOCK_DGRAM)
        try:
            self._sock.bind(self.address)
        except OSError as error:
            self._sock.close()
            raise Refused(
                f"node {node.name}: cannot start a DNS server on its loopback interface: {error.strerror}",
                "failed",
            ) from None
        loop.watch(self._sock.fileno(), select.EPOLLIN, lambda _: self._respond())

    def _respond(self) -> None:
        """Reply to one query by repeating its question, without records."""
        with contextlib.suppress(OSError):  # the client retries
            data, client = self._sock.recvfrom(4096)
            if len(data) > _HEADER.size:
                query_id, *_ = _HEADER.unpack_from(data)
                self._sock.sendto(
                    # The header ends with the section counts: one question, and no records.
                    _HEADER.pack(query_id, _FLAG_RESPONSE | _FLAG_RECURSION, 1, 0, 0, 0)
                    + data[_HEADER.size :],
                    client,
                )

    def close(self) -> None:
        """Stop the server."""
        self._loop.forget(self._sock.fileno())
        self._sock.close()


class _DnsQuery:
    """A DNS query in flight."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        node: WatchedNode,
        server: tuple[str, int],
        encoded_name: bytes,
        done: Callable[[Outcome], None],
    ) -> None:
        self._loop, self._server, self._done = loop, server, done
        server_ip, _port = server
        family = socket.AF_INET6 if ":" in server_ip else socket.AF_INET
        self._query_id = int.from_bytes(os.urandom(2), "big")
        self._question = encoded_name + _TYPE_A_CLASS_IN
        self._timers: list[MonitorTimer] = []
        self._failure = "timeout"
        try:
            self._sock = nodes.open(node, family, socket.SOCK_DGRAM)
        except OSError as error:
            raise Refused(f"node {node.name}: {error.strerror}", "failed") from None

    def begin(self, timeout: float) -> None:
        """Send the query with retries, for at most ``timeout`` seconds."""
        now = monotonic()
        with contextlib.suppress(OSError):  # the send will report the failure
            self._sock.connect(self._server)  # to receive ICMP port-unreachable errors
        self._loop.watch(self._sock.fileno(), select.EPOLLIN, lambda _: self._on_readable())
        self._timers = [
            *(self._loop.at(now + timeout * i / _TRIES, self._send) for i in range(_TRIES)),
            self._loop.at(now + timeout, lambda: self._end(answered=False, why=self._failure)),
        ]

    def _send(self) -> None:
        """Send the query once. An error is remembered as the reason to report at the timeout."""
        header = _HEADER.pack(self._query_id, _FLAG_RECURSION, 1, 0, 0, 0)  # one question, and no records
        try:
            self._sock.send(header + self._question)
        except ConnectionRefusedError:
            self._failure = "no DNS server is listening"
        except OSError:
            self._failure = "unreachable"

    def _on_readable(self) -> None:
        """Read a datagram, and finish if it is the response to this query."""
        try:
            data = self._sock.recv(4096)
        except ConnectionRefusedError:
            self._failure = "no DNS server is listening"
            return
        except OSError:
            return
        if len(data) < _HEADER.size:
            return
        query_id, flags, *_ = _HEADER.unpack_from(data)
        if query_id != self._query_id or not flags & _FLAG_RESPONSE:
            return
        # The low four bits of the flags are the response code.
        response_code = flags & 15
        self._end(answered=True, why=_CODES.get(response_code, f"code {response_code}"))

    def _end(self, answered: bool, why: str) -> None:
        self.close()
        self._done({"answered": answered, "why": why})

    def close(self) -> None:
        """Cancel the retries and close the socket."""
        for timer in self._timers:
            timer.cancel()
        if self._timers:  # the event loop watches the socket only once ``begin`` has run
            self._loop.forget(self._sock.fileno())
        self._sock.close()


def _parse_server(server: str) -> tuple[str, int]:
    """Parse an address and an optional port (default 53). Raises Refused."""
    host, port = server, str(PORT)
    if server.startswith("[") and "]" in server:
        host, _, rest = server[1:].partition("]")
        port = rest.lstrip(":") or port
    elif server.count(":") == 1:
        host, _, port = server.partition(":")
    try:
        socket.inet_pton(socket.AF_INET6 if ":" in host else socket.AF_INET, host)
        if not 1 <= int(port) <= 65535:
            raise ValueError
    except (OSError, ValueError):
        raise Refused(f"resolve: {server!r} is not the address of a name server") from None
    return host, int(port)


def _encode_name(host: str) -> bytes:
    """Encode a host name in DNS wire format. Raises Refused."""
    try:
        labels = [
            label.encode("idna") if not label.isascii() else label.encode()
            for label in host.rstrip(".").split(".")
        ]
    except UnicodeError:
        labels = [b""]  # an empty label is rejected below
    # DNS allows 63 bytes per label, and 255 per name, including the length bytes and the final zero.
    encoded_length = sum(1 + len(label) for label in labels) + 1
    if not all(1 <= len(label) <= 63 for label in labels) or encoded_length > 255:
        raise Refused(f"resolve: {host!r} is not a host name")
    return b"".join(bytes([len(label)]) + label for label in labels) + b"\0"
