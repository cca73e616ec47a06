"""A missing fact gets the nearest path that the response has."""

import pytest

from runner.observers.json_path import find
from runner.observers.path_hints import explain_missing, nearest_series

RESPONSE = {
    "result": {"sync_info": {"latest_block_height": "7", "earliest_block_height": "1", "hash": "ab"}},
    "peers": [{"node-id": "a"}],
    "blockNumber": 7,
    "leader": None,
}


@pytest.mark.parametrize(
    ("definition", "suggestion"),
    [
        ("result.sync_info.latest_block_hieght", "result.sync_info.latest_block_height"),
        ("sync_info.latest_block_height", "result.sync_info.latest_block_height"),
        ("result.block_number", "blockNumber"),
        (["blockNumber", "hash"], "result.sync_info.hash"),
        ("peers.node_id", 'peers[0]."node-id"'),
        ({"set": "peer"}, "peers"),
    ],
)
def test_suggested_path_exists_in_the_response(definition, suggestion):
    assert explain_missing(RESPONSE, "x", definition)[1] == suggestion
    assert find(RESPONSE, suggestion) is not None


def test_nothing_is_suggested_for_null_or_for_an_unrelated_path():
    assert explain_missing(RESPONSE, "x", "leader") == ("'leader' is null", "")
    assert explain_missing(RESPONSE, "x", "mempool") == ("the response has no 'mempool'", "")


def test_suggested_series_includes_its_labels():
    metrics = '# HELP p2p_peers\np2p_peers{dir="in"} 3\nchain_height 7\n'
    assert nearest_series("p2p_peer", metrics) == 'p2p_peers{dir="in"}'
