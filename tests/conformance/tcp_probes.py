"""TCP probes between all nodes on one port: delivery on existing connections, and new connections."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from tests.conformance.packet_probes import TIMEOUT_S, Spot
from tests.external_network import inside

PORTS = {"p2p": 7100, "api": 7101}
"""Ports that nodes declare in addition to those of their programs; only ``Streams`` listens on them."""
Pair = tuple[str, str]


class Streams:
    """Every node listens at the port, and has a connection to that of every other."""

    def __init__(self, spots: Mapping[str, Spot], port: int) -> None:
        self._spots, self._port = spots, port
        self._pairs = [(a, b) for a in spots for b in spots if a != b]
        self._kept: dict[Pair, dict[str, socket.socket]] = {}
        """Both sockets of each connection, keyed by (client, server)."""
        with ExitStack() as stack:
            listening = {name: stack.enter_context(self._listen(name)) for name in spots}
            for a, b in self._pairs:
                near = stack.enter_context(self._connect(a, b))
                far = stack.enter_context(listening[b].accept()[0])
                far.settimeout(TIMEOUT_S)
                self._kept[a, b] = {a: near, b: far}
            self._stack = stack.pop_all()

    def __enter__(self) -> Streams:
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def made(self) -> set[Pair]:
        """The pairs (a, b) in which a can make a connection to b's port now."""

        def can(pair: Pair) -> bool:
            with self._connect(*pair):
                return True

        return self._those(can)

    def heard(self) -> set[Pair]:
        """Return the pairs (a, b) in which b receives from a on the existing connections."""

        def hears(pair: Pair) -> bool:
            a, b = pair
            return all(_passes(ends[a], ends[b]) for ends in (self._kept[a, b], self._kept[b, a]))

        return self._those(hears)

    def _those(self, true: Callable[[Pair], bool]) -> set[Pair]:
        """The pairs of which this is true; it is not where it takes too long."""

        def tried(pair: Pair) -> bool:
            try:
                return true(pair)
            except TimeoutError:
                return False

        with ThreadPoolExecutor(len(self._pairs)) as pool:
            return {pair for pair, yes in zip(self._pairs, pool.map(tried, self._pairs), strict=True) if yes}

    def _listen(self, name: str) -> socket.socket:
        sock = self._socket(name)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((self._spots[name].address, self._port))
        sock.listen(64)
        return sock

    def _connect(self, a: str, b: str) -> socket.socket:
        """Raises TimeoutError."""
        sock = self._socket(a)
        try:
            sock.connect((self._spots[b].public or self._spots[b].address, self._port))
        except BaseException:
            sock.close()
            raise
        return sock

    def _socket(self, name: str) -> socket.socket:
        """Create a socket in the node's namespace."""
        sock: socket.socket = inside(self._spots[name].namespace, socket.socket)
        sock.settimeout(TIMEOUT_S)
        return sock


def _passes(here: socket.socket, there: socket.socket) -> bool:
    """Return whether data sent now arrives, possibly after in-flight data. Raises TimeoutError."""
    mark, got = os.urandom(8), b""
    here.sendall(mark)
    while not got.endswith(mark):
        got += there.recv(1 << 16)
    return True
