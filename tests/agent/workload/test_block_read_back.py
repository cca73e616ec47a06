"""Workload read-back fetches blocks in order and finds the written keys in them."""

import time

import pytest

from tests.agent.workload.mock_servers import PORT, WorkloadEvents, begin, end, start
from tests.builders.monitor_lab import Lab, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
WALK = {"node": "n0", "port": PORT, "path": "/block/$height", "from": 0}


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


def command_server(monitor, *paths):
    """Send control requests to the node's server."""
    for path in paths:
        gets = [{"key": "it", "node": "n0", "port": PORT, "path": path}]
        assert monitor.ask("fetch", gets=gets)["it"]["status"] == 200


def key(number, stream=0):
    return f"st3fa9c1s{stream:04d}n{number:09d}"


@pytest.mark.parametrize("coded", [None, "base64", "hex"])
def test_read_back_finds_all_written_keys_in_blocks(lab, monitor, coded):
    start(lab, monitor, 0)
    path = f"/put/$key_{coded}" if coded else "/put/$key"
    begin(monitor, {"node": "n0", "path": path}, walks=[{**WALK, "coded": coded}])
    time.sleep(0.5)
    sent = end(monitor).sent["n0"]
    command_server(monitor, "/seal")
    assert monitor.ask("seek", load="it", of={"0": f"0-{sent - 1}"}, within=5) == {"nodes": {"n0": True}}
    recorded = WorkloadEvents(monitor.events)
    assert recorded.found == {"n0": {"0": list(range(sent))}}
    assert not recorded.twice
    assert recorded.height == {"n0": 0}


def test_key_in_two_transactions_is_reported_as_a_duplicate(lab, monitor):
    """The transactions may be in one block or two. A key repeated in one transaction is not a duplicate."""
    start(lab, monitor, 0)
    command_server(
        monitor, f"/put/{key(1)}", f"/put/{key(2)}={key(2)}", "/seal", "/seal", f"/put/{key(1)}", "/seal"
    )
    command_server(monitor, f"/put/{key(3, 4)}", f"/put/{key(3, 4)}", "/seal")
    begin(monitor, walks=[WALK])
    assert monitor.ask("seek", load="it", of={"0": "1-2", "4": "3"}, within=5) == {"nodes": {"n0": True}}
    assert WorkloadEvents(monitor.events).twice == {"n0": {"0": [1], "4": [3]}}


def test_read_back_reads_all_blocks_even_after_every_key_is_found(lab, monitor):
    """A key found in the first block may be duplicated in the last."""
    start(lab, monitor, 0)
    command_server(monitor, f"/put/{key(1)}", *["/seal"] * 300, f"/put/{key(1)}", "/seal")
    begin(monitor, walks=[WALK])
    assert monitor.ask("seek", load="it", of={"0": "1"}, within=20) == {"nodes": {"n0": True}}
    assert WorkloadEvents(monitor.events).twice == {"n0": {"0": [1]}}


def test_block_that_exists_at_the_read_back_deadline_is_included(lab, monitor):
    """This is true even if the node was polled for that block just before it appeared."""
    start(lab, monitor, 0)
    command_server(monitor, "/seal")
    begin(monitor, walks=[WALK])
    monitor.event("found", lambda e: e["height"] == 0)
    time.sleep(0.3)
    command_server(monitor, f"/put/{key(0)}", "/seal")
    assert monitor.ask("seek", load="it", of={"0": "0"}, within=0.05) == {"nodes": {"n0": True}}
    assert WorkloadEvents(monitor.events).found == {"n0": {"0": [0]}}


def test_block_is_read_only_once_it_has_enough_confirmations(lab, monitor):
    start(lab, monitor, 0)
    command_server(monitor, f"/put/{key(0)}", "/seal", f"/put/{key(1)}", "/seal", "/seal")
    begin(monitor, walks=[{**WALK, "behind": 2}])
    read_back = monitor.ask("seek", load="it", of={"0": "0-1"}, within=1.5)
    assert read_back == {"nodes": {"n0": True}}, "it was read as far as it may be"
    recorded = WorkloadEvents(monitor.events)
    assert recorded.found == {"n0": {"0": [0]}}
    assert recorded.height == {"n0": 0}


def test_key_moved_by_a_reorg_is_found_and_is_not_a_duplicate(lab, monitor):
    """The final chain decides the result."""
    start(lab, monitor, 0)
    command_server(monitor, f"/put/{key(0)}", "/seal", f"/put/{key(1)}", "/seal", "/seal", "/seal")
    begin(monitor, walks=[{**WALK, "behind": 1}])
    events = []
    while WorkloadEvents(events).height.get("n0") != 2:
        events.append(monitor.event("found"))
    command_server(monitor, "/swap/0", f"/put/{key(0)}", "/swap/3", "/seal")
    read_back = monitor.ask("seek", load="it", of={"0": "0-1"}, within=3)
    assert read_back == {"nodes": {"n0": True}}
    assert WorkloadEvents([*events, *monitor.events]).found == {"n0": {"0": [0, 1]}}
    assert not WorkloadEvents([*events, *monitor.events]).twice


def test_duplicate_key_is_reported_when_read_back_waits_for_confirmations(lab, monitor):
    start(lab, monitor, 0)
    command_server(monitor, f"/put/{key(0)}", "/seal", f"/put/{key(0)}", f"/put/{key(1)}", "/seal", "/seal")
    begin(monitor, walks=[{**WALK, "behind": 1}])
    assert monitor.ask("seek", load="it", of={"0": "0-1"}, within=5) == {"nodes": {"n0": True}}
    assert WorkloadEvents(monitor.events).twice == {"n0": {"0": [0]}}


def test_read_back_can_fetch_blocks_by_hash(lab, monitor):
    start(lab, monitor, 0)
    command_server(monitor, f"/put/{key(0)}", "/seal", "/seal", f"/put/{key(1)}", "/seal", "/seal")
    rpc = {"node": "n0", "port": PORT, "path": "/rpc", "rpc": True, "from": 0, "coded": "hex"}
    hashed = {"method": "getblockhash", "params": ["$height"]}
    for behind in (0, 1):
        walk = {**rpc, "post": {"method": "getblock", "params": ["$height"]}, "hash": hashed}
        begin(monitor, walks=[{**walk, "behind": behind}])
        assert monitor.ask("seek", load="it", of={"0": "0-1"}, within=5) == {"nodes": {"n0": True}}
        assert WorkloadEvents(monitor.events).found == {"n0": {"0": [0, 1]}}
        monitor.ask("drop", load="it")
        monitor.events.clear()


def test_read_back_skips_a_node_whose_workload_was_handed_over_to_another_host(lab, monitor):
    start(lab, monitor, 0)
    begin(monitor, walks=[{**WALK, "path": "/status/503/$height"}, {**WALK, "node": "n1"}])
    monitor.ask("hand_over", load="it", of={"n0": 0})
    assert monitor.ask("seek", load="it", of={"0": "0"}, within=0.5) == {"nodes": {"n1": "refused"}}


def test_read_back_supports_hexadecimal_heights(lab, monitor):
    start(lab, monitor, 0)
    command_server(monitor, *["/seal"] * 17, f"/put/{key(0)}", "/seal")
    begin(monitor, walks=[{**WALK, "path": "/block/0x$height"}])
    assert monitor.ask("seek", load="it", of={"0": "0"}, within=5) == {"nodes": {"n0": True}}


@pytest.mark.parametrize(
    ("path", "why"),
    [
        ("/status/503/$height", "status 503"),
        (
            "/status/500/$height",
            "the node returned no block at or above height 0, where read-back starts: status 500",
        ),
        ("/reset/$height", "reset"),
    ],
)
def test_read_back_reports_why_blocks_are_unreadable(lab, monitor, path, why):
    """The content of those blocks is then unknown."""
    start(lab, monitor, 0)
    begin(monitor, walks=[{**WALK, "path": path}, {**WALK, "node": "n1"}])
    read_back = monitor.ask("seek", load="it", of={"0": "0"}, within=0.5)
    assert read_back == {"nodes": {"n0": why, "n1": "refused"}}
