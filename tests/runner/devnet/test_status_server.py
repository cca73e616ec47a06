"""The devnet status server, with valid and malformed requests over real sockets."""

from __future__ import annotations

import json
import select
import socket
import threading
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from runner.devnet.events import Unanswered
from runner.devnet.status_server import MAX_CONNECTIONS, MAX_REQUEST, StatusServer


def answer(path: str, posted: bytes | None) -> tuple[int, object]:
    if posted is not None:
        return 200, {"path": path, "posted": posted.decode()}
    if path == "/silent":
        raise Unanswered
    return (200, {"path": path}) if path == "/status" else (404, {"error": "no"})


class Served:
    """A server that a thread serves, at ``address``."""

    def __init__(self) -> None:
        self.server = StatusServer("127.0.0.1", 0, answer)
        self.address = self.server._listener.getsockname()
        self._on = True
        self._thread = threading.Thread(target=self._loop)
        self._thread.start()

    def _loop(self) -> None:
        while self._on:
            if select.select([self.server.epoll], [], [], 0.02)[0]:
                self.server.serve()

    def close(self) -> None:
        self._on = False
        self._thread.join()
        for client in list(self.server._clients.values()):
            client.sock.close()
        self.server.epoll.close()
        self.server._listener.close()

    def connect(self) -> socket.socket:
        return socket.create_connection(self.address, timeout=5)

    def talk(self, request: bytes) -> bytes:
        """Return all data received until the server closes the connection."""
        with self.connect() as sock:
            sock.sendall(request)
            return b"".join(iter(lambda: sock.recv(65536), b""))


@pytest.fixture(scope="module")
def served() -> Iterator[Served]:
    one = Served()
    yield one
    one.close()


def read_one(sock: socket.socket) -> tuple[int, object]:
    data = b""
    while b"\r\n\r\n" not in data:
        data += sock.recv(1)
    head, _, _ = data.partition(b"\r\n\r\n")
    length = next(
        int(line[15:]) for line in head.split(b"\r\n") if line.lower().startswith(b"content-length:")
    )
    body = b""
    while len(body) < length:
        body += sock.recv(length - len(body))
    return int(head.split()[1]), json.loads(body)


def test_keep_alive_connection_handles_fragmented_and_pipelined_requests(served):
    with served.connect() as sock:
        for piece in (b"GET /sta", b"tus?x=1 HTTP/1.1\r\nHost: a", b"\r\n\r\n"):
            sock.sendall(piece)
        assert read_one(sock) == (200, {"path": "/status"})
        sock.sendall(b"GET /status HTTP/1.1\r\n\r\nGET /none HTTP/1.1\r\n\r\n")
        assert read_one(sock) == (200, {"path": "/status"})
        assert read_one(sock) == (404, {"error": "no"})


def test_fragmented_post_body_may_be_followed_by_a_pipelined_request(served):
    with served.connect() as sock:
        for piece in (
            b"POST /x HTTP/1.1\r\nContent-Le",
            b"ngth: 5\r\n\r",
            b"\nhe",
            b"lloGET /status HTTP/1.1\r\n\r\n",
        ):
            sock.sendall(piece)
        assert read_one(sock) == (200, {"path": "/x", "posted": "hello"})
        assert read_one(sock) == (200, {"path": "/status"})


@pytest.mark.parametrize(
    ("request_bytes", "status"),
    [
        (b"GET /status HTTP/1.0\r\n\r\n", 200),
        (b"GET /status HTTP/1.1\r\nConnection: close\r\n\r\n", 200),
        (b"PUT /status HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello", 405),
        (b"GET /status HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello", 413),
        (b"POST /status HTTP/1.1\r\nContent-Length: 4097\r\n\r\n", 413),
        (b"POST /status HTTP/1.1\r\nContent-Length: " + b"9" * 5000 + b"\r\n\r\n", 413),
        (b"POST /status HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400),
        (b"GET /status HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n", 413),
        (b"GET /status HTTP/3\r\n\r\n", 505),
        (b"GET status HTTP/1.1\r\n\r\n", 400),
        (b"nonsense\r\n\r\n", 400),
        (b"GET /status HTTP/1.1\r\nno colon\r\n\r\n", 400),
        (b"\x00\xff\xfe\r\n\r\n", 400),
        (b"GET /" + b"a" * (MAX_REQUEST + 1), 431),
    ],
)
def test_server_returns_the_expected_status_code_for_invalid_requests_and_requests_without_keep_alive(
    served, request_bytes, status
):
    assert served.talk(request_bytes).startswith(f"HTTP/1.1 {status} ".encode())


def test_head_response_has_no_body(served):
    assert served.talk(b"HEAD /status HTTP/1.0\r\n\r\n").endswith(b"\r\n\r\n")


def test_unanswered_request_does_not_block_other_clients(served):
    with served.connect() as waiting, served.connect() as other:
        waiting.sendall(b"GET /silent HTTP/1.1\r\n\r\n")
        other.sendall(b"GET /status HTTP/1.1\r\n\r\n")
        assert read_one(other)[0] == 200
        waiting.settimeout(0.2)
        with pytest.raises(TimeoutError):
            waiting.recv(1)


def test_idle_connections_are_evicted_at_the_connection_limit(served):
    idle = [served.connect() for _ in range(MAX_CONNECTIONS + 10)]
    try:
        assert served.talk(b"GET /status HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 200")
        assert len(served.server._clients) <= MAX_CONNECTIONS
    finally:
        for sock in idle:
            sock.close()


@settings(max_examples=40, deadline=None, suppress_health_check=list(HealthCheck))
@given(st.binary(max_size=300))
def test_server_keeps_serving_after_random_bytes(served, noise):
    with served.connect() as sock:
        sock.sendall(noise)
    assert served.talk(b"GET /status HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 200")
