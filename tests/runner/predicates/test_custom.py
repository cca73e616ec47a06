"""Custom predicates follow the soundness rules, whatever their code does."""

import sys

import pytest

from runner.judge.judge import judge
from runner.predicates.custom import NetworkCheck, NodeCheck
from runner.scenario.model import All, Expectation, Named, Not
from tests.builders.journals import Journal, World, chain, names, scenario, that


def per_node(function, **fields):
    class Custom(NodeCheck, name="custom"):
        facts = ("pool",)

        def check(self, facts):
            return function(facts)

    return Named(Custom(**fields))


def collective(function):
    class Custom(NetworkCheck, name="custom"):
        facts = ("pool",)

        def check(self, nodes):
            results = [function(facts) for facts in nodes.values()]
            return next((result for result in results if result is not True), True)

    return Named(Custom())


def always(condition, n2=None, *, until=20.0, **options):
    """Judge a run in which every pool is 1, but n2 reports ``n2`` from 10 s to ``until``."""

    def facts(t, node):
        return n2 if n2 is not None and node == "n2" and 10 <= t < until else chain(t) | {"pool": 1}

    events = Journal(World(names(3), facts), 25).events()
    return judge(scenario(Expectation("e", "always", condition, **options)), events).expectations[0]


both = pytest.mark.parametrize("kind", [per_node, collective])


@both
def test_custom_predicate_holds_on_a_healthy_network_and_is_violated_by_a_defect(kind):
    small = kind(lambda facts: facts["pool"] < 5)
    assert always(small).verdict == "held"
    assert always(Not(small)).verdict == "violated"
    result = always(small, {"pool": 9})
    assert result.verdict == "violated"
    assert "n2" in result.reason
    assert "pool 9" in result.reason


@both
@pytest.mark.parametrize("n2", [{"pool": None}, "timeout"])
def test_custom_predicate_is_unknown_for_a_missing_fact_or_silent_node_even_if_always_true(kind, n2):
    assert always(kind(lambda facts: True), n2).verdict == "unknown"


@both
@pytest.mark.parametrize(
    ("failure", "reason"),
    [
        (lambda facts: None, "returned None"),
        (lambda facts: "too large", "returned 'too large'"),
        (lambda facts: 1 / 0, "ZeroDivisionError"),
        (lambda facts: sys.exit(0), "SystemExit"),
        (lambda facts: facts.get("other", 0) < 5, "'other' is not listed"),
    ],
)
def test_single_exception_or_invalid_return_value_makes_the_result_unknown(kind, failure, reason):
    passes = kind(lambda facts: facts["pool"] == 1 or failure(facts))
    for condition in (passes, All((that("up"), passes)), Not(All((that("height < 0"), passes)))):
        result = always(condition, {"pool": 9}, until=10.4, missing=0.5)
        assert result.verdict == "unknown"
        assert reason in result.reason


def test_violation_at_one_node_is_reported_even_if_the_predicate_fails_to_evaluate_at_other_nodes():
    assert always(per_node(lambda f: False if f["pool"] == 9 else None), {"pool": 9}).verdict == "violated"


def test_custom_predicate_honours_node_selectors_and_the_required_node_count():
    for fields in ({"share": "most"}, {"but": "n2"}):
        assert always(per_node(lambda facts: facts["pool"] < 5, **fields), {"pool": 9}).verdict == "held"


@both
def test_custom_predicate_is_unknown_if_its_fact_is_no_longer_polled(kind):
    events = Journal(World(names(3), lambda t, node: {"pool": 1}), 40).events()
    for event in events:
        if event["event"] == "sample" and event["t"] < 10:
            event["nodes"]["n2"] = {"answers": True, "facts": {"pool": 1}, "observed": {"pool": event["t"]}}
    expectation = Expectation("e", "always", kind(lambda facts: True))
    [result] = judge(scenario(expectation), events).expectations
    assert result.verdict == "unknown"
    assert "last polled" in result.reason
