"""Facts derived from missing fields, and from responses that carry an error, are unknown."""

import json
from itertools import product

import pytest

from runner.observers.http_json import http, rpc
from runner.observers.json_path import find
from runner.scenario.observers.observe import preset, presets

DOCUMENT = {"yes": True, "no": False, "n": 0, "s": "a", "peers": [{"id": 1, "state": "up"}, {"id": 2}]}
ERRORS = [{"error": "closed"}, {"code": 14, "message": "closed"}, {"errors": [{"message": "closed"}]}]


@pytest.mark.parametrize("form", ["a && b", "a || b", "!(a || b)", "!a && !b", "a == b", "a != b"])
def test_result_is_known_only_if_it_does_not_depend_on_the_missing_fields(form):
    for a, b in product([True, False, None], repeat=2):
        worlds = product(*([True, False] if one is None else [one] for one in (a, b)))
        results = {find({"a": x, "b": y}, form) for x, y in worlds}
        assert find({"a": a, "b": b}, form) is (results.pop() if len(results) == 1 else None)


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("gone != 'syncing'", None),
        ("gone | @ != 'syncing'", None),
        ("to_string(gone) != 'x'", None),
        ("length(to_array(gone))", None),
        ("!contains(['a'], gone)", None),
        ("[gone] == [lost]", None),
        ("gone == 'x' && 'leader' || 'follower'", None),
        ("s > `1`", None),
        ("sum(peers[].lag)", None),
        ("length(peers[?state == 'down'])", None),
        ("peers[?state == 'up']", None),
        ("peers[?state == 'up'] | [0].id", 1),
        ("length(peers[?state])", 1),
        ("length(peers[?(state || 'down') == 'down'])", 1),
        ("length(gone) > `0` || yes", True),
        ("gone == null", True),
        ("gone != `null` && gone == s", False),
        ("gone || `false`", False),
        ("gone || n", 0),
        ("n || `5`", 0),
        ("gone || lost || 'x'", "x"),
        ("length(gone || `[]`)", 0),
        ("not_null(gone, no)", False),
    ],
)
def test_missing_fields_are_unknown_unless_the_expression_handles_them(expression, value):
    assert repr(find(DOCUMENT, expression)) == repr(value)


@pytest.mark.parametrize("error", ERRORS)
def test_error_response_with_status_200_yields_no_default_values(error):
    facts = {"synced": "syncing == null", "lag": "lag || `0`", "peers": "."}
    reading = http("/", 1, facts).reading(json.dumps(error))
    assert (reading.facts, reading.error) == ({}, "closed")
    assert rpc("m", [], 1, facts).reading(json.dumps({"result": error})).facts == {}


def test_facts_are_still_read_from_the_fields_that_an_error_response_contains():
    observer = http("/", 1, {"ok": "error == null", "synced": "synced"})
    assert observer.reading('{"error": "behind", "synced": false}').facts == {"ok": False, "synced": False}


@pytest.mark.parametrize("name", presets())
def test_no_preset_derives_a_fact_from_an_error(name):
    for query, error in product(preset(name).queries, ERRORS):
        assert http("/", 1, query.facts).reading(json.dumps(error), 5).facts == {}


@pytest.mark.parametrize(
    ("name", "response", "fact"),
    [
        ("etcd", {"header": {"member_id": "7"}, "errors": ["etcdserver: no leader"]}, "leader"),
        ("etcd", {"header": {"member_id": "7"}}, "learner"),
        ("spacemesh", {"status": "SYNC_STATUS_OFFLINE"}, "peers"),
    ],
)
def test_presets_restore_the_zero_values_that_protobuf_omits(name, response, fact):
    observer = http("/", 1, preset(name).queries[0].facts)
    assert observer.reading(json.dumps(response)).facts[fact] == 0
    assert observer.reading("{}").facts == {}
