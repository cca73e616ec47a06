"""The pod exec stream, with a socket in place of the API server."""

import os
import socket
import threading
import time

from runner.networks.kubernetes.exec_stream import CHUNK, MAX_BUFFERED_BYTES, STDOUT, ExecStream


class Counted(ExecStream):
    """Counts its polls."""

    turns = 0

    def _poll_once(self) -> bool:
        self.turns += 1
        return super()._poll_once()


def as_server(data: bytes) -> bytes:
    """A message of the server: not masked."""
    return b"\x82\x7f" + (len(data) + 1).to_bytes(8, "big") + bytes([STDOUT]) + data


def test_slow_reader_gets_all_output_and_the_stream_does_not_busy_wait():
    near_end, far_end = socket.socketpair()
    stream = Counted(near_end)
    os.close(stream.write_fd)
    sent = os.urandom(CHUNK) * (MAX_BUFFERED_BYTES // CHUNK + 8)
    server = threading.Thread(target=lambda: (far_end.sendall(as_server(sent)), far_end.close()))
    server.start()
    before = -1
    while before != stream.turns:  # without a reader, the stream stalls
        before = stream.turns
        time.sleep(0.1)
        assert stream.turns < 10_000, "it never rests"
    got = b""
    while block := os.read(stream.read_fd, 1 << 20):
        got += block
    server.join()
    assert got == sent
    os.close(stream.read_fd)
    stream.end()
