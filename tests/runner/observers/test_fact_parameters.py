"""``$fact.NAME`` in the requests of queries."""

import pytest

from faults import fact_sets
from runner.observers.fact_parameters import bind, facts_in
from runner.scenario import load

FACTS = {
    "layer": 26,
    "zero": 0,
    "head": [7, "ab"],
    "id": "a b/c",
    "off": False,
    "flag": "--all",
    "word": "n1",
}


@pytest.mark.parametrize(
    ("query", "bound"),
    [
        ({"post": {"at": ["$fact.layer", "$fact.zero", "$fact.off"]}}, {"post": {"at": [26, 0, False]}}),
        ({"post": ["0x$fact.layer", "$fact.head", "to $fact.id"]}, {"post": ["0x1a", 7, "to a b/c"]}),
        ({"path": "/peers/$fact.id?at=$fact.layer"}, {"path": "/peers/a%20b%2Fc?at=26"}),
        ({"command": ["get", "--of=$fact.word", "$height"]}, {"command": ["get", "--of=n1", "$height"]}),
    ],
)
def test_substituted_facts_keep_their_type_and_are_escaped(query, bound):
    assert bind(query, FACTS) == {**bound, "pending": None}


@pytest.mark.parametrize(
    "query",
    [
        {"post": "$fact.missing"},
        {"post": "$fact.members"},
        {"post": "$fact.template"},
        {"command": ["get", "$fact.flag"]},
        {"command": ["sh", "-c", "get $fact.id"]},
    ],
)
def test_query_is_not_sent_while_a_fact_that_it_refers_to_is_missing_or_unsafe_to_substitute(query):
    bound = bind(query, FACTS | {"members": fact_sets.encode([1]), "template": "$height"})
    assert bound.keys() == {"pending"}
    assert bound["pending"]


def test_an_escaped_reference_is_not_treated_as_a_parameter():
    assert facts_in(["$$fact.a", "$fact.b/$fact.b"]) == ["b"]


def problems(*queries):
    observe = [{"ports": {"api": 80}, **query} for query in queries]
    network = {"driver": "local", "nodes": {"count": 2, "run": ["x"]}, "observe": observe}
    return load({"seatrial": 2, "network": network}).problems


def test_a_query_may_reference_only_facts_of_earlier_queries():
    source, user = {"http": "/", "facts": {"layer": "l"}}, {"http": "/$fact.layer", "facts": {"count": "c"}}
    assert not problems(source, user)
    assert len(problems(user, source)) == 1
    assert len(problems(source, {**user, "http": "/$fact.count"})) == 1


@pytest.mark.parametrize(
    "query",
    [{"http": "/$fact"}, {"headers": {"X-At": "$fact.layer"}}, {"facts": {"same": "l == $fact.layer"}}],
)
def test_invalid_fact_references_are_rejected(query):
    assert problems({"http": "/", "facts": {"layer": "l"}}, {"http": "/", "facts": {"count": "c"}, **query})
