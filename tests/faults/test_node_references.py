"""Resolution of facts that refer to a node by name, address or ID."""

from __future__ import annotations

import random

import pytest

from faults.fault import ChoiceError, NodeInfo, Pool
from faults.fields import Targets
from faults.node_references import resolve_node_reference
from faults.select import select

ADDRESSES = {"e1": "10.77.0.1", "e2": "10.77.0.2", "e3": "10.77.0.3"}
IDS = {"e1": "AB01", "e2": "cd02", "e3": "77"}


def reported_facts(leader, **more):
    """Return the facts of three nodes that each have an ID."""
    return {n: {"id": IDS[n], "height": 77, "leader": leader, **more.get(n, {})} for n in IDS}


@pytest.mark.parametrize(
    "leader", ["e2", "E2", "CD02", "10.77.0.2", "http://10.77.0.2:2379", "10.77.0.2:6379"]
)
def test_reference_resolves_by_name_id_address_or_url(leader):
    assert resolve_node_reference("leader", reported_facts(leader), ADDRESSES) == {
        "e1": False,
        "e2": True,
        "e3": False,
    }


@pytest.mark.parametrize("value", ["10.77.0.25", "nobody", "0", 5, True, None, ""])
def test_value_that_matches_no_node_is_not_a_reference(value):
    assert resolve_node_reference("leader", reported_facts(value), ADDRESSES) == {}


def test_numeric_leader_fact_resolves_to_the_node_with_that_id():
    assert resolve_node_reference("leader", reported_facts(77), ADDRESSES) == {
        "e1": False,
        "e2": False,
        "e3": True,
    }


def test_node_is_selected_as_leader_by_its_own_report_even_if_its_peers_name_another_leader():
    split = reported_facts("cd02", e1={"leader": "ab01"})
    assert resolve_node_reference("leader", split, ADDRESSES) == {"e1": True, "e2": True, "e3": False}
    master = reported_facts("10.77.0.1", e1={"leader": None})
    assert resolve_node_reference("leader", master, ADDRESSES) == {"e1": True, "e2": False, "e3": False}


def test_id_shared_by_two_nodes_resolves_to_neither():
    both = reported_facts("same", e1={"id": "same"}, e2={"id": "same"})
    assert resolve_node_reference("leader", both, ADDRESSES) == {}


def test_where_filter_selects_the_node_named_by_the_leader_fact():
    nodes = tuple(NodeInfo(n, "e", i, address=a) for i, (n, a) in enumerate(ADDRESSES.items(), 1))

    def hit(facts, where):
        return select(Targets(where=where), Pool(nodes, random.Random(1), facts=facts))

    assert hit(reported_facts("cd02"), "leader") == ("e2",)
    assert hit(reported_facts("cd02"), {"not": "leader"}) == ("e1", "e3")
    assert hit(reported_facts("cd02"), "leader == cd02") == ("e1", "e2", "e3")
    with pytest.raises(ChoiceError, match="no node matches"):
        hit(reported_facts("stranger"), "leader")
