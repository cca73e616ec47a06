"""Bridges a pod exec WebSocket to a pair of pipes.

One thread multiplexes both directions with non-blocking I/O, so a busy stream cannot deadlock. The Kubernetes
client performs the handshake. Framing is implemented here, because the client's reader is designed for
interactive commands.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import socket
import ssl
import struct
import threading
from collections import deque
from collections.abc import Iterator

from runner.networks.agents.reconnecting_link import Pipe

STDIN, STDOUT, STDERR, STATUS, CLOSE = 0, 1, 2, 3, 255
CHUNK = 1 << 16
MAX_BUFFERED_BYTES = 1 << 22
"""The bytes buffered per direction before backpressure applies."""
_CONTINUATION, _BINARY, _CONNECTION_CLOSE, _PING, _PONG = 0, 2, 8, 9, 10
_WOULD_BLOCK = (ssl.SSLWantReadError, ssl.SSLWantWriteError, BlockingIOError)


def frame(data: bytes, opcode: int = _BINARY) -> bytes:
    """Encode a message as a client frame. The mask is zero, since TLS already hides the data."""
    size = len(data)
    # 0x80 sets the FIN bit in the first byte and the mask bit in the second (RFC 6455, section 5.2).
    # The sizes 126 and 127 announce a length field of 2 and 8 bytes.
    if size < 126:
        header = struct.pack("!BB", 0x80 | opcode, 0x80 | size)
    elif size < 1 << 16:
        header = struct.pack("!BBH", 0x80 | opcode, 0x80 | 126, size)
    else:
        header = struct.pack("!BBQ", 0x80 | opcode, 0x80 | 127, size)
    zero_mask = bytes(4)
    return header + zero_mask + data


class FrameParser:
    """An incremental parser for WebSocket frames from a server."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def take(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Add received bytes and yield (opcode, payload) for each complete frame."""
        self._buffer += data
        while len(self._buffer) >= 2:
            # The low 7 bits of the second byte are the size, and the low 4 bits of the first the opcode.
            size = self._buffer[1] & 0x7F
            header_size = 2
            # 126 and 127 announce a length field of 2 and 8 bytes.
            if size > 125:
                header_size += 2 if size == 126 else 8
                size = int.from_bytes(self._buffer[2:header_size], "big")
            if len(self._buffer) < header_size + size:
                return
            opcode = self._buffer[0] & 0x0F
            body = bytes(self._buffer[header_size : header_size + size])
            del self._buffer[: header_size + size]
            yield opcode, body


class ExecStream:
    """A remote command's stdin and stdout as two file descriptors, which the caller must close.

    Closing ``write_fd`` sends EOF to the command. ``read_fd`` reaches EOF when the command exits or the
    connection breaks.
    """

    def __init__(self, sock: socket.socket, complaints: int | None = None) -> None:
        """Start the stream. It writes stderr to the descriptor ``complaints`` and closes it."""
        self._sock = sock
        self._stderr_file = complaints
        self.stderr_tail = b""
        """The tail of the command's stderr."""
        self.status: dict[str, object] | None = None
        """The exit status reported by the API server; None if it has not arrived."""
        self._input_fd, self.write_fd = os.pipe()
        self.read_fd, self._output_fd = os.pipe()
        self._abort_read_fd, self._abort_write_fd = os.pipe()
        self._lock = threading.Lock()
        self._to_server: deque[bytes] = deque()
        self._to_caller: deque[bytes] = deque()
        self._channel = STDOUT
        self._frames = FrameParser()
        for fd in (self._input_fd, self._output_fd):
            os.set_blocking(fd, False)
        sock.setblocking(False)
        self._thread = threading.Thread(target=self._run, name="exec", daemon=True)
        self._thread.start()

    @property
    def pipe(self) -> Pipe:
        """This stream as a ``Pipe`` for a ``ReconnectingLink``."""
        return Pipe(self.read_fd, self.write_fd, self.end)

    def end(self) -> None:
        """Abort the stream; repeated calls have no effect."""
        with self._lock:
            if self._abort_write_fd >= 0:
                os.close(self._abort_write_fd)
            self._abort_write_fd = -1

    def wait(self, within_s: float) -> bool:
        """Wait for the stream to finish; return False on timeout."""
        self._thread.join(within_s)
        return not self._thread.is_alive()

    # -- the thread

    def _run(self) -> None:
        """Relay data until the stream ends, then deliver the remaining output and close the descriptors."""
        with contextlib.suppress(OSError):
            while self._poll_once():
                pass
        # Flush the remaining output, unless the caller aborts: ``end`` sets ``_abort_write_fd`` to -1.
        with contextlib.suppress(OSError):
            os.set_blocking(self._output_fd, True)
            while self._to_caller and self._abort_write_fd >= 0:
                os.write(self._output_fd, self._to_caller.popleft())
        for fd in (self._output_fd, self._abort_read_fd, self._input_fd, self._stderr_file):
            if fd is not None and fd >= 0:
                os.close(fd)
        self.end()  # closes the other end of the abort pipe
        self._sock.close()

    def _poll_once(self) -> bool:
        """Wait for I/O, and relay data once between the caller's pipes and the WebSocket.

        Return False when the stream is finished or aborted. Raises OSError on disconnect. For backpressure,
        the input pipe and the socket are read only while their buffers have room.
        """
        poll = select.poll()
        # With an empty event mask, poll still reports that the other end of a pipe was closed.
        poll.register(self._abort_read_fd, 0)
        can_receive = _buffered_bytes(self._to_caller) < MAX_BUFFERED_BYTES
        if self._input_fd >= 0 and _buffered_bytes(self._to_server) < MAX_BUFFERED_BYTES:
            poll.register(self._input_fd, select.POLLIN)
        if self._to_caller:
            poll.register(self._output_fd, select.POLLOUT)
        else:
            poll.register(self._output_fd, 0)
        mask = (select.POLLIN if can_receive else 0) | (select.POLLOUT if self._to_server else 0)
        if mask:  # otherwise a hangup during backpressure would cause a busy loop
            poll.register(self._sock, mask)
        # TLS may hold decrypted bytes that poll does not report.
        has_buffered_data = can_receive and isinstance(self._sock, ssl.SSLSocket) and self._sock.pending() > 0
        ready = dict(poll.poll(0 if has_buffered_data else None))
        if self._abort_read_fd in ready:
            return False
        if self._input_fd in ready:
            self._read_input()
        if ready.get(self._output_fd):
            self._write_output()
        if self._to_server:
            self._send()
        if can_receive and (has_buffered_data or self._sock.fileno() in ready):
            return self._receive()
        return True

    def _read_input(self) -> None:
        """Queue the caller's input for the command's stdin; at EOF, tell the server to close that channel."""
        data = os.read(self._input_fd, CHUNK)
        if data:
            self._to_server.append(frame(bytes([STDIN]) + data))
            return
        os.close(self._input_fd)
        self._input_fd = -1
        self._to_server.append(frame(bytes([CLOSE, STDIN])))

    def _write_output(self) -> None:
        """Write buffered output. Raises OSError if the reader has closed the pipe."""
        if not self._to_caller:  # with nothing to write, poll reports this pipe only if it was closed
            raise BrokenPipeError
        written = os.write(self._output_fd, self._to_caller[0])
        _drop_sent(self._to_caller, written)

    def _send(self) -> None:
        """Send the queued frames until the socket would block."""
        with contextlib.suppress(*_WOULD_BLOCK):
            while self._to_server:  # TLS requires retrying a write with the same buffer
                _drop_sent(self._to_server, self._sock.send(self._to_server[0]))

    def _receive(self) -> bool:
        """Read from the socket and handle the complete frames; return False once the stream has ended."""
        try:
            data = self._sock.recv(CHUNK)
        except _WOULD_BLOCK:
            return True
        for opcode, body in self._frames.take(data):
            if opcode == _PING:
                self._to_server.append(frame(body, _PONG))
            elif opcode == _CONNECTION_CLOSE:
                return False
            elif opcode != _PONG and body:
                self._dispatch_payload(opcode, body)
        return bool(data)

    def _dispatch_payload(self, opcode: int, body: bytes) -> None:
        """Route a frame's payload by channel. The first byte of a message is its channel number."""
        if opcode != _CONTINUATION:
            self._channel, body = body[0], body[1:]
        if self._channel == STDOUT and body:
            self._to_caller.append(body)
        elif self._channel == STDERR:
            self.stderr_tail = (self.stderr_tail + body)[-CHUNK:]
            if self._stderr_file is not None:
                os.write(self._stderr_file, body)
        elif self._channel == STATUS:
            with contextlib.suppress(ValueError):
                self.status = json.loads(body)


def exchange(sock: socket.socket, data: bytes = b"", *, within_s: float) -> bytes:
    """Send ``data`` to a command and return its stdout.

    ``sock`` is the command's exec WebSocket, which is aborted after ``within_s`` seconds. Raises ValueError
    with the last stderr line if the command fails.
    """
    stream = ExecStream(sock)
    timer = threading.Timer(within_s, stream.end)
    timer.start()
    with contextlib.suppress(OSError), open(stream.write_fd, "wb") as file:
        file.write(data)
    with open(stream.read_fd, "rb") as file:
        stdout = file.read()
    stream.wait(within_s=1)  # let the relay thread finish
    timer.cancel()
    if stream.status is None or stream.status.get("status") != "Success":
        stderr_lines = stream.stderr_tail.decode(errors="replace").strip().splitlines()
        if stderr_lines:
            reason = stderr_lines[-1]
        else:
            reason = str((stream.status or {}).get("message", "no response"))
        raise ValueError(reason.removeprefix("seatrial: ")[:300])
    return stdout


def _buffered_bytes(buffers: deque[bytes]) -> int:
    return sum(map(len, buffers))


def _drop_sent(buffers: deque[bytes], count: int) -> None:
    """Remove ``count`` sent bytes from the first buffer."""
    if count == len(buffers[0]):
        buffers.popleft()
    else:
        buffers[0] = buffers[0][count:]
