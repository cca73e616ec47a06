"""The control socket server: threads accept requests, and the run's event loop handles them."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import socket
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from runner.engine.control.client import SOCKET_NAME, TIMEOUT_S, SocketAddress


class ControlServer:
    """Listens in a thread and passes each request and its reply callback to ``put``, the run's queue."""

    def __init__(self, run: Path, put: Callable[[Mapping[str, Any]], None]) -> None:
        self._put = put
        self._path = run / SOCKET_NAME
        self._socket = socket.socket(socket.AF_UNIX)
        with contextlib.suppress(FileNotFoundError):
            self._path.unlink()
        previous_umask = os.umask(0o077)
        try:
            with SocketAddress(run) as address:
                self._socket.bind(address)
        finally:
            os.umask(previous_umask)
        self._socket.listen(8)
        threading.Thread(target=self._serve, name="control", daemon=True).start()

    def close(self) -> None:
        """Stop listening and remove the socket."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
        with contextlib.suppress(OSError):  # the run directory may be gone, or read-only by now
            self._path.unlink()

    def _serve(self) -> None:
        """Accept connections, each in its own thread, until the socket is closed."""
        while True:
            try:
                connection, _ = self._socket.accept()
            except OSError:
                return
            threading.Thread(target=self._serve_connection, args=(connection,), daemon=True).start()

    def _serve_connection(self, connection: socket.socket) -> None:
        """Read one JSON request of up to 1 MiB and send its reply; a session keeps the connection open."""
        with connection, contextlib.suppress(OSError):
            connection.settimeout(TIMEOUT_S)
            data = b""
            while not data.endswith(b"\n") and len(data) < 1 << 20:
                chunk = connection.recv(1 << 16)
                if not chunk:
                    return
                data += chunk
            try:
                message = json.loads(data)
                if not isinstance(message, dict):
                    raise ValueError("expected a JSON object")
            except ValueError as error:
                connection.sendall(
                    json.dumps({"error": f"invalid control request: {error}"}).encode() + b"\n"
                )
                return
            reply = self._await_reply(message)
            # Only the reply that opens a client session contains its ID, ``whose``.
            if "whose" in reply:
                reply = self._hold_session(connection, reply)
            connection.sendall(json.dumps(reply).encode() + b"\n")

    def _hold_session(self, connection: socket.socket, reply: Mapping[str, Any]) -> Mapping[str, Any]:
        """Keep a client's session open until the client stops sending, and then end the session.

        ``reply`` is the confirmation that opens the session, and is sent first. At EOF or on a socket error,
        a ``leave`` request withdraws the session's steps. Return the reply to that request.
        """
        with contextlib.suppress(OSError):
            connection.sendall(json.dumps(reply).encode() + b"\n")
            connection.settimeout(None)
            while connection.recv(1 << 16):
                pass
        session_id = reply["whose"]
        return self._await_reply({"do": "leave", "whose": session_id})

    def _await_reply(self, message: Mapping[str, Any]) -> Mapping[str, Any]:
        """Queue a request for the event loop and wait for its reply."""
        reply_queue: queue.SimpleQueue[Mapping[str, Any]] = queue.SimpleQueue()
        self._put({"event": "control", "message": message, "reply": reply_queue.put})
        return reply_queue.get()
