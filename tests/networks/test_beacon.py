"""The preset of the beacon API parses the responses in its specification
(https://ethereum.github.io/beacon-APIs/).
"""

import json

import pytest

from runner.observers.http_json import http
from runner.scenario.observers.observe import preset
from tests.networks.preset_facts import promised

pytestmark = pytest.mark.quick
ROOT = "0xcf8e0d4e9587369b2301d0790347320302cc0943d5a1884560367e8208d920f2"
MESSAGE = {"slot": "1", "proposer_index": "1", "parent_root": ROOT, "state_root": ROOT, "body_root": ROOT}
HEADER = {
    "execution_optimistic": False,
    "finalized": False,
    "data": {"root": ROOT, "canonical": True, "header": {"message": MESSAGE, "signature": "0x1b66"}},
}
CHECKPOINT = {"epoch": "1", "root": ROOT}
ANSWERS = {
    "/eth/v1/beacon/headers/head": HEADER,
    "/eth/v1/beacon/headers/finalized": HEADER,
    "/eth/v1/beacon/headers/$height": HEADER,
    "/eth/v1/beacon/states/head/finality_checkpoints": {
        "execution_optimistic": False,
        "finalized": False,
        "data": {
            "previous_justified": CHECKPOINT,
            "current_justified": CHECKPOINT | {"epoch": "2"},
            "finalized": CHECKPOINT,
        },
    },
    "/eth/v1/node/syncing": {
        "data": {
            "head_slot": "1",
            "sync_distance": "3",
            "is_syncing": True,
            "is_optimistic": True,
            "el_offline": False,
        }
    },
    "/eth/v1/node/identity": {"data": {"peer_id": "QmSelf"}},
    "/eth/v1/node/peers?state=connected": {"data": [{"peer_id": "QmPeer", "state": "connected"}]},
    "/eth/v1/node/version": {"data": {"version": "Lighthouse/v0.1.5 (Linux x86_64)"}},
}


def read(responses):
    """Extract all facts of the preset from responses, given by path."""
    facts = {}
    for query in preset("beacon").queries:
        facts |= http(query.http, 5052, query.facts).reading(json.dumps(responses[query.http])).facts
    return facts


def test_preset_extracts_every_fact_from_the_specifications_responses():
    facts = read(ANSWERS)
    assert (facts.pop("graph-id"), facts.pop("graph:peers")) == ("QmSelf", "/p2p/QmPeer")
    assert facts == {
        "height": 1,
        "head": [1, ROOT],
        "parent": ROOT,
        "proposer": 1,
        "finalized": [1, ROOT],
        "finalized_slot": [1, ROOT],
        "justified": [2, ROOT],
        "synced": False,
        "distance": 3,
        "optimistic": True,
        "offline": False,
        "peers": 1,
        "version": "Lighthouse/v0.1.5 (Linux x86_64)",
    }
    assert facts.keys() == promised("beacon")


@pytest.mark.parametrize(
    ("status", "synced"),
    [
        ({"is_syncing": False, "is_optimistic": False}, True),
        ({"is_syncing": False, "is_optimistic": True}, False),
        ({"is_syncing": False}, True),
        ({"is_optimistic": False}, None),
    ],
)
def test_an_optimistic_node_is_not_synced(status, synced):
    assert read(ANSWERS | {"/eth/v1/node/syncing": {"data": status}}).get("synced") is synced


def test_error_responses_yield_no_facts():
    assert read({path: {"code": 404, "message": "State not found"} for path in ANSWERS}) == {}
