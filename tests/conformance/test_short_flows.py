"""A masqueraded flow that ends before the agent's next poll escapes a one-way cut, and is reported."""

import socket
import struct
from contextlib import suppress

import pytest

from faults.agent.discovery.location import in_namespace
from tests.conformance.test_addressing import EAST, HOSTS, PORT, fresh, pytestmark  # noqa: F401


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM], ids=["tcp", "udp"])
def test_a_flow_that_escapes_a_cut_is_reported(fresh, kind):  # noqa: F811
    session = fresh.session
    session.change(session.healthy.with_cut(["n1"], ["n3"]), ahead_s=0.05)

    def is_reported():
        with open(f"/run/netns/{session.driver.prefix}n1") as space, in_namespace(space.fileno()):
            sock = socket.socket(type=kind)
        with sock, suppress(OSError):
            sock.settimeout(1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # closing resets it
            sock.connect((HOSTS[EAST], 30001))  # the NodePort of n3
            sock.send(b"x" * (kind == socket.SOCK_DGRAM))
        return any(event["event"] == "short_flows" for event in session.events)

    session.until(is_reported, "the agent reports a short connection")
    assert session.event("short_flows")["flows"] == [["n1", "n3", PORT, "p2p"]]
