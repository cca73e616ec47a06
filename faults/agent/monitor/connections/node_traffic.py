"""Detection of the nodes' own traffic on selected links, as opposed to Seatrial's probes.

An established TCP connection is sufficient. Otherwise packets are counted as they leave the sender, before
any partition drops them, which also finds UDP and short or failed TCP connections.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator, Mapping
from time import monotonic
from typing import Any

from faults.agent.kernel import nft
from faults.agent.monitor.connections.socket_table import Sockets, at_ports, crossing, ports_between
from faults.agent.monitor.connections.udp_counters import UdpCounters, decode
from faults.agent.monitor.event_loop import SLICE_S, Task
from faults.agent.monitor.node_registry import WatchedNode, WatchedNodes
from faults.agent.monitor.probes.port_packets import PROBE_PREFIX
from faults.agent.ports import Port, numbers
from faults.agent.reply import Refused

_SYN, _PUSH = b"\x02", b"\x08"
_NO_TCP_OPTIONS = b"\x50"
"""The header length of a probe. The kernel's SYN segments always have options."""

Pair = tuple[str, str]


class NodeTraffic:
    """The handler of the ``traffic`` request. Counters last from a key's first request to its last."""

    def __init__(self, nodes: WatchedNodes, sockets: Sockets) -> None:
        self._nodes, self._sockets = nodes, sockets
        self._counters: dict[str, dict[str, UdpCounters]] = {}
        """By request key and node."""
        self._created = 0
        nodes.on_change(self._release_nodes)

    def check(self, key: str, of: Mapping[str, Any], *, each: bool) -> Task[dict[str, Any]]:
        """Find the senders that have traffic on the links ``of``. Raises Refused.

        Without ``each``, one sender is enough.
        """
        pairs = crossing(of["blocks"], [one[:2] for one in of["cut"]])
        ports = ports_between(of["blocks"], of["cut"])
        counters = self._counters.setdefault(key, {})
        table = yield from self._sockets.table({n for pair in pairs for n in pair} - self._nodes.far.keys())
        streams = [*table.streams(pairs), *table.relayed(pairs)]
        streams = at_ports(streams, ports, self._nodes.ports) if ports else streams
        senders = {a if (a, b) in pairs else b for a, b, _, _ in streams}
        errors = []
        until = monotonic() + SLICE_S
        for name in sorted({a for a, _ in pairs} - senders - self._nodes.far.keys()):
            if (senders and not each) or self._counters.get(key) is not counters:
                break
            try:
                senders.update(a for a, _ in self._flows(counters, self._nodes.get(name), pairs, ports))
            except (OSError, Refused) as error:
                errors.append(f"packets cannot be counted at {name} ({error}); this needs Linux 5.12")
            if monotonic() >= until:
                yield None
                until = monotonic() + SLICE_S
        return {"senders": sorted(senders), "errors": errors[:1]}

    def release(self, key: str) -> None:
        """Remove a key's counters in the background, because each removal waits for an RCU grace period."""
        counters = list(self._counters.pop(key, {}).values())
        if counters:
            threading.Thread(target=_close, args=(counters,), daemon=True).start()

    def close(self) -> None:
        """Remove all counters."""
        for key in list(self._counters):
            self.release(key)

    def _release_nodes(self, names: frozenset[str]) -> None:
        for counters in self._counters.values():
            _close([counters.pop(name) for name in names & counters.keys()])

    def _flows(
        self,
        counters: dict[str, UdpCounters],
        node: WatchedNode,
        pairs: set[Pair],
        ports: Mapping[Pair, set[Port]],
    ) -> Iterator[Pair]:
        """Yield the pairs on which the node has sent a packet. The first call starts counting."""
        if node.lacks_namespace:
            return
        if node.name not in counters:
            self._created += 1
            with self._nodes.inside(node):
                counters[node.name] = UdpCounters(
                    f"_sent{self._created}", nft.HOOK_POSTROUTING, _selectors(attempts=bool(ports))
                )
        versions = {6 if ":" in address else 4 for address in (node.address, *node.others)}
        flows = [decode(flow) for version in versions for flow, _ in counters[node.name].read(version)]
        peers = [
            n for n in (*self._nodes, *self._nodes.far.values()) if flows and (node.name, n.name) in pairs
        ]
        own = _addresses(node)
        for peer in peers:
            blocked, addresses = ports.get((node.name, peer.name)), _addresses(peer)
            here, there = (numbers(self._nodes.ports_of(n.name), blocked or ()) for n in (node, peer))
            if any(
                (blocked is None or source_port in here or port in there)
                and not (
                    self._nodes.is_probe_port(node, source_port) or self._nodes.is_probe_port(peer, port)
                )
                for source, target, source_port, port in flows
                if source in own and target in addresses
            ):
                yield node.name, peer.name


def _close(counters: list[UdpCounters]) -> None:
    for one in counters:
        one.close()


def _addresses(node: WatchedNode) -> set[bytes]:
    return {
        socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text)
        for text in (node.address, *node.others)
    }


def _selectors(*, attempts: bool) -> list[list[bytes]]:
    """Match UDP datagrams and TCP data except port probes and, with ``attempts``, TCP handshakes."""
    first = nft.REG32_00

    def protocol(number: int) -> list[bytes]:
        return [nft.load_meta(nft.META_L4PROTO, first), nft.same(first, bytes([number]))]

    def tcp_flag(flag: bytes) -> list[bytes]:
        is_set = [nft.load_transport(13, 1, first), nft.masked(first, flag), nft.same(first, flag)]
        return [*protocol(socket.IPPROTO_TCP), *is_set]

    udp = protocol(socket.IPPROTO_UDP)
    handshake = [*tcp_flag(_SYN), nft.load_transport(12, 1, first), nft.differs(first, _NO_TCP_OPTIONS)]
    return [
        [*udp, nft.load_transport(8, len(PROBE_PREFIX), first), nft.differs(first, PROBE_PREFIX)],
        [*udp, nft.load_transport(4, 2, first), nft.between(first, b"\0\0", b"\0\x0b")],  # too short for it
        tcp_flag(_PUSH),
        *([handshake] if attempts else ()),
    ]
