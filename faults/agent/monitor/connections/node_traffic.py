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
from faults.agent.monitor.probes.port_packets import PROBE_PREFIX
from faults.agent.protocol.ports import Port, numbers
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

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
        self._tables_created = 0
        nodes.on_change(self._release_nodes)

    def check(self, key: str, partition: Mapping[str, Any], *, each: bool) -> Task[dict[str, Any]]:
        """Find the senders that have traffic on the links that ``partition`` cuts. Raises Refused.

        A sender has traffic if it has a TCP connection on a cut link, or if it has sent a packet on one. With
        ``each``, look for all such senders; otherwise one is enough. The task yields between time slices, and
        returns the ``senders`` and at most one error.

        ``partition`` has ``blocks`` of node names and ``cut``, the pairs of block indexes, each optionally
        followed by ports. ``key`` identifies the packet counters that successive calls share.
        """
        pairs = crossing(partition["blocks"], [cut[:2] for cut in partition["cut"]])
        ports = ports_between(partition["blocks"], partition["cut"])
        counters = self._counters.setdefault(key, {})
        senders = yield from self._connected_senders(pairs, ports)
        errors = []
        slice_end = monotonic() + SLICE_S
        # Count packets at the remaining local senders.
        for name in sorted({sender for sender, _ in pairs} - senders - self._nodes.remote.keys()):
            # Stop if one sender is enough, or if the counters were released while this task yielded.
            if (senders and not each) or self._counters.get(key) is not counters:
                break
            try:
                senders.update(
                    sender
                    for sender, _ in self._pairs_with_packets(counters, self._nodes.get(name), pairs, ports)
                )
            except (OSError, Refused) as error:
                errors.append(f"packets cannot be counted at {name} ({error}); this needs Linux 5.12")
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        return {"senders": sorted(senders), "errors": errors[:1]}

    def _connected_senders(self, pairs: set[Pair], ports: Mapping[Pair, set[Port]]) -> Task[set[str]]:
        """Return the senders that have a TCP connection on a cut link.

        ``pairs`` has the cut links, as (sender, receiver). If a link is in ``ports``, only those ports are
        cut, and only connections on them count.
        """
        local_nodes = {node_name for pair in pairs for node_name in pair} - self._nodes.remote.keys()
        table = yield from self._sockets.table(local_nodes)
        streams = [*table.streams(pairs), *table.relayed(pairs)]
        streams = at_ports(streams, ports, self._nodes.ports) if ports else streams
        # A connection may be listed in either direction. Its sender is the end whose packets are cut.
        return {sender if (sender, receiver) in pairs else receiver for sender, receiver, _, _ in streams}

    def release(self, key: str) -> None:
        """Remove a key's counters in the background, because each removal waits for an RCU grace period."""
        counters = list(self._counters.pop(key, {}).values())
        if counters:
            threading.Thread(target=_close_counters, args=(counters,), daemon=True).start()

    def close(self) -> None:
        """Remove all counters."""
        for key in list(self._counters):
            self.release(key)

    def _release_nodes(self, names: frozenset[str]) -> None:
        """Remove the counters of nodes that have changed."""
        for counters in self._counters.values():
            _close_counters([counters.pop(name) for name in names & counters.keys()])

    def _pairs_with_packets(
        self,
        counters: dict[str, UdpCounters],
        node: WatchedNode,
        pairs: set[Pair],
        ports: Mapping[Pair, set[Port]],
    ) -> Iterator[Pair]:
        """Yield each cut link on which ``node`` has sent a packet since counting began.

        ``pairs`` has the cut links, as (sender, receiver). If a link is in ``ports``, only packets from or to
        those ports count. Seatrial's own probes never count.

        The first call for a node begins the counting, and adds the node's packet counters to ``counters``.
        """
        if node.lacks_namespace:
            return
        if node.name not in counters:
            self._tables_created += 1  # gives each nftables table a unique name
            with self._nodes.inside(node):
                counters[node.name] = UdpCounters(
                    f"_sent{self._tables_created}", nft.HOOK_POSTROUTING, _selectors(attempts=bool(ports))
                )
        ip_versions = {6 if ":" in address else 4 for address in (node.address, *node.others)}
        # Each counted flow is (source address, target address, source port, target port).
        flows = [decode(flow) for version in ip_versions for flow, _ in counters[node.name].read(version)]
        own_addresses = _packed_addresses(node)
        if not flows:
            return
        remote_nodes = self._nodes.remote.values()
        peers = [other for other in (*self._nodes, *remote_nodes) if (node.name, other.name) in pairs]
        for peer in peers:
            if self._has_cut_flow(node, peer, flows, own_addresses, ports.get((node.name, peer.name))):
                yield node.name, peer.name

    def _has_cut_flow(
        self,
        node: WatchedNode,
        peer: WatchedNode,
        flows: list[tuple[bytes, bytes, int, int]],
        own_addresses: set[bytes],
        cut_ports: set[Port] | None,
    ) -> bool:
        """Return whether a flow goes from ``node`` to ``peer`` on a cut port, and is not a probe.

        ``own_addresses`` are the packed addresses of ``node``. ``cut_ports`` is None if all ports are cut.
        """
        peer_addresses = _packed_addresses(peer)
        cut_own_ports = numbers(self._nodes.ports_of(node.name), cut_ports or ())
        cut_peer_ports = numbers(self._nodes.ports_of(peer.name), cut_ports or ())
        for source, dialled, source_port, dialled_port in flows:
            target, target_port = self._nodes.untranslated(node, source_port, dialled, dialled_port)
            if source not in own_addresses or target not in peer_addresses:
                continue
            is_cut = cut_ports is None or source_port in cut_own_ports or target_port in cut_peer_ports
            if not is_cut:
                continue
            if self._nodes.is_probe_port(node, source_port) or self._nodes.is_probe_port(peer, target_port):
                continue
            return True
        return False


def _close_counters(counters: list[UdpCounters]) -> None:
    for counter in counters:
        counter.close()


def _packed_addresses(node: WatchedNode) -> set[bytes]:
    return {
        socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
        for address in (node.address, *node.others)
    }


def own_datagrams() -> list[list[bytes]]:
    """Return alternative nftables matches for UDP datagrams, except Seatrial's port probes."""
    register, udp = nft.REG32_00, nft.is_transport(socket.IPPROTO_UDP)
    load_length = nft.load_transport(offset=4, length=2, register=register)
    load_prefix = nft.load_transport(offset=8, length=len(PROBE_PREFIX), register=register)
    with_other_prefix = [*udp, load_prefix, nft.differs(register, PROBE_PREFIX)]
    # A datagram of at most 11 (0x0b) bytes has no room for the 4-byte prefix after its 8-byte header.
    too_short_for_prefix = [*udp, load_length, nft.between(register, b"\0\0", b"\0\x0b")]
    return [with_other_prefix, too_short_for_prefix]


def _selectors(*, attempts: bool) -> list[list[bytes]]:
    """Return alternative nftables matches for the nodes' own packets, as opposed to Seatrial's port probes.

    They match UDP datagrams and TCP segments with the PSH flag. With ``attempts``, they also match TCP SYNs.
    """
    register = nft.REG32_00

    def tcp_flag(flag: bytes) -> list[bytes]:
        load_flags = nft.load_transport(offset=13, length=1, register=register)
        is_set = [load_flags, nft.masked(register, flag), nft.same(register, flag)]
        return [*nft.is_transport(socket.IPPROTO_TCP), *is_set]

    load_tcp_header_length = nft.load_transport(offset=12, length=1, register=register)
    selectors = [*own_datagrams(), tcp_flag(_PUSH)]
    if attempts:
        # The kernel's SYNs always have TCP options, whereas a probe's SYN has none.
        selectors.append([*tcp_flag(_SYN), load_tcp_header_length, nft.differs(register, _NO_TCP_OPTIONS)])
    return selectors
