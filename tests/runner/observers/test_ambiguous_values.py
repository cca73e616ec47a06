"""Values and outputs that have more than one reading."""

import json

import pytest

from faults.bounds import compare
from faults.fields import parse_bound
from runner.engine.observe.node_facts import facts_at
from runner.engine.observe.queries import build_queries
from runner.observers.commands import command
from runner.observers.facts import read
from runner.scenario import load

NOW = 1_800_000_000


def observed(query, body):
    nodes = {"run": ["true"], "ports": {"api": 1}}
    loaded = load({"seatrial": 2, "network": {"driver": "local", "nodes": nodes, "observe": query}})
    assert not loaded.problems
    reading = build_queries(loaded.scenario, ["n1"])["n1"][0].observer.reading(body)
    return facts_at(reading, "n1", 0.0, lambda *_: NOW)


@pytest.mark.parametrize(
    ("fact", "field", "value", "expected"),
    [
        *(("tip_age", field, value, value) for field in ("age", "x", "timeSinceBlock") for value in (0, NOW)),
        ("tip_age", "block_time", NOW - 3, 3),
        ("tip_age", "timestamp", 0, None),
        ("clock_error", "wall", NOW + 2, 2),
        ("clock_error", "offset", NOW, NOW),
    ],
)
def test_number_is_a_timestamp_only_if_the_node_calls_it_one(fact, field, value, expected):
    for query, body in (
        ({"http": "/", "facts": {fact: field}}, json.dumps({field: value})),
        ({"prometheus": "/", "facts": {fact: field}}, f"{field} {value}\n"),
        ({"log": rf"{field}=\s*(?P<{fact}>\d+)"}, f"{field}={value}"),
    ):
        assert observed(query, body).get(fact) == expected


@pytest.mark.parametrize(
    ("units", "value", "expected"),
    [
        ({}, "2027-01-15T07:59:57Z", 3),
        ({}, "90s", "90s"),
        ({"tip_age": "timestamp"}, NOW - 3, 3),
        ({"tip_age": "timestamp"}, 0, None),
    ],
)
def test_dates_and_declared_timestamps_become_ages(units, value, expected):
    query = {"http": "/", "facts": {"tip_age": "x"}, "units": units}
    assert observed(query, json.dumps({"x": value})).get("tip_age") == expected


@pytest.mark.parametrize(
    ("bound", "field", "text", "holds"),
    [
        ("protocol >= 1.10", "x", "1.9", False),
        ("protocol >= 1.12", "x", "1.9", False),
        ("api_version > 1.9", "x", "1.10", True),
        ("release == 1.1", "x", "1.10", False),
        ("app >= 1.10", "appVersion", "1.9", False),
        ("load < 1.5", "x", "1.10", True),
    ],
)
def test_versions_compare_as_versions_and_numbers_as_numbers(bound, field, text, holds):
    fact = bound.split()[0]
    assert compare(parse_bound(bound), read({field: text}, {fact: field}).facts[fact], {}).holds is holds


@pytest.mark.parametrize(
    "expression", ["a.protocol < 1.10", "a.protocol < '1.10'", "b < '1.10.0'", "c < '10.5'"]
)
def test_expressions_order_versions(expression):
    assert read({"a": {"protocol": "1.9"}, "b": "1.9.3", "c": "9.5"}, {"old": expression}).facts == {
        "old": True
    }


@pytest.mark.parametrize(
    ("output", "path", "expected"),
    [
        ('WARNING: test build\n{"height": 5}', "height", 5),
        ('info: start\n10:00 [INFO] {\n "info": {"height": 5}\n}\ndone [3]', "info.height", 5),
        ('info: start\nChain info: {"info": {"height": 5}}', "info.height", 5),
        ('height: 3\n{"height": 5}\n{"level": "info", "msg": "bye", "height": 4}', "height", 5),
        ('bad {"a} line\n[{"id": 1}, {"id": 2}]', "length(@)", 2),
        ('INFO cached height=3\n{"error": "down"}', "height", None),
        ('log\n{"old": [\n{"height": 3}\n', "height", None),
        ('height: 5\nsnapshot: {"height": 1}', "height", 5),
        ("height 5\nmemory 900 MiB", "memory", "900 MiB"),
        ("Block height   5\n", "Block height", 5),
        ("height: 5\nheight unknown", "height", 5),
        ('height=5 state="in sync" peers=3', "height", 5),
        ('10:00 INFO height=5 state="in sync"', "state", "in sync"),
        ("db0:keys=1,expires=0", "db0", "keys=1,expires=0"),
        ("h=5 mem=900 MiB", "mem", "900 MiB"),
        ("state=not synced p=3", "state", "not synced"),
        ("peer=a h=99\npeer=b h=5", "h", None),
        ("leader not found", "leader", None),
    ],
)
def test_client_output_gives_the_response_and_nothing_from_its_log(output, path, expected):
    assert command("c", {"it": path}, {}).reading(output).facts.get("it") == expected
