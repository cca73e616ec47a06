import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse, Response

PLAIN = b"HTTP/1.1 200 OK\r\nServer: x\r\nContent-Length: 5\r\n\r\nhello"
CHUNKED = (
    b"HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n"
    b"3\r\nhel\r\n2;x=y\r\nlo\r\n0\r\nX-Trailer: 1\r\n\r\n"
)
INTERIM = b"HTTP/1.1 100 Continue\r\n\r\n" + PLAIN


def read(data, cuts=()):
    """Feed the data split at these offsets. Only the last piece may complete the response."""
    response = Response()
    boundaries = [0, *sorted({c % len(data) for c in cuts} - {0}), len(data)]
    for begin, end in itertools.pairwise(boundaries):
        assert response.feed(data[begin:end]) is (end == len(data))
    return response


@pytest.mark.parametrize(("data", "status"), [(PLAIN, 200), (CHUNKED, 201), (INTERIM, 200)])
@given(cuts=st.lists(st.integers(1, 200), max_size=8))
def test_response_parses_the_same_however_it_is_fragmented(data, status, cuts):
    response = read(data, cuts)
    assert (response.status, response.body, response.keep_alive) == (status, b"hello", True)


@pytest.mark.parametrize(
    ("head", "keep"),
    [
        (b"HTTP/1.1 200 OK\r\nConnection: close\r\n", False),
        (b"HTTP/1.0 200 OK\r\n", False),
        (b"HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\n", True),
        (b"HTTP/1.1 200\r\n", True),
    ],
)
def test_keep_alive_follows_the_http_version_and_connection_header(head, keep):
    assert read(head + b"content-length: 1\r\n\r\nx").keep_alive is keep


def test_body_without_content_length_ends_at_eof():
    response = Response()
    assert not response.feed(b"HTTP/1.0 200 OK\r\n\r\nsome")
    assert not response.feed(b" text")
    assert response.end()
    assert response.body == b"some text"


def test_truncated_response_is_incomplete_at_eof():
    response = Response()
    assert not response.feed(PLAIN[:-1])
    assert not response.end()


def test_status_204_has_no_body():
    assert read(b"HTTP/1.1 204 No Content\r\n\r\n").body == b""


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"SSH-2.0-OpenSSH\r\n", "not an HTTP response"),
        (b"HTTP/1.1 abc OK\r\n\r\n", "not an HTTP response"),
        (b"HTTP/1.1 101 Switching\r\n\r\n", "not an HTTP response"),
        (b"HTTP/1.1 200 OK\r\n" + b"A: b\r\n" * 10000, "not an HTTP response"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab", "ambiguous length"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nab", "ambiguous length"),
        (
            b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
            "ambiguous length",
        ),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n", "unknown transfer coding"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", "an HTTP chunk has no valid size"),
        (
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nabc\r\n",
            "an HTTP chunk is longer than its declared size",
        ),
        (PLAIN + b"more", "the HTTP response is longer than declared"),
        (CHUNKED + b"more", "the HTTP response is longer than declared"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % (MAX_BODY + 1), "too large"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n" % (MAX_BODY + 1), "too large"),
        (b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * (MAX_BODY + 1), "too large"),
    ],
)
def test_malformed_response_is_rejected_with_a_reason(data, why):
    with pytest.raises(MalformedResponse, match=why):
        Response().feed(data)
