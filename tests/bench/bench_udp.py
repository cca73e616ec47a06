"""CPU time to read the UDP flows of N nodes with 8 peers each, compared with the same graph over TCP, and the
cost of counting for each packet sent. All figures are medians of alternating rounds.

Usage: bench_udp.py [N …] (default 100 1000). Needs root. Targets: at most twice the TCP graph, linear growth,
and under 5% per packet.
"""

import resource
import socket
import sys
import time
from statistics import median

from faults.agent.monitor.connections.socket_table import Sockets
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.worker.node_registry import WatchedNodes
from tests.builders.monitor_lab import Lab, address


def finish(task):
    try:
        while True:
            next(task)
    except StopIteration as stop:
        return stop.value


def cpu_s(call):
    began = time.thread_time()
    call()
    return time.thread_time() - began


def counted(lab, *which):
    nodes = WatchedNodes()
    nodes.put(lab.described(*which))
    flows = UdpFlows(nodes)
    flows.configure({})
    finish(flows.read())
    udp = [lab.inside(i, lambda: socket.socket(type=socket.SOCK_DGRAM)) for i in range(len(lab.names))]
    for sock in udp:
        sock.bind(("", 4000))
    return nodes, flows, udp


def graphs(count):
    lab = Lab(count)
    nodes, flows, udp = counted(lab)
    pairs = [(i, (i + step) % count) for i in range(count) for step in (1, 2, 3, 4)]
    tcp = [lab.inside(i, lambda: socket.create_server(("", 4000))) for i in range(count)]
    for a, b in pairs:
        tcp += [lab.inside(a, lambda b=b: socket.create_connection((address(b), 4000))), tcp[b].accept()[0]]
    sockets, rounds = Sockets(nodes), []

    def read_udp():
        finish(flows.read())
        assert sum(map(len, flows.report().values())) == 2 * len(pairs)

    for _ in range(11):
        for a, b in pairs:
            udp[a].sendto(b"x", (address(b), 4000))
            udp[b].sendto(b"x", (address(a), 4000))
        rounds.append((cpu_s(read_udp), cpu_s(lambda: finish(sockets.table(None, listened_s=5)).graph())))
    udp_s, tcp_s = map(median, zip(*rounds, strict=True))
    began = time.monotonic()
    flows.close()
    print(f"{count} nodes: UDP {udp_s * 1e3:.1f} ms, TCP {tcp_s * 1e3:.1f} ms, ratio {udp_s / tcp_s:.2f}")
    print(f"  removing the counters: {time.monotonic() - began:.2f} s")
    for part in (*udp, *tcp, sockets, nodes, lab):
        part.close()


def throughput():
    lab = Lab(3)
    nodes, flows, udp = counted(lab, 1)
    payload = bytes(1200)

    def transfer(target):
        destination = address(target), 4000
        for _ in range(1000):
            udp[0].sendto(payload, destination)
            udp[target].recv(2048)

    ratio = median(cpu_s(lambda: transfer(1)) / cpu_s(lambda: transfer(2)) for _ in range(201))
    print(f"counting adds {ratio - 1:.1%} to the CPU time of sending and receiving 1200 bytes")
    for part in (*udp, flows, nodes, lab):
        part.close()


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for size in map(int, sys.argv[1:] or (100, 1000)):
        graphs(size)
    throughput()
