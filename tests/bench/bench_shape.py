"""Benchmark of traffic shaping against an unshaped link: excess latency, throughput and packet rate.

It uses this host's mechanism: netem, or the NFQUEUE delay engine.

Usage: bench_shape.py [seconds] (default 3 per figure). Needs root.
Targets for the delay engine: 0.5 ms of median excess latency, 1 Gbit/s with a delay of 1 ms, and 30,000
packets per second with per-packet impairments.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time

from tests.builders.agent_client import Agent
from tests.builders.agent_lab import Lab
from tests.builders.udp_stream import stream

PORT = 7000
CASES: dict[str, dict[str, float]] = {
    "unshaped": {},
    "1 ms": {"delay_s": 0.001},
    "20 ms": {"delay_s": 0.02},
    "1 ms, 0.1 % loss": {"delay_s": 0.001, "loss": 0.001},
    "1 ms, 1 Gbit/s": {"delay_s": 0.001, "rate_bit_s": 1e9},
}


def lateness(lab: Lab, delay_s: float, seconds: float) -> tuple[float, float]:
    """Return the median and p99 delay error in milliseconds, at 1,000 datagrams per second."""
    with lab.socket("n1", socket.SOCK_DGRAM) as a, lab.socket("n2", socket.SOCK_DGRAM, PORT) as b:
        seen = stream(a, b, (lab.addresses["n2"], PORT), count=int(seconds * 1000))
    late = [(d - delay_s) * 1000 for d in seen.delays]
    return late[len(late) // 2], late[len(late) * 99 // 100]


def bits(lab: Lab, seconds: float) -> float:
    """Bits a second of one TCP stream."""
    server, client = lab.socket("n2", socket.SOCK_STREAM, PORT), lab.socket("n1", socket.SOCK_STREAM)
    block = bytes(1 << 18)
    with server, client:
        server.listen()
        client.connect((lab.addresses["n2"], PORT))
        other, _ = server.accept()
        until = time.monotonic() + seconds

        def send() -> None:
            while time.monotonic() < until:
                client.sendall(block)
            client.shutdown(socket.SHUT_WR)

        thread = threading.Thread(target=send)
        thread.start()
        got, began = 0, time.monotonic()
        with other:
            while data := other.recv(1 << 20):
                got += len(data)
        thread.join()
    return got * 8 / (time.monotonic() - began)


def packets(lab: Lab, seconds: float) -> float:
    """Small datagrams a second that arrive when as many are sent as can be."""
    with lab.socket("n1", socket.SOCK_DGRAM) as a, lab.socket("n2", socket.SOCK_DGRAM, PORT) as b:
        b.settimeout(0.5)
        until = time.monotonic() + seconds
        to = (lab.addresses["n2"], PORT)

        def send() -> None:
            while time.monotonic() < until:
                for _ in range(50):
                    a.sendto(b"x" * 100, to)

        thread = threading.Thread(target=send)
        thread.start()
        got, began, last = 0, time.monotonic(), time.monotonic()
        try:
            while True:
                b.recv(200)
                got, last = got + 1, time.monotonic()
        except TimeoutError:
            pass
        thread.join()
    return got / (last - began)


def main() -> None:
    """Print one line for each case."""
    if os.geteuid() != 0:
        sys.exit("bench_shape: needs root")
    seconds = float(sys.argv[1]) if len(sys.argv) > 1 else 3.0
    with Agent() as agent:
        lab = Lab(agent, 2)
        agent.ask("renew", lease=600)
        print(f"links are shaped by {agent.ask('hello')['capabilities']['links'] or 'nothing'}")
        for generation, (name, condition) in enumerate(CASES.items(), 1):
            links = {"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, condition]]}
            assert agent.change(generation, {"links": links} if condition else {})["problems"] == []
            median, worst = lateness(lab, condition.get("delay_s", 0.0), seconds)
            stream_, many = bits(lab, seconds), packets(lab, seconds)
            print(
                f"{name:17}: late {median:.3f} ms median, {worst:.2f} ms p99; "
                f"TCP {stream_ / 1e9:.2f} Gbit/s; {many:,.0f} packets/s"
            )
        lab.close()


if __name__ == "__main__":
    main()
