"""Workload requests to the agents, and journalling of their results."""

from types import SimpleNamespace

import pytest

from runner.engine.clock import RunClock
from runner.engine.workload_requests import first_searched_height
from runner.engine.workloads import WorkloadController
from runner.networks.base import describe_nodes
from runner.scenario import load

NETWORK = {"driver": "local", "nodes": {"count": 3, "use": "devnet"}}


class Link:
    """Records requests."""

    def __init__(self):
        self.asked, self.several = [], False

    def request(self, do, *, monitor, within_s=0, meanwhile=None, **fields):
        self.asked.append((do, fields))
        return {"nodes": {"n1": True, "n2": "refused"}}


@pytest.fixture
def live():
    """A fake run with the parts that workloads use."""
    written = []
    scenario = load({"seatrial": 2, "network": NETWORK, "workload": {"send": "transactions", "rate": "30/s"}})
    network = scenario.scenario.network
    live_run = SimpleNamespace(
        clock=RunClock(),
        driver=SimpleNamespace(network=network, nodes=describe_nodes(network), link=Link()),
        write=lambda event, t=None, **fields: written.append({"event": event, **fields}),
        written=written,
        process_events=lambda within_s: None,
        stalled=False,
        ended_by="plan",
    )
    live_run.loads = WorkloadController(live_run, scenario.scenario, "run", 1)
    return live_run


def test_block_read_back_starts_at_the_lowest_node_height(live):
    live.loads.on_sample(
        {"n1": {"facts": {"finalized": [7, "x"], "height": 9}}, "n2": {"facts": {"height": 6}}}
    )
    live.loads.begin(0.0)
    [(do, order)] = live.driver.link.asked
    assert (do, order["every"], {walk["from"] for walk in order["walks"]}) == ("load", 0.1, {6})
    assert [(s["node"], s["stream"], s["number"]) for s in order["streams"]] == [
        ("n1", 0, 0),
        ("n2", 1, 0),
        ("n3", 2, 0),
    ]
    assert order["streams"][0]["post"] == {"key": "$key"}


def test_double_dollar_escapes_a_literal_dollar_sign(live):
    """GraphQL variables look like Seatrial's placeholders."""
    post = {"query": "mutation($$key: ID!) {put(key: $$key)}", "variables": {"key": "$key"}}
    send = {"http": "/$$x/$key", "post": post, "ports": {"api": 1}}
    scenario = load({"seatrial": 2, "network": NETWORK, "workload": {"send": send}})
    assert not scenario.problems
    WorkloadController(live, scenario.scenario, "run", 1).begin(0.0)
    stream = live.driver.link.asked[0][1]["streams"][0]
    assert stream["path"] == "/%24x/$key"
    assert stream["post"]["query"] == "mutation(\x02key: ID!) {put(key: \x02key)}", "agents make it a dollar"
    assert stream["post"]["variables"] == {"key": "$key"}


def test_request_stream_follows_a_node_that_moves_to_another_host(live):
    """The new host reads all blocks, or duplicates that span the move would be missed."""
    live.loads.on_sample({"n1": {"facts": {"height": 3}}})
    live.loads.begin(0.0)
    live.loads.handle_event(
        {"event": "found", "at": 1.0, "load": "transactions", "node": "n2", "of": {}, "height": 4}
    )
    live.loads.on_node_moved("n2")
    _, (do, handed), (_, order) = live.driver.link.asked
    assert (do, handed["load"]) == ("hand_over", "transactions")
    [stream], [walk] = order["streams"], order["walks"]
    assert (stream["node"], stream["number"], walk["from"]) == ("n2", handed["of"]["n2"], 3)
    assert stream["number"] > 10, "not at once: both hosts must know of it"
    live.loads.handle_event(
        {"event": "load", "at": 1.0, "load": order["load"], "nodes": {"n2": {"acked": "17"}}}
    )
    assert live.written[-1]["load"] == "transactions"


def test_requests_use_the_new_credentials_after_a_node_rotates_them(live, tmp_path):
    """Bitcoin rotates its cookie at every start; a node that gets no writes rejects none."""
    cookie = tmp_path / "cookie"
    cookie.write_text("user:old")
    send = {"use": "bitcoind", "login": {"file": str(cookie)}}
    scenario = load({"seatrial": 2, "network": NETWORK, "workload": {"send": send, "to": ["n1", "n2"]}})
    live.loads, requests = WorkloadController(live, scenario.scenario, "run", 1), live.driver.link.asked
    live.if_reachable = lambda work: work()
    live.loads.begin(0.0)
    refused = {
        "event": "load",
        "at": 1.0,
        "load": "bitcoind",
        "nodes": {"n2": {"refused": {"status 401": "7"}}},
    }
    live.loads.handle_event(refused)
    live.loads.on_sample({})
    assert len(requests) == 1, "they are as before"
    cookie.write_text("user:new")
    live.loads.handle_event(refused)
    live.loads.on_sample({})
    _, (do, handed), (_, order) = requests
    assert (do, list(handed["of"])) == ("hand_over", ["n2"])
    [stream], [walk] = order["streams"], order["walks"]
    assert stream["headers"] == walk["headers"] != requests[0][1]["streams"][1]["headers"]
    live.loads.finish()
    assert {node for do, fields in requests[3:] if do == "hand_over" for node in fields["of"]} == {"n1", "n3"}
    count = len(requests)
    live.loads.handle_event(refused)
    live.loads.on_sample({})
    assert len(requests) == count, "nothing is sent any more"


def test_acknowledged_writes_are_read_back_at_the_end_of_the_run(live):
    live.loads.begin(0.0)
    for numbers in ("0-4", "5"):
        event = {"event": "load", "at": 1.0, "load": "transactions", "nodes": {"n2": {"acked": numbers}}}
        live.loads.handle_event(event)
    live.loads.finish()
    assert [do for do, _ in live.driver.link.asked] == ["load", "unload", "seek"]
    assert live.driver.link.asked[-1][1]["of"] == {"1": "0-4,5"}
    assert live.written[-1]["nodes"] == {"n1": True, "n2": "refused"}


@pytest.mark.parametrize(("counts", "optional"), [(True, {"0": "0-2", "1": "0,4,8-9"}), (False, {})])
def test_unacknowledged_writes_are_looked_up_only_if_find_counts(live, counts, optional):
    client = {"program": ["client"]}
    loads = started(live, {"name": "etcd", "send": client, "find": {**client, "counts": counts}})
    report(
        loads, "load", nodes={"n1": {"sent": 3, "refused": {"full": "0"}}, "n2": {"sent": 8, "acked": "5-7"}}
    )
    report(loads, "load", nodes={"n2": {"sent": 10, "acked": "1-3"}, "n3": {"sent": 2, "acked": "0-1"}})
    report(loads, "load", nodes={"n2": {"sent": 8}})  # from the host before a hand-over
    loads.finish()
    do, fields = live.driver.link.asked[-1]
    assert (do, fields["of"], fields["optional"]) == ("seek", {"1": "5-7,1-3", "2": "0-1"}, optional)


def test_interrupted_run_skips_the_read_back(live):
    live.loads.begin(0.0)
    live.ended_by = "interrupt"
    live.loads.finish()
    assert [do for do, _ in live.driver.link.asked] == ["load"]


def started(live, workload, **more):
    scenario = load({"seatrial": 2, "network": NETWORK, "workload": workload, **more}).scenario
    loads = WorkloadController(live, scenario, "run", 1)
    loads.begin(0.0)
    return loads


def report(loads, event, **fields):
    loads.handle_event({"event": event, "at": 1.0, "load": "etcd", **fields})


def test_steady_state_waits_for_workload_responses_self_tests_and_the_hold_period(live):
    loads = started(live, {"send": "etcd", "to": "n1"}, expect=[{"before": "faults", "that": "up"}])
    report(loads, "load", nodes={"n1": {"unknown": {"timeout": "0-9"}}})
    assert "the first response from n1" in loads.pending_reason(20.0, 3.0)
    report(loads, "load", nodes={"n1": {"acked": "10"}})
    for lookup in ("read", "find"):
        assert f"'{lookup}' to find a written key" in loads.pending_reason(21.0, 3.0)
        for node in ("n1", "n2", "n3"):
            assert f"'{lookup}'" in loads.pending_reason(21.0, 3.0)
            report(loads, "load_control", request=lookup, node=node, finds_written=True, rejects_unsent=True)
    assert "under the workload" in loads.pending_reason(23.0, 3.0)
    assert not loads.pending_reason(24.0, 3.0)
    loads.begin(24.0)
    assert [do for do, _ in live.driver.link.asked] == ["load"]


def test_wait_for_a_workload_self_test_that_never_passes_is_bounded(live):
    loads = started(live, {"send": "etcd", "to": "n1"})
    report(loads, "load", nodes={"n1": {"acked": "0"}})
    assert loads.pending_reason(1.0, 3.0)
    assert not loads.pending_reason(31.0, 3.0)


@pytest.mark.parametrize(("more", "readers"), [({}, ["n1", "n2", "n3"]), ({"read": {"at": "n2"}}, ["n2"])])
def test_reads_also_go_to_nodes_that_receive_no_writes(live, more, readers):
    started(live, {"send": "etcd", "to": "n1", **more})
    assert [read["node"] for read in live.driver.link.asked[0][1]["reads"]] == readers


def test_acknowledged_keys_are_relayed_to_readers_on_other_hosts(live):
    live.driver.link.several, live.if_reachable = True, lambda work: work()
    loads = started(live, "etcd")
    report(loads, "load", nodes={"n2": {"acked": "0-3,5-7"}})
    loads.on_sample({})
    assert live.driver.link.asked[-1] == ("acknowledged", {"load": "etcd", "keys": {"n2": [1, 7]}})


@pytest.mark.parametrize(("heights", "first"), [([], 1), ([0, 0], 1), ([7, 5], 5), ([-1, 0], 0)])
def test_the_search_for_writes_includes_block_0_of_a_chain_that_had_none(heights, first):
    assert first_searched_height(heights) == first
