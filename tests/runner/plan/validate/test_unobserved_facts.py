"""Warnings about expectations on facts that no observer collects."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.scenario import load

TEXT = """seatrial: 2
network:
  driver: local
  nodes:
    - {{group: a, names: a, count: 2, run: [x]}}
    - {{group: b, names: b, count: 2, run: [x], observe: {{http: /, ports: {{r: 1}}, facts: {{height: h}}}}}}
  observe: {{http: /, ports: {{r: 1}}, facts: {{height: h, hash: x, head: [h, x], leader: {place}}}}}
expect:
  - {{always: {that}}}
"""


def warned(that, json_path="l"):
    loaded = load(TEXT.format(that=that, place=json_path))
    assert not loaded.problems
    return list(make(loaded.scenario, describe_nodes(loaded.scenario.network), 1).warnings)


@pytest.mark.parametrize(
    ("that", "why"),
    [
        ("{no_conflict: height}", "no node is queried for the height and hash of 'height'"),
        ("prefix_intact", "no node is queried for the height and hash of 'finalized'"),
        ("[connected, {not: {fresh_final: {share: any}}}]", "no node is queried for 'finalized'"),
        ("finality_age < 5s", "no node is queried for 'finality_age'"),
        ("{agree: leader}", "the nodes of b are not queried for 'leader'"),
        ("{agree: {fact: height, per: hash}}", "the nodes of b are not queried for 'hash'"),
    ],
)
def test_validation_warns_if_an_expectation_uses_an_unobserved_fact(that, why):
    (one,) = warned(that)
    assert "cannot be evaluated" in one
    assert why in one


@pytest.mark.parametrize(
    "that",
    [
        "[{no_conflict: head}, {agree: height}, lag < 3, restarts == 0, connected]",
        "{agree: {fact: leader, of: a}}",
        "{is: leader == 5, share: any}",
    ],
)
def test_validation_does_not_warn_if_an_expectation_uses_an_observable_fact(that):
    assert warned(that) == []


def test_validation_warns_about_an_invalid_json_path_in_an_observer():
    (one,) = warned("{progress: height}", json_path="'peers['")
    assert "'peers[' is neither a dotted JSON path nor valid JMESPath" in one
