"""The proxy that a client runs on a host, copying bytes between stdio and the daemon's socket.

It starts the daemon if necessary and does not parse the protocol. Killing the proxy leaves the daemon
running.
"""

from __future__ import annotations

import os
import select
import socket
import time

from faults.agent.host.state_folder import LOG, SOCKET, StateFolder

_STDIN = 0
_TIMEOUT_S = 20.0
_RETRY_DELAY_S = 0.05
_CHUNK_BYTES = 1 << 16
_MAX_OUTPUT_BYTES = 1 << 20
_FINAL_OUTPUT_S = 2.0


class ProxyError(Exception):
    """No daemon could be reached; the message says why."""


def run_proxy(folder: StateFolder, run: str, owner: str) -> None:
    """Copy bytes between stdio and the host's daemon until either side ends. Raises ProxyError."""
    deadline = time.monotonic() + _TIMEOUT_S
    pending = b""
    while True:
        with _connect_or_start(folder, run, owner, deadline) as sock:
            pending, finished = _pump(sock, pending)
        # An exiting daemon may accept the connection and never reply; then resend to a new daemon.
        if finished or time.monotonic() > deadline:
            return


def _connect_or_start(folder: StateFolder, run: str, owner: str, deadline: float) -> socket.socket:
    """Connect to the daemon, starting one if none is listening. Raises ProxyError."""
    if sock := connect(folder):
        return sock
    from faults.agent.host import daemon  # imported lazily to keep reconnects fast

    # ``daemon.start`` returns "up", "held" (another process has locked the folder) or an error message.
    started, locked_by_other = daemon.UP.decode().strip(), daemon.HELD.decode().strip()
    start_status = ""
    while True:
        if sock := connect(folder):
            return sock
        # Try at least once, even if a slow host used up the time.
        if start_status and time.monotonic() > deadline:
            break
        if folder.removed:  # by a daemon that just ended
            folder = StateFolder(folder.name)
        start_status = daemon.start(folder, run, owner)
        if start_status == locked_by_other:  # wait until the holder listens or releases the lock
            time.sleep(_RETRY_DELAY_S)
        elif start_status != started:  # an error message
            break
    holder = folder.holder() if start_status == locked_by_other else None
    if holder:
        start_status = f"process {holder['pid']} has locked {folder.name} and does not respond; heal the host"
    raise ProxyError(f"the agent did not start: {start_status}; its log is {folder.name}/{LOG}")


def connect(folder: StateFolder) -> socket.socket | None:
    """Connect to the daemon's socket; return None if that fails."""
    sock = socket.socket(socket.AF_UNIX)
    try:
        sock.connect(folder.file(SOCKET))
    except OSError:
        sock.close()
        return None
    return sock


def _pump(sock: socket.socket, pending: bytes) -> tuple[bytes, bool]:
    """Copy bytes between stdio and one connection to the daemon, until that connection ends.

    A daemon that is exiting may accept the connection and never reply. So the input is kept until the first
    reply, and the caller can send it again to a new daemon. ``pending`` is such input from an earlier
    connection, and is sent first.

    Return (the input to send again, whether the proxy must stop instead of reconnecting).
    """
    replied = False
    stdin_open = True
    deadline = None  # after EOF on stdin, the time by which the daemon must send its remaining output

    def must_stop() -> bool:
        """Return whether the input cannot be resent on a new connection."""
        return replied or not stdin_open or len(pending) > _MAX_OUTPUT_BYTES

    poll = select.poll()
    poll.register(_STDIN, select.POLLIN)
    poll.register(sock, select.POLLIN)
    try:
        sock.sendall(pending)
        while True:
            timeout_ms = None if deadline is None else max(0.0, deadline - time.monotonic()) * 1000
            ready = dict(poll.poll(timeout_ms))
            if not ready and deadline is not None:
                return b"", True  # the time for the final output is over
            if sock.fileno() in ready:  # from the daemon to stdout
                chunk = sock.recv(_CHUNK_BYTES)
                if not chunk:  # the daemon closed the connection
                    return pending, must_stop()
                replied = True
                pending = b""
                _write_stdout(chunk)
            elif _STDIN in ready:  # from stdin to the daemon
                chunk = os.read(_STDIN, _CHUNK_BYTES)
                if not chunk:  # pass the EOF on
                    stdin_open = False
                    deadline = time.monotonic() + _FINAL_OUTPUT_S
                    poll.unregister(_STDIN)
                    sock.shutdown(socket.SHUT_WR)
                    continue
                if not replied:
                    pending += chunk
                sock.sendall(chunk)
    except ConnectionError:  # from the socket; ``_write_stdout`` exits if the client closed stdout
        return pending, must_stop()


def _write_stdout(block: bytes) -> None:
    """Write all bytes to stdout. Exit the process if the client has closed it."""
    remaining = memoryview(block)
    try:
        while remaining:
            remaining = remaining[os.write(1, remaining) :]
    except BrokenPipeError:
        os._exit(0)
