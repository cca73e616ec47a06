"""Classification of HTTP responses to workload requests, against real servers in namespaces."""

import json
import os
import signal
import time

import pytest

from tests.agent.workload.mock_servers import PORT, PREFIX, WorkloadEvents, begin, end, start
from tests.builders.monitor_lab import Lab, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
PUT = {"path": "/put/$key"}


@pytest.fixture
def lab():
    instance = Lab(3)
    yield instance
    instance.close()


def children(pid):
    with open(f"/proc/{pid}/task/{pid}/children") as file:
        return [int(child) for child in file.read().split()]


def rpc(code):
    return {"path": "/say", "post": {"jsonrpc": "2.0", "error": {"code": code, "message": "no"}}, "rpc": True}


def ok(json_path, op, value):
    return {"place": json_path, "op": op, "value": value}


@pytest.mark.sampled(5)
@pytest.mark.parametrize(
    ("fields", "kind", "why"),
    [
        ({"path": "/status/201"}, "acked", None),
        ({"path": "/status/400"}, "refused", "status 400"),
        ({"path": "/status/408"}, "unknown", "status 408"),
        ({"path": "/status/307"}, "unknown", "status 307"),
        ({"path": "/status/503"}, "unknown", "status 503"),
        ({"path": "/reset"}, "unknown", "reset"),
        ({"path": "/hang"}, "unknown", "timeout"),
        ({**PUT, "ok": ok(["header", "revision"], ">", 6)}, "acked", None),
        ({**PUT, "ok": ok(["header", "revision"], ">", 7)}, "refused", 'header.revision is "7"'),
        ({**PUT, "ok": ok(["result"], "==", None)}, "acked", None),
        (
            {"path": "/say", "body": "$key", "ok": ok(["code"], "==", 0)},
            "unknown",
            "the response is not JSON",
        ),
        (rpc(-32602), "refused", "error -32602: no"),
        (rpc(-32603), "unknown", "error -32603: no"),
        ({**rpc(-32602), "rpc": False}, "refused", "error -32602: no"),
        ({"path": "/say", "post": {"jsonrpc": "2.0", "result": "$number"}, "rpc": True}, "acked", None),
        ({**PUT, "port": PORT + 1}, "refused", "refused"),
    ],
)
def test_responses_are_classified_as_acked_refused_or_unknown(lab, monitor, fields, kind, why):
    start(lab, monitor, 0)
    begin(monitor, {"node": "n0", **fields}, rate=50, timeout=0.3)
    time.sleep(0.3)
    recorded = end(monitor)
    assert recorded.sent["n0"] > 0
    assert set(getattr(recorded, kind)["n0"]) == set(range(recorded.sent["n0"]))
    if why is not None:
        assert set(getattr(recorded, kind)["n0"].values()) == {why}


def test_acknowledged_writes_are_found_by_key(lab, monitor):
    for i in (0, 1):
        start(lab, monitor, i)
    put = {"path": "/put", "post": {"key": "$key", "n": "$number", "word": "$word"}}
    begin(monitor, {"node": "n0", **put}, {"node": "n1", **PUT})
    time.sleep(1)
    recorded = end(monitor)
    assert recorded.sent["n0"] > 30
    assert len(recorded.acked["n0"]) == recorded.sent["n0"]
    of = {"0": f"0-{recorded.sent['n0'] - 1}", "1": "0"}
    query = {"port": PORT, "path": "/get/$key", "ok": ok(["count"], "==", 1)}
    readers = [{"node": n, **query} for n in ("n0", "n1", "n2")]
    read_back = monitor.ask("seek", load="it", of=of, within=0.5, streams=readers)
    assert read_back == {"nodes": {"n0": True, "n1": True, "n2": "refused"}}
    assert WorkloadEvents(monitor.events).sent == recorded.sent, "nothing more was sent"
    found = WorkloadEvents(monitor.events).found
    assert found == {"n0": {"0": list(range(recorded.sent["n0"]))}, "n1": {"1": [0]}}


def test_read_back_retries_until_late_writes_appear(lab, monitor):
    """A server error is reported as an error, not as a missing key."""
    start(lab, monitor, 0)
    begin(monitor)
    query = {"node": "n0", "port": PORT, "path": "/get/$key", "ok": ok(["count"], "==", 1)}
    number = monitor.send("seek", load="it", of={"3": "7-8"}, within=10, streams=[query])
    time.sleep(0.3)
    put = {"key": "it", "node": "n0", "port": PORT}
    for i in (7, 8):
        assert (
            monitor.ask("fetch", gets=[{**put, "path": f"/put/st3fa9c1s0003n{i:09d}"}])["it"]["status"] == 200
        )
    assert monitor.reply(number)["ok"] == {"nodes": {"n0": True}}
    assert WorkloadEvents(monitor.events).found == {"n0": {"3": [7, 8]}}
    failing = {"node": "n0", "port": PORT, "path": "/status/500/$key"}
    read_back = monitor.ask("seek", load="it", of={"3": "9"}, within=0.7, streams=[failing])
    assert read_back == {"nodes": {"n0": "status 500"}}
    absent = {"node": "n0", "port": PORT, "path": "/status/404/$key"}
    read_back = monitor.ask("seek", load="it", of={"3": "9"}, within=0.2, streams=[absent])
    assert read_back == {"nodes": {"n0": True}}


def test_stalled_node_does_not_slow_the_request_rate(lab, monitor):
    """Latency counts from the scheduled time, including for requests that waited for a connection."""
    pid = start(lab, monitor, 0)
    every = 1 / 800
    first = begin(monitor, {"node": "n0", **PUT}, {"node": "n1", **PUT}, rate=1600, timeout=10)
    time.sleep(0.5)
    lab.kill(pid, signal.SIGSTOP)
    stopped = time.monotonic()
    monitor.event("load", lambda e: e["at"] > stopped)
    time.sleep(0.5)
    before = monitor.event("load", lambda e: e["at"] > stopped + 0.5)
    goes_on = time.monotonic()
    os.kill(pid, signal.SIGCONT)
    assert before["nodes"]["n0"]["sent"] >= (stopped + 0.4 - first) / every
    assert monitor.ask("unload", load="it")["sent"]["n0"] >= (goes_on - 0.1 - first) / every
    recorded = WorkloadEvents(monitor.events)
    late = {n: ms for n, ms in recorded.acked["n0"].items() if stopped + 0.1 < first + n * every < goes_on}
    assert len(late) > 256, "more than there are connections"
    assert all(first + n * every + ms / 1000 >= goes_on - 0.001 for n, ms in late.items())


def test_load_generator_reports_its_own_lag(lab, monitor):
    """All requests that came due during the lag are still sent."""
    start(lab, monitor, 0)
    first = begin(monitor, {"node": "n0", **PUT}, rate=500, timeout=10)
    monitor.event("load")
    (sender,) = children(monitor.pid)
    os.kill(sender, signal.SIGSTOP)
    time.sleep(1)
    os.kill(sender, signal.SIGCONT)
    resumed = time.monotonic()
    late = monitor.event("load", lambda e: e["at"] > resumed - 0.1)
    assert late["late_s"] > 0.9, "already in the first event"
    after = monitor.event("load", lambda e: e["late_s"] < 0.9)
    assert after["nodes"]["n0"]["sent"] >= (resumed - first) * 500


def test_request_that_times_out_waiting_for_a_connection_counts_as_refused(lab, monitor):
    pid = start(lab, monitor, 0)
    lab.kill(pid, signal.SIGSTOP)
    begin(monitor, {"node": "n0", **PUT}, rate=4000, timeout=0.6)
    time.sleep(1)
    recorded = end(monitor)
    assert set(recorded.unknown["n0"].values()) == {"timeout"}
    assert set(recorded.refused["n0"].values()) == {"no connection was free"}
    assert not recorded.acked["n0"]


def test_requests_are_refused_while_a_node_is_down_and_acked_after_its_restart(lab, monitor):
    pid = start(lab, monitor, 0)
    begin(monitor, {"node": "n0", **PUT}, rate=200)
    time.sleep(0.4)
    lab.kill(pid)
    time.sleep(0.4)
    start(lab, monitor, 0)
    time.sleep(0.4)
    recorded = end(monitor)
    refused = recorded.refused["n0"]
    assert set(refused.values()) == {"refused"}
    assert min(recorded.acked["n0"]) < min(refused) < max(refused) < max(recorded.acked["n0"])
    in_flight = recorded.unknown["n0"]
    assert set(in_flight.values()) <= {"reset"}
    assert all(n < min(refused) for n in in_flight)


def test_no_request_is_lost_if_the_server_closes_after_each_response(lab, monitor):
    start(lab, monitor, 0)
    begin(monitor, {"node": "n0", "path": "/close/$key"}, rate=200)
    time.sleep(0.4)
    recorded = end(monitor)
    assert len(recorded.acked["n0"]) == recorded.sent["n0"] > 20


def test_large_requests_with_fragmented_responses_are_acknowledged(lab, monitor):
    start(lab, monitor, 0)
    long = "x" * 300_000
    begin(monitor, {"node": "n0", "path": "/pieces", "post": {"k": "$key", "long": long}}, rate=20, timeout=5)
    time.sleep(0.3)
    recorded = end(monitor)
    assert len(recorded.acked["n0"]) == recorded.sent["n0"] > 2


def test_placeholders_in_requests_are_substituted(lab, monitor):
    """The same seed gives the same words, and $number stays a JSON number."""
    start(lab, monitor, 0)
    post = {
        "n": "$number",
        "key": "$key",
        "at $number": ["$word", "$key_base64", "$key_hex", "100%", "\x02key"],
    }
    bodies = []
    for _ in range(2):
        begin(monitor, {"node": "n0", "path": "/put?$number", "post": post}, rate=100)
        time.sleep(0.2)
        end(monitor)
        monitor.ask("drop", load="it")
        monitor.events.clear()
        gets = [{"key": "it", "node": "n0", "port": PORT, "path": "/puts"}]
        bodies.append([json.loads(one) for one in json.loads(monitor.ask("fetch", gets=gets)["it"]["body"])])
    first = sorted(bodies[0], key=lambda put: put["n"])[:12]  # concurrent requests may arrive in any order
    in_hex = b"st3fa9c1s0000n000000011".hex()
    assert sorted(bodies[1][len(bodies[0]) :], key=lambda put: put["n"])[:12] == first
    assert [one["n"] for one in first] == list(range(12))
    assert first[11]["at 11"][1:] == ["c3QzZmE5YzFzMDAwMG4wMDAwMDAwMTE=", in_hex, "100%", "$key"]
    assert len({one[f"at {one['n']}"][0] for one in first}) > 6


@pytest.mark.parametrize(
    "wrong",
    [
        {"prefix": "a b"},
        {"every": 0},
        {"timeout": 0},
        {"streams": [{"node": "n9", "stream": "0", "port": 1}]},
        {"streams": [{"node": "n0", "stream": 0, "port": 0}]},
        {"streams": [{"node": "n0", "stream": 0, "port": 1}] * 2},
        {"streams": [{"node": "n0", "stream": 0, "port": 1, "ok": {"place": "x", "op": "=="}}]},
        {"streams": [{"node": "n0", "stream": 0, "port": 1, "ok": {"place": ["x"], "op": "="}}]},
        {"walks": [{"node": "n0", "port": 1, "path": "/block"}]},
        {"walks": [{"node": "n0", "port": 1, "path": "/$height"}] * 2},
        {"walks": [{"node": "n0", "port": 1, "path": "/$height", "from": -1}]},
    ],
)
def test_invalid_or_duplicate_workloads_are_rejected(monitor, wrong):
    fields = {"load": "it", "prefix": "st3fa9c1", "every": 1, "streams": [], "walks": [], **wrong}
    assert monitor.refused("load", **fields)["kind"] == "refused"
    monitor.ask("load", **{**fields, "streams": [], "walks": [], "prefix": "st3", "every": 1, "timeout": 1})
    assert monitor.refused("load", **{**fields, "streams": [], "walks": []})["kind"] == "refused"


def test_workload_commands_fail_with_a_missing_error_if_the_workload_name_is_unknown(monitor):
    for do in ("unload", "seek"):
        assert monitor.refused(do, load="it", of={})["kind"] == "missing"
    begin(monitor)
    assert monitor.refused("unload", load="other")["kind"] == "missing"
    assert monitor.refused("seek", load="it", of={"0": "5-1"})["kind"] == "refused"
    monitor.ask("drop", load="it")
    assert monitor.refused("unload", load="it")["kind"] == "missing"


def test_workload_follows_a_node_to_its_new_namespace(lab, monitor):
    """In-flight requests become unknown; later requests go to the new location."""
    start(lab, monitor, 0)
    begin(monitor, {"node": "n0", **PUT}, rate=100)
    time.sleep(0.3)
    lab.renew(0)
    monitor.ask("nodes", nodes=lab.described(0))
    time.sleep(0.1)  # some requests are sent before the server listens
    start(lab, monitor, 0)
    time.sleep(0.3)
    monitor.ask("nodes", nodes=[{**lab.described(0)[0], "away": True}])
    time.sleep(0.1)
    recorded = end(monitor)
    assert set(recorded.refused["n0"].values()) == {"refused", "unreachable"}
    came_back = [n for n in recorded.acked["n0"] if n > min(recorded.refused["n0"])]
    assert came_back


def test_request_stream_moved_to_another_host_continues_at_the_given_request_number(lab, monitor):
    """Two workloads in one monitor process represent two hosts."""
    start(lab, monitor, 0)
    at = begin(monitor, {"node": "n0", **PUT}, rate=50)
    monitor.ask("hand_over", load="it", of={"n0": 20, "n9": 3})
    stream = {"node": "n0", "stream": 0, "phase": 0.0, "number": 20, "port": PORT, **PUT}
    monitor.ask("load", load="it/1", prefix=PREFIX, at=at, every=0.02, timeout=2.0, streams=[stream])
    time.sleep(0.8)
    for name in ("it", "it/1"):
        monitor.ask("unload", load=name)
    recorded = {
        name: WorkloadEvents([e for e in monitor.events if e.get("load") == name]) for name in ("it", "it/1")
    }
    assert sorted(recorded["it"].acked["n0"]) == list(range(20))
    after = sorted(recorded["it/1"].acked["n0"])
    assert after == list(range(20, 20 + len(after)))
    assert len(after) > 10
    assert max(recorded["it/1"].acked["n0"].values()) < 1000, "counted from when each was due"
