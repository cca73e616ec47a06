"""Conversion of monitor samples to delta-encoded journal events."""

import json

import pytest

from runner.engine.observe.queries import NodeQuery, build_queries
from runner.engine.observe.sampler import Sampler
from runner.judge.judge import judge
from runner.observers.http_json import http, rpc
from runner.observers.observer import catalogue
from runner.scenario import load
from tests.builders import journals

NAMES = ("n1", "n2", "n3")


def status(height, finalized=((1, "a"),), clock=100.0):
    h, x = finalized[-1]
    return json.dumps(
        {"height": height, "head": [height, "h"], "finalized": [h, x], "recent": finalized, "clock": clock}
    )


def sample(bodies, edges=(), reach=None, answers=None):
    return {
        "at": 50.0,
        "answers": answers or dict.fromkeys(NAMES, True),
        "bodies": bodies,
        "stamps": dict.fromkeys(bodies, 50.0),
        "sockets": {"edges": [list(e) for e in edges]},
        "reach": reach,
    }


@pytest.fixture
def sampler():
    return Sampler(NAMES, {n: [NodeQuery(n, n, catalogue()["devnet"])] for n in NAMES})


def take(sampler, event, t=1.0, beats=None):
    return sampler.convert(event, t, lambda name, at: at + 49.0, beats)


def test_only_changed_facts_are_journalled_between_periodic_full_samples(sampler):
    first = take(sampler, sample({n: status(5) for n in NAMES}), t=1.0)
    assert first["key"]
    assert first["nodes"]["n1"]["facts"]["height"] == 5
    second = take(sampler, sample({"n1": status(6)}), t=1.5)
    assert not second["key"]
    assert second["nodes"] == {"n1": {"facts": {"height": 6, "head": [6, "h"]}}}
    again = take(sampler, sample({}), t=62.0)
    assert again["key"]
    assert again["nodes"]["n2"]["facts"]["height"] == 5


def test_clock_error_fact_is_the_node_time_minus_the_real_time_of_the_response(sampler):
    out = take(sampler, sample({"n1": status(1, clock=100.5)}))
    assert out["nodes"]["n1"]["facts"]["clock_error"] == 1.5


def test_small_jitter_in_clock_error_is_not_journalled(sampler):
    offsets = []
    for clock in (100.5, 100.502, 100.498, 100.504, 100.506, 100.509, 100.512):
        nodes = take(sampler, sample({"n1": status(1, clock=clock)}))["nodes"]
        offsets.append(nodes.get("n1", {}).get("facts", {}).get("clock_error"))
    assert offsets == [1.5, None, None, None, 1.506, None, 1.512]


def test_sample_records_no_change_for_a_node_if_only_its_clock_has_advanced(sampler):
    take(sampler, sample({n: status(3, ((1, "a"), (2, "b"))) for n in NAMES}))
    later = sample({n: status(3, ((1, "a"), (2, "b")), clock=100.001) for n in NAMES})
    assert take(sampler, later)["nodes"] == {}
    other = sample({"n1": status(3, ((1, "a"), (2, "c")), clock=100.002)})
    assert take(sampler, other)["nodes"] == {
        "n1": {"facts": {"finalized": [2, "c"]}, "points": {"finalized": [[2, "c"]]}}
    }
    assert take(sampler, sample({}), t=62.0)["nodes"]["n2"]["facts"]["finalized"] == [2, "b"]


def test_each_finalized_block_is_journalled_once_even_if_several_arrive_between_samples(sampler):
    take(sampler, sample({"n1": status(3, ((1, "a"), (2, "b")))}))
    out = take(sampler, sample({"n1": status(5, ((1, "a"), (2, "b"), (3, "c"), (4, "d")))}))
    assert out["nodes"]["n1"]["points"] == {"finalized": [[3, "c"], [4, "d"]]}


def test_unresponsive_node_is_recorded_with_the_reason(sampler):
    take(sampler, sample({n: status(1) for n in NAMES}))
    out = take(sampler, sample({}, answers={"n1": True, "n2": "timeout", "n3": True}))
    assert out["nodes"]["n2"] == {"answers": False, "why": "timeout"}


def test_hanging_node_is_unknown_until_its_query_times_out_and_then_unresponsive(sampler):
    responding = {"n1": True, "n3": True}
    take(sampler, sample({n: status(1) for n in NAMES}))
    out = [take(sampler, sample({}, answers=responding))["nodes"].get("n2") for _ in range(3)]
    assert out[0]["observed"]["height"] == 1.0
    assert out[1:] == [{"answers": None, "why": "has not responded yet"}, None]
    take(sampler, sample({}, answers={**responding, "n2": "timeout"}))
    out = [take(sampler, sample({}, answers=responding))["nodes"].get("n2") for _ in range(9)]
    assert out == [None] * 9, "the next question is open: it has still not answered"
    assert take(sampler, sample({"n2": status(2)}))["nodes"]["n2"]["answers"] is True


def test_unparsable_response_counts_as_no_response(sampler):
    out = take(sampler, sample({"n1": "no json"}))
    assert out["nodes"]["n1"]["answers"] is False


def test_open_socket_between_nodes_that_cannot_reach_each_other_is_not_an_edge_of_the_overlay_graph(sampler):
    reach = {"blocks": [["n1"], ["n2", "n3"]], "cut": [[0, 1]]}
    out = take(sampler, sample({}, edges=[("n1", "n2", 10, 0), ("n2", "n3", 9000, 0)], reach=reach))
    assert out["graph"] == {"overlay": [["n2", "n3"]], "sockets": [["n1", "n2"], ["n2", "n3"]]}


def test_unknown_addresses_may_connect_only_nodes_that_were_never_linked(sampler):
    def pairs(*edges):
        event = sample({}, edges=[(a, b, 10, 0) for a, b in edges])
        event["sockets"]["unattributed"] = [["n1", "out"], ["n2", "in"], ["n3", "in"]]
        return take(sampler, event).get("unattributed")

    assert pairs(("n2", "n3")) == [["n1", "n2"], ["n1", "n3"]]
    assert pairs(("n1", "n2")) == []
    assert pairs() is None


def test_reachability_data_is_timestamped_by_the_scan_or_the_heartbeats_that_produced_it(sampler):
    """Heartbeats are current at every sample, so they do not get an earlier scan's timestamp."""
    apart, whole = ({"blocks": [["n1"], ["n2", "n3"]], "cut": cut} for cut in ([[0, 1]], []))
    at = sample({})["at"]
    swept = take(sampler, {**sample({}, reach=apart), "swept": at - 0.4}, t=5.0)
    assert (swept["reach"], swept["swept"]) == (apart, 4.6)
    later = take(sampler, {**sample({}), "swept": at - 6}, t=11.0, beats=whole)
    assert (later["reach"], later["swept"]) == (whole, 10.2)


def test_without_reachability_data_only_recently_acked_connections_are_edges(sampler):
    out = take(sampler, sample({}, edges=[("n1", "n2", 10, 0), ("n2", "n3", 9000, 0)]))
    assert out["graph"]["overlay"] == [["n1", "n2"]]


def test_last_response_stays_valid_for_only_one_missed_sample(sampler):
    take(sampler, sample({n: status(5) for n in NAMES}), t=1.0)
    others = {"n1": True, "n3": True}
    assert take(sampler, sample({}, answers=others), t=1.5)["nodes"]["n2"].keys() == {"observed"}
    late = take(sampler, sample({}, answers=others), t=2.0)["nodes"]
    assert late == {"n2": {"answers": None, "why": "has not responded yet"}}
    assert take(sampler, sample({}, answers=others), t=2.5)["nodes"] == {}
    silent = take(sampler, sample({}, answers={**others, "n2": "timeout"}), t=3.0)["nodes"]
    assert silent == {"n2": {"answers": False, "why": "timeout"}}
    assert take(sampler, sample({}), t=3.5)["nodes"]["n2"]["answers"] is True


def test_node_without_queries_counts_as_responsive_while_its_process_runs():
    sampler = Sampler(NAMES, {})
    nothing = {**sample({}), "answers": {}}
    runs = {"n1": True, "n2": False}
    out = sampler.convert(nothing, 1.0, lambda name, at: at, None, runs)["nodes"]
    assert out["n1"] == {"answers": True}
    assert out["n2"] == {"answers": False, "why": "no process is running"}
    assert "n3" not in out, "it was never started"


def node_queries(*observers, every=0.5):
    """One node with several queries."""
    keys = ["n1", *(f"n1/{i}" for i in range(1, len(observers)))]
    every_s = [0.5, *[every] * (len(observers) - 1)]
    return Sampler(
        ("n1",),
        {"n1": [NodeQuery(k, "n1", o, e) for k, o, e in zip(keys, observers, every_s, strict=True)]},
    )


def sample_of(answers, **bodies):
    """Build a sample from each query's outcome and the changed bodies."""
    keys = ["n1", "n1/1"]
    results = {k: a for k, a in zip(keys, answers, strict=False) if a is not None}
    return {
        "at": 50.0,
        "answers": results,
        "bodies": {k.replace("_", "/"): json.dumps(v) for k, v in bodies.items()},
    }


STATUS = http("/status", 80, {"height": "height", "leader": "leader"})
PEERS = http("/peers", 80, {"peers": "n", "leader": "leader"})


@pytest.mark.parametrize("gone", [{"height": 5}, {"height": 5, "leader": None}])
def test_fact_missing_from_a_response_becomes_unknown_immediately(gone):
    sampler = node_queries(STATUS)
    take(sampler, sample_of([True], n1={"height": 5, "leader": "a"}))
    out = take(sampler, sample_of([True], n1=gone))
    assert out["nodes"] == {"n1": {"facts": {"leader": None}}}
    assert take(sampler, sample_of([True]))["nodes"] == {}, "the change is reported once"
    assert take(sampler, sample_of([True], n1={"height": 5, "leader": "a"}))["nodes"]["n1"]["facts"] == {
        "leader": "a"
    }


def test_rpc_error_with_status_200_or_500_clears_earlier_facts():
    error = {"error": {"code": -28, "message": "Loading block index"}}
    for status in (True, "status 500"):
        sampler = node_queries(rpc("getinfo", [], 80, {"height": "blocks"}))
        take(sampler, sample_of([True], n1={"result": {"blocks": 7}}))
        out = take(sampler, sample_of([status], n1=error))["nodes"]["n1"]
        assert out["answers"] is True
        assert out["facts"] == {"height": None}
        assert "error -28: Loading block index" in out["why"]


def test_only_the_first_query_of_a_node_decides_whether_the_node_is_responsive():
    sampler = node_queries(STATUS, PEERS)
    take(sampler, sample_of([True, True], n1={"height": 5, "leader": "a"}, n1_1={"n": 3, "leader": "b"}))
    out = take(sampler, sample_of([True, "timeout"]))["nodes"]["n1"]
    why = "query /peers failed: timeout"
    assert out == {"answers": True, "why": why, "fact_errors": {"peers": why}, "facts": {"peers": None}}
    out = take(sampler, sample_of(["refused", True]))["nodes"]["n1"]
    assert out == {"answers": False, "why": "refused"}


def test_result_of_an_infrequent_query_expires_after_two_of_its_intervals():
    sampler = node_queries(STATUS, PEERS, every=2.0)
    take(sampler, sample_of([True, True], n1={"height": 5}, n1_1={"n": 3}))
    out = [take(sampler, sample_of([True]))["nodes"] for _ in range(8)]
    assert out[:7] == [{}] * 7
    assert out[7]["n1"]["facts"] == {"peers": None}


def test_age_fact_is_measured_from_the_timestamp_that_the_node_reports():
    sampler = node_queries(http("/", 80, {"finality_age": "time", "clock_error": "now"}))
    body = {"time": "2026-01-02T03:04:05Z", "now": 1767323065}
    out = sampler.convert(sample_of([True], n1=body), 1.0, lambda name, at: 1767323060.0, None)
    assert out["nodes"]["n1"]["facts"] == {"finality_age": 15.0, "clock_error": 5.0}


def about_heights():
    """A node that reports its height and is queried for blocks."""
    block = {"rpc": "getblock", "params": ["0x$height"], "facts": {"head": ["$height", "hash"]}}
    query = [{"http": "/", "facts": {"height": "height"}}, block]
    network = {"driver": "local", "nodes": {"run": ["x"], "ports": {"rpc": 80}}, "observe": query}
    return Sampler(("n1",), build_queries(load({"seatrial": 2, "network": network}).scenario, ("n1",)))


def block(height, digest, tip):
    sample = sample_of([True, True], n1={"height": tip}, n1_1={"result": {"hash": digest}})
    return {**sample, "asked": {"n1/1": f"{height:x}"}}


def test_block_queried_by_height_is_recorded_but_never_lowers_the_head():
    sampler = about_heights()
    out = take(sampler, block(30, "a", 32))["nodes"]["n1"]
    assert out["facts"]["head"] == [30, "a"]
    assert out["points"] == {"head": [[30, "a"]]}
    out = take(sampler, block(26, "b", 33))["nodes"]["n1"]
    assert out == {"facts": {"height": 33}, "points": {"head": [[26, "b"]]}}
    assert take(sampler, sample_of([True], n1={"height": 33}))["nodes"] == {}, (
        "it is asked when there is a height"
    )


def test_head_fact_is_cleared_when_the_node_reports_a_lower_height():
    sampler = about_heights()
    take(sampler, block(30, "a", 32))
    assert take(sampler, sample_of([True], n1={"height": 5}))["nodes"]["n1"]["facts"] == {
        "height": 5,
        "head": None,
    }


def test_block_hash_is_journalled_again_when_it_reverts_to_an_earlier_value():
    sampler = about_heights()
    reported = [take(sampler, block(30, digest, 30))["nodes"]["n1"]["points"]["head"] for digest in "aba"]
    assert reported == [[[30, "a"]], [[30, "b"]], [[30, "a"]]]


def test_log_facts_expire_when_the_process_that_logged_them_ends():
    network = {"driver": "local", "nodes": {"run": ["x"]}, "observe": {"log": "h=(?P<height>[0-9]+)"}}
    built = build_queries(load({"seatrial": 2, "network": network}).scenario, ("n1",))
    sampler = Sampler(("n1",), built)

    def sample_at(at, runs, born=None):
        sample = {"at": at, "answers": {}, "born": born or {}}
        return sampler.convert(sample, at, lambda node, at: at, None, {"n1": runs})["nodes"].get("n1")

    sampler.add_log_line("n1", "h=(?P<height>[0-9]+)", "h=5", 1.0, lambda node, at: at)
    assert sample_at(1.5, True) == {"answers": True, "facts": {"height": 5}}
    assert sample_at(2.0, True, {"n1": 1.8}) == {"facts": {"height": None}}, "it is another process"
    sampler.add_log_line("n1", "h=(?P<height>[0-9]+)", "h=6", 2.1, lambda node, at: at)
    assert sample_at(2.5, False)["answers"] is False
    assert sample_at(3.0, True) == {"answers": True}


def test_timed_out_query_command_leaves_responsiveness_unknown():
    query = {"command": ["redis-cli", "info"], "facts": {"role": "role"}}
    network = {"driver": "local", "nodes": {"run": ["x"]}, "observe": query}
    built = build_queries(load({"seatrial": 2, "network": network}).scenario, ("n1",))
    sampler = Sampler(("n1",), built)
    take(sampler, sample_of([True], n1={"role": "master"}))
    assert take(sampler, sample_of(["timeout"]))["nodes"]["n1"]["answers"] is None
    assert take(sampler, sample_of(["exit code 1: refused"]))["nodes"]["n1"]["answers"] is False


def test_derived_fact_can_combine_facts_from_two_queries():
    queries = [
        {"http": "/status", "facts": {"id": "id"}},
        {"http": "/round", "facts": {"leader": "leader"}},
        {"facts": {"leads": "leader == id"}},
    ]
    network = {"driver": "local", "nodes": {"run": ["x"], "ports": {"rpc": 80}}, "observe": queries}
    sampler = Sampler(("n1",), build_queries(load({"seatrial": 2, "network": network}).scenario, ("n1",)))
    out = take(sampler, sample_of([True, True], n1={"id": "7f"}, n1_1={"leader": "7f"}))["nodes"]["n1"]
    assert out["facts"] == {"id": "7f", "leader": "7f", "leads": True}
    assert (
        take(sampler, sample_of([True, True], n1_1={"leader": "8a"}))["nodes"]["n1"]["facts"]["leads"]
        is False
    )
    out = take(sampler, sample_of([True, True], n1={}, n1_1={}))["nodes"]["n1"]["facts"]
    assert out == {"id": None, "leader": None, "leads": None}


def test_graph_is_unknown_while_the_connections_cannot_be_read(sampler):
    unchanged = {**sample({}), "sockets": None}
    assert take(sampler, sample({}, [("n1", "n2", 5, 5)]))["graph"]["overlay"] == [["n1", "n2"]]
    assert take(sampler, {**unchanged, "unread_s": 0.6}, t=1.5)["graph"] is None
    assert "graph" not in take(sampler, {**unchanged, "unread_s": 2.6}, t=3.5)
    assert take(sampler, {**unchanged, "unread_s": 62.0}, t=63.0)["graph"] is None
    assert take(sampler, unchanged, t=63.5)["graph"]["overlay"] == [["n1", "n2"]], "reported as unchanged"


def test_peer_graph_is_journalled_when_reachability_changes_and_in_each_periodic_full_sample(sampler):
    idle = [("n1", "n2", 9000, 5)]
    all_reach = {"blocks": [list(NAMES)], "cut": []}
    parted = {"blocks": [["n1"], ["n2", "n3"]], "cut": [[0, 1], [1, 0]]}
    first = take(sampler, sample({}, idle), t=1.0, beats=all_reach)
    assert first["graph"]["overlay"] == [["n1", "n2"]]
    unchanged = {**sample({}), "sockets": None}
    assert "graph" not in take(sampler, unchanged, t=1.5, beats=all_reach)
    assert take(sampler, unchanged, t=2.0, beats=parted)["graph"]["overlay"] == []
    assert take(sampler, unchanged, t=62.0, beats=parted)["graph"]["sockets"] == [["n1", "n2"]]


def observing(*queries):
    network = {"driver": "local", "nodes": {"run": ["x"], "ports": {"rpc": 80}}, "observe": list(queries)}
    return Sampler(("n1",), build_queries(load({"seatrial": 2, "network": network}).scenario, ("n1",)))


FAST = {"http": "/", "facts": {"ok": "ok"}}
SLOW = {"http": "/root", "every": "15s", "facts": {"root": "root"}}


def test_sample_records_the_observation_time_of_rarely_polled_facts_and_their_derived_facts():
    sampler = observing(FAST, SLOW, {"facts": {"both": "ok && root == 'a'", "bad": "!ok"}})
    first = take(sampler, sample_of([True, True], n1={"ok": True}, n1_1={"root": "a"}))
    assert first["nodes"]["n1"]["observed"] == {"root": 1.0, "both": 1.0}
    assert take(sampler, sample_of([True]), t=1.5)["nodes"] == {}
    assert take(sampler, sample_of([True, True]), t=16)["nodes"] == {
        "n1": {"observed": {"root": 16, "both": 16}}
    }


def test_late_response_gets_the_timestamp_of_its_request():
    sampler = observing(FAST)
    take(sampler, sample_of([True], n1={"ok": True}))
    assert take(sampler, {**sample_of([True]), "sent": {"n1": 49.5}}, t=2)["nodes"]["n1"] == {
        "observed": {"ok": 1.5}
    }
    assert take(sampler, sample_of([True]), t=2.5)["nodes"]["n1"] == {"observed": {"ok": None}}


def test_a_node_is_not_marked_unresponsive_before_its_query_times_out():
    sampler = observing({**FAST, "timeout": "3s"})
    assert take(sampler, sample_of([True], n1={"ok": True}))["nodes"]["n1"]["observed"] == {"ok": 1.0}
    assert [take(sampler, sample_of([]))["nodes"] for _ in range(6)] == [{}] * 6


def test_cached_facts_do_not_survive_a_restart():
    sampler = observing(FAST, SLOW)
    take(sampler, {**sample_of([True, True], n1={"ok": True}, n1_1={"root": "a"}), "born": {"n1": 49.0}})
    entry = take(sampler, {**sample_of([True]), "born": {"n1": 49.8}}, t=3)["nodes"]["n1"]
    assert entry["facts"] == {"ok": True, "root": None}


def test_derived_fact_treats_a_failed_query_as_unknown_rather_than_null():
    sampler = observing(FAST, SLOW, {"facts": {"clean": "root == null"}})
    assert (
        take(sampler, sample_of([True, True], n1={"ok": 1}, n1_1={}))["nodes"]["n1"]["facts"]["clean"] is True
    )
    assert take(sampler, sample_of([True, "timeout"]))["nodes"]["n1"]["facts"] == {"clean": None}


@pytest.mark.parametrize("limit", ["too large", "status 429"])
@pytest.mark.parametrize("query", [FAST, {**FAST, "rpc": "status"}])
def test_oversized_or_rate_limited_response_leaves_responsiveness_unknown(query, limit):
    entry = take(observing(query), sample_of([limit]))["nodes"]["n1"]
    assert entry["answers"] is None
    assert limit in entry["why"]


def test_reason_for_a_missing_fact_quotes_only_the_error_of_the_query_that_provides_it():
    entry = take(node_queries(STATUS, PEERS), sample_of([True, "timeout"], n1={"leader": "a"}))["nodes"]["n1"]
    events = journals.Journal(journals.World(["n1"]), 12).events()
    events = [{**e, "nodes": {"n1": entry}} if e["event"] == "sample" else e for e in events]
    expected = (journals.expect("always", f"{fact} > 0", name=fact) for fact in ("height", "peers"))
    height, peers = judge(journals.scenario(*expected), events).expectations
    assert "does not report height" in height.reason
    assert "/peers" not in height.reason
    assert "query /peers failed: timeout" in peers.reason


def test_a_sample_has_the_time_of_its_last_response_that_changed_anything(sampler):
    def took_s(event, **fields):
        return take(sampler, {**event, "took_s": 0.45, **fields}).get("took_s")

    took_s(sample({n: status(5) for n in NAMES}))
    assert took_s(sample({"n1": status(6)}), stamps={"n1": 50.3}) == 0.3
    assert took_s(sample({}, answers={"n1": "timeout"})) is None
    assert took_s(sample({})) == 0.45  # n1 responds again, with its former body


def test_only_a_sample_near_an_edge_has_the_interval_of_each_fact(sampler):
    times = {"dispatched": {"n1": 50.1}, "stamps": {"n1": 50.3}}
    sampler.add_edges([1.7])
    take(sampler, sample({n: status(5) for n in NAMES}), t=1.0)
    assert take(sampler, sample({"n1": status(6)}) | times, t=1.5)["polls_s"]["n1"]["head"] == [0.1, 0.3]
    assert "polls_s" not in take(sampler, sample({"n1": status(7)}) | times, t=2.5)
