"""The monitor process: heartbeats, reachability scans, socket tables, node queries and log lines.

It injects no faults. The agent forks it and exchanges JSON Lines with it over a Unix socket pair; it exits at
EOF. It is single-threaded, so its observations are totally ordered. It uses only the standard library.
"""

from __future__ import annotations

import select
import socket

from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.forking import fork
from faults.agent.monitor.handlers import Monitor

__all__ = ["serve", "start"]


def start(connection: socket.socket) -> int:
    """Fork the monitor process and return its PID. ``connection`` is closed in the parent."""
    return fork(connection, "seatrial-eye", serve)


def serve(connection: socket.socket, parent: int | None = None) -> None:
    """Serve requests until EOF. The calling thread temporarily enters other network namespaces.

    Also stop when the process behind the pidfd ``parent`` exits, because another of its children may have
    inherited the socket and so prevent EOF.
    """
    loop = MonitorLoop()
    monitor = Monitor(loop, connection)
    if parent is not None:
        loop.watch(parent, select.EPOLLIN, lambda _: loop.stop())
    try:
        loop.run()
    finally:
        monitor.close()
        connection.close()
        loop.close()
