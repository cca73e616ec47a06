"""Datagram probes and queries from inside network namespaces, for conformance benches."""

from __future__ import annotations

import json
import os
import select
import socket
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from tests.external_network import inside

PORT = 5
"""A port with no listener."""
TIMEOUT_S = 0.4


@dataclass(frozen=True)
class Spot:
    """A node's location: the path of its network namespace, its address, and its address after NAT."""

    namespace: str
    address: str
    public: str = ""


def reach(spots: Mapping[str, Spot]) -> set[tuple[str, str]]:
    """The ordered pairs of nodes of which a datagram arrives; nothing is waited for once all have."""
    mark, seen = os.urandom(8), set[tuple[str, str]]()
    most = len(spots) * (len(spots) - 1)
    owner = {spot.public or spot.address: name for name, spot in spots.items()}
    with ExitStack() as stack:
        socks = {}
        for name, spot in spots.items():
            sock = stack.enter_context(inside(spot.namespace, lambda: socket.socket(type=socket.SOCK_DGRAM)))
            sock.bind((spot.address, PORT))
            socks[sock] = name
        for _ in range(2):  # the first packet may be lost during neighbour resolution
            for sock, name in socks.items():
                for other, spot in spots.items():
                    if other != name:
                        with suppress(OSError):
                            sock.sendto(mark, (spot.public or spot.address, PORT))
        until = time.monotonic() + TIMEOUT_S
        while len(seen) < most and (left := until - time.monotonic()) > 0:
            ready, _, _ = select.select(list(socks), [], [], left)
            for sock in ready:
                data, sender = sock.recvfrom(64)
                if data == mark:
                    seen.add((owner[sender[0]], socks[sock]))
    return seen


def clock_error(namespace: str, port: int) -> float:
    """Return the clock offset, in seconds, that a node's program (tests/external_network.py) reports."""

    def query() -> bytes:
        with socket.create_connection(("127.0.0.1", port), 2) as stream:
            stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return b"".join(iter(lambda: stream.recv(4096), b""))

    response = json.loads(inside(namespace, query).split(b"\r\n\r\n", 1)[1])
    return (int(response["clock_ns"]) - time.clock_gettime_ns(time.CLOCK_REALTIME)) / 1e9


def state_of(pids: list[int]) -> str:
    """running, stopped or gone, of these processes together."""
    letters = set()
    for pid in pids:
        with suppress(OSError), open(f"/proc/{pid}/stat") as file:
            letters.add(file.read().rsplit(")", 1)[1].split()[0])
    letters -= {"Z", "X"}
    return "gone" if not letters else "stopped" if letters <= {"T", "t"} else "running"


def marked(mark: str) -> dict[int, list[str]]:
    """Return PID → arguments for the processes whose command line contains this word."""
    found = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(OSError), open(f"/proc/{pid}/cmdline", "rb") as file:
            argv = file.read().decode(errors="replace").split("\0")
            if any(mark in argument for argument in argv):
                found[pid] = argv
    return found
