"""Client for a live network's Unix socket, ``control.sock`` in the run directory.

Each connection carries one JSON request and one reply. Only the socket's owner can connect, and the run's
event loop handles requests serially. The values of ``do``, with their other fields:

- ``status``, ``heal`` (optionally only ``steps``), ``down``.
- ``exec``: ``node``, ``argv``, and FIFO paths ``stdin``, ``stdout``, ``stderr``.
- ``wait``: ``pid``.
- ``inject``: ``step`` (a mapping or its text) or ``steps``, and ``seed``.
- ``begun``: ``step``. Replies once the fault is active.
- ``ended``: ``step``. Replies once the fault has ended.
- ``sample``: ``after_s``. Replies with the newest sample, as soon as that is later.
- ``journal``: ``size``. Replies once the journal has more bytes.
- ``await``: ``step``. Replies at the step's time.
- ``expect``: ``expect``. Replies with the time at which it can be judged.
- ``check``: ``expect``, without a phase. Opens its window now.
- ``steady``, ``begin`` and ``finish`` (``why``), for externally controlled runs.

``{"do": "begin", "whose": NAME}`` opens a session and keeps the connection. When the connection ends for any
reason, steps injected with the same ``whose`` are cancelled; a client that half-closes gets a confirmation.
``{"do": "withdraw", "whose": NAME}`` cancels them earlier.

Imports are kept minimal, because they would take longer than injecting a fault.
"""

from __future__ import annotations

import json
import os
import socket

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path
    from typing import Any

    Folder = str | os.PathLike[str]

SOCKET_NAME = "control.sock"
TIMEOUT_S = 30.0


class ControlError(Exception):
    """The network did not respond, or ``refused`` the request. The message is user-facing."""

    def __init__(self, message: str, *, refused: bool = False) -> None:
        super().__init__(message)
        self.refused = refused


def request(
    run: Folder, message: Mapping[str, Any], *, within_s: float | None = TIMEOUT_S
) -> Mapping[str, Any]:
    """Send a request to a run directory's live network and return the reply. Raises ControlError."""
    with socket.socket(socket.AF_UNIX) as connection:
        return _exchange(connection, run, message, within_s)


def _exchange(
    connection: socket.socket, run: Folder, message: Mapping[str, Any] | None, within_s: float | None
) -> Mapping[str, Any]:
    """Connect, send ``message`` and return the reply. Raises ControlError.

    If ``message`` is None, half-close the already open connection instead, which ends its session.
    ``within_s`` is the socket's timeout, or None for no timeout.
    """
    try:
        connection.settimeout(within_s)
        if message is None:
            connection.shutdown(socket.SHUT_WR)
        else:
            with SocketAddress(run) as address:
                connection.connect(address)
            connection.sendall(json.dumps(message).encode() + b"\n")
        data = b""
        while not data.endswith(b"\n"):
            chunk = connection.recv(1 << 16)
            if not chunk:
                break
            data += chunk
    except TimeoutError:
        raise ControlError(f"the live network in {run} did not respond within {within_s} s") from None
    except OSError as error:
        raise ControlError(f"no live network in {run}: {error.strerror or error}") from None
    reply: Mapping[str, Any] = json.loads(data or b'{"error": "the network ended before it replied"}')
    if "error" in reply:
        raise ControlError(str(reply["error"]), refused=bool(reply.get("refused")))
    return reply


class ControlClient:
    """Drives the live network in ``run``, for the Python API and Chaos Toolkit. Raises ControlError."""

    def __init__(self, run: Path) -> None:
        self.run = run

    @property
    def exit_reason(self) -> str:
        """Why the network's process ended, if that is known."""
        return ""

    def ask(self, do: str, *, within_s: float | None = None, **fields: Any) -> Mapping[str, Any]:
        """Send a request, and return the reply. If the network is gone, the error says why."""
        try:
            return request(self.run, {"do": do, **fields}, within_s=within_s)
        except ControlError as error:
            if error.refused or not self.exit_reason:
                raise
            raise ControlError(self.exit_reason) from None


class ControlSession:
    """A client session on a network that stays running between commands. Raises ControlError.

    Steps injected with its ``whose`` are cancelled when the client leaves or its process exits.
    """

    def __init__(self, run: Folder) -> None:
        """Connect to the live network in the run directory ``run``, and open a session.

        ``whose`` is the random session ID, with which requests mark their steps as this session's. The
        connection stays open, because closing it ends the session.
        """
        self.whose = os.urandom(8).hex()
        self._run = run
        self._link = socket.socket(socket.AF_UNIX)
        try:
            # Wait for the reply without a timeout.
            self.begin_reply = _exchange(self._link, run, {"do": "begin", "whose": self.whose}, None)
        except BaseException:
            self._link.close()
            raise

    def leave(self) -> Mapping[str, Any]:
        """Cancel the session's steps; the reply lists the ``healed`` faults. Raises ControlError."""
        with self._link:
            return _exchange(self._link, self._run, None, TIMEOUT_S)


def is_listening(run: Folder) -> bool:
    """Return whether the control socket accepts connections; a killed runner leaves a stale one."""
    try:
        with SocketAddress(run) as address, socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(1.0)
            connection.connect(address)
    except OSError:
        return False
    return True


def newest_live_run(folder: Folder) -> str | None:
    """Return the newest run directory in ``folder`` that has a live network.

    Runs are ordered by the modification time of their control socket. Return None if none is listening.
    """
    try:
        runs = [os.path.join(folder, name) for name in os.listdir(folder)]
    except OSError:
        return None
    candidates = [(_socket_mtime(run), run) for run in runs]
    newest_first = sorted(candidates, reverse=True)
    # A modification time of 0 means that the run has no socket.
    return next((run for mtime, run in newest_first if mtime and is_listening(run)), None)


def _socket_mtime(run: str) -> float:
    """Return the control socket's modification time, or 0 if it does not exist."""
    try:
        return os.stat(os.path.join(run, SOCKET_NAME)).st_mtime
    except OSError:
        return 0.0


class SocketAddress:
    """Provides a short ``/proc/self/fd`` path to the socket, since ``sun_path`` holds only 107 bytes."""

    def __init__(self, run: Folder) -> None:
        self._run = run

    def __enter__(self) -> str:
        self._fd = os.open(self._run, os.O_PATH | os.O_DIRECTORY)
        return f"/proc/self/fd/{self._fd}/{SOCKET_NAME}"

    def __exit__(self, *_: object) -> None:
        os.close(self._fd)
