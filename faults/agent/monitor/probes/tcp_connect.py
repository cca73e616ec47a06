"""A TCP probe: one connection attempt from a node's namespace, closed immediately."""

from __future__ import annotations

import errno
import select
import socket
import struct
from collections.abc import Callable
from time import monotonic
from typing import Any

from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.node_registry import WatchedNode, WatchedNodes
from faults.agent.reply import Refused

_REASONS = {errno.ECONNREFUSED: "refused", errno.ECONNRESET: "reset", errno.ETIMEDOUT: "timeout"}
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # for SO_LINGER, so that the server sees no lasting session


def probe(
    loop: MonitorLoop,
    nodes: WatchedNodes,
    node: WatchedNode,
    to: tuple[str, int],
    timeout: float,
    done: Callable[[dict[str, Any]], None],
) -> None:
    """Connect from ``node`` to ``to`` (address, port); calls ``done`` with ``{"open", "why"}``.

    Raises Refused.
    """
    try:
        family = socket.AF_INET6 if ":" in to[0] else socket.AF_INET
        sock = nodes.open(node, family, socket.SOCK_STREAM)
    except OSError as error:
        raise Refused(f"node {node.name}: {error.strerror}", "failed") from None
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
    code = sock.connect_ex(to)
    if code not in (0, errno.EINPROGRESS):
        sock.close()
        done({"open": False, "why": _REASONS.get(code, "unreachable")})
        return
    # Register the connection as Seatrial's own, which keeps it out of the peer graph.
    local_end = node.name, sock.getsockname()[1]
    nodes.probe_connections.add(local_end)

    def finish(failure: str | None) -> None:
        timer.cancel()
        loop.forget(sock.fileno())
        sock.close()
        nodes.probe_connections.discard(local_end)
        done({"open": failure is None, "why": failure})

    def on_connect_result(events: int) -> None:
        """Finish if the connection has failed or is established; ignore a spurious wake-up."""
        code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code or events & (select.EPOLLOUT | select.EPOLLHUP):
            finish(_REASONS.get(code, "unreachable") if code else None)

    timer = loop.at(monotonic() + timeout, lambda: finish("timeout"))
    loop.watch(sock.fileno(), select.EPOLLOUT, on_connect_result)
