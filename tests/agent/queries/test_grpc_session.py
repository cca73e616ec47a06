"""The HTTP/2 and gRPC framing of the monitor's client, on constructed and on damaged responses."""

import gzip
import json
import struct
from base64 import b64decode, b64encode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.queries import grpc_session as h2
from faults.agent.queries import hpack
from faults.agent.queries.grpc_session import GrpcSession, frame
from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse
from faults.agent.queries.model import SCHEMA_PENDING, read_call

HELLO = frame(h2.SETTINGS, 0, 0)


def query(message=b"", **fields):
    encoded = None if message is None else b64encode(message).decode()
    return read_call("n1", {"grpc": "a.B/C", "port": 1, "message": encoded, **fields})


def started(message=b"", **fields):
    session = GrpcSession()
    session.start(query(message, **fields))
    return session


def headers(stream=1, status="200", flags=0):
    return frame(h2.HEADERS, h2.END_HEADERS | flags, stream, hpack.encode([(":status", status)]))


def data(message, stream=1, compressed=0):
    return frame(h2.DATA, 0, stream, struct.pack(">BI", compressed, len(message)) + message)


def trailers(code="0", stream=1, details=""):
    block = hpack.encode([("grpc-status", code), ("grpc-message", details)])
    return frame(h2.HEADERS, h2.END_HEADERS | h2.END_STREAM, stream, block)


def messages(session):
    assert session.outcome.status == 200
    return [b64decode(one) for one in json.loads(session.outcome.body)]


def sent(session):
    """Return the type and payload of each frame that the session sends."""
    out, frames = session.output().removeprefix(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), []
    while out:
        end = 9 + int.from_bytes(out[:3])
        frames.append((out[3], out[9:end]))
        out = out[end:]
    return frames


def test_huffman_strings_and_the_dynamic_table_follow_the_examples_of_rfc_7541():
    decoder = hpack.HeaderDecoder()
    first = decoder.decode(bytes.fromhex("488264025885aec3771a4b408825a849e95ba97d7f8925a849e95bb8e8b4bf"))
    assert (first[":status"], first["custom-key"]) == ("302", "custom-value")
    assert decoder.decode(bytes.fromhex("c0be")) == {":status": "302", "custom-key": "custom-value"}


def test_header_length_counts_bytes_rather_than_characters():
    assert hpack.encode([("k", "é")]) == b"\0\1k\2\xc3\xa9"


@given(st.integers(0, 20_000))
def test_a_header_of_any_length_round_trips_through_hpack(length):
    assert hpack.HeaderDecoder().decode(hpack.encode([("k", "v" * length)])) == {"k": "v" * length}


@given(st.integers(1, 40))
def test_a_response_is_parsed_however_it_is_fragmented(size):
    session, response = started(stream=True), HELLO + headers() + data(b"one") + data(b"") + trailers()
    for at in range(0, len(response), size):
        assert session.outcome is None
        session.feed(response[at : at + size])
    assert messages(session) == [b"one", b""]


@pytest.mark.parametrize(
    ("response", "status"),
    [
        pytest.param(headers() + data(b"x") + trailers("13"), 500, id="error after a message"),
        pytest.param(headers() + data(b"x") + frame(h2.DATA, h2.END_STREAM, 1), 500, id="no trailers"),
        pytest.param(headers() + frame(h2.DATA, 0, 1, b"\0\0\0\0\2x") + trailers(), 500, id="half a message"),
        pytest.param(headers() + data(b"x") + frame(h2.RST_STREAM, 0, 1, bytes(4)), 503, id="reset"),
        pytest.param(headers() + trailers("5"), 404, id="not found"),
        pytest.param(headers(status="404"), 501, id="a proxy's 404 is no absent block"),
        pytest.param(headers() + frame(h2.DATA, 0, 1, struct.pack(">BI", 0, MAX_BODY)), 0, id="too large"),
        pytest.param(headers() + data(gzip.compress(bytes(2 * MAX_BODY)), 1, 1), 0, id="too large unpacked"),
    ],
)
def test_only_a_complete_response_is_a_success(response, status):
    session = started()
    session.feed(HELLO + response)
    assert (session.outcome.status, session.outcome.body) == (status, b"")


def test_a_compressed_message_is_unpacked():
    session = started()
    session.feed(HELLO + headers() + data(gzip.compress(b"packed"), compressed=1) + trailers())
    assert messages(session) == [b"packed"]


def test_late_frames_of_a_cancelled_stream_are_not_delivered_to_the_next_call():
    session = started(stream=True, messages=1)
    session.feed(HELLO + headers() + data(b"first") + data(b"second"))
    assert messages(session) == [b"first"]
    assert h2.RST_STREAM in dict(sent(session))
    session.start(query())
    session.feed(data(b"third") + trailers() + headers(3) + data(b"own", 3) + trailers(stream=3))
    assert messages(session) == [b"own"]


def test_a_large_request_respects_flow_control_and_a_ping_is_answered():
    session = started(bytes(100_000))
    assert sum(len(payload) for kind, payload in sent(session) if kind == h2.DATA) == 65_535
    more = b"".join(frame(h2.WINDOW_UPDATE, 0, stream, struct.pack(">I", 1 << 20)) for stream in (0, 1))
    session.feed(HELLO + frame(h2.PING, 0, 0, b"12345678") + more)
    frames = sent(session)
    assert (h2.PING, b"12345678") in frames
    assert sum(len(payload) for kind, payload in frames if kind == h2.DATA) == 100_005 - 65_535


def test_a_query_sends_no_request_while_its_schema_is_pending():
    session = started(None)
    session.feed(HELLO)
    assert session.outcome.why == SCHEMA_PENDING
    assert h2.HEADERS not in dict(sent(session))


def test_a_plain_http_server_is_not_taken_for_a_grpc_server():
    with pytest.raises(MalformedResponse):
        started().feed(b"HTTP/1.1 400 Bad Request\r\n\r\n")


@given(st.lists(st.tuples(st.integers(0, 10), st.integers(0, 63), st.integers(0, 1), st.binary(max_size=12))))
def test_corrupt_frames_either_raise_a_malformed_response_error_or_yield_no_successful_response(frames):
    session = started()
    try:
        session.feed(HELLO + b"".join(frame(*one) for one in frames))
    except MalformedResponse:
        return
    assert session.outcome is None or session.outcome.status != 200
