"""DNS probes from inside a node, against a test server in another node's namespace."""

import socket
import struct
import subprocess
import time

import pytest

from faults.agent.monitor.probes.dns import _encode_name, _parse_server
from faults.agent.protocol.reply import Refused
from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]


def serve():
    """Resolve good.example, ignore quiet.example, answer slow.example on the third query, and return NXDOMAIN
    otherwise.
    """
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.bind((address(1), 53))
    query_counts: dict[bytes, int] = {}
    while True:
        data, client = sock.recvfrom(512)
        name = data[12:-4]
        query_counts[name] = query_counts.get(name, 0) + 1
        if b"quiet" in name or (b"slow" in name and query_counts[name] < 3):
            continue
        code = 0 if b"good" in name or b"slow" in name else 3
        sock.sendto(data[:2] + struct.pack(">HHHHH", 0x8180 | code, 1, 0, 0, 0) + data[12:], client)


@pytest.fixture
def lab():
    instance = Lab(2)
    instance.fork(1, serve)
    yield instance
    instance.close()


def until_served(monitor):
    end = time.monotonic() + 5
    while not monitor.ask("resolve", node="n0", hosts=["good.example"], server=address(1), timeout=0.3)[
        "good.example"
    ]["answered"]:
        assert time.monotonic() < end


def test_any_dns_response_counts_as_answered_and_reports_its_outcome(monitor):
    until_served(monitor)
    hosts = ["good.example", "no.example", "quiet.example", "slow.example"]
    found = monitor.ask("resolve", node="n0", hosts=hosts, server=f"{address(1)}:53", timeout=0.6)
    assert list(found) == hosts
    assert found["good.example"] == {"answered": True, "why": "ok"}
    assert found["no.example"] == {"answered": True, "why": "no such name"}
    assert found["quiet.example"] == {"answered": False, "why": "timeout"}
    assert found["slow.example"] == {"answered": True, "why": "ok"}


def test_monitor_answers_dns_probes_itself_if_no_dns_server_is_given(lab, monitor):
    def query():
        return monitor.ask("resolve", node="n0", hosts=["api.example", "other.example"], timeout=0.3)

    lab.cut((0, 1), (1, 0))
    assert query() == {h: {"answered": True, "why": "ok"} for h in ("api.example", "other.example")}
    drop_responses_for(lab, 0, b"\3api\7example\0")
    found = query()
    assert found["api.example"] == {"answered": False, "why": "timeout"}
    assert found["other.example"]["answered"]


def drop_responses_for(lab, i, name):
    """Add an nftables rule that drops packets from port 53 with this name in their question section."""
    match = f"@th,{8 * 20},{8 * len(name)} 0x{name.hex()}"  # behind the heads of UDP and DNS
    lab.inside(
        i,
        lambda: subprocess.run(
            ["nft", "-f", "-"],
            input="add table inet bad\n"
            "add chain inet bad in { type filter hook input priority 0; }\n"
            f"add rule inet bad in udp sport 53 {match} drop\n",
            text=True,
            check=True,
        ),
    )


def test_missing_or_unreachable_dns_server_is_reported_as_unanswered(lab, monitor):
    def query(server):
        return monitor.ask("resolve", node="n0", hosts=["good.example"], server=server, timeout=0.3)[
            "good.example"
        ]

    assert query(f"{address(0)}:53") == {"answered": False, "why": "no DNS server is listening"}
    until_served(monitor)
    lab.cut((0, 1))
    assert query(address(1)) == {"answered": False, "why": "timeout"}
    lab.heal((0, 1))
    assert query(address(1))["answered"]


def test_invalid_resolve_request_is_rejected_with_a_reason(monitor):
    for fields, message in (
        ({"node": "who", "hosts": ["a.example"]}, "'who'"),
        ({"node": "n0", "hosts": []}, "hosts"),
        ({"node": "n0", "hosts": ["a..example"]}, "a..example"),
        ({"node": "n0", "hosts": ["x" * 70]}, "host name"),
        ({"node": "n0", "hosts": ["a.example"], "server": "dns.example"}, "dns.example"),
        ({"node": "n0"}, "'hosts'"),
    ):
        assert message in monitor.refused("resolve", **{"server": "127.0.0.1", **fields})["error"]


def test_server_addresses_are_parsed_and_host_names_encoded():
    assert _parse_server("10.0.0.1") == ("10.0.0.1", 53)
    assert _parse_server("10.0.0.1:5353") == ("10.0.0.1", 5353)
    assert _parse_server("fd00::1") == ("fd00::1", 53)
    assert _parse_server("[fd00::1]:5353") == ("fd00::1", 5353)
    assert _encode_name("a.example.") == b"\1a\7example\0"
    assert _encode_name("bücher.example") == b"\x0dxn--bcher-kva\7example\0"
    for wrong in ("10.0.0.1:no", "10.0.0.1:70000", "[fd00::1"):
        with pytest.raises(Refused):
            _parse_server(wrong)
