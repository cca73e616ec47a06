"""Start-up of the monitor process."""

from __future__ import annotations

import select
import socket

from faults.agent.monitor.handlers import Monitor
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.forking import fork


def start(connection: socket.socket) -> int:
    """Fork the monitor process and return its PID. ``connection`` is closed in the parent."""
    return fork(connection, "seatrial-mon", serve)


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
