"""The runner's end of a connection that an agent forwards to a node."""

from __future__ import annotations

import os
import secrets
import socket
import struct
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from faults.agent.monitor.queries.runner_calls import RELAY_LATE
from runner.networks.agents.link import LinkError

_SEND_TIMEOUT = struct.pack("ll", 1, 0)


class Tunnel:
    """An abstract Unix socket that accepts one connection, from this process only.

    ``forward`` sends a ``forward`` request for this connection. ``why`` is the reason that it ended.
    """

    def __init__(self, forward: Callable[..., Any], target: Mapping[str, Any]) -> None:
        self._forward, self._target = forward, target
        self.why = ""
        """Why the tunnel was closed; empty while it is open."""
        self.name = f"seatrial-{secrets.token_hex(12)}"
        self._sock = socket.socket(socket.AF_UNIX)
        self._sock.bind(f"\0{self.name}")
        self._sock.listen()
        self._received = 0
        """The number of bytes received from the node."""
        self._link_s = 0.0
        """The total time spent waiting for the agent, in finished requests."""
        self._sending_since: float | None = None
        """When the pending request to the agent began, if there is one."""
        threading.Thread(target=self._run, name="grpc-tunnel", daemon=True).start()

    @property
    def link_s(self) -> float:
        """The total time spent waiting for the agent."""
        since = self._sending_since
        return self._link_s + (0.0 if since is None else time.monotonic() - since)

    def _accept(self) -> socket.socket:
        """Accept the first connection that comes from this process, and close the listening socket."""
        with self._sock as listener:
            while True:
                peer, _ = listener.accept()
                # Another user must not reach the node with the scenario's client certificate.
                credentials = peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
                pid, _uid, _gid = struct.unpack("3i", credentials)
                if pid == os.getpid():
                    peer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _SEND_TIMEOUT)
                    self._sock = peer
                    return peer
                peer.close()

    def _run(self) -> None:
        """Accept the local gRPC channel's connection, and send its bytes to the node through the agent.

        This runs in the tunnel's own thread until either end closes. The node's replies arrive through
        ``receive``.
        """
        open_fields = {"open": self._target}  # only the first request tells the agent where to connect
        with suppress(OSError), self._accept() as peer:
            while not self.why:  # ``why`` is set when the tunnel is closed
                data = peer.recv(1 << 16)
                if not data:
                    break
                self._sending_since = time.monotonic()
                try:
                    self._forward(octets=b64encode(data).decode(), **open_fields)
                except LinkError as error:
                    # An error that names a 'tls.…' setting is a configuration problem. Any other error is
                    # blamed on the connection to the agent (``RELAY_LATE``), and not on the node.
                    names_tls_setting = "'tls." in str(error)
                    self.close(f"TLS: {error}" if names_tls_setting else RELAY_LATE)
                # ``link_s`` is the total wait for the agent, including the time since ``_sending_since``.
                # Store that total before the timer of this request is cleared.
                self._link_s = self.link_s
                self._sending_since = None
                open_fields = {}
        with suppress(LinkError):
            self._forward(close=True)

    def receive(self, event: Mapping[str, Any]) -> None:
        """Pass the node's bytes in a ``forwarded`` event to the gRPC channel, or close the tunnel.

        The event has ``why`` if the agent's connection to the node has ended.
        """
        if "why" in event:
            self.close(event["why"])
        elif event["offset"] != self._received:  # events were dropped during an outage of the link
            self.close(RELAY_LATE)
        else:
            data = b64decode(event["octets"])
            self._received += len(data)
            try:
                self._sock.sendall(data)
            except OSError as error:
                self.close(RELAY_LATE if isinstance(error, BlockingIOError) else "reset")

    def close(self, why: str = RELAY_LATE) -> None:
        """End the connection, and record the reason ``why`` unless there is an earlier one."""
        self.why = self.why or why
        with suppress(OSError):
            self._sock.shutdown(socket.SHUT_RDWR)
