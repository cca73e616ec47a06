"""Connections that cannot be attributed leave the peer graph's results, and network faults, unknown."""

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS_YAML
from tests.builders.journals import Journal, World, names
from tests.runner.verification.test_link_faults import SIDES, fault, figures, healthy_journal, shaped

SCENARIO = """
seatrial: 2
network: {driver: local, nodes: {count: 4, use: devnet}}
timeline: [{at: 5s, for: 10s, partition: halves}]
expect: [{always: %s}]
"""


def with_pairs(journal, *changes):
    events = journal.events()
    for t, pairs in changes:
        next(event for event in events if event["event"] == "sample" and event["t"] >= t)["unattributed"] = (
            pairs
        )
    return events


@pytest.mark.parametrize(
    ("that", "pair", "result"),
    [
        ("connected", ["n1", "n4"], "unknown"),
        ("connected", ["n1", "n3"], "violated"),
        ("{connected: {but: n4}}", ["n1", "n4"], "held"),
        ("{isolated: {of: n4}}", ["n1", "n4"], "unknown"),
        ("components == 1", ["n1", "n4"], "unknown"),
        ("components <= 2", ["n1", "n4"], "held"),
        ("degree >= 1", ["n1", "n4"], "unknown"),
    ],
)
def test_a_result_that_a_possible_edge_would_change_is_unknown(that, pair, result):
    journal = Journal(World(list(names(4)), edges=lambda t: [("n1", "n2"), ("n2", "n3")]), until=15.0)
    (expectation,) = judge(
        load(SCENARIO % that + OWN_CHECKS_YAML).scenario, with_pairs(journal, (0, [pair]))
    ).expectations
    assert expectation.verdict == result


@pytest.mark.parametrize(
    ("pair", "since", "until", "effective"),
    [
        (["n2", "n3"], 0, 25, None),
        (["n1", "n2"], 0, 25, True),
        (["n2", "n3"], 0, 5, True),
        (["n2", "n3"], 12, 12.5, True),
    ],
)
def test_a_partition_that_a_proxy_may_bypass_is_unverified(pair, since, until, effective):
    events = with_pairs(healthy_journal().split(10.0, 20.0, SIDES), (since, [pair]), (until, []))
    assert judge(load(SCENARIO % "up").scenario, events).faults[0].effective is effective


@pytest.mark.parametrize(
    ("flow", "since", "effective"),
    [(["n3", "n1", 7000], 12.0, None), (["n1", "n3", 7000], 12.0, True), (["n3", "n1", 7000], 9.9, True)],
)
def test_a_link_fault_that_a_short_connection_escaped_is_unverified(flow, since, effective):
    journal = shaped(
        figures(received=281), figures(), loss=0.3
    )  # netem: the sender must recognize the receiver
    assert fault(journal.add("short_flows", since + 0.3, since=since, flows=[flow]))[0].effective is effective
