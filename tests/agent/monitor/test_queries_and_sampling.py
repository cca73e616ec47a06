"""Node queries, samples and log lines, against real processes in namespaces."""

import itertools
import os
import signal
import socket
import threading
import time

import pytest

from faults.agent.logs.tail import UNENDED_S
from faults.agent.protocol.excerpt import excerpt
from faults.agent.queries.http_client import IDLE_S, STUCK_S
from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
PORT = 8080


def http_response(body, *lines):
    head = "".join(f"{line}\r\n" for line in ("HTTP/1.1 200 OK", f"Content-Length: {len(body)}", *lines))
    return head.encode() + b"\r\n" + body


def serve_one(conn, number, counter=itertools.count()):  # noqa: B008  one counter per process is meant
    """Serve the requests of one connection. Each path has its own behaviour."""
    stream = conn.makefile("rb")
    while line := stream.readline():
        method, path, _ = line.decode().split()
        length = 0
        while (header := stream.readline().strip()) != b"":
            if header.lower().startswith(b"content-length:"):
                length = int(header.split(b":")[1])
        posted = stream.read(length)
        match path:
            case "/who":
                conn.sendall(http_response(f"connection {number}".encode()))
            case "/count":
                conn.sendall(http_response(str(next(counter)).encode()))
            case "/drop":
                next(counter)
                return
            case "/same":
                conn.sendall(http_response(b"always the same"))
            case "/echo":
                conn.sendall(http_response(method.encode() + b" " + posted))
            case "/chunked":
                conn.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                for piece in (b"3\r\none\r\n", b"4\r\n two\r\n0\r\n\r\n"):
                    time.sleep(0.02)
                    conn.sendall(piece)
            case "/close":
                conn.sendall(http_response(b"bye", "Connection: close"))
                return
            case "/slow":
                time.sleep(0.3)
                conn.sendall(http_response(b"at last"))
            case "/hang":
                time.sleep(60)
            case "/giant":
                conn.sendall(http_response(b"x" * (2 << 20)))
            case "/large":
                conn.sendall(http_response(b"x" * (1 << 20)))
            case "/cut-short":
                conn.sendall(http_response(b"hello")[:-1])
                return
            case "/rubbish":
                conn.sendall(b"hello\r\n")
            case "/metrics":
                lines = [f'sent{{to="{i}"}} {next(counter)}' for i in range(30_000)]
                conn.sendall(
                    http_response("\n".join(["# HELP up", "up 1", *lines, "upper 2", "low 3"]).encode())
                )
            case "/moved":
                head = b"HTTP/1.1 307 Temporary Redirect\r\nLocation: /v2/Same\r\nContent-Length: 0\r\n\r\n"
                conn.sendall(head)
            case "/packed":
                conn.sendall(http_response(b"xx", "Content-Encoding: gzip"))
            case "/absent":
                conn.sendall(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")


def server(host="127.0.0.1"):
    listening = socket.create_server((host, PORT))

    def one(conn, number):
        with conn:
            serve_one(conn, number)

    for number in itertools.count():
        conn, _ = listening.accept()
        threading.Thread(target=one, args=(conn, number), daemon=True).start()


@pytest.fixture
def lab():
    instance = Lab(3)
    yield instance
    instance.close()


def start(lab, monitor, i):
    """A server in node i that is ready."""
    pid = lab.fork(i, server)
    end = time.monotonic() + 5
    while fetch(monitor, f"n{i}", "/same").get("status") != 200:
        assert time.monotonic() < end
        time.sleep(0.02)
    return pid


def fetch(monitor, node, path, timeout=2.0, **more):
    gets = [{"key": "it", "node": node, "port": PORT, "path": path, **more}]
    return monitor.ask("fetch", gets=gets, timeout=timeout)["it"]


def test_an_api_on_loopback_is_reached_while_the_link_is_cut(lab, monitor):
    start(lab, monitor, 0)
    lab.link(0, "down")
    assert fetch(monitor, "n0", "/same")["body"] == "always the same"
    assert fetch(monitor, "n1", "/same") | {"at": 0} == {"status": 0, "why": "refused", "at": 0}
    far = fetch(monitor, "n1", "/same", host=address(0), timeout=0.3)
    assert far["status"] == 0


def test_a_request_with_the_once_flag_is_not_retried_after_a_connection_reset(lab, monitor):
    start(lab, monitor, 0)
    before = int(fetch(monitor, "n0", "/count")["body"])
    assert fetch(monitor, "n0", "/drop", once=True)["why"] == "reset"
    assert int(fetch(monitor, "n0", "/count")["body"]) == before + 2


def test_an_unused_connection_is_closed(lab, monitor):
    start(lab, monitor, 0)
    first = fetch(monitor, "n0", "/who")["body"]
    time.sleep(IDLE_S + 1)
    assert fetch(monitor, "n0", "/who")["body"] != first


def test_connection_is_reused_and_reopened_after_the_node_closes_it(lab, monitor):
    start(lab, monitor, 0)
    first = fetch(monitor, "n0", "/who")["body"]
    assert fetch(monitor, "n0", "/who")["body"] == first
    assert fetch(monitor, "n0", "/close")["body"] == "bye"
    assert fetch(monitor, "n0", "/who")["body"] != first


@pytest.mark.parametrize(
    ("path", "seen"),
    [
        ("/chunked", {"status": 200, "body": "one two"}),
        ("/slow", {"status": 200, "body": "at last"}),
        ("/absent", {"status": 404, "body": ""}),
        ("/moved", {"status": 307, "body": "", "why": "it redirects to /v2/Same"}),
        ("/packed", {"status": 0, "why": "the response is compressed with gzip, which was not requested"}),
        ("/large", {"status": 200, "body": "x" * (1 << 20)}),
        ("/giant", {"status": 0, "why": "too large"}),
        ("/cut-short", {"status": 0, "why": "reset"}),
        ("/rubbish", {"status": 0, "why": "not an HTTP response"}),
    ],
)
def test_each_kind_of_http_response_is_reported_and_the_next_query_works(lab, monitor, path, seen):
    start(lab, monitor, 0)
    got = fetch(monitor, "n0", path)
    assert got.pop("at") > 0
    assert got == seen
    assert fetch(monitor, "n0", "/same")["status"] == 200


def test_small_and_large_post_bodies_are_sent_as_json(lab, monitor):
    start(lab, monitor, 0)
    assert fetch(monitor, "n0", "/echo", post={"a": ["é"]})["body"] == 'POST {"a": ["\\u00e9"]}'
    big = "x" * (600 << 10)  # more than the kernel takes at once
    assert fetch(monitor, "n0", "/echo", post=big)["body"] == f'POST "{big}"'


def test_keep_option_filters_response_lines_by_prefix(lab, monitor):
    """A filtered response may exceed the usual size limit."""
    start(lab, monitor, 0)
    assert fetch(monitor, "n0", "/metrics", keep=["up", "low"])["body"] == "up 1\nupper 2\nlow 3"
    monitor.ask(
        "observe", every=0.1, fetch=[{"node": "n0", "port": PORT, "path": "/metrics", "keep": ["up"]}]
    )
    assert monitor.event("sample", lambda s: s["answers"])["bodies"] == {"n0": "up 1\nupper 2"}
    assert monitor.event("sample", lambda s: s["answers"])["bodies"] == {}  # the other lines count up


def test_custom_header_overrides_the_default_header(lab, monitor):
    listening = lab.inside(0, lambda: socket.create_server(("127.0.0.1", PORT)))
    headers = {"accept": "text/plain", "X-Token": "t"}
    monitor.send("fetch", gets=[{"key": "it", "node": "n0", "port": PORT, "headers": headers}], timeout=2)
    with listening, listening.accept()[0] as conn:
        lines = conn.recv(4096).decode().lower().splitlines()
    assert [line for line in lines if line.startswith("accept")] == [
        "accept-encoding: identity",
        "accept: text/plain",
    ]
    assert "x-token: t" in lines


def test_height_query_is_sent_once_per_requested_height(lab, monitor):
    start(lab, monitor, 0)
    by_path = {"key": "path", "node": "n0", "port": PORT, "path": "/absent?$height"}
    posted = {"node": "n0", "port": PORT, "path": "/echo", "post": {"params": ["$height", "at $height"]}}
    monitor.ask("observe", every=0.1, fetch=[by_path, {"key": "post", **posted}, {"node": "n1", "port": 1}])
    assert monitor.event("sample")["answers"] == {"n1": "refused"}
    assert monitor.ask("heights", of={"post": 7, "n1": 7, "gone": 7}) == {"unknown": ["n1", "gone"]}
    assert monitor.ask("heights", of={"post": 8}) == {"unknown": []}
    sample = monitor.event("sample", lambda s: "asked" in s)
    assert (sample["asked"], sample["answers"]["post"]) == ({"post": 8}, True)
    assert sample["bodies"] == {"post": 'POST {"params": [8, "at 8"]}'}
    assert not [s for s in monitor.listen(0.4) if "asked" in s]
    monitor.ask("heights", of={"post": 8})  # a repeated query is reported again, even if unchanged
    assert monitor.event("sample", lambda s: "asked" in s)["bodies"] == sample["bodies"]
    monitor.ask("heights", of={"post": "0x8"})
    sample = monitor.event("sample", lambda s: "asked" in s)
    assert sample["bodies"] == {"post": 'POST {"params": ["0x8", "at 0x8"]}'}
    for wrong in ({"path": "a b"}, {"post": True}, {"post": None}, {"post": "8" * 101}, {"post": [8]}, 8):
        assert monitor.refused("heights", of=wrong)["kind"] == "refused"


def test_query_with_its_own_interval_is_polled_less_often(lab, monitor):
    start(lab, monitor, 0)
    often, seldom = ({"key": k, "node": "n0", "port": PORT, "path": "/count"} for k in ("often", "seldom"))
    monitor.ask("observe", every=0.1, fetch=[often, {**seldom, "every": 0.5}])
    samples = [monitor.event("sample") for _ in range(21)]
    # A stall drops rounds, and moves responses to the next sample.
    often, seldom = ([s["at"] for s in samples if key in s["answers"]] for key in ("often", "seldom"))
    assert seldom[0] <= samples[1]["at"]
    assert 4 <= len(seldom) <= (samples[-1]["at"] - samples[0]["at"]) / 0.5 + 2
    assert len(often) >= 18


def test_hanging_request_does_not_block_other_requests(lab, monitor):
    start(lab, monitor, 0)
    start(lab, monitor, 1)
    gets = [
        {"key": f"{node}{path}", "node": node, "port": PORT, "path": path}
        for node in ("n0", "n1")
        for path in ("/hang", "/same", "/slow")
    ]
    got = monitor.ask("fetch", gets=gets, timeout=1.0)
    assert {k: v.get("body") or v["why"] for k, v in got.items()} == {
        "n0/hang": "timeout",
        "n0/same": "always the same",
        "n0/slow": "at last",
        "n1/hang": "timeout",
        "n1/same": "always the same",
        "n1/slow": "at last",
    }


def test_queries_to_a_paused_node_time_out_and_its_late_response_is_discarded_after_it_resumes(lab, monitor):
    pid = start(lab, monitor, 0)
    before = int(fetch(monitor, "n0", "/count")["body"])
    connection = fetch(monitor, "n0", "/who")["body"]
    lab.kill(pid, signal.SIGSTOP)
    for _ in range(4):
        assert fetch(monitor, "n0", "/count", timeout=0.1)["why"] == "timeout"
    lab.kill(pid, signal.SIGCONT)
    # One question was under way all the time; its late answer is not taken for the new one's.
    assert fetch(monitor, "n0", "/count")["body"] == str(before + 2)
    assert fetch(monitor, "n0", "/who")["body"] == connection


def test_stuck_connection_is_eventually_replaced(lab, monitor):
    listening = lab.inside(0, lambda: socket.create_server(("127.0.0.1", PORT)))
    assert fetch(monitor, "n0", "/same", timeout=0.1)["why"] == "timeout"
    first = listening.accept()[0]
    assert first.recv(4) == b"GET "
    time.sleep(STUCK_S)
    number = monitor.send(
        "fetch", gets=[{"key": "it", "node": "n0", "port": PORT, "path": "/same"}], timeout=2
    )
    second = listening.accept()[0]
    second.recv(1000)
    second.sendall(http_response(b"on a new one"))
    assert monitor.reply(number)["ok"]["it"]["body"] == "on a new one"
    for sock in (listening, first, second):
        sock.close()


def test_query_reconnects_to_a_restarted_node_within_the_same_round(lab, monitor):
    pid = start(lab, monitor, 0)
    assert fetch(monitor, "n0", "/same")["status"] == 200
    os.kill(monitor.pid, signal.SIGSTOP)
    number = monitor.send("fetch", gets=[{"key": "it", "node": "n0", "port": PORT, "path": "/same"}])
    lab.kill(pid)
    lab.fork(0, server)
    time.sleep(0.3)
    os.kill(
        monitor.pid, signal.SIGCONT
    )  # it finds the question first, and then that the old connection has ended
    assert monitor.reply(number)["ok"]["it"]["status"] == 200


def test_address_without_a_route_is_reported_as_unreachable(lab, monitor):
    lab.inside(0, lambda: os.system("ip route del default"))
    assert fetch(monitor, "n0", "/", host="192.0.2.1")["why"] == "unreachable"


def test_only_the_first_scan_across_a_cut_delays_a_sample(lab, monitor):
    lab.cut((1, 0))
    monitor.ask("observe", every=0.6, fetch=[], sweep=True)
    first, second, third = (monitor.event("sample") for _ in range(3))
    assert first["reach"]["cut"] == [[1, 0]]
    assert first["at"] <= first["swept"] == second["swept"] < second["at"] <= third["swept"]


def test_samples_report_changes_since_the_previous_sample(lab, monitor):
    start(lab, monitor, 0)
    start(lab, monitor, 1)
    far = lab.inside(0, lambda: socket.create_server(("", 4000)))
    queries = [{"node": f"n{i}", "port": PORT, "path": p} for i, p in enumerate(["/same", "/count", "/same"])]
    monitor.ask("observe", every=0.15, fetch=queries, sockets=True, sweep=True)
    first = monitor.event("sample")
    assert first["answers"] == {"n0": True, "n1": True, "n2": "refused"}
    assert set(first["bodies"]) == {"n0", "n1"}
    assert set(first["stamps"]) == {"n0", "n1"}
    assert first["at"] < first["dispatched"]["n0"] <= first["stamps"]["n0"] <= first["at"] + first["took_s"]
    assert first["sockets"]["listening"] == {"n0": [4000, PORT], "n1": [PORT], "n2": []}
    assert first["reach"] == {"blocks": [["n0", "n1", "n2"]], "cut": []}
    second = monitor.event("sample")
    assert second["answers"] == {"n0": True, "n1": True, "n2": "refused"}
    assert int(second["bodies"].pop("n1")) == int(first["bodies"]["n1"]) + 1
    assert (second["bodies"], second["sockets"], second["reach"]) == ({}, None, None)
    near = lab.inside(1, lambda: socket.create_connection((address(0), 4000)))
    changed = monitor.event("sample", lambda s: s["sockets"])
    assert [e[:2] for e in changed["sockets"]["edges"]] == [["n0", "n1"]]
    new = lab.inside(2, lambda: socket.create_server(("", 4001)))
    assert monitor.ask("sockets")["listening"]["n2"] == [4001], "a query returns the current state"
    changed = monitor.event("sample", lambda s: s["sockets"])
    assert changed["sockets"]["listening"]["n2"] == [4001]
    new.close()
    lab.cut((1, 0))
    assert monitor.event("sample", lambda s: s["reach"])["reach"]["cut"] == [[1, 0]]
    monitor.ask("observe", every=None)
    assert not [e for e in monitor.listen(0.4) if e["event"] == "sample"][1:]
    near.close()
    far.close()


def test_paused_node_does_not_delay_samples_and_reappears_when_resumed(lab, monitor):
    pid = start(lab, monitor, 0)
    start(lab, monitor, 1)
    queries = [{"node": n, "port": PORT, "path": "/count"} for n in ("n0", "n1")]
    monitor.ask("observe", every=0.1, fetch=queries, timeout=0.35)
    assert monitor.event("sample")["answers"] == {"n0": True, "n1": True}
    lab.kill(pid, signal.SIGSTOP)
    undecided = monitor.event("sample", lambda s: "n0" not in s["answers"])
    assert undecided["answers"] == {"n1": True}
    assert monitor.event("sample", lambda s: "n0" in s["answers"])["answers"] == {"n0": "timeout", "n1": True}
    lab.kill(pid, signal.SIGCONT)
    back = monitor.event("sample", lambda s: s["answers"].get("n0") is True)
    assert "n0" in back["bodies"]
    lab.kill(pid)
    gone = monitor.event("sample", lambda s: s["answers"].get("n0") not in (True, "reset"))
    assert gone["answers"]["n0"] == "refused"


def test_slow_reader_gets_the_latest_samples_instead_of_a_backlog(lab, monitor):
    start(lab, monitor, 0)
    queries = [
        {"node": "n0", "port": PORT, "path": "/large"},
        {"node": "n0", "port": PORT, "path": "/count", "key": "c"},
    ]
    monitor.ask("observe", every=0.05, fetch=queries)
    time.sleep(1)
    counts = [
        int(s["bodies"]["c"]) for s in monitor.listen(0.5) if s["event"] == "sample" and "c" in s["bodies"]
    ]
    assert counts == sorted(set(counts))
    assert counts


@pytest.fixture
def log(tmp_path):
    return tmp_path / "n0.log"


def lines(monitor, n):
    return [(e["node"], e["pattern"], e["text"]) for e in (monitor.event("line") for _ in range(n))]


def test_log_lines_that_match_declared_patterns_are_reported(monitor, log):
    log.write_bytes(b"before: error 1\nnothing\n")
    patterns = {"bad": {"text": "error (1"}, "number": {"match": r"error \d+$"}}
    monitor.ask("tail", files={"n0": str(log), "n1": str(log) + ".absent"}, patterns=patterns)
    assert lines(monitor, 1) == [("n0", "number", "before: error 1")]
    with log.open("ab") as file:
        file.write(b"a half err")
        file.flush()
        time.sleep(0.3)
        file.write(b"or 22\nerror (1 \xff\r\nerror 3" + b"x" * 600 + b" error 4\n")
    assert lines(monitor, 3) == [
        ("n0", "number", "a half error 22"),
        ("n0", "bad", "error (1 \ufffd"),
        ("n0", "number", excerpt("error 3" + "x" * 600, 500)),
    ]


def test_unterminated_last_log_line_is_reported_once(monitor, log):
    """A crashing program may leave such a line. If the line is continued, only new matches are reported."""
    log.write_bytes(b"up\npanic: state")
    monitor.ask("tail", files={"n0": str(log)}, patterns={"panic": "panic", "lost": "lost", "up": "up"})
    assert lines(monitor, 2) == [("n0", "up", "up"), ("n0", "panic", "panic: state")]
    with log.open("ab") as file:
        file.write(b" lost\npanic again")
    assert lines(monitor, 2) == [("n0", "lost", "panic: state lost"), ("n0", "panic", "panic again")]
    time.sleep(UNENDED_S + 0.5)
    with log.open("ab") as file:
        file.write(b"\npanic\n")
    assert lines(monitor, 1) == [("n0", "panic", "panic")]
    assert not [e for e in monitor.listen(UNENDED_S + 0.5) if e["event"] == "line"]


def test_logs_request_reports_all_matching_lines_written_so_far_exactly_once(monitor, log):
    log.write_bytes(b"some noise in the log\n" * 300_000 + b"one\nlast")
    monitor.ask("tail", files={"n0": str(log), "n1": str(log) + ".absent"}, patterns={"l": "one|last"})
    before = time.monotonic()
    assert before <= monitor.ask("logs")["at"] <= time.monotonic()
    assert [e["text"] for e in monitor.events if e["event"] == "line"] == ["one", "last"]
    monitor.ask("logs")
    assert [e["text"] for e in monitor.events if e["event"] == "line"] == ["one", "last"]


def test_tail_follows_a_truncated_or_rotated_log(monitor, log):
    log.write_bytes(b"hit 1 and some more text\n")
    monitor.ask("tail", files={"n0": str(log)}, patterns={"hit": "hit"})
    assert lines(monitor, 1) == [("n0", "hit", "hit 1 and some more text")]
    log.write_bytes(b"hit 2\n")
    assert lines(monitor, 1) == [("n0", "hit", "hit 2")]
    with log.open("ab") as file:
        file.write(b"hit 3\n")
        log.rename(log.with_suffix(".old"))
        log.write_bytes(b"hit 4\n")
        file.write(b"hit 3b\n")
    seen = [text for _, _, text in lines(monitor, 3)]
    assert seen == ["hit 3", "hit 3b", "hit 4"]


def test_log_is_not_read_again_from_the_start_when_the_search_patterns_change(monitor, log):
    log.write_bytes(b"one\n")
    monitor.ask("tail", files={"n0": str(log)}, patterns={"a": "one"})
    assert lines(monitor, 1) == [("n0", "a", "one")]
    monitor.ask("tail", files={"n0": str(log)}, patterns={"b": "one|two"})
    with log.open("ab") as file:
        file.write(b"two\n")
    assert lines(monitor, 1) == [("n0", "b", "two")]
    other = log.with_suffix(".other")
    other.write_bytes(b"one\n")
    monitor.ask("tail", files={"n0": str(other)}, patterns={"c": "one|two"}, **{"from": "end"})
    with other.open("ab") as file:
        file.write(b"two\n")
    assert lines(monitor, 1) == [("n0", "c", "two")]


def test_tail_picks_up_files_created_later(monitor, tmp_path):
    (tmp_path / "0.log").write_bytes(b"hit 0\n")
    files = {"n0": f"{tmp_path}/*.log", "n1": f"{tmp_path}/*.txt"}
    reply = monitor.ask("tail", files=files, patterns={"hit": "hit"}, **{"from": "end"})
    assert reply == {"absent": ["n1"]}
    (tmp_path / "1.log").write_bytes(b"hit 1\n")
    assert lines(monitor, 1) == [("n0", "hit", "hit 1")]


def test_matching_log_line_is_reported_even_while_another_log_is_flooded(monitor, log, tmp_path):
    log.write_bytes(b"noise " * 20 + b"\n" + b"some noise in the log\n" * 200_000 + b"last\n")
    other = tmp_path / "n1.log"
    other.write_bytes(b"last\n")
    monitor.ask("tail", files={"n0": str(log), "n1": str(other)}, patterns={"l": {"text": "last"}})
    assert sorted(lines(monitor, 2)) == [("n0", "l", "last"), ("n1", "l", "last")]


def test_a_query_that_waits_for_a_value_is_sent_as_soon_as_the_value_is_supplied(lab, monitor):
    start(lab, monitor, 0)
    query = {"node": "n0", "port": PORT, "path": "/echo", "post": "$fact.x", "every": 3600, "timeout": 20}
    monitor.ask("observe", every=0.1, fetch=[{**query, "pending": "no x"}])
    assert monitor.event("sample", lambda s: s["answers"])["answers"] == {"n0": "not sent: no x"}
    monitor.ask("amend", of={"n0": {"post": 77, "pending": None}, "gone": {}})
    assert "77" in monitor.event("sample", lambda s: s["answers"])["bodies"]["n0"]


def test_an_extra_poll_is_sent_before_the_query_is_due(lab, monitor):
    start(lab, monitor, 0)
    query = {"node": "n0", "port": PORT, "path": "/echo", "post": 1, "every": 3600, "timeout": 20}
    monitor.ask("observe", every=0.1, fetch=[query])
    monitor.event("sample", lambda s: s["answers"])
    monitor.ask("amend", of={"n0": {"post": 77, "extra": True}})
    monitor.event("sample", lambda s: "77" in s.get("bodies", {}).get("n0", ""))


@pytest.mark.parametrize("change", [{"post": "new"}, {"height": "new"}])
def test_a_query_with_parameters_follows_its_source_and_is_dated_by_it(lab, monitor, change):
    start(lab, monitor, 0)
    query = {"node": "n0", "port": PORT, "every": 3600, "timeout": 20}
    post = "$height" if "height" in change else "old"
    dependent = {**query, "key": "echo", "path": "/echo", "post": post, "after": ["n0"]}
    monitor.ask("observe", every=0.1, fetch=[{**query, "path": "/slow"}, dependent])
    asked = monitor.event("parameters")
    # A round may end between the response and this event. Its sample has then reported the body.
    bodies = [event["bodies"] for event in (*monitor.events, asked) if event.get("bodies")]
    assert bodies == [{"n0": "at last"}]
    source = monitor.event("sample", lambda s: s["answers"])
    monitor.ask("amend", of={"echo": {"ticket": -1}})
    monitor.ask("amend", of={"echo": {**change, "ticket": asked["tickets"]["echo"]}})
    sample = monitor.event("sample", lambda s: s["answers"])
    assert (sample["bodies"], sample["sent"]) == ({"echo": 'POST "new"'}, {"echo": source["sent"]["n0"]})
