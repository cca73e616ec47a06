"""Reported graphs and helper groups, from the scenario and the nodes' responses to results."""

import json

import pytest

from faults.fault import NodeInfo
from runner.engine.observe.queries import observer_of
from runner.observers.facts import read
from runner.scenario.loader import load
from runner.scenario.model import Group, Is
from runner.scenario.observers.observe import preset
from runner.state.peer_directory import PeerDirectory
from tests.builders.journals import Journal, World, found, names

RING = {"n1": "p2 p4", "n2": "p1 p3", "n3": "p2 p4", "n4": "p1 p3"}
HALVES = {"n1": "p2", "n2": "p1", "n3": "p4", "n4": "p3"}
OUTBOUND = {"n1": "p2", "n2": "p3", "n3": "p4", "n4": "p1"}
CONNECTED = {"connected": {"graph": "mesh"}}
ISOLATED = {"isolated": {"graph": "mesh"}}


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ("n2", {"n2"}),
        ("n2.chain.svc:26656", {"n2"}),
        ("10.0.0.1:50312", {"n1"}),
        ("[::ffff:10.0.0.1]:8333", {"n1"}),
        ("/ip6/fd00:0::2/udp/1/quic-v1", {"n2"}),
        ("0xABCD", {"n1"}),
        ("enode://abcd@127.0.0.1:30303?discport=0", {"n1"}),
        ("/ip4/10.0.0.1/tcp/1/p2p/abcd/p2p-circuit/p2p/QmX", {"n3"}),
        ("QmX@10.0.0.3:1", {"n3"}),
        ("10.0.0.3:1", None),
        ("127.0.0.1:1", None),
        ("qmx", None),
        ("10.9.9.9:1", set()),
    ],
)
def test_peer_list_entry_resolves_to_one_node_or_is_marked_uncertain(entry, expected):
    addresses = {"n1": "10.0.0.1", "n2": "fd00::2", "n3": "10.0.0.3", "n4": "10.0.0.3"}
    directory = PeerDirectory(NodeInfo(n, "nodes", 0, address=a) for n, a in addresses.items())
    directory.add_id("n1", "abcd")
    directory.add_id("n3", "QmX")
    assert directory.resolve(entry, ids_complete=False) == expected


@pytest.mark.parametrize(
    ("peers", "path", "expected"),
    [
        ([{"id": "b"}, {"id": 7}], "peers[].id", "7 b"),
        ({"a": {}, "b": {}}, "peers", "a b"),
        ("b,a", "peers", "a b"),
        ([], "peers[].id", ""),
        (None, "peers || `[]`", ""),
        (None, "peers", None),
        (3, "peers", None),
        ([{"id": "b"}], "peers", None),
        ([{"id": "b"}], "peers[].misspelt", None),
    ],
)
def test_an_empty_peer_list_means_no_peers_but_a_missing_or_malformed_list_is_unknown(peers, path, expected):
    assert read({"peers": peers}, {"graph:mesh": path}).facts.get("graph:mesh") == expected


def test_beacon_preset_keeps_a_long_list_of_connected_peers():
    peers = [{"peer_id": f"16Uiu{i:048}", "state": "connected" if i else "connecting"} for i in range(80)]
    observer = observer_of(preset("beacon").queries[-1], Group("nodes", ()))
    listed = observer.reading(json.dumps({"data": peers})).facts["graph:peers"]
    assert listed.split() == ["/p2p/" + peer["peer_id"] for peer in peers[1:]]


@pytest.mark.parametrize(
    ("lists", "check", "expected"),
    [
        (RING, CONNECTED, "held"),
        (OUTBOUND, CONNECTED, "held"),
        (RING | {"n1": "p2 p4 external"}, CONNECTED, "held"),
        (HALVES, CONNECTED, "violated"),
        (HALVES, Is(bound="components == 2", graph="mesh"), "held"),
        (RING, Is(bound="degree == 2", graph="mesh"), "held"),
        (dict.fromkeys(RING, ""), ISOLATED, "held"),
        ({}, ISOLATED, "unknown"),
        ({}, CONNECTED, "unknown"),
        ({}, Is(bound="components == 4", graph="mesh"), "unknown"),
        (dict.fromkeys(RING, "other-encoding"), ISOLATED, "unknown"),
        (RING | {"n4": None}, CONNECTED, "unknown"),
        (RING | {"n4": None}, {"connected": {"graph": "mesh", "but": "n4"}}, "held"),
        (HALVES | {"n4": None}, CONNECTED, "violated"),
        (OUTBOUND | {"n4": None}, Is(bound="degree == 1", of="n1", graph="mesh"), "unknown"),
    ],
)
def test_graph_predicates_are_unknown_if_the_result_depends_on_a_missing_peer_list(lists, check, expected):
    world = World(names(4), lambda t, n: {"graph-id": f"p{n[1]}", "graph:mesh": lists.get(n)})
    result = found(Journal(world, 8), check)
    assert result.answer.value == expected, result.reason
    assert "could not be judged" not in result.reason


def problems(check, helper=None, **query):
    observe = {"http": "/", "ports": {"api": 80}, "id": "id", "graphs": {"mesh": "peers"}, **query}
    nodes = [{"count": 4, "run": ["node"]}, {"group": "db", "helper": True, "run": ["db"], **(helper or {})}]
    network = {"driver": "local", "nodes": nodes, "observe": observe}
    timeline = [{"at": "1s", "for": "5s", "kill": "db"}]
    loaded = load({"seatrial": 2, "network": network, "timeline": timeline, "expect": [{"always": check}]})
    return "\n".join(map(str, loaded.problems))


def test_invalid_peer_graph_settings_are_scenario_errors():
    assert not problems(CONNECTED)
    assert "did you mean 'mesh'" in problems({"connected": {"graph": "mehs"}})
    assert "not a known graph" in problems({"is": "degree > 1", "graph": "dht"})
    assert "applies only to degree" in problems({"is": "restarts > 1", "graph": "mesh"})
    assert "built-in graph" in problems("connected", graphs={"overlay": "peers"})
    assert "a helper has no vote" in problems("connected", {"stake": 2})
