"""Conversion of response values, and JSON paths."""

import math

import pytest

from runner.observers.json_path import InvalidJsonPath, check, find
from runner.observers.values import InvalidValue, parse_height, parse_timestamp, to_scalar


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("5", 5),
        ("-3", -3),
        ("0x64", 100),
        ("100.0", 100.0),
        ("true", True),
        ("false", False),
        (True, True),
        (1.5, 1.5),
        ("", ""),
        ("v1.10", "v1.10"),
        ("1.2.3", "1.2.3"),
        ("1e5", "1e5"),  # the beginning of a hash, as like as not
        ("00123", "00123"),
        ("1_000", "1_000"),
        ("٣", "٣"),
        ("0x" + "ab" * 20, "0x" + "ab" * 20),  # an address
        ("1" * 40, "1" * 40),
        (10**30, "1" + "0" * 30),
        ("18446744073709551615", 2**64 - 1),
        ([1, 2], 2),
        ({"a": 1}, 1),
    ],
)
def test_numeric_and_boolean_strings_are_converted_but_hashes_and_versions_stay_text(written, meant):
    value = to_scalar(written)
    assert value == meant
    assert type(value) is type(meant)


def test_version_string_is_not_converted_to_a_float():
    assert to_scalar("1.10", fractions=False) == "1.10"


def test_invalid_heights_and_infinite_values_are_rejected():
    assert parse_height("100.0") == 100
    for wrong in ("abc", 1.5, True, [1, 2], "1" * 40):
        with pytest.raises(InvalidValue):
            parse_height(wrong)
    with pytest.raises(InvalidValue):
        to_scalar(math.inf)


@pytest.mark.parametrize(
    "written",
    [
        "2026-01-02T03:04:05Z",
        "2026-01-02T03:04:05.000000001Z",
        "2026-01-02T04:04:05+01:00",
        1767323045,
        "1767323045",
        "0x69573565",
        1767323045000,
        1767323045000000000,
    ],
)
def test_timestamps_are_parsed_in_every_supported_format_and_unit(written):
    assert parse_timestamp(written) == pytest.approx(1767323045)


def test_timestamp_parser_rejects_zero_or_invalid_dates_and_returns_none_for_small_numbers():
    for wrong in ("0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "soon"):
        with pytest.raises(InvalidValue):
            parse_timestamp(wrong)
    assert parse_timestamp(12.5) is None


ANSWER = {
    "a": {"b c": {"d": 5}, "b": {"x": None}, "b.x": 7},
    "x.y/z": 6,
    "result": {"node-info": {"id": "i"}, "peers": [{"in": True}, {"in": False}]},
    "odd[": 8,
}


@pytest.mark.parametrize(
    ("json_path", "value"),
    [
        ("a.b c.d", 5),
        ("x.y/z", 6),
        ("a.b.x", 7),
        ("result.node-info.id", "i"),
        ("result.peers.-1.in", False),
        ("result.peers.2.in", None),
        ("result.peers[?in] | length(@)", 1),
        ("result.peers[0].in", True),
        ("odd[", 8),
        ("even[", None),
        ("length(a.nothing)", None),
        (".", ANSWER),
        ("$height", 41),
    ],
)
def test_json_path_accepts_dotted_keys_indexes_and_jmespath(json_path, value):
    assert find(ANSWER, json_path, 41) == value


def test_jmespath_negation_or_equality_of_a_missing_field_is_none():
    for json_path, value in {"!syncing": True, "!syncing && n > `1`": True, "!(n > `1`)": False}.items():
        assert find({"syncing": False, "n": 5}, json_path) is value
    for json_path in ("!syncing", "!syncing && n > `1`", "n > `1` && !sync.ing", "!!syncing"):
        assert find({"error": "closed", "n": 5}, json_path) is None
    assert find({}, "leader != null") is False
    assert find({"error": "closed"}, "leader == id") is None
    assert find({"id": "a"}, "leader == id") is None


def test_path_that_is_neither_dotted_nor_jmespath_is_rejected():
    check("a.b c.d")
    with pytest.raises(InvalidJsonPath, match="neither a dotted JSON path nor valid JMESPath"):
        check("result.peers[")
