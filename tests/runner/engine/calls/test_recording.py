"""What a response becomes in the journal."""

import json

import pytest

from runner.engine.calls import responses
from runner.engine.calls.catalogue import calls_of
from runner.engine.calls.shapes import TooManyFields, rows_of
from runner.records.events.calls import path_text
from runner.redaction import register
from tests.builders.event_types import type_errors
from tests.builders.read_calls import CallTrial, network_scenario

SECRET = 'hunter"2-' + "s3cr3t" * 20


def read(result, **call):
    scenario = network_scenario(calls={"call": call or {"http": "/"}})
    if not isinstance(body := result.get("body", ""), str):
        result = {"status": 200, **result, "body": json.dumps(body)}
    return responses.read(calls_of(scenario, scenario.network.groups[0])[0], result)


@pytest.mark.parametrize(
    ("result", "kind", "outcome"),
    [
        ({"body": {"jsonrpc": "2.0", "id": 1, "error": {"code": -32601}}}, "error", "code -32601"),
        ({"body": {"error": {"code": 3, "data": "0x2a"}}}, "error", "code 3, data 0x2a"),
        ({"body": {"jsonrpc": "2.0", "result": None}}, "error", "null"),
        ({"body": {"result": {"response": {"code": 18, "log": "no"}}}}, "error", "code 18"),
        ({"status": 400, "body": {"code": 3, "message": "no key"}}, "error", "status 400, code 3"),
        ({"status": 404, "body": "no page"}, "error", "status 404"),
        ({"body": {"height": 1, "error": "the last block failed"}}, "answer", ""),
        ({"status": 429, "body": ""}, "unusable", "a rate limit"),
        ({"why": "too large"}, "unusable", "too large"),
        ({"why": "reset"}, "closed", "connection reset"),
        ({"why": "timeout"}, "silence", "no response"),
    ],
)
def test_kind_of_response(result, kind, outcome):
    assert read(result)[:2] == (kind, outcome)


def test_metrics_are_families_with_their_types():
    body = '# TYPE wait histogram\nwait_bucket{le="1"} 1\nwait_sum 2\nup 1\n'
    document = read({"status": 200, "body": body}, prometheus="/metrics").document
    assert document == {"wait": "histogram", "up": "untyped"}


def rows(document, ignore=()):
    return {path_text(path): rest for path, *rest in rows_of(document, "final", ignore, b"")}


def test_items_and_keys_that_are_data_share_a_path():
    found = rows({"txs": [{"to": None}, {"to": "0x1", "fee": 1}], "by": {"0xab": 1, "0xcd": 2}})
    assert {path: row[:2] for path, row in found.items() if "." in path} == {
        "txs[].to": ["hex string|null", False],
        "txs[].fee": ["number", True],
        "by.*": ["number", False],
    }


@pytest.mark.parametrize("ignored", ["txs.*.id", "txs[].id", "txs.0.id"])
def test_ignored_path_has_no_row(ignored):
    assert set(rows({"txs": [{"id": {"a": 1}, "idle": 2}]}, (ignored,))) == {"", "txs", "txs[]", "txs[].idle"}


def test_deep_answer_is_beyond_the_limits():
    with pytest.raises(TooManyFields):
        rows(json.loads("[" * 200 + "]" * 200))


def test_journal_has_neither_equal_values_nor_secrets():
    def version(suffix):
        return lambda query, *_: {
            "block": (200, {"txs": [{"id": SECRET}], "key": "unregistered", "echo": SECRET + suffix}),
            "status": (200, {"s3cr3t-name": 1}),
            "search": (500, {"error": {"code": SECRET, "message": f"bad token {SECRET}"}}),
        }.get(query.route)

    register(SECRET)
    register("s3cr3t-name")
    calls = {"block": {"http": "/block/$height", "take": {"tx": "txs[0].id"}}}
    calls |= {"tx": {"http": "/search/1", "post": ["$arg.tx"]}}
    events = CallTrial("halves", version("new"), version("old"), calls=calls).events
    assert not type_errors(events)
    assert any(event["examples"] for event in events)
    assert [word for word in ("hunter", "s3cr3t", "unregistered") if word in json.dumps(events)] == []
