"""The kernel's socket table, as the monitor classifies it."""

import socket

from faults.agent.monitor.connections import tcp_diag

NETLINK_SOCK_DIAG = 4


def test_a_loopback_client_of_a_dual_stack_server_is_no_possible_peer():
    with (
        socket.create_server(("::ffff:127.0.0.1", 0), family=socket.AF_INET6, dualstack_ipv6=True) as server,
        socket.create_connection(("127.0.0.1", port := server.getsockname()[1])),
        server.accept()[0],
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG) as diag,
    ):
        listening, unmatched = set(), []
        tcp_diag.dump(diag, bytearray(1 << 16), 0, {}, {}, listening, {}, unmatched)
    assert port in listening
    assert port not in {int.from_bytes(end.port, "big") for end in unmatched}
