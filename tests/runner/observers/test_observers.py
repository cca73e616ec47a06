"""Extraction of facts from node responses."""

import json

import pytest

from runner.observers.http_json import http, rpc
from runner.observers.observer import MAX_TEXT_LENGTH, InvalidResponse, Observer, Reading, catalogue


def reading_of(document, facts, **more):
    return http("/", 80, facts, **more).reading(json.dumps(document))


def test_devnet_status_is_parsed_into_facts_blocks_and_wall_time():
    status = {
        "height": 12,
        "head": [12, "aa"],
        "finalized": [9, "bb"],
        "recent": [[8, "cc"], [9, "bb"]],
        "peers": 4,
        "synced": True,
        "state": "x",
        "layer": 40,
        "clock": 1000.5,
    }
    reading = catalogue()["devnet"].read(json.dumps(status))
    assert reading.facts["head"] == [12, "aa"]
    assert reading.facts["synced"] is True
    assert reading.facts["state"] == [9, "x"]
    assert reading.points == {"finalized": [[8, "cc"], [9, "bb"]]}
    assert reading.wall_s == 1000.5


def test_mapping_converts_numeric_strings_and_lists_to_numbers_and_omits_missing_fields():
    observer = http(
        "/status",
        26657,
        {
            "height": "result.sync.height",
            "peers": "result.peers",
            "gone": "result.x.y",
            "first": "result.peers.0",
        },
    )
    body = json.dumps({"result": {"sync": {"height": "41"}, "peers": ["a", "b"]}})
    assert observer.read(body).facts == {"height": 41, "peers": 2, "first": "a"}


def test_block_fact_requires_both_a_height_and_a_hash():
    facts = {"head": ["at", "block.id"]}
    assert reading_of({"at": "0x10", "block": {"id": 77}}, facts).facts == {"head": [16, "77"]}
    for lacking in (
        {"at": 5},
        {"block": {"id": "a"}},
        {"at": 5, "block": {"id": ""}},
        {"at": 5, "block": None},
    ):
        assert reading_of(lacking, facts).facts == {}


def test_all_listed_blocks_are_recorded_and_the_highest_becomes_the_fact():
    blocks = [{"h": {"n": n}, "id": f"x{n}"} for n in ("9", "10", "8")] + [{"h": {"n": "11"}}]
    facts = {"finalized": {"each": "r.blocks", "point": ["h.n", "id"]}}
    reading = reading_of({"r": {"blocks": blocks}}, facts)
    assert reading.points == {"finalized": [[8, "x8"], [9, "x9"], [10, "x10"]]}
    assert reading.facts == {"finalized": [10, "x10"]}
    assert reading_of({"r": {"blocks": []}}, facts).facts == {}, "no block is no height 0"
    assert http("/", 80, {**facts, "height": "n"}).points == {"finalized"}


def test_negation_of_a_missing_field_yields_no_fact():
    facts = {"synced": {"not": "syncing"}}
    assert reading_of({"syncing": False}, facts).facts == {"synced": True}
    assert reading_of({"syncing": {"currentBlock": "0x1"}}, facts).facts == {"synced": False}
    assert reading_of({"syncing": "true"}, facts).facts == {"synced": False}
    assert reading_of({"other": 1}, facts).facts == {}
    assert reading_of({"syncing": None}, facts).facts == {}


def test_json_rpc_facts_are_read_from_the_result_field():
    observer = rpc("eth_getBlock", ["latest", False], 8545, {"head": ["number", "hash"]})
    assert observer.request["post"]["params"] == ["latest", False]
    response = {"jsonrpc": "2.0", "id": 1, "result": {"number": "0x1f", "hash": "0xab"}}
    assert observer.reading(json.dumps(response)).facts == {"head": [31, "0xab"]}
    old = {"error": None, "id": 1, "result": {"number": 1, "hash": "a"}}
    assert observer.reading(json.dumps(old)).facts == {"head": [1, "a"]}


@pytest.mark.parametrize(
    ("error", "why"),
    [
        ({"code": -39001, "message": "finalized block not found"}, "error -39001: finalized block not found"),
        ("database closed", "returned error: database closed"),
    ],
)
def test_json_rpc_error_yields_no_facts_even_if_a_result_is_present(error, why):
    body = json.dumps({"result": {"number": 1, "hash": "a"}, "error": error})
    reading = rpc("m", [], 1, {"head": ["number", "hash"]}).reading(body)
    assert reading.facts == {}
    assert why in reading.problem


def test_json_rpc_error_in_an_http_get_response_yields_no_facts():
    body = '{"jsonrpc": "2.0", "id": -1, "error": {"code": -32603, "message": "Internal error"}}'
    reading = http("/status", 1, {"syncing": "result.syncing != null"}).reading(body)
    assert reading.facts == {}
    assert reading.problem == "/status returned error -32603: Internal error"


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("", "empty"),
        ("\ufeff  ", "empty"),
        ("<!DOCTYPE html>\n<html>", "a web page, not JSON: <!DOCTYPE html> <html>"),
        ("\x1f\ufffd\x08\x00", "compressed"),
        ("[" * 100_000, "nested too deep"),
        ('{"height": 1', 'not JSON: {"height": 1'),
        ("# HELP up Whether\nup 1\n", "Prometheus text"),
        ('{"height": 1' + "0" * 5000 + "}", "a number with too many digits"),
    ],
)
def test_unparsable_response_gives_a_short_error_describing_the_body(body, why):
    with pytest.raises(InvalidResponse) as caught:
        http("/", 80, {"height": "height"}).reading(body)
    assert why in str(caught.value)
    assert len(str(caught.value)) < 200


def test_byte_order_mark_in_a_response_is_ignored():
    assert http("/", 80, {"height": "h"}).reading('\ufeff{"h": 5}').facts == {"height": 5}


def test_nan_value_is_dropped_without_affecting_other_facts():
    reading = http("/", 80, {"height": "h", "load": "l"}).reading('{"h": 5, "l": NaN}')
    assert reading.facts == {"height": 5}
    assert reading.problem == "load is not a finite number (nan)"


def test_response_without_any_mapped_fact_is_reported_with_its_keys():
    assert reading_of({"other": "x", "id": 1}, {"height": "h", "synced": "s"}).problem == (
        "its response has no value for height, synced; its keys are other, id"
    )


def test_long_strings_stay_distinct_after_truncation():
    texts = ["x" * 600 + end for end in "ab"]
    first, second = (reading_of({"t": text}, {"state": "t"}).facts["state"] for text in texts)
    assert first != second
    assert len(first) == MAX_TEXT_LENGTH


def test_response_is_invalid_if_a_python_observer_raises_or_returns_the_wrong_type():
    assert Observer("x", 1, "/", lambda body: Reading({"a": [1, "b"]})).reading("").facts == {"a": [1, "b"]}
    for wrong in (lambda body: {}["a"], lambda body: None, lambda body: body.nothing):
        with pytest.raises(InvalidResponse, match="cannot be parsed"):
            Observer("x", 1, "/", wrong).reading("")
