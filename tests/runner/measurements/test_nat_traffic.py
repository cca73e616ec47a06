"""Flows with unknown addresses: paths across a partition, or external peers and clients."""

import pytest

from runner.measurements.nat_traffic import NatTraffic

CUTS = {"blocks": [["a"], ["b", "c"]], "cut": [[0, 1], [1, 0]]}
PEERS = [("a", "out", 4001, 4001), ("b", "in", 4001, 4001)]
ACROSS = [("a", "across", 4001, 4001), ("b", "in", 4001, 4001)]
KNOWN_UDP = {"udp_identified": [["a", "b", 4001]]}
OTHER_TCP = {"streams": [["a", "b", "50000>7000", 1]]}
NO_COUNTERS = {"udp_errors": [["a", "not supported"]]}


def is_bypassed(replies, unlisted=(), is_active=True):
    traffic = NatTraffic(CUTS, unlisted)
    for reply in replies:
        traffic.record(reply, is_active=is_active)
    return bool(traffic.bypasses())


def udp(flows, fields, packets=(1, 2)):
    return [{"udp_unidentified": [[*flow, "cb007101", n] for flow in flows], **fields} for n in packets]


UDP_CASES = {
    "peers": (PEERS, {}, True),
    "rewritten source port": ([("a", "out", 4001, 50000), ("b", "in", 4001, 60000)], {}, True),
    "TCP on another port": (PEERS, OTHER_TCP, True),
    "second path": ([("a", "out", 4001, 50000), ("b", "in", 4001, 50000)], KNOWN_UDP, True),
    "unknown source only": (ACROSS, {}, True),
    "no counters": ([], NO_COUNTERS, True),
    "no counters on a TCP network": ([], NO_COUNTERS | OTHER_TCP, False),
    "external peers": (PEERS, KNOWN_UDP, False),
    "external discovery": (PEERS, {"streams": [["a", "b", "50000>4001", 1]]}, False),
    "clients": ([("a", "in", 4001, 50000), ("a", "out", 50000, 4001), ("b", "in", 4001, 50000)], {}, False),
    "retries and a client": ([("a", "across", 4001, 4001), ("b", "in", 4001, 50000)], {}, False),
    "same side": ([("c", "out", 4001, 4001), ("b", "in", 4001, 4001)], {}, False),
}


@pytest.mark.parametrize(("flows", "fields", "expected"), UDP_CASES.values(), ids=UDP_CASES)
def test_udp_flow_that_bypasses_a_partition_is_distinguished_from_external_traffic(flows, fields, expected):
    assert is_bypassed(udp(flows, fields)) == expected


def test_idle_udp_flow_counts_as_a_partition_bypass_unless_it_uses_a_blocked_address():
    assert is_bypassed(udp(PEERS, {}, packets=(9, 9)))
    assert not is_bypassed(udp(ACROSS, {}, packets=(9, 9)))
    assert not is_bypassed(udp(ACROSS, {}), is_active=False)


def test_udp_flow_to_an_unknown_address_counts_as_a_bypass_if_a_nodes_public_address_is_unknown():
    assert is_bypassed(udp(PEERS, KNOWN_UDP), unlisted=["b"])
    assert not is_bypassed(udp(PEERS, KNOWN_UDP), unlisted=["c"])


def tcp(client, server, fields, ports=(4001, 4001)):
    """Return replies for a connection at each node, from its (acknowledged, received) bytes per sample."""
    return [
        {
            "unidentified": [["a", "out", 4001, ports[0], "aa", *c], ["b", "in", 4001, ports[1], "bb", *s]],
            **fields,
        }
        for c, s in zip(client, server, strict=True)
    ]


BUSY = [(1000, 50), (2000, 90), (3000, 140)]
TCP_CASES = {
    "mirrored": (BUSY, [(60, 1100), (95, 2300), (140, 3050)], True),
    "mirrored and idle": ([(301, 70)] * 2, [(70, 300)] * 2, True),
    "more bytes received": (BUSY, [(60, 5100), (95, 6300), (140, 7050)], False),
    "fewer bytes received": (BUSY, [(60, 100), (95, 200), (140, 300)], False),
    "other responses": (BUSY, [(600, 1100), (950, 2300), (1400, 3050)], False),
    "health checks": ([(1, 0)] * 2, [(0, 0)] * 2, False),
}


@pytest.mark.parametrize("ports", [(4001, 4001), (50000, 60000)])
@pytest.mark.parametrize(("client", "server", "expected"), TCP_CASES.values(), ids=TCP_CASES)
def test_byte_counts_distinguish_a_tcp_bypass_from_external_peers(client, server, expected, ports):
    replies = tcp(client, server, OTHER_TCP, ports)
    assert is_bypassed(replies, unlisted="ab") == expected
    assert not is_bypassed(replies)


def test_tcp_flow_bypasses_a_partition_if_client_ports_match_or_no_connection_uses_a_known_node_address():
    other = [(600, 1100), (950, 2300), (1400, 3050)]
    assert is_bypassed(tcp(BUSY, other, {}, (50000, 60000)))
    assert is_bypassed(tcp(BUSY, other, OTHER_TCP, (50000, 50000)))
    assert not is_bypassed(tcp([(900, 50)] * 2, [(40, 70)] * 2, {}))


def test_bypass_is_detected_even_if_an_idle_connection_has_the_same_ports():
    replies = tcp(BUSY, [(600, 1100), (950, 2300), (1400, 3050)], {})
    for reply in replies:
        reply["unidentified"].append(["b", "in", 4001, 4001, "cc", 9000, 9000])
    assert is_bypassed(replies)


def test_flow_that_appears_during_the_partition_is_a_bypass():
    assert is_bypassed([KNOWN_UDP, *udp(PEERS, KNOWN_UDP)])


def test_closed_connection_to_an_unknown_address_counts_as_a_bypass_unless_peers_use_known_addresses():
    unknown, same_side, across = ["b", None, 80], ["b", "c", 80], ["b", "a", 80]
    assert is_bypassed([{"closed": [unknown, same_side]}], unlisted="a")
    assert not is_bypassed([{"closed": [unknown]}])
    assert not is_bypassed([{"closed": [unknown, across]}], unlisted="a")
    assert not is_bypassed([{"closed": [unknown], **OTHER_TCP}], unlisted="a")
