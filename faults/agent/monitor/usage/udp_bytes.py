"""The UDP payload that each node has sent to other nodes.

UDP sockets have no counters, so nftables counts the packets. Most nodes use no UDP, and a namespace gets its
rules only once it has a UDP socket that is not Seatrial's.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from time import monotonic, thread_time

from faults.agent.kernel import nft
from faults.agent.monitor.connections.node_traffic import own_datagrams
from faults.agent.monitor.connections.udp_counters import UdpCounters, bound_ports, decode
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

_SEARCH_LOAD = 0.001
"""The fraction of a core that looking for UDP sockets may take."""
_HEADER_BYTES = {4: 28, 6: 48}


@dataclass
class _Namespace:
    nodes: Collection[str] = ()
    searched_at: float = 0.0
    search_s: float = 0.0
    counters: UdpCounters | None = None
    has_failed: bool = False
    flows: dict[bytes, tuple[Sequence[str], int]] = field(default_factory=dict)
    """Flow key → the nodes that may be its sender, and its counted bytes."""


class UdpBytes:
    """Accumulates the bytes of each node across flows."""

    def __init__(self, nodes: WatchedNodes, flows: UdpFlows) -> None:
        self._nodes, self._owners_of = nodes, flows.owners_of
        self._namespaces: dict[tuple[int, int], _Namespace] = {}
        self._totals: Counter[str] = Counter()
        self._ambiguous: set[str] = set()
        self._changed: set[str] = set()
        """The nodes whose namespace was closed while the last update yielded, or since."""
        self._tables_created = 0
        nodes.on_change(self._release)

    def update(self) -> Task[Mapping[str, int]]:
        """Read the counters. Return the totals of the nodes for which they are known."""
        self._changed.clear()
        by_namespace: dict[tuple[int, int], list[WatchedNode]] = {}
        for node in self._nodes:
            if not node.lacks_namespace:
                by_namespace.setdefault(node.identity, []).append(node)
        unknown: set[str] = set()
        slice_end = monotonic() + SLICE_S
        for identity, nodes in by_namespace.items():
            if nodes[0].name in self._changed:
                continue
            namespace = self._namespaces.get(identity) or self._namespaces.setdefault(identity, _Namespace())
            namespace.nodes = [node.name for node in nodes]
            try:
                if namespace.counters is None and not namespace.has_failed:
                    self._search(namespace, nodes, len(by_namespace))
                self._read(namespace, nodes)
            except (OSError, Refused):
                self._close([namespace])
                namespace.has_failed = True
            if namespace.has_failed:
                unknown.update(namespace.nodes)
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        unknown |= self._ambiguous
        # A node that returns from another host counts from 0.
        self._totals = Counter({node.name: self._totals[node.name] for node in self._nodes})
        return {name: total for name, total in self._totals.items() if name not in unknown}

    def close(self) -> None:
        """Remove all counters."""
        self._close(list(self._namespaces.values()))
        self._namespaces.clear()

    def _release(self, names: frozenset[str]) -> None:
        changed = [key for key, one in self._namespaces.items() if not names.isdisjoint(one.nodes)]
        self._close([self._namespaces.pop(key) for key in changed])
        self._ambiguous -= names
        self._changed |= names

    @staticmethod
    def _close(namespaces: list[_Namespace]) -> None:
        """Remove counters in the background, because each removal waits for an RCU grace period."""
        for namespace in namespaces:
            if namespace.counters is not None:
                threading.Thread(target=namespace.counters.close, daemon=True).start()
                namespace.counters = None

    def _search(self, namespace: _Namespace, nodes: list[WatchedNode], namespace_count: int) -> None:
        """Start counting if a node has a UDP socket."""
        now, began = monotonic(), thread_time()
        if now < namespace.searched_at + namespace.search_s * namespace_count / _SEARCH_LOAD:
            return
        with self._nodes.inside(nodes[0]):
            ports = bound_ports().values()
            if any(not any(self._nodes.is_probe_port(node, port) for node in nodes) for port in ports):
                self._tables_created += 1
                suffix = f"_bytes{self._tables_created}"
                namespace.counters = UdpCounters(suffix, nft.HOOK_POSTROUTING, own_datagrams())
        namespace.searched_at, namespace.search_s = now, thread_time() - began

    def _read(self, namespace: _Namespace, nodes: list[WatchedNode]) -> None:
        if namespace.counters is None:
            return
        flows = {}
        for version in {6 if ":" in one else 4 for node in nodes for one in (node.address, *node.others)}:
            for key, size, packets in namespace.counters.read_sizes(version):
                senders, counted = namespace.flows.get(key) or (self._senders(key, nodes), 0)
                payload = size - packets * _HEADER_BYTES[version]
                flows[key] = senders, payload
                if len(senders) == 1:
                    self._totals[senders[0]] += payload - counted if payload >= counted else payload
                else:
                    self._ambiguous.update(senders)
        namespace.flows = flows

    def _senders(self, key: bytes, nodes: list[WatchedNode]) -> list[str]:
        """Return which of a namespace's nodes may have sent a flow to another node."""
        source, dialled, source_port, dialled_port = decode(key)
        target, port = self._nodes.untranslated(nodes[0], source_port, dialled, dialled_port)
        senders = self._owners_of(source, source_port) if nodes[0].shared else nodes
        ends = [(node, source_port) for node in senders if node in nodes]
        receivers = [(node, port) for node in self._owners_of(target, port)]
        if any(self._nodes.is_probe_port(*end) for end in (*ends, *receivers)):
            return []
        declared = [self._nodes.ports_of(node.name).values() for node, _ in (*ends, *receivers)]
        if nodes[0].shared and any(declared) and not any({source_port, port} & {*one} for one in declared):
            return []  # another program on the host
        return [node.name for node, _ in ends if any(other.name != node.name for other, _ in receivers)]
