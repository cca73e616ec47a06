"""Helper groups are outside default targets and the quorum, but can be faulted by name."""

from random import Random

import pytest

from faults.fault import Pool
from faults.fields import Targets
from faults.partition import Partition
from faults.select import select
from runner.evidence.decision.targets import Roster
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.render import formats
from runner.scenario import load
from runner.scenario.model import Group, Network
from runner.scenario.observers.observe import DEVNET, queries_of

MEMBERS = ("n1", "n2", "n3", "n4")
NETWORK = Network("local", (Group("nodes", MEMBERS), Group("db", ("db1",), helper=True)), observe=(DEVNET,))
NODES = describe_nodes(NETWORK)


def test_helper_nodes_are_targeted_only_if_the_selector_names_them_or_their_group():
    for of, expected in ((None, MEMBERS), ("nodes", MEMBERS), ("db", ("db1",)), ("db1", ("db1",))):
        targets = Targets.model_validate({"of": of} if of else {})
        assert select(targets, Pool(NODES, Random(0))) == Roster(NODES).select(targets) == expected


def test_helpers_have_no_vote_and_no_default_queries():
    assert [node.stake for node in NODES] == [1, 1, 1, 1, 0]
    assert [queries_of(NETWORK, group) for group in NETWORK.groups] == [(DEVNET,), ()]


def test_helper_stays_connected_to_all_sides_unless_it_is_assigned_to_one():
    pool = Pool(NODES, Random(0))
    halves = Partition.model_validate("halves").choose(pool)
    assert (halves.targets, halves.sides["bridge"]) == (MEMBERS, ("db1",))
    named = Partition.model_validate({"sides": [["n1", "db"], "rest"]}).choose(pool)
    assert named.sides == {"a": ("n1", "db1"), "b": MEMBERS[1:]}


@pytest.mark.parametrize(
    ("targets", "line"),
    [("db", "targets 1 helper: db1"), (["db", "n1"], "targets 1 of 2 participants and 1 helper")],
)
def test_plan_does_not_count_a_helper_as_a_participant(targets, line):
    groups = [{"group": name, "names": name, "count": 2, "run": ["node"]} for name in ("n", "signer")]
    groups.append({"group": "db", "names": "db", "count": 1, "run": ["db"], "helper": True})
    network = {"driver": "local", "nodes": groups, "participants": {"of": ["n", "signer"]}}
    timeline = [{"at": "1s", "for": "1s", "pause": {"of": targets}}]
    loaded = load({"seatrial": 2, "network": network, "timeline": timeline}, file="test")
    assert loaded.problems == []
    assert line in formats.text(make(loaded.scenario, describe_nodes(loaded.scenario.network), 1))
