"""Arithmetic, sets, and expressions that can never have a value."""

import json

import pytest

from faults.bounds import compare
from runner.networks.base import describe_nodes
from runner.observers.facts import derived_observer
from runner.observers.http_json import http
from runner.plan.planner import make
from runner.predicates.chain.chain_safety import describe_values
from runner.scenario import load
from runner.scenario.observers.observe import presets

RESPONSE = {"a": 10, "b": "4", "c": "0x2", "zero": 0, "a-b": 1, "l": ["x - y"], "tip": [7, "f"], "ok": True}
QUERY = {"http": "/", "ports": {"rpc": 1}, "facts": {"layer": "l", "height": "h", "members": {"set": "m"}}}


def fact(definition, response):
    return http("/", 1, {"x": definition}).reading(json.dumps(response)).facts.get("x")


def scenario(observe, that="up"):
    network = {"driver": "local", "nodes": {"count": 2, "run": ["x"]}, "observe": observe}
    loaded = load({"seatrial": 2, "network": network, "expect": [{"always": that}]})
    assert not loaded.problems
    return loaded.scenario


def warnings(observe):
    loaded = scenario(observe)
    return [w for w in make(loaded, describe_nodes(loaded.network), 1).warnings if "observe:" in w]


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("a - b - c", 4),
        ("a - b * c", 2),
        ("(a - b) * (c + -1)", 6),
        ("a / b", 2.5),
        ("a / c", 5),
        ("a * 1152921504606846977 / a", 2**60 + 1),
        ("a % b", 2),
        ("a-b + 1", 2),
        ("a - tip", 3),
        ("length(l[?@ == 'x - y']) + 1", 2),
        ("(missing || `0`) + 1", 1),
        ("a - b <= 5", False),
        ("a - missing != 5", None),
        ("a / zero", None),
        ("a + ok", None),
        ("1e308 * 1e308", None),
        ("base64_to_hex('rxNJ+/8=')", "af1349fbff"),
        ("base64_to_hex('rxNJ-_8=')", "af1349fbff"),
    ],
)
def test_expression_follows_operator_precedence_and_is_unknown_for_invalid_operands(expression, value):
    assert repr(fact(expression, RESPONSE)) == repr(value)


def test_sets_ignore_order_and_duplicates():
    assert fact({"set": "."}, ["b", "a", "b"]) == fact({"set": "."}, {"a": 1, "b": 2})
    assert fact({"set": "."}, ["a", "b"]) != fact({"set": "."}, ['a","b'])


@pytest.mark.parametrize("response", [{}, {"m": 3}, {"m": [None]}, {"m": ["x" * 500_000]}])
def test_set_expression_has_no_value_if_the_response_cannot_be_read_as_a_set(response):
    assert fact({"set": "m"}, response) is None


def test_set_disagreement_names_the_members_that_differ():
    common, other = (fact({"set": "."}, [*range(400), last]) for last in "ab")
    assert describe_values({"n1": common, "n2": other, "n3": common}) == (
        'n1, n3 have a set of 401; n2 has a set of 401 without "a" and with "b"'
    )


@pytest.mark.parametrize(("items", "met"), [([], False), (["n11", "n11"], False), (["n1", "n2"], True)])
def test_bounds_and_derived_facts_can_use_the_members_of_a_set(items, met):
    members = fact({"set": "."}, items)
    assert compare(scenario(QUERY, "members >= 2").expect[0].that.bound, members, {})[0] is met
    derived = derived_observer({"x": "contains(members, 'n1')"})
    assert derived.reading(json.dumps({"members": members})).facts == {"x": met}


@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("layer - hieght", "'hieght' is not a fact"),
        ("layer-height", "with spaces"),
        ("layer -", "is incomplete"),
        ("abs(layer - height)", "outside JMESPath functions"),
        ("layer / 0", "divides by zero"),
        ("layer + 'a'", "is not a number"),
        ("len(members)", "no function len()"),
        ("contains(members)", "takes 2 arguments, not 1"),
        ("x + 1", "'x' is not a fact"),
    ],
)
def test_validation_warns_about_a_fact_expression_that_can_never_have_a_value(expression, reason):
    (warning,) = warnings([QUERY, {"facts": {"x": expression}}])
    assert "'x' can never have a value" in warning
    assert reason in warning


def test_valid_expressions_and_presets_cause_no_warnings():
    first = {"x": "layer - $index", "y": "members[?id == '$name'] != null"}
    assert warnings([QUERY, {"facts": first}, {"facts": {"z": "x * 2"}}]) == []
    assert [warning for name in presets() for warning in warnings(name)] == []
