"""Finding workload keys in text, and formatting number ranges."""

import base64
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.protocol.reply import Refused
from faults.agent.workload import number_ranges
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.keys import KeyFinder, stream_prefix

PREFIX = "st3fa9c1"


def key(stream, number):
    return (stream_prefix(PREFIX, stream) + b"%09d" % number).decode()


def keys_in(response, coded=None):
    return sorted(key for key, _ in KeyFinder(PREFIX, coded).transactions(response.encode()))


def test_keys_are_found_in_plain_text_and_base64():
    one, two = key(2, 17), key(9999, 999_999_999)
    assert one == "st3fa9c1s0002n000000017"
    plain = json.dumps({"txs": [f"{one}=5", {"k": two}]})
    assert keys_in(plain) == keys_in(plain, "base64") == [(2, 17), (9999, 999_999_999)]
    texts = [f"{before}{one}={two}" for before in ("", "?", "??", "~~~")]
    for encode in (base64.b64encode, base64.urlsafe_b64encode):
        packed = [encode(text.encode()).decode() for text in texts]
        for written in (json.dumps(packed), json.dumps(packed).replace("/", "\\/").replace("+", "\\u002B")):
            assert keys_in(written) == []
            assert keys_in(written, "base64") == sorted([(2, 17), (9999, 999_999_999)] * 4)
    assert keys_in(json.dumps([base64.b64encode(one.encode()).decode().rstrip("=")]), "base64") == [(2, 17)]


@pytest.mark.parametrize("write", [str, str.upper])
def test_keys_are_found_in_hexadecimal(write):
    """This includes keys surrounded by other bytes, and keys offset by half a byte."""
    one, two = key(2, 17), key(9999, 999_999_999)
    raw = write(f"{one}={two}".encode().hex())
    for text in (f"0x{raw}", f"f6a{raw}00", raw):
        assert keys_in(json.dumps([text])) == []
        assert keys_in(json.dumps([text]), "hex") == [(2, 17), (9999, 999_999_999)]
    assert keys_in(json.dumps([raw + raw]), "hex") == [(2, 17), (9999, 999_999_999)]
    assert keys_in(json.dumps([raw, raw]), "hex") == sorted([(2, 17), (9999, 999_999_999)] * 2)
    assert keys_in(json.dumps([one]), "hex") == [(2, 17)]


def test_unknown_encoding_is_rejected():
    with pytest.raises(Refused, match="base64, hex"):
        KeyFinder(PREFIX, "base32")


def test_key_repeated_within_one_transaction_counts_once():
    one = key(0, 1)
    assert keys_in(json.dumps([f'{{"k": "{one}", "v": "{one}"}}'])) == [(0, 1)]
    assert keys_in(json.dumps([one, one])) == [(0, 1)] * 2
    packed = base64.b64encode(f"{one}={one}".encode()).decode()
    assert keys_in(json.dumps([packed]), "base64") == [(0, 1)]
    assert keys_in(json.dumps([packed, packed]), "base64") == [(0, 1)] * 2


K = key(0, 1)


@pytest.mark.parametrize(
    ("block", "copies"),
    [
        ({"txs": [{"key": K, "events": [{"log": K}, {"log": K}]}]}, 1),
        ({"txs": [[K, K]]}, 1),
        ({"txs": [K], "events": [K, K]}, 1),
        ({"items": [{"key": K, "value": K}], "receipts": [{"key": K}]}, 1),
        ({"txs": [{"key": K, "events": [K]}, {"key": K, "events": []}]}, 2),
        ({"txs": [K, K], "receipts": [K], "last": K}, 2),
        ({"blocks": [{"items": [K, K]}], "last": K}, 2),
    ],
)
def test_key_is_counted_once_for_each_transaction_that_contains_it(block, copies):
    assert keys_in(json.dumps(block)) == [(0, 1)] * copies


@pytest.mark.parametrize(("stored", "intact"), [("=1", True), ("=2", False), ("=17", False), ("", False)])
def test_a_payload_in_a_block_is_intact_only_if_it_equals_the_written_one(stored, intact):
    finder = KeyFinder(PREFIX, "base64", lambda _: f"{K}=1".encode())
    for text in (K + stored, base64.b64encode((K + stored).encode()).decode()):
        assert list(finder.transactions(json.dumps([text]).encode())) == [((0, 1), intact)]


def test_keys_of_other_runs_are_ignored():
    assert keys_in(key(0, 1).replace("c1s", "c2s")) == []


@given(st.sets(st.integers(0, 60)))
def test_set_of_numbers_is_unchanged_after_being_formatted_as_ranges_and_parsed(numbers):
    text = number_ranges.format_ranges(sorted(numbers))
    assert {n for part in number_ranges.read(text) for n in part} == numbers
    assert text.count(",") == max(0, sum(n - 1 not in numbers for n in numbers) - 1)


@pytest.mark.parametrize("text", ["a", "1-", "5-4", "1,,2", "-1", "1234567890"])
def test_invalid_number_ranges_are_rejected(text):
    with pytest.raises(Refused):
        number_ranges.read(text)


@given(st.sets(st.integers(16_300, 16_500)), st.integers(16_300, 16_500), st.integers(0, 200))
def test_range_of_keys_counts_as_found_only_if_every_key_in_it_was_found(numbers, first, length):
    finds = FoundKeys("n0")
    for number in numbers:
        finds.record_found((1, number))
    requested = range(first, first + length)
    assert finds.has({1: [requested]}) == (set(requested) <= numbers)
    assert finds.has({2: [requested]}) == (not length)
