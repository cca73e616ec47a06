"""Splitting requests among hosts and merging their replies."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from runner.networks.agents.routing import (
    SampleMerger,
    merge,
    merge_graphs,
    merge_reach,
    own_addresses,
    request_for_host,
    with_host_addresses,
)

HOSTS = {"a": "east", "b": "east", "c": "west", "d": "west"}
NAMES = list(HOSTS)


def routed(do, host, **fields):
    return request_for_host(do, fields, host, HOSTS.__getitem__)


def test_each_host_receives_requests_only_for_its_own_nodes():
    assert routed("members", "east", nodes=["a", "c"]) == {"nodes": ["a"]}
    assert routed("members", "west", nodes=["a"]) is None
    assert routed("members", "west") == {}
    assert routed("attach", "west", nodes=[{"name": "a"}, {"name": "c"}]) == {"nodes": [{"name": "c"}]}
    moved = {"a": None, "c": {"pod": "x"}}
    assert routed("refind", "west", nodes=moved) == {"nodes": {"c": {"pod": "x"}}}
    assert routed("exec", "east", node="a", argv=["x"]) == {"node": "a", "argv": ["x"]}
    assert routed("exec", "west", node="a", argv=["x"]) is None
    assert routed("fetch", "east", gets=[{"node": "a"}, {"node": "c"}]) == {"gets": [{"node": "a"}]}
    assert routed("observe", "west", fetch=[{"node": "a"}], every=1) == {"fetch": [], "every": 1}
    assert routed("tail", "west", files={"a": "x", "c": "y"}) == {"files": {"c": "y"}}


def test_address_shared_by_several_hosts_is_dropped_if_the_node_has_a_unique_address():
    bridge = "172.17.0.1"
    given = {"a": ["10.0.0.1", bridge], "b": ["10.0.0.1", bridge], "c": ["10.0.0.2", bridge], "d": [bridge]}
    own = own_addresses(given, HOSTS.__getitem__)
    assert own == {"a": ["10.0.0.1"], "b": ["10.0.0.1"], "c": ["10.0.0.2"], "d": [bridge]}


def test_workload_and_read_back_are_routed_to_the_hosts_of_their_nodes():
    streams, walks = [{"node": "a"}, {"node": "c"}], [{"node": "d"}]
    east = routed("load", "east", load="it", streams=streams, walks=walks)
    assert east == {"load": "it", "streams": [{"node": "a"}], "walks": []}
    assert routed("load", "west", load="it", streams=streams[:1], walks=[]) == {
        "load": "it",
        "streams": [],
        "walks": [],
    }, "the host may read back writes that other hosts sent"
    assert routed("seek", "west", load="it", of={"0": "0-9"}, streams=streams) == {
        "load": "it",
        "of": {"0": "0-9"},
        "streams": [{"node": "c"}],
    }
    assert routed("seek", "west", load="it", streams=streams[:1]) is None, "else it would wait for its walks"
    assert routed("seek", "west", load="it", of={}) == {"load": "it", "of": {}}
    for do in ("unload", "drop"):
        assert routed(do, "west", load="it") == {"load": "it"}
    sent = {"east": {"sent": {"a": 7}}, "west": {"sent": {"c": 8}}}
    assert merge("unload", sent, NAMES, HOSTS.get) == {"sent": {"a": 7, "c": 8}}
    replies = {"east": {"nodes": {"a": True}}, "west": {"nodes": {"c": "refused"}}}
    assert merge("seek", replies, NAMES, HOSTS.get) == {"nodes": {"a": True, "c": "refused"}}


def test_heartbeat_and_measurement_requests_are_routed_to_both_hosts_of_a_link():
    pairs = [["a", "b"], ["b", "c"], ["d", "a"]]
    assert routed("watch", "east", pairs=pairs)["pairs"] == pairs
    assert routed("watch", "west", pairs=pairs)["pairs"] == pairs[1:]
    assert routed("measure", "east", pairs=pairs)["pairs"] == pairs
    assert routed("measure", "west", pairs=[["a", "b"]]) is None
    ports = [["a", "b", "p2p"], ["b", "c", 7000]]
    assert routed("watch", "west", pairs=[], ports=ports)["ports"] == ports[1:]
    assert routed("watch", "east", pairs=[], ports=ports)["ports"] == ports


def test_host_receives_the_state_of_all_links_but_only_the_state_of_its_own_nodes():
    state = {
        "cuts": {"blocks": [["a", "b"], ["c", "d"]], "cut": [[0, 1]]},
        "links": {"blocks": [["a"], ["c"]], "shaped": []},
        "status": {"a": {"is": "down"}, "c": {"is": "paused"}},
        "clocks": {"d": {"offset_s": 1}},
        "versions": {"a": "v2"},
    }
    events = [
        {"do": "restart", "nodes": ["a", "c"]},
        {"do": "start", "nodes": ["a"]},
        {"do": "reset", "pairs": {}},
    ]
    change = {"at": 1.0, "key": "k", "state": state, "events": events}
    (west,) = routed("reconcile", "west", generation=3, changes=[change])["changes"]
    assert west["state"] == {
        "cuts": state["cuts"],
        "links": state["links"],
        "status": {"c": {"is": "paused"}},
        "clocks": {"d": {"offset_s": 1}},
    }
    assert west["events"] == [{"do": "restart", "nodes": ["c"]}, {"do": "reset", "pairs": {}}]
    assert (west["at"], west["key"]) == (1.0, "k")


def test_replies_from_several_hosts_are_merged():
    replies = {
        "east": {"at": 2.0, "pids": {"a": 1}, "left": ["x"]},
        "west": {"at": 1.0, "pids": {"c": 2}, "left": []},
    }
    assert merge("start", replies, NAMES, HOSTS.get) == {"at": 1.0, "pids": {"a": 1, "c": 2}, "left": ["x"]}
    leases = {"east": {"until": 9.0}, "west": {"until": 7.0}}
    assert merge("renew", leases, NAMES, HOSTS.get) == {"until": 7.0}, "the first that runs out"
    alone = {"east": {"anything": object()}}
    assert merge("clock", alone, NAMES, HOSTS.get) is alone["east"]


def test_cross_host_connection_is_an_edge_only_if_both_hosts_report_it():
    """Ends are matched by port. An edge uses its most active connection, and that connection's longer-idle
    end.
    """
    far = [["a", "c", "1>2", 7, 3], ["a", "c", "3>4", 1, 1], ["b", "d", "5>6", 1, 1], ["a", "d", "7>8", 1, 1]]
    east = {"at": 1.0, "edges": [["a", "b", 5, 10]], "half": [], "far": far}
    west = {
        "at": 2.0,
        "edges": [],
        "half": [["c", "d"]],
        "far": [["c", "a", "2>1", 4, 2], ["c", "a", "4>3", 9, 4], ["d", "a", "9>9", 1, 1]],
        "listening": {"c": [7000]},
    }
    one = merge_graphs([east, west], NAMES)
    assert one["edges"] == [["a", "b", 5, 10], ["a", "c", 7, 10]]
    assert one["half"] == [["c", "d"], ["b", "d"], ["a", "d"]]
    assert one["listening"] == {"c": [7000]}
    assert one["at"] == 1.0


def pairs_of(reach):
    blocks, cut = reach["blocks"], reach["cut"]
    return {(a, b) for i, j in cut for a in blocks[i] for b in blocks[j] if a != b}


PAIRS = [(a, b) for a in NAMES for b in NAMES if a != b]


@given(st.sets(st.sampled_from(PAIRS)), st.sets(st.sampled_from(PAIRS)))
def test_merged_reachability_takes_each_pair_from_the_receiving_host(seen_east, seen_west):
    def view(cut):
        return {"blocks": [[n] for n in NAMES], "cut": [[NAMES.index(a), NAMES.index(b)] for a, b in cut]}

    one = merge_reach({"east": view(seen_east), "west": view(seen_west)}, NAMES, HOSTS.__getitem__)
    truth = {p for p in seen_east if HOSTS[p[1]] == "east"} | {p for p in seen_west if HOSTS[p[1]] == "west"}
    assert pairs_of(one) == truth
    assert sorted(n for block in one["blocks"] for n in block) == NAMES


def sample(at, answers, **more):
    return {"event": "sample", "at": at, "answers": answers, "bodies": {}, **more}


def test_host_samples_of_one_round_are_merged():
    samples = SampleMerger(["east", "west"], NAMES)
    assert samples.take("east", sample(1.0, {"a": True}, reach=None)) == []
    (one,) = samples.take("west", sample(1.2, {"c": False}))
    assert one["answers"] == {"a": True, "c": False}
    assert (one["at"], one["hosts"]) == (1.0, {"east": 1.0, "west": 1.2})
    assert one["reach"] is None
    assert one["swept"] < 1.0, "the heartbeat data is older"


def test_silent_host_delays_the_samples_of_other_hosts_only_once():
    samples = SampleMerger(["east", "west"], NAMES)
    merged = [samples.take("east", sample(at, {"a": True})) for at in (1.0, 2.0, 3.5, 4.0)]
    assert [[one["at"] for one in part] for part in merged] == [[], [], [1.0, 2.0, 3.5], [4.0]]
    assert merged[-1][0]["hosts"] == {"east": 4.0, "west": None}


def test_samples_of_a_late_host_join_their_own_rounds():
    samples, times = SampleMerger(["east", "west"], NAMES), (1.0, 1.5, 2.0)
    merged = [
        one for host in ("east", "west") for at in times for one in samples.take(host, sample(at, {host: at}))
    ]
    assert [(one["at"], one["answers"]) for one in merged] == [(at, {"east": at, "west": at}) for at in times]


def test_samples_buffered_by_an_unreachable_host_are_not_emitted_as_new():
    samples = SampleMerger(["east", "west"], NAMES)
    for at in (1.0, 2.0, 3.0, 9.0):
        samples.take("east", sample(at, {"a": True}))
    assert samples.take("west", sample(2.0, {"c": True}, processes={"c": "run"})) == []
    assert samples.take("west", sample(2.5, {"c": True})) == []
    assert samples.take("west", sample(9.1, {"c": True})) == []
    samples.take("east", sample(9.5, {"a": True}))
    (one,) = samples.take("west", sample(9.6, {"c": False}))
    assert (one["at"], one["answers"], one["processes"]) == (9.5, {"a": True, "c": False}, {"c": "run"})


def test_merged_graph_is_complete_when_only_one_host_reports_a_change():
    samples = SampleMerger(["east", "west"], NAMES)
    graph = {"at": 1.0, "edges": [["a", "b", 1, 1]], "half": [], "listening": {}}
    other = {"at": 1.0, "edges": [["c", "d", 1, 1]], "half": [], "listening": {}}
    samples.take("east", sample(1.0, {}, sockets=graph))
    (one,) = samples.take("west", sample(1.0, {}, sockets=other))
    assert [e[:2] for e in one["sockets"]["edges"]] == [["a", "b"], ["c", "d"]]
    samples.take("east", sample(2.0, {}, sockets=None))
    (two,) = samples.take("west", sample(2.0, {}, sockets={**other, "edges": []}))
    assert [e[:2] for e in two["sockets"]["edges"]] == [["a", "b"]]
    samples.take("east", sample(3.0, {}, sockets=None, unread_s=1.5))
    (three,) = samples.take("west", sample(3.0, {}, sockets=None))
    assert (two.get("unread_s"), three["unread_s"]) == (None, 1.5), "as old as its oldest part"


def test_samples_of_a_single_host_pass_through_unchanged():
    samples = SampleMerger(["here"], NAMES)
    merged = sample(1.0, {"a": True}, sockets={"edges": []}, stamps={"a": 0.9})
    assert samples.take("here", merged) == [merged]


def test_container_with_an_ambiguous_bridge_address_is_identified_by_the_address_of_its_host():
    host_of = {"a": "east", "b": "west", "c": "west"}.get
    inner = {"a": ["172.17.0.2"], "b": ["172.17.0.2"], "c": ["172.17.0.3"]}
    hosts = {"east": ["172.17.0.1", "192.0.2.1"], "west": ["172.17.0.1", "192.0.2.2"]}
    assert own_addresses(with_host_addresses(inner, hosts, host_of), host_of) == inner | {"a": ["192.0.2.1"]}


def test_a_connection_to_a_remapped_port_is_matched_by_its_client_port():
    def edges(client_port):
        client = {"at": 1, "far": [["a", "c", "40000>12380", 5, 1]], "listening": {"a": [2380]}}
        server = {"at": 1, "far": [["c", "a", f"2380>{client_port}", 5, 2]], "listening": {"c": [2380]}}
        return merge_graphs([client, server], NAMES)["edges"]

    assert (edges(40000), edges(40001)) == ([["a", "c", 5, 3]], [])


@pytest.mark.parametrize(("stray_port", "edges"), [(41000, [["a", "c", 30, 12]]), (41001, [])])
def test_a_client_that_dialled_a_translated_address_is_matched_by_its_port(stray_port, edges):
    east = {"at": 1.0, "far": [], "strays": [["a", stray_port, 30, 5]]}
    west = {"at": 1.0, "far": [["c", "a", "7000>41000", 10, 7]]}
    graph = merge("sockets", {"east": east, "west": west}, NAMES, HOSTS.get)
    assert (graph["edges"], graph.get("indirect")) == (edges, [["c", "a"]] if edges else None)
