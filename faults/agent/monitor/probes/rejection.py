"""A probe for rejecting cuts: crafted SYNs, and the RST that comes back."""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Sequence
from time import monotonic
from typing import Any

from faults.agent.monitor.probes.port_packets import TCP, Path
from faults.agent.monitor.probes.port_routes import Route, queued_packets
from faults.agent.protocol.ports import HEARTBEAT_PORT, Port, number_of
from faults.agent.worker.event_loop import Task
from faults.agent.worker.node_registry import WatchedNodes

_RST = 0x04
_ATTEMPTS, _INTERVAL_S = 40, 0.025


def probe_rejection(
    nodes: WatchedNodes, pair: tuple[str, str], port: Port | None, routed: Sequence[tuple[str, int]]
) -> Task[dict[str, Any]]:
    """Send SYNs across a link that is cut at ``port`` (None: at all), until one is refused or for a second.

    ``routed`` has the receiver's addresses and ports that a firewall passes, if it does not pass all.
    """
    sender, receiver = nodes.get(pair[0]), nodes.anywhere(pair[1])
    _, destination = sender.addresses_to(receiver)
    from_port, targets = sender.port(HEARTBEAT_PORT), routed or [(destination, HEARTBEAT_PORT)]
    if port is not None and (to_port := number_of(nodes.ports_of(receiver.name), port)):
        targets = [(address, to_port) for address, _ in targets]
    elif port is not None:
        from_port = number_of(nodes.ports_of(sender.name), port) or 0
    paths = Route(TCP, targets).paths(nodes, sender, from_port)
    began_at = monotonic()
    with contextlib.ExitStack() as stack:
        sockets = {}
        for path in paths:
            with contextlib.suppress(OSError):
                sock = stack.enter_context(nodes.open(sender, sender.family, socket.SOCK_RAW, TCP))
                sock.bind((path.here, 0))
                sock.connect((path.there, 0))  # receive only from there
                sockets[path] = sock
        for _ in range(_ATTEMPTS):
            for path, sock in sockets.items():
                with contextlib.suppress(OSError):
                    path.send(sock, b"")
                if any(_resets(path, packet, sock.family) for packet in queued_packets(sock)):
                    return {"refused": True, "at": began_at, "until": monotonic()}
            yield monotonic() + _INTERVAL_S
    return {"refused": False, "at": began_at, "until": monotonic()}


def _resets(path: Path, packet: bytes, family: int) -> bool:
    segment = packet[4 * (packet[0] & 15) :] if family == socket.AF_INET else packet
    is_reply = segment.startswith(struct.pack(">HH", path.to_port, path.from_port))
    return is_reply and len(segment) > 13 and bool(segment[13] & _RST)
