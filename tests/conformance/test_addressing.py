"""Every network fault meets the nodes' own traffic, however they address each other.

The client n1 dials n2, on its own host, and n3, on another. nftables translates as kube-proxy, the portmap
plugin and Docker do. The agents use netem if this kernel has it; tests/emulated provides one that does.
"""

from __future__ import annotations

import os
import select
import socket
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest

from faults.agent.address_aliases import Alias
from faults.agent.conditions.links.classifier import Rules
from faults.agent.conditions.links.impairments import lay_out_of, pack, read_links
from faults.agent.conditions.links.interfaces import AttachedInterfaces, choose_hook
from faults.agent.discovery.location import in_namespace
from faults.conditions.ports import PortCut
from faults.conditions.rejections import Rejection
from faults.model import LinkCondition
from runner.networks.description import Group, Network
from tests.conformance.driver_session import Session
from tests.two_hosts import EAST, WEST, TwoHosts

pytestmark = pytest.mark.root

PORT, DELAY_S = 7000, 0.25
HOSTS = {EAST: "198.18.0.1", WEST: "198.18.0.2"}
NODES = {"n1": (EAST, "198.19.1.2"), "n2": (EAST, "198.19.2.2"), "n3": (WEST, "198.19.3.2")}
SERVERS = ("n2", "n3")
UNUSED_SERVICE = "198.18.66.1"


def routes():
    """Yield (way, server, dialled address, its port, masquerading hosts, translating host)."""
    for number, server in enumerate(SERVERS):
        own_host, address = NODES[server]
        yield "direct", server, address, PORT, (), None
        yield "ClusterIP", server, f"198.18.64.{number + 1}", 80, (), EAST
        yield "balanced ClusterIP", server, "198.18.65.1", 80, (), EAST
        yield "near NodePort", server, HOSTS[EAST], 30000 + number, (EAST,), EAST
        yield "far NodePort", server, HOSTS[WEST], 30010 + number, (WEST,), WEST
        yield "hostPort", server, HOSTS[own_host], 30020 + number, (), own_host
        yield "published port", server, HOSTS[own_host], 30030 + number, (EAST,), own_host


class Hosts(TwoHosts):
    """Each agent runs in its host's network namespace."""

    prefix = ""

    def _ways(self):
        return {
            host: replace(way, attach=["nsenter", f"--net=/run/netns/{self.prefix}{host}", *way.attach])
            for host, way in super()._ways().items()
        }

    def _host_of(self, node):
        return NODES[node.name][0]


def build(prefix, stack):
    def run(space, *argv, lines):
        argv = ["nsenter", f"--net=/run/netns/{prefix}{space}", *argv]
        subprocess.run(argv, input="\n".join(lines), text=True, check=True)

    for space in (*HOSTS, *NODES):
        subprocess.run(["ip", "netns", "add", prefix + space], check=True)
        stack.callback(subprocess.run, ["ip", "netns", "delete", prefix + space], check=True)
    commands = {space: ["link set lo up"] for space in (*HOSTS, *NODES)}
    commands[EAST].append(f"link add out type veth peer name out netns {prefix}{WEST}")
    for host, other in ((EAST, WEST), (WEST, EAST)):
        commands[host] += [f"addr add {HOSTS[host]}/24 dev out", "link set out up"]
        commands[host].append(f"route add default via {HOSTS[other]}")
    for node, (host, address) in NODES.items():
        gateway = address[:-1] + "1"
        commands[host] += [f"link add {node} type veth peer name eth0 netns {prefix}{node}"]
        commands[host] += [f"addr add {gateway}/24 dev {node}", f"link set {node} up"]
        commands[node] += [
            f"addr add {address}/24 dev eth0",
            "link set eth0 up",
            f"route add default via {gateway}",
        ]
    for space, lines in commands.items():
        run(space, "ip", "-batch", "-", lines=lines)
    for host in HOSTS:
        run(host, "tee", "/proc/sys/net/ipv4/ip_forward", lines=["1"])
        rules = ["add table ip nat"]
        for chain, priority in (("prerouting", "dstnat"), ("postrouting", "srcnat")):
            rules.append(f"add chain ip nat {chain} {{ type nat hook {chain} priority {priority}; }}")
        for index, (way, server, address, port, masking, translating) in enumerate(routes()):
            dialled = f"meta l4proto {{ tcp, udp }} ct original proto-dst {port}"
            if host == translating:
                choice = f"th sport {20000 + index}" * way.startswith("balanced")
                target = f"{NODES[server][1]}:{PORT}"
                rules.append(
                    f"add rule ip nat prerouting ip daddr {address} {dialled} {choice} dnat to {target}"
                )
            if host in masking:
                rules.append(f"add rule ip nat postrouting {dialled} masquerade fully-random")
        rules.append(f"add rule ip nat prerouting ip daddr {UNUSED_SERVICE} dnat to {NODES['n3'][1]}")
        run(host, "nft", "-f", "-", lines=rules)


def open_socket(prefix, stack, node, kind, port):
    with open(f"/run/netns/{prefix}{node}") as space, in_namespace(space.fileno()):
        sock = stack.enter_context(socket.socket(socket.AF_INET, kind))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.settimeout(10)
    sock.bind(("", port))
    return sock


def connect(prefix, stack):
    """Return (way, server, socket type) → (the client's socket, the server's)."""
    opened = partial(open_socket, prefix, stack)
    listening = {server: opened(server, socket.SOCK_STREAM, PORT) for server in SERVERS}
    flows = {}
    for index, (way, server, address, port, _, _) in enumerate(routes()):
        listening[server].listen()
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            near = opened("n1", kind, 20000 + index)
            near.connect((address, port))
            if kind == socket.SOCK_STREAM:
                far = stack.enter_context(listening[server].accept()[0])
            else:
                far = opened(server, kind, PORT)
                near.send(b"x")
                far.connect(far.recvfrom(1)[1])
            flows[way, server, kind] = near, far
    return flows


@contextmanager
def attached(folder, name):
    """Yield the network, once both ends of every connection are attributed."""
    prefix = f"st-{name}{os.getpid()}-"
    with ExitStack() as stack:
        stack.enter_context(pytest.MonkeyPatch.context()).setenv("SEATRIAL_STATE", str(folder / "state"))
        build(prefix, stack)
        flows = connect(prefix, stack)
        driver = Hosts(
            Network(
                "attach",
                (Group("nodes", tuple(NODES), find={"netns": f"{prefix}$name"}, ports={"p2p": PORT}),),
            ),
            folder=folder,
        )
        driver.prefix = prefix
        session = Session(SimpleNamespace(driver=lambda: driver), folder, lease_s=120.0)
        stack.callback(session.close)
        session.renew()
        mechanism = driver.link.hello["capabilities"]["links"]
        assert mechanism == os.environ.get("SEATRIAL_TEST_SHAPING", mechanism)
        ask = partial(driver.link.request, monitor=True)

        def is_attributed():
            time.sleep(0.2)
            streams = ask("streams", of={"blocks": [["n1"], list(SERVERS)], "cut": [[0, 1]]})
            return len(streams["streams"]) == len(flows) and "indirect" not in ask("sockets")

        session.until(is_attributed, "all connections are attributed")
        yield SimpleNamespace(session=session, flows=flows, ask=ask, prefix=prefix)


@pytest.fixture(scope="module")
def known(tmp_path_factory):
    with attached(tmp_path_factory.mktemp("addressing"), "addr") as network:
        yield network


@pytest.fixture
def fresh(tmp_path):
    with attached(tmp_path, "fresh") as network:
        yield network


def transit_times(flows, kind, *, upstream, wait_s, sizes=(1,)):
    """Send messages on each flow, and return the seconds until the last, of one byte, arrived, if it did."""
    waiting, started, times = {}, time.monotonic(), {}
    for (way, server, flow_kind), ends in flows.items():
        if flow_kind == kind:
            sender, receiver = ends if upstream else ends[::-1]
            for size in sizes:
                sender.send(bytes(size))
            waiting[receiver] = way, server
    while waiting and (ready := select.select(list(waiting), [], [], wait_s)[0]):
        for receiver in ready:
            if len(receiver.recv(2)) == 1:
                times[waiting.pop(receiver)] = time.monotonic() - started
    return times


ALL = {(way, server) for way, server, *_ in routes()}
P2P_LOSS = LinkCondition(at_ports=((("p2p",), LinkCondition(loss=1.0)),))
BLOCKS = {
    "cut": lambda model, senders, receivers: model.with_cut(senders, receivers),
    "port cut": lambda model, senders, receivers: model.with_links(senders, receivers, PortCut(("p2p",))),
    "loss": lambda model, senders, receivers: model.with_link(senders, receivers, LinkCondition(loss=1.0)),
    "port loss": lambda model, senders, receivers: model.with_link(senders, receivers, P2P_LOSS),
}


def test_the_peer_graph_has_an_edge_for_each_pair(known):
    graph = known.ask("sockets")
    assert (sorted(edge[:2] for edge in graph["edges"]), graph["half"]) == ([["n1", "n2"], ["n1", "n3"]], [])


@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize("upstream", [True, False])
@pytest.mark.parametrize("fault", BLOCKS)
def test_a_fault_blocks_exactly_its_direction_of_its_link(known, fault, upstream, server):
    sender, receiver = ("n1", server) if upstream else (server, "n1")
    known.session.change(BLOCKS[fault](known.session.healthy, [sender], [receiver]), ahead_s=0.05)
    assert transit_times(known.flows, socket.SOCK_DGRAM, upstream=not upstream, wait_s=5).keys() == ALL
    passed = transit_times(known.flows, socket.SOCK_DGRAM, upstream=upstream, wait_s=0.3)
    assert passed.keys() == {route for route in ALL if route[1] != server}


@pytest.mark.parametrize("upstream", [True, False])
def test_latency_delays_every_connection(known, upstream):
    ends = (["n1"], SERVERS) if upstream else (SERVERS, ["n1"])
    known.session.change(known.session.healthy.with_link(*ends, LinkCondition(delay_s=DELAY_S)), ahead_s=0.05)
    times = transit_times(known.flows, socket.SOCK_STREAM, upstream=upstream, wait_s=5)
    assert {route for route, seconds in times.items() if seconds >= DELAY_S} == ALL


@pytest.mark.parametrize("upstream", [True, False])
def test_a_bandwidth_limit_slows_every_flow(known, upstream):
    ends = (["n1"], SERVERS) if upstream else (SERVERS, ["n1"])
    known.session.change(known.session.healthy.with_link(*ends, LinkCondition(rate_bit_s=2e5)), ahead_s=0.05)
    for route in sorted(ALL):  # one by one, so that no flow is only slowed by another
        flow = {key: ends for key, ends in known.flows.items() if key[:2] == route}
        times = transit_times(flow, socket.SOCK_DGRAM, upstream=upstream, wait_s=5, sizes=(*[1000] * 6, 1))
        assert times[route] >= 0.1, route  # 3 kB beyond the burst


def test_a_one_way_link_between_hosts_is_measured_by_round_trip(known):
    slow = known.session.healthy.with_link(["n1"], ["n3"], LinkCondition(delay_s=DELAY_S, rate_bit_s=2e5))
    known.session.change(slow.with_link(["n2"], ["n3"], LinkCondition(loss=1.0)), ahead_s=0.05)
    pairs = known.ask("measure", pairs=[["n1", "n3"], ["n2", "n3"]], count=8, over=0.4, rate=2e5)["pairs"]
    assert (pairs["n2 n3"]["sent"], pairs["n2 n3"]["received"]) == (8, 0)
    assert pairs["n1 n3"]["received"] > 0
    assert (pairs["n1 n3"]["delay_s"]["min"] or DELAY_S) >= DELAY_S - 0.001  # None: the machine was too busy


def test_a_full_link_does_not_block_a_socket_that_other_links_share(known):
    slow = known.session.healthy.with_link(["n1"], ["n2"], LinkCondition(rate_bit_s=8e6))
    known.session.change(slow, ahead_s=0.05)
    with ExitStack() as stack:
        sender, _ = (open_socket(known.prefix, stack, name, socket.SOCK_DGRAM, 9000) for name in ("n1", "n2"))
        sender.setblocking(False)
        for _ in range(300):
            assert sender.sendto(bytes(1000), (NODES["n2"][1], 9000))


@pytest.mark.parametrize("way", ["ClusterIP", "unused ClusterIP", "near NodePort"])
def test_a_new_flow_is_shaped_at_once_or_reported_as_a_lapse(known, way):
    """Only a known address that stands for one node, without masquerading, is attributed in advance."""
    session, port = known.session, 9001 + len(way)
    dialled = {route[0]: route[2:4] for route in routes() if route[1] == "n3"}.get(
        way, (UNUSED_SERVICE, PORT)
    )
    session.change(session.healthy.with_link(NODES, NODES, LinkCondition(delay_s=DELAY_S)), ahead_s=0.05)
    session.events.clear()
    with ExitStack() as stack:
        server = open_socket(known.prefix, stack, "n3", socket.SOCK_DGRAM, PORT)
        open_socket(known.prefix, stack, "n1", socket.SOCK_DGRAM, port).sendto(b"x", dialled)
        server.recv(1)
    if way == "ClusterIP":
        watch_until = time.monotonic() + 1.5
        session.until(lambda: time.monotonic() > watch_until, "the next polls")
        assert not [e for e in session.events if e["event"] == "lapsed" and dialled[0] in e["detail"]]
    else:
        for _ in ("start", "end"):
            session.event("lapsed", what="links", node="n1" if way.endswith("IP") else "n3")


def test_a_shaped_port_is_measured_between_hosts(known):
    known.session.change(known.session.healthy.with_link(["n1"], ["n3"], P2P_LOSS), ahead_s=0.05)
    pairs = known.ask("measure", pairs=[["n1", "n3"], ["n2", "n3"]], count=8, over=0.4, port="p2p")["pairs"]
    assert (pairs["n1 n3"]["received"], pairs["n2 n3"]["received"] > 0) == (0, True)


def test_a_rejecting_cut_resets_every_connection_that_sends(fresh):
    model = fresh.session.healthy
    for ends in ((["n1"], SERVERS), (SERVERS, ["n1"])):
        model = model.with_cut(*ends).with_links(*ends, Rejection())
    fresh.session.change(model, ahead_s=0.05)
    for (way, server, kind), (near, _) in fresh.flows.items():
        if kind == socket.SOCK_STREAM:
            near.send(b"x")
            assert select.select([near], [], [], 5)[0], (way, server)
            with pytest.raises(ConnectionResetError):
                near.recv(1)
    assert fresh.ask("rejection", node="n1", to="n3")["refused"]


def test_a_reset_ends_every_connection(fresh):
    event = {"do": "reset", "pairs": {"blocks": [["n1"], list(SERVERS)], "pairs": [[0, 1]]}}
    change = {"at": time.monotonic(), "key": "reset", "state": {}, "events": [event]}
    fresh.session.driver.link.request("reconcile", generation=1000, changes=[change])
    fresh.session.event("began", key="reset")
    for (way, server, kind), ends in fresh.flows.items():
        for end in ends if kind == socket.SOCK_STREAM else ():
            end.settimeout(5)
            with suppress(ConnectionError):
                assert not end.recv(1), (way, server)


def test_the_sender_selects_a_netem_class_for_packets_to_an_alias():
    """This needs no netem: a rule that drops the class's packets stands in for it."""
    prefix = f"st-class{os.getpid()}-"
    aliases = [
        Alias("198.18.64.1", 80, "n2", PORT, PORT),
        Alias("198.18.65.1", 80, "n2", PORT, PORT, "n1", 20002),
    ]
    links = read_links({"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, {"loss": 0.5}]]})
    layout = lay_out_of(
        links,
        lambda n: pack([NODES[n][1]]),
        lambda _: 0x10007,
        ["n1"],
        sending=True,
        aliases=lambda _: aliases,
    )
    drop = "table ip t { chain c { type filter hook postrouting priority 9; meta priority 1:7 drop; }; }"
    with ExitStack() as stack:
        build(prefix, stack)
        flows, classified = connect(prefix, stack), set()
        with open(f"/run/netns/{prefix}n1") as space, in_namespace(space.fileno()):
            rules = Rules(choose_hook(AttachedInterfaces(), netem=True, queue="", note=""))
            subprocess.run(["nft", drop], check=True)
        stack.callback(rules.close)
        rules.renew(60, time.monotonic())
        rules.commit(layout, frozenset(), time.monotonic())
        for way, server in ALL:
            try:
                flows[way, server, socket.SOCK_DGRAM][0].send(b"x")
            except PermissionError:
                classified.add((way, server))
    assert classified == {("direct", "n2"), ("ClusterIP", "n2"), ("balanced ClusterIP", "n2")}
