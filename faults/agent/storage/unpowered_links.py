"""The network side of a power loss: a node's kernel outlives it, but must not speak for it.

The switch drops what that kernel sends (FIN, RST, ICMP) until the node starts again::

    set off { type ipv4_addr; }
    chain silence { type filter hook prerouting priority 0;
        ip saddr != @off accept
        meta l4proto udp accept     # only Seatrial's probes remain, which verify overlapping faults
        tcp sport 9 accept
        tcp dport 9 accept
        drop
    }
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
from functools import cached_property

from faults.agent.kernel import nft
from faults.agent.node_state import Node
from faults.agent.protocol.ports import HEARTBEAT_PORT
from faults.agent.tcp_resets import destroy_closing

_TABLE, _CHAIN, _OFF = "seatrial_power", "silence", ("off", 1)
_CLOSED_PORT = 1


class UnpoweredLinks:
    """The links of the local driver's nodes that can lose power."""

    def __init__(self) -> None:
        self._transactions: dict[str, bytes] = {}
        self._off: set[str] = set()

    @cached_property
    def _nft(self) -> nft.Nft:
        client = nft.Nft()
        client.commit(_ruleset())
        return client

    def prepare(self, node: Node) -> None:
        """Do the slow part of ``silence`` in advance."""
        if node.name not in self._transactions:
            self._transactions[node.name] = nft.prepare(_elements({node.location.address}))
            with contextlib.suppress(OSError):  # ``leak`` reports that the node was not silent
                self._nft.generation()

    def silence(self, node: Node) -> None:
        """Drop the node's packets from now on. Call this before its processes are killed."""
        self.prepare(node)
        self._off.add(node.location.address)
        with contextlib.suppress(OSError):
            self._nft.commit_prepared(self._transactions[node.name])

    def leak(self, node: Node) -> str:
        """Return why a silenced node is not silent, or an empty string."""
        with socket.socket() as canary:
            canary.setblocking(False)
            # Over a veth pair, the RST arrives before the call returns.
            code = canary.connect_ex((node.location.address, _CLOSED_PORT))
            if errno.ECONNREFUSED in (code, canary.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)):
                return f"it refused a connection without power: the nftables table {_TABLE} is not in effect"
        return ""

    def restore(self, node: Node) -> str:
        """Forget a silenced node's connections, as a reboot does, and reconnect it. Return any problem."""
        if node.location.address not in self._off:
            return ""
        self._off.remove(node.location.address)
        try:
            problem = self.leak(node) or destroy_closing(node.location)
        except OSError as error:
            problem = f"its connections cannot be listed: {error}"
        try:
            self._nft.commit([nft.flush(_TABLE, _OFF[0]), *_elements(self._off)])
        except OSError as error:
            return problem or f"its link could not be restored: {error}"
        return problem


def _elements(addresses: set[str]) -> list[bytes]:
    return nft.elements(_TABLE, _OFF[0], map(socket.inet_aton, addresses))


def _ruleset() -> list[bytes]:
    register, accept = nft.REG32_00, nft.verdict(nft.ACCEPT)
    is_probe = nft.same(register, struct.pack(">H", HEARTBEAT_PORT))
    rules = [
        [nft.load_network(12, 4, register), nft.lookup(*_OFF, register, missing=True), accept],
        [*nft.is_transport(socket.IPPROTO_UDP), accept],
        *(
            [*nft.is_transport(socket.IPPROTO_TCP), nft.load_transport(offset, 2, register), is_probe, accept]
            for offset in (0, 2)
        ),
        [nft.verdict(nft.DROP)],
    ]
    return [
        nft.table(_TABLE),
        nft.new_set(_TABLE, *_OFF, (nft.TYPE_IPV4, 4)),
        nft.chain(_TABLE, _CHAIN, nft.HOOK_PREROUTING, 0),
        *(nft.rule(_TABLE, _CHAIN, *expressions) for expressions in rules),
    ]
