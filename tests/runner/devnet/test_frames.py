"""The devnet wire format: frames round-trip, and malformed input is rejected safely."""

import contextlib
import json

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from runner.devnet.frames import (
    MAX_FRAME,
    MAX_TRANSACTIONS,
    Ack,
    Block,
    Frame,
    Hello,
    Malformed,
    Splitter,
    Vote,
    decode,
    encode,
    portion,
)

pytestmark = pytest.mark.long

CALM = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow], max_examples=60)
texts = st.text("abcdef0123456789", min_size=1, max_size=20)
whole = st.integers(0, 2**53 - 1)
bits = st.integers(0, 2**128)
transactions = st.lists(texts, max_size=3)
blocks = st.lists(st.builds(Block, whole, whole, texts, whole, transactions.map(tuple)), max_size=5)
frames = st.builds(
    Frame,
    hello=st.none() | st.builds(Hello, texts, texts, texts),
    ping=st.none() | st.floats(0, 1e9),
    pong=st.none() | st.tuples(st.floats(0, 1e9), st.floats(0, 1e10)),
    peers=st.dictionaries(texts, texts, max_size=4),
    blocks=blocks,
    acks=st.lists(st.builds(Ack, whole, texts, bits, bits), max_size=4),
    votes=st.lists(st.builds(Vote, whole, texts, whole, texts, bits), max_size=4),
    head=st.none() | st.tuples(whole, texts),
    want=st.none() | whole,
    range=st.none() | blocks,
    transactions=transactions,
    full=st.booleans(),
)
values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=5) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=12,
)
FIELDS = [
    "hello",
    "ping",
    "pong",
    "peers",
    "blocks",
    "acks",
    "votes",
    "head",
    "want",
    "range",
    "transactions",
    "full",
]


@pytest.mark.full
@CALM
@given(st.lists(frames, max_size=4), st.randoms(use_true_random=False))
def test_frames_round_trip_however_the_stream_is_fragmented(sent, rng):
    stream = b"".join(encode(frame) for frame in sent)
    splitter, got = Splitter(), []
    while stream:
        size = rng.randint(1, len(stream))
        got += splitter.feed(stream[:size])
        stream = stream[size:]
    assert got == sent


@CALM
@given(st.dictionaries(st.sampled_from(FIELDS), values))
@example({"blocks": [[1, 2, "x"]]})
@example({"acks": [[1, "x", "-1", "0"]]})
@example({"acks": [[1, "x", "zz", "0"]]})
@example({"ping": float("inf")})
@example({"blocks": [[1, 2, "x", 3, ["a", "b"]]]})
@example({"blocks": [[1, 2, "x", 3, ["a"], 4]]})
@example({"transactions": ['"']})
@example({"head": [True, "x"]})
@example({"peers": {"": ""}})
def test_arbitrary_field_values_are_rejected_or_round_trip(given_fields):
    try:
        frame = decode(json.dumps(given_fields).encode())
    except Malformed:
        return
    assert decode(encode(frame)[4:]) == frame


@CALM
@given(st.binary(max_size=200))
def test_random_bytes_are_rejected_or_buffered_without_crashing(noise):
    with contextlib.suppress(Malformed):
        Splitter().feed(noise)


@pytest.mark.parametrize(
    "body", [b"", b"[]", b"\xff", b"[" * 100_000, b"9" * 5000, b'{"want": 1e400}', b'{"want": -1}', b"null"]
)
def test_malformed_frame_body_is_rejected(body):
    with pytest.raises(Malformed):
        decode(body)


def test_oversized_frame_is_rejected_from_its_length_prefix():
    with pytest.raises(Malformed):
        Splitter().feed((MAX_FRAME + 1).to_bytes(4, "big"))


def test_empty_block_keeps_the_hash_and_encoding_of_older_versions():
    block = Block(3, 1, "net", 2)
    assert block.hash == "eac797799846e94edf1b"
    assert encode(Frame(blocks=[block]))[4:] == b'{"blocks":[[3,1,"net",2]]}'


@pytest.mark.parametrize("key", ["x", "x" * 128])
def test_frames_of_full_blocks_stay_within_the_size_limit(key):
    full = [Block(n, n, "a" * 20, n, (key,) * MAX_TRANSACTIONS) for n in range(200)]
    blocks, at = [], 0
    while at < len(full):
        part = portion(full[at:])
        frame = Frame(blocks=part, range=part, transactions=[key] * MAX_TRANSACTIONS)
        assert Splitter().feed(encode(frame)) == [frame]
        blocks += part
        at += len(part)
    assert blocks == full


def test_unknown_field_is_ignored():
    assert decode(b'{"later": 1, "want": 3}') == Frame(want=3)
