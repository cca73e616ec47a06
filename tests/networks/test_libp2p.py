"""A real gossipsub network over QUIC, compared with the nodes' own records."""

import re
from itertools import takewhile

import pytest

from tests.networks.conftest import needs
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
    needs("gossip-node"),
]


def steady_graphs(events):
    """Return the observed edges and the edges from the nodes' peer lists, as of the steady state."""
    facts, graph = {}, None
    for event in takewhile(lambda event: event["event"] != "steady", events):
        if event["event"] == "sample":
            graph = event.get("graph") or graph
            for node, entry in event["nodes"].items():
                facts.setdefault(node, {}).update(entry.get("facts", {}))
    name_of = {own["graph-id"]: node for node, own in facts.items()}
    listed = {
        frozenset((node, name_of[peer]))
        for node, own in facts.items()
        for peer in own["graph:connections"].split()
    }
    return set(map(frozenset, graph["overlay"])), listed


@pytest.mark.parametrize("name", ["halves"])
def test_shipped_scenario_holds_and_observations_match_the_nodes_own_records(trial, name):
    running = trial(ROOT / f"scenarios/libp2p/{name}.yaml", "--brief", "--json")
    ended = running.end(200)
    assert ended.code == 0, ended
    observed, listed = steady_graphs(running.events())
    assert observed == listed
    assert len(observed) == 40
    (figures,) = ended.verdict["propagation"].values()
    assert [phase["reach_100_s"] is None for phase in figures["phases"].values()] == [False, True, False]

    receipts = running.events("log")
    logs = list((running.directory / "logs").glob("n*.log"))
    assert len(logs) >= 2
    for log in logs:
        journaled = [key for event in receipts if event["node"] == log.stem for key in event["ids"]]
        assert len(journaled) > 30
        assert journaled == re.findall(r'received "(\w+)"', log.read_text())[: len(journaled)]


def test_a_network_that_never_reconnects_after_a_partition_violates_the_scenario(trial):
    ended = trial(ROOT / "scenarios/libp2p/halves.yaml", "--param", "redial=false", "--json").end(200)
    assert ended.code == 1, ended
    (after,) = (one for one in ended.verdict["expectations"] if one["name"] == "full recovery (split)")
    assert "connected" in [cause["condition"] for cause in after["causes"]]
