"""The monitor process against a real kernel: reachability, sockets and streams between namespaces."""

import os
import shutil
import signal
import socket
import subprocess
import time

import pytest

from faults.agent.monitor.connections.socket_table import Table, shape
from faults.agent.monitor.connections.tcp_diag import address_ids, node_of
from faults.agent.monitor.probes.heartbeats import Heartbeats
from faults.agent.monitor.startup import start
from faults.agent.worker.event_loop import MonitorTimer
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes
from tests.builders.monitor_lab import Lab, MonitorClient, address, in_thread, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
ALL = ["n0", "n1", "n2", "n3"]


@pytest.fixture
def lab():
    instance = Lab(4)
    yield instance
    instance.close()


def connect(lab, a, b, port=4000):
    """A connection from a to b: the listening socket and both ends."""
    listening = lab.inside(b, lambda: socket.create_server(("", port)))
    near = lab.inside(a, lambda: socket.create_connection((address(b), port), 5))
    return listening, near, listening.accept()[0]


def beat(monitor, a, b, through):
    return monitor.event("beat", lambda e: e["pair"] == [a, b] and e["through"] is through)


def test_heartbeats_detect_a_one_way_cut_with_its_start_and_end_times(lab, monitor):
    assert monitor.ask("watch", pairs=[["n0", "n1"], ["n1", "n0"]]) == {"pairs": 2}
    beat(monitor, "n0", "n1", True)
    beat(monitor, "n1", "n0", True)
    before = time.monotonic()
    lab.cut((0, 1))
    lost = beat(monitor, "n0", "n1", False)
    assert before < lost["since"] < lost["at"]
    cut = time.monotonic()
    lab.heal((0, 1))
    back = beat(monitor, "n0", "n1", True)
    assert cut < back["since"] < back["at"]
    assert not [e for e in monitor.listen(0.3) if e["event"] == "beat"]  # the other way nothing happened


def test_heartbeats_at_the_slow_rate_detect_a_cut_and_report_no_observation_gap(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    monitor.ask("silence", cut=[], slow=True)
    events = monitor.listen(2.3)
    blind = [e for e in events if e["event"] == "blind"]
    assert not blind or any(e["event"] == "host_stall" for e in events)
    lab.cut((0, 1))
    beat(monitor, "n0", "n1", False)
    monitor.ask("silence", cut=[])
    lab.heal((0, 1))
    beat(monitor, "n0", "n1", True)


def test_scan_shows_the_direction_of_a_one_way_cut(lab, monitor):
    lab.cut((0, 1))
    assert monitor.ask("sweep", nodes=["n0", "n1"])["reach"] == {"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]}


def test_reachability_scan_reports_exactly_the_cut_links(lab, monitor):
    assert monitor.ask("sweep")["reach"] == {"blocks": [ALL], "cut": []}
    lab.cut((0, 2), (0, 3), (1, 2), (1, 3), (3, 0))
    assert monitor.ask("sweep")["reach"] == {
        "blocks": [["n0"], ["n1"], ["n2"], ["n3"]],
        "cut": [[0, 2], [0, 3], [1, 2], [1, 3], [3, 0]],
    }
    assert monitor.ask("sweep", nodes=["n1", "n0"])["reach"] == {"blocks": [["n0", "n1"]], "cut": []}
    lab.heal((3, 0))
    reach = monitor.ask("sweep")["reach"]
    assert reach == {"blocks": [["n0", "n1"], ["n2", "n3"]], "cut": [[0, 1]]}


def test_node_whose_interface_is_down_is_reported_as_cut_both_ways(lab, monitor):
    lab.link(2, "down")
    assert monitor.ask("sweep")["reach"] == {
        "blocks": [["n0", "n1", "n3"], ["n2"]],
        "cut": [[0, 1], [1, 0]],
    }


def test_stray_packets_on_the_probe_ports_are_ignored(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    monitor.ask("sweep")
    lab.cut((0, 1))
    stray = lab.inside(2, lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    for size in (0, 1, 7, 8, 16, 100):
        stray.sendto(bytes(size), (address(1), 9))
        stray.sendto(bytes(size), (address(1), 19))
    beat(monitor, "n0", "n1", False)
    assert monitor.ask("sweep")["reach"]["cut"] == [[0, 1]]
    stray.close()


def test_monitor_stall_is_not_reported_as_a_cut(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    flood = lab.inside(2, lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    os.kill(monitor.pid, signal.SIGSTOP)
    for _ in range(2000):
        flood.sendto(b"x" * 64, (address(1), 9))  # the receive buffer is full when the monitor resumes
    time.sleep(0.6)
    os.kill(monitor.pid, signal.SIGCONT)
    assert not [e for e in monitor.listen(0.8) if e["event"] == "beat"]
    flood.close()


def test_long_monitor_stall_is_reported_as_an_observation_gap(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    monitor.listen(0.3)
    began = time.monotonic()
    os.kill(monitor.pid, signal.SIGSTOP)
    time.sleep(1.5)
    os.kill(monitor.pid, signal.SIGCONT)
    matching_events = [e for e in monitor.listen(0.8) if e["event"] == "blind"]
    assert len(matching_events) == 1
    assert began - 0.3 < matching_events[0]["from"] < began + 0.5
    assert matching_events[0]["to"] - matching_events[0]["from"] > 1.0


def test_heartbeats_in_flight_during_a_stall_get_a_grace_period(lab, monkeypatch):
    """With a fake clock: heartbeats missing after a long stall are not declared lost immediately."""
    clock = [100.0]
    monkeypatch.setattr("faults.agent.monitor.probes.heartbeats.monotonic", lambda: clock[0])
    ticks = []

    class Turns:
        def at(self, when, call):
            ticks.append(call)
            return MonitorTimer(call)

    events = []

    def tick(seconds):
        clock[0] += seconds
        ticks.pop()()

    def story():
        nodes = WatchedNodes()
        nodes.put(lab.described())
        beats = Heartbeats(Turns(), nodes, events.append)
        beats.watch([("n0", "n1")], 20)
        tick(0)
        lab.cut((0, 1))
        tick(0.05)
        tick(10)
        first, blind = events
        assert (first["through"], blind["event"], blind["to"] - blind["from"]) == (True, "blind", 10)
        for _ in range(4):
            tick(0.05)
        assert [(e["through"], e["since"]) for e in events[2:]] == [(False, pytest.approx(100.05))]
        beats.close()
        nodes.close()

    in_thread(story)


def test_cut_that_starts_during_a_monitor_stall_is_still_detected(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    os.kill(monitor.pid, signal.SIGSTOP)
    lab.cut((0, 1))
    time.sleep(0.5)
    os.kill(monitor.pid, signal.SIGCONT)
    assert beat(monitor, "n0", "n1", False)


def test_monitoring_resumes_after_a_nodes_namespace_is_replaced(lab, monitor):
    monitor.ask("watch", pairs=[["n0", "n1"]])
    beat(monitor, "n0", "n1", True)
    monitor.ask("sweep")
    lab.renew(1)
    beat(monitor, "n0", "n1", False)
    monitor.ask("nodes", nodes=lab.described(1))
    beat(monitor, "n0", "n1", True)
    assert monitor.ask("sweep")["reach"] == {"blocks": [ALL], "cut": []}
    assert monitor.ask("sockets")["listening"]["n1"] == []


def test_heartbeat_port_already_in_use_is_named_in_the_error(lab, monitor):
    taken = lab.inside(1, lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    taken.bind((address(1), 9))
    error = monitor.refused("watch", pairs=[["n0", "n1"]])
    assert error["kind"] == "failed"
    assert "n1" in error["error"]
    assert "port 9" in error["error"]
    taken.close()
    assert monitor.ask("watch", pairs=[["n0", "n1"]]) == {"pairs": 1}


@pytest.mark.parametrize(
    ("request_", "kind", "message"),
    [
        ({"do": "watch", "pairs": [["n0", "who"]]}, "missing", "'who'"),
        ({"do": "watch", "pairs": [["n0", "n0"]]}, "refused", "n0 twice"),
        ({"do": "watch"}, "refused", "'pairs'"),
        ({"do": "dance"}, "refused", "'dance'"),
        ({"do": "sweep", "wait": "long"}, "refused", "'wait'"),
        ({"do": "streams", "of": {"blocks": [["n0"]], "cut": [[0, 3]]}}, "refused", "'blocks'"),
        ({"do": "fetch", "gets": [{"key": "a", "node": "n0", "port": 0, "path": "/"}]}, "refused", "port"),
        ({"do": "fetch", "gets": [{"key": "a", "node": "n0", "port": 1, "path": "/a b"}]}, "refused", "path"),
        ({"do": "tail", "files": {}, "patterns": {"p": {"match": "("}}}, "refused", "pattern p"),
        ({"do": "nodes", "nodes": [{"name": "x", "address": "1.2.3.4", "ns": "/no"}]}, "missing", "/no"),
    ],
)
def test_invalid_request_is_rejected_with_an_error_kind_and_a_message(monitor, request_, kind, message):
    error = monitor.refused(**request_)
    assert error["kind"] == kind
    assert message in error["error"]


def test_socket_graph_matches_the_open_connections_and_listeners(lab, monitor):
    sockets = [connect(lab, 0, 1), connect(lab, 2, 1, 4001), connect(lab, 3, 0, 4002)]
    six = lab.inside(
        2, lambda: socket.create_server(("::", 4003), family=socket.AF_INET6, dualstack_ipv6=True)
    )
    near = lab.inside(3, lambda: socket.create_connection((address(2), 4003), 5))
    sockets.append((six, near, six.accept()[0]))
    here = lab.inside(0, lambda: socket.create_server(("127.0.0.1", 4004)))
    local = lab.inside(0, lambda: socket.create_connection(("127.0.0.1", 4004)))
    sockets[0][1].sendall(b"x" * 100)
    sockets[0][2].recv(100, socket.MSG_WAITALL)
    seen = monitor.ask("sockets")
    assert [e[:2] for e in seen["edges"]] == [["n0", "n1"], ["n0", "n3"], ["n1", "n2"], ["n2", "n3"]]
    assert seen["half"] == []
    assert seen["edges"][0][3] == 101  # the connection's beginning counts as a byte
    assert seen["listening"] == {"n0": [4002, 4004], "n1": [4000, 4001], "n2": [4003], "n3": []}
    assert monitor.ask("sockets", nodes=["n1", "n2"])["edges"][0][:2] == ["n1", "n2"]
    for sock in [s for three in sockets for s in three] + [here, local]:
        sock.close()


def test_graph_edge_reports_the_shortest_idle_time_among_the_connections_between_two_nodes():
    nodes = {i: WatchedNode(f"n{i}", i, address(i), -1, (0, 0)) for i in range(2)}
    a, b = sorted(set(address_ids(nodes.values()).values()))
    ends = {
        (a, b"aa", b, b"bb"): (10, 5),
        (b, b"bb", a, b"aa"): (4000, 6),
        (a, b"cc", b, b"bb"): (3500, 7),
        (b, b"bb", a, b"cc"): (20, 8),
        (a, b"dd", b, b"bb"): (1, 100),
    }
    table = Table(50.0, nodes, ends, {})
    graph = table.graph()
    assert (graph["edges"], graph["half"]) == ([["n0", "n1", 3500, 26]], [])
    assert table.graph(since=46.0)["edges"]
    assert not table.graph(since=47.0)["edges"]
    del ends[a, b"dd", b, b"bb"]
    ends[b, b"bb", a, b"cc"] = ends[a, b"cc", b, b"bb"] = (2000, 9)
    assert shape(table.graph()) != shape(graph)  # fresh again


SECOND = [("10.99.0.1", "10.99.0.11", "fd99::1"), ("10.99.0.2", "10.99.0.12", "fd99::2")]
"""Further addresses of n0 and n1, all on one interface of a network of their own."""


@pytest.fixture
def second(lab):
    """A second network between n0 and n1."""
    n1 = lab.described(1)[0]["ns"]
    lab._batch(0, [f"link add eth1 type veth peer name eth1 netns {n1}"])
    for i, (a, b, six) in enumerate(SECOND):
        added = [
            f"addr add {a}/24 dev eth1",
            f"addr add {b}/24 dev eth1",
            f"addr add {six}/64 dev eth1 nodad",
        ]
        lab._batch(i, [*added, "link set eth1 up"])
    return [{**node, "others": SECOND[i]} for i, node in enumerate(lab.described(0, 1))]


@pytest.mark.parametrize("which", range(3))
def test_connections_are_detected_on_any_address_of_a_node(lab, monitor, second, which):
    """This includes addresses that are declared while the connection is already open."""
    here, there = SECOND[0][which], SECOND[1][which]
    family = socket.AF_INET6 if ":" in there else socket.AF_INET
    listening = lab.inside(1, lambda: socket.create_server((there, 4000), family=family))
    near = lab.inside(0, lambda: socket.create_connection((there, 4000), 5, (here, 0)))
    far = listening.accept()[0]
    assert monitor.ask("sockets")["edges"] == []
    monitor.ask("watch", pairs=[["n0", "n1"]])
    assert monitor.event("beat")["through"]
    monitor.ask("nodes", nodes=second)
    assert [e[:2] for e in monitor.ask("sockets")["edges"]] == [["n0", "n1"]]
    of = {"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]}
    port = f"{near.getsockname()[1]}.{which + 1}"
    keys = [stream[:3] for stream in monitor.ask("streams", of=of)["streams"]]
    assert keys == [["n0", "n1", f"{port}>4000.{which + 1}"], ["n1", "n0", f"4000.{which + 1}>{port}"]]
    assert not [e for e in monitor.listen(0.3) if e["event"] == "beat"]  # watched on without a gap
    for sock in (listening, near, far):
        sock.close()


def test_connections_with_the_same_ports_on_two_networks_are_distinct(lab, monitor, second):
    """This happens with programs that connect from their listening port."""
    monitor.ask("nodes", nodes=second)
    sockets = []
    for which in (0, 2):
        here, there = SECOND[0][which], SECOND[1][which]
        family = socket.AF_INET6 if ":" in there else socket.AF_INET
        listening = lab.inside(1, lambda at=there, f=family: socket.create_server((at, 4000), family=f))
        near = lab.inside(0, lambda to=there, at=here: socket.create_connection((to, 4000), 5, (at, 4000)))
        sockets += [listening, near, listening.accept()[0]]
    seen = monitor.ask("streams", of={"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]})["streams"]
    assert len({(a, b, key) for a, b, key, _ in seen}) == 4
    for sock in sockets:
        sock.close()


def test_proxy_that_relays_traffic_between_nodes_is_detected(monitor, lab):
    """The nodes never see each other's address, so a cut would not separate them. n2 is the unmonitored
    proxy.
    """
    monitor.ask("nodes", nodes=[{"name": "n2", "ns": None}])
    behind = lab.inside(1, lambda: socket.create_server(("", 4000)))
    before = lab.inside(2, lambda: socket.create_server(("", 4001)))
    near = lab.inside(0, lambda: socket.create_connection((address(2), 4001), 5))
    from_near = before.accept()[0]
    to_far = lab.inside(2, lambda: socket.create_connection((address(1), 4000), 5))
    far = behind.accept()[0]
    of = {"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]}
    sizes = []
    for _ in range(2):
        near.sendall(b"a question of some length")
        to_far.sendall(from_near.recv(99))
        far.sendall(far.recv(99)[:13])
        from_near.sendall(to_far.recv(99))
        near.recv(99)
        time.sleep(0.1)
        seen = monitor.ask("streams", of=of)
        assert seen["streams"] == []
        assert [s[:2] for s in seen["relayed"]] == [["n0", "n1"]]
        sizes.append(seen["relayed"][0][3])
    assert sizes[1] == sizes[0] + 38
    far.sendall(b"what nobody passes on")
    assert monitor.ask("streams", of=of)["relayed"] == []
    for sock in (behind, before, near, from_near, to_far, far):
        sock.close()


def test_unix_socket_connections_between_nodes_are_reported(monitor, lab, tmp_path):
    """Network faults do not affect such connections."""
    path = str(tmp_path / "socket")

    def listen():
        server = socket.socket(socket.AF_UNIX)
        server.bind(path)
        server.listen()
        kept = server.accept()
        time.sleep(60)
        kept[0].close()

    def connect():
        client = socket.socket(socket.AF_UNIX)
        while client.connect_ex(path):
            time.sleep(0.02)
        time.sleep(60)

    def streams(a, b):
        return monitor.ask("streams", of={"blocks": [[a], [b]], "cut": [[0, 1], [1, 0]]})["unix"]

    lab.fork(0, listen)
    assert streams("n0", "n1") == []
    lab.fork(1, connect)
    end = time.monotonic() + 5
    while streams("n0", "n1") != [["n0", "n1"]]:
        assert time.monotonic() < end
        time.sleep(0.05)
    assert streams("n1", "n2") == streams("n0", "n2") == []


@pytest.mark.skipif(shutil.which("nft") is None, reason="needs nft")
def test_connection_through_a_dnat_published_port_is_an_edge(lab, monitor):
    """The destination is rewritten in transit, so the client never sees its peer's real address."""
    rules = [
        "add table ip t",
        "add chain ip t c { type nat hook prerouting priority -100; }",
        f"add rule ip t c ip daddr 10.99.9.9 tcp dport 80 dnat to {address(1)}:4000",
    ]
    lab.inside(-1, lambda: subprocess.run(["nft", "-f", "-"], input="\n".join(rules), text=True, check=True))
    behind = lab.inside(1, lambda: socket.create_server(("", 4000)))
    near = lab.inside(0, lambda: socket.create_connection(("10.99.9.9", 80), 5))
    far = behind.accept()[0]
    near.sendall(b"x" * 100)
    time.sleep(0.1)
    seen = monitor.ask("sockets")
    assert ([e[:2] for e in seen["edges"]], seen["half"]) == ([["n0", "n1"]], [])
    streams = monitor.ask("streams", of={"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]})["streams"]
    assert {(a, b): acked > 99 for a, b, _, acked in streams} == {("n0", "n1"): True, ("n1", "n0"): False}
    for sock in (behind, near, far):
        sock.close()


def test_secondary_address_shared_by_several_nodes_identifies_none_of_them():
    """An example is the bridge address that container engines create on every machine."""
    nodes = [
        WatchedNode(f"n{i}", i, address(i), -1, (0, 0), others=("172.17.0.1", f"fd00::{i}")) for i in range(3)
    ]
    known = address_ids([*nodes, WatchedNode("x", 3, "fd00::1", -1, (0, 0))])
    assert socket.inet_aton("172.17.0.1") + bytes(12) not in known
    assert node_of(known[socket.inet_pton(socket.AF_INET6, "fd00::1")]) == 3  # by which it is known
    assert node_of(known[socket.inet_pton(socket.AF_INET6, "fd00::2")]) == 2


def test_connection_closed_at_only_one_end_is_reported_as_half_open(lab, monitor):
    listening, near, far = connect(lab, 0, 1)
    lab.cut((0, 1), (1, 0))
    far.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01\0\0\0\0\0\0\0")
    far.close()  # its reset is lost in the cut
    seen = monitor.ask("sockets")
    assert (seen["edges"], seen["half"]) == ([], [["n0", "n1"]])
    listening.close()
    near.close()


def test_connections_opened_by_the_monitor_are_not_reported_as_edges_of_the_peer_graph(lab, monitor):
    # The server accepts the connection and never responds, so the monitor's query stays in flight.
    listening = lab.inside(1, lambda: socket.create_server(("", 4000)))
    number = monitor.send(
        "fetch",
        gets=[{"key": "a", "node": "n0", "host": address(1), "port": 4000, "path": "/"}],
        timeout=0.5,
    )
    far = listening.accept()[0]
    assert far.recv(4) == b"GET "
    seen = monitor.ask("sockets")
    assert (seen["edges"], seen["half"]) == ([], [])
    assert monitor.reply(number)["ok"]["a"]["why"] == "timeout"
    far.close()
    listening.close()


def test_established_streams_stall_during_a_cut_and_resume_after_it(lab, monitor):
    listening, near, far = connect(lab, 0, 1)
    near.setblocking(False)
    of = {"blocks": [["n0"], ["n1", "n2"]], "cut": [[0, 1]]}

    def acked():
        return {tuple(s[:2]): s[3] for s in monitor.ask("streams", of=of)["streams"]}

    def push():
        near.send(b"x" * 1000)
        time.sleep(0.05)
        return acked()["n0", "n1"]

    first = push()
    assert push() > first
    lab.cut((0, 1))
    stalled = push()
    assert push() == stalled
    assert monitor.ask("streams", of={"blocks": [["n0"], ["n2"]], "cut": [[0, 1], [1, 0]]})["streams"] == []
    lab.heal((0, 1))
    end = time.monotonic() + 10
    while acked()["n0", "n1"] == stalled:
        assert time.monotonic() < end
        time.sleep(0.05)
    for sock in (listening, near, far):
        sock.close()


def test_monitor_exits_and_frees_its_ports_at_end_of_input(lab):
    first = MonitorClient(lab)
    first.ask("watch", pairs=[["n0", "n1"]])
    first.ask("sweep")
    assert first.close() == 0
    second = MonitorClient(lab)
    assert second.ask("watch", pairs=[["n0", "n1"]]) == {"pairs": 1}
    assert second.close() == 0


def test_monitor_exits_when_its_parent_dies():
    client_end, its = socket.socketpair()
    middle = os.fork()
    if middle == 0:
        start(its)
        signal.pause()
    its.close()
    client_end.settimeout(10)
    client_end.sendall(b'{"id": 1, "do": "watch", "pairs": []}\n')
    assert b'"ok"' in client_end.recv(1000)
    os.kill(middle, signal.SIGKILL)
    os.waitpid(middle, 0)
    assert client_end.recv(1) == b""  # though this end is still open
    client_end.close()
