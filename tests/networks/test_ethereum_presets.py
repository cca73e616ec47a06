"""The Ethereum presets read the recorded responses of one participant: Prysm 7.1.6 and geth 1.17.5."""

import json
import re
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from faults.fault import NodeInfo
from runner.engine.observe.queries import NodeQuery, entry_without_credentials, observer_of
from runner.engine.probe.observers import ObserverProbe
from runner.observers.facts import is_optional
from runner.scenario.model import Group
from runner.scenario.observers.observe import preset
from runner.state.peer_directory import PeerDirectory
from tests.networks.preset_facts import promised

pytestmark = pytest.mark.quick
LINES = Path(__file__).with_name("ethereum_responses.jsonl").read_text().splitlines()
RESPONSES = {(one["state"], one["request"]): one for one in map(json.loads, LINES)}


def read(name, state="healthy"):
    """Return the facts of a preset's regular queries."""
    facts = {}
    for query in (query for query in preset(name).queries if "$height" not in f"{query.http}{query.params}"):
        response = RESPONSES[state, query.http or " ".join([query.rpc, *query.params[:1]])]
        if response["status"] == 200:
            reading = observer_of(query, Group("nodes", ())).reading(json.dumps(response["body"]))
            facts |= {**reading.facts, **reading.since}
    return facts


@pytest.mark.parametrize("name", ["beacon", "beacon-validators", "geth"])
def test_a_healthy_node_reports_every_required_fact(name):
    optional = {
        fact for query in preset(name).queries for fact, path in query.facts.items() if is_optional(path)
    }
    assert promised(name) - read(name).keys() == optional - {"beacon_parent"}


def test_finality_is_reported_both_in_epochs_and_in_slots():
    facts = read("beacon")
    assert (facts["height"], facts["finalized"][0], facts["finalized_slot"][0]) == (35, 2, 16)
    assert facts["finalized"][1] == facts["finalized_slot"][1]
    assert read("beacon", "before-finality")["finalized_slot"][0] == 0


def test_an_optimistic_node_is_not_synced():
    assert read("beacon")["synced"] is True
    restarted = read("beacon", "all-just-restarted")
    assert (restarted["optimistic"], restarted["synced"]) == (True, False)


def test_geth_and_the_beacon_node_report_the_same_parent_beacon_block():
    assert read("geth")["beacon_parent"] == read("beacon")["parent"]


def test_the_validators_preset_reports_the_numbers_of_all_and_of_slashed_validators():
    assert read("beacon-validators") == {"slashed": 0, "validators": 16}


def test_peers_are_matched_by_address_if_the_node_identity_endpoint_fails():
    facts = read("beacon")
    directory = PeerDirectory(NodeInfo(f"cl{n}", "cl", n, address=f"10.77.0.{4 + n}") for n in range(1, 5))
    assert "graph-id" not in facts
    peers = [directory.resolve(entry, ids_complete=False) for entry in facts["graph:peers"].split()]
    assert peers == [{"cl2"}, {"cl3"}, {"cl4"}]


def test_peers_are_matched_across_execution_clients():
    """The forms of 'id' follow the sources of geth, Erigon and Nethermind, of Besu, and of Reth 1.0."""
    forms = [lambda key: "f" + key[:63], lambda key: f"0x{key}", lambda key: f"02{key[:64]}"]
    keys = [str(n) * 128 for n in range(3)]
    own, listed = (observer_of(query, Group("nodes", ())) for query in preset("geth").queries[-2:])
    directory = PeerDirectory(NodeInfo(f"n{n}", "el", n) for n in range(3))

    def entry(form, key):
        return {"id": form(key), "enode": f"enode://{key}@127.0.0.1:30303?discport=0"}

    for n, form in enumerate(forms):
        directory.add_id(f"n{n}", own.reading(json.dumps({"result": entry(form, keys[n])})).facts["graph-id"])
    for form in forms:
        peers = listed.reading(json.dumps({"result": [entry(form, key) for key in keys]})).facts[
            "graph:peers"
        ]
        assert [directory.resolve(p, ids_complete=True) for p in peers.split()] == [{"n0"}, {"n1"}, {"n2"}]
    assert listed.reading('{"result": []}').facts == {"graph:peers": ""}


def test_probe_accepts_a_geth_response_without_the_total_difficulty_field():
    send_query, client = preset("geth").queries[0], MagicMock()
    query = NodeQuery("el1", "el1", observer_of(send_query, Group("nodes", ())), spec=send_query)
    body = json.dumps(RESPONSES["healthy", "eth_getBlockByNumber latest"]["body"])
    client.live.observation.queries_of.return_value = [
        (query, entry_without_credentials(query, 0.5, "", str))
    ]
    client.live.driver.link.wall = lambda node, at: at
    client.fetch = lambda requests: [{"status": 200, "body": body, "at": 0.0} for _ in requests]
    (exchange,) = ObserverProbe(client, {}).exchanges(["el1"])
    assert "totalDifficulty" not in body
    assert exchange.ok


@pytest.mark.parametrize(("tip", "heights"), [(0, {"0x0"}), (2, {"0x1", "0x2"})])
def test_probe_asks_for_no_block_above_the_tip(tip, heights):
    spec = next(query for query in preset("geth").queries if "$height" in str(query.params))
    query = NodeQuery("el1", "el1", observer_of(spec, Group("nodes", ())), spec=spec, height_fact="head")
    client = MagicMock()
    client.live.watch.facts.return_value = {"el1": {"head": [tip, "0xab"]}}
    client.live.observation.queries_of.return_value = [
        (query, entry_without_credentials(query, 0.5, "", str))
    ]
    client.fetch.side_effect = lambda requests: [{"status": 0, "why": "timeout"} for _ in requests]
    ObserverProbe(client, {}).exchanges(["el1"])
    assert set(re.findall(r"0x\d+", str(client.fetch.call_args_list))) == heights
