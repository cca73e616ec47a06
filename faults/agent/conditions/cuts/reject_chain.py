"""The nftables chain that answers a blocked packet as a rejecting firewall does::

chain refuse {
    meta l4proto tcp reject with tcp reset
    udp dport { 9, 19 } drop        # Seatrial's probes must not use up the kernel's ICMP rate limit
    reject                          # ICMP port unreachable
}
"""

from __future__ import annotations

import socket
import struct

from faults.agent.kernel import nft
from faults.agent.protocol.ports import HEARTBEAT_PORT, SCAN_PORT

CHAIN = "refuse"
UNSUPPORTED = "this kernel cannot reject packets ({}): load nft_reject (Linux 5.11), or remove 'reject'"


def commands(table: str, family: int) -> list[bytes]:
    """Build the commands that add the chain to a table."""
    load_udp_port = [*nft.is_transport(socket.IPPROTO_UDP), nft.load_transport(2, 2, nft.REG32_00)]
    rules = [
        [*nft.is_transport(socket.IPPROTO_TCP), nft.reject_with_reset()],
        *(
            [*load_udp_port, nft.same(nft.REG32_00, struct.pack(">H", port)), nft.verdict(nft.DROP)]
            for port in (HEARTBEAT_PORT, SCAN_PORT)
        ),
        [nft.reject_with_icmp(family)],
    ]
    return [
        nft.plain_chain(table, CHAIN, family=family),
        *(nft.rule(table, CHAIN, *expressions, family=family) for expressions in rules),
    ]
