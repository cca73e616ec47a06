"""Subscriptions: the first event over WebSocket, server-sent events and JSON lines."""

import socket
import threading

import pytest

from faults.agent.protocol.reply import Refused
from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse
from faults.agent.queries.model import NO_EVENT, Entry
from faults.agent.queries.subscriptions import CLOSE, PONG, TEXT, EventStream
from tests.builders.monitor_lab import Lab, possible

UPGRADE = b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
ACKNOWLEDGEMENT = b'{"id":1,"result":{},"error":null}'
EVENT = b'{"result":"' + b"x" * 200 + b'"}'
REFUSAL = b'{"error":{"code":-32601}}'


def server_frame(payload, first=0x81):
    size = len(payload)
    return bytes([first]) + (bytes([size]) if size < 126 else b"\x7e" + size.to_bytes(2, "big")) + payload


def client_frames(data):
    frames = []
    while data:
        assert data[1] & 0x80, "a client's frame must be masked"
        mask, end = data[2:6], 6 + (data[1] & 0x7F)
        frames.append((data[0] & 0x0F, bytes(byte ^ mask[i % 4] for i, byte in enumerate(data[6:end]))))
        data = data[end:]
    return frames


def chunks(*parts):
    return CHUNKED + b"".join(b"%x\r\n%s\r\n" % (len(part), part) for part in parts)


def stream_of(transport):
    return EventStream(Entry({"node": "n1", "port": 1, "subscribe": transport, "post": [1]}).query)


@pytest.mark.parametrize("step", [1, 7, 10_000])
@pytest.mark.parametrize(
    ("transport", "received", "expected"),
    [
        ("websocket", UPGRADE + server_frame(ACKNOWLEDGEMENT) + server_frame(EVENT) * 2, (200, EVENT)),
        (
            "websocket",
            UPGRADE + server_frame(b"{}") + b"\x01\x01[" + b"\x8a\x00" + b"\x80\x01]",
            (200, b"[]"),
        ),
        ("websocket", UPGRADE + server_frame(b"{}") + b"\x81\x7f" + bytes(7) + b"\x02[]", (200, b"[]")),
        ("websocket", UPGRADE + server_frame(REFUSAL), (200, REFUSAL)),
        ("websocket", b"HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno", (404, b"no")),
        ("events", chunks(b": hello\n\nevent: head\r\nda", b"ta: [1,\r\ndata:2]\r\n\r\n"), (200, b"[1,\n2]")),
        ("events", b"HTTP/1.1 200 OK\r\n\r\ndata: 1\n\n", (200, b"1")),
        ("events", b"HTTP/1.1 400 Bad\r\nContent-Length: 9\r\n\r\ndata: 1\n\n", (400, b"data: 1\n\n")),
        ("lines", chunks(ACKNOWLEDGEMENT, b"\n", EVENT, b"\n"), (200, EVENT)),
        ("lines", chunks(REFUSAL, b""), (200, REFUSAL)),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_first_event_or_refusal_is_the_outcome(transport, received, expected, step):
    stream = stream_of(transport)
    outcomes = (stream.feed(received[start : start + step]) for start in range(0, len(received), step))
    assert next(filter(None, outcomes)) == expected


def test_websocket_subscribes_after_the_upgrade_and_answers_pings():
    stream = stream_of("websocket")
    assert stream.feed(UPGRADE + server_frame(b"hi", first=0x89)) is None
    assert client_frames(stream.output) == [(TEXT, b"[1]"), (PONG, b"hi")]
    assert not stream.is_subscribed


def test_stream_that_ends_without_an_event_is_no_answer():
    with pytest.raises(MalformedResponse, match=NO_EVENT):
        stream_of("lines").feed(chunks(ACKNOWLEDGEMENT + b"\n", b""))


def test_endless_message_is_limited():
    with pytest.raises(MalformedResponse):
        stream_of("websocket").feed(UPGRADE + b"\x81\x7f\x7f" + bytes(2 * MAX_BODY))


def test_unknown_transport_is_refused():
    with pytest.raises(Refused):
        stream_of("carrier pigeon")


@pytest.fixture
def lab():
    instance = Lab(1)
    yield instance
    instance.close()


@pytest.mark.lab
@pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here")
@pytest.mark.parametrize(
    ("messages", "expected"),
    [([ACKNOWLEDGEMENT, EVENT], EVENT.decode()), ([ACKNOWLEDGEMENT], NO_EVENT), ([], "timeout")],
    ids=["event", "no event", "no acknowledgement"],
)
def test_subscription_is_closed_after_its_outcome(lab, monitor, messages, expected):
    listener, received = lab.inside(0, lambda: socket.create_server(("127.0.0.1", 8546))), []

    def serve():
        with listener, listener.accept()[0] as connection:
            connection.recv(4096)
            connection.sendall(UPGRADE)
            received.append(connection.recv(4096))
            connection.sendall(b"".join(map(server_frame, messages)))
            received.extend(iter(lambda: connection.recv(4096), b""))

    server = threading.Thread(target=serve, daemon=True)
    server.start()
    name = lab.described()[0]["name"]
    entry = {"node": name, "port": 8546, "subscribe": "websocket", "post": [1]}
    response = monitor.ask("fetch", gets=[entry], timeout=10 if EVENT in messages else 0.7)[name]
    server.join(10)
    assert response.get("body", response.get("why")) == expected
    assert not server.is_alive()
    assert [opcode for opcode, _ in client_frames(b"".join(received))] == [TEXT, CLOSE]
