"""Detection of traffic across a partition from repeated connection samples. Pure.

Partitioned nodes keep reconnecting, so connections opened after the first sample count too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, product
from typing import Any

MAX_SAMPLES = 6
"""The maximum number of connection samples in one phase."""
MIN_INTERVAL_S = 1.5
"""The minimum interval between samples, unless only the first and the last are taken."""
UNIX = "are connected by a Unix socket, which a partition cannot block"
SHARED_NAMESPACE = "share a network namespace, and no connection between them was seen to stall"
UNIDENTIFIED = (
    "may be connected through NAT: both carry traffic for {protocol} port {port} with addresses that "
    "belong to no known node; list all private and public addresses of the nodes under 'addresses'"
)
UNCOUNTED = (
    "may be connected over UDP: packets cannot be counted at {node} ({error}); this needs nftables and "
    "Linux 5.12, or set 'udp: {{ports: []}}' if the nodes do not peer over UDP"
)

Key = tuple[str, str, str]


def sample_times(first: float, last: float) -> list[float]:
    """Return evenly spaced sample times from ``first`` to ``last``."""
    steps = max(1, min(MAX_SAMPLES - 1, int((last - first) / MIN_INTERVAL_S)))
    return [first + (last - first) * i / steps for i in range(steps + 1)]


class PartitionTraffic:
    """Accumulator of ordered samples, each a list of ``[a, b, connection, bytes acknowledged]``."""

    def __init__(self) -> None:
        self._since: float | None = None
        self._last: dict[Key, int] = {}
        self._moved: set[Key] = set()
        self._idle: set[Key] = set()
        self._there: set[tuple[str, str]] = set()
        """The node pairs that had a connection in any sample before the last."""
        self._unix: set[tuple[str, str]] = set()
        self._together: set[tuple[str, str]] = set()
        self._unidentified: dict[tuple[Any, ...], int] | None = None
        self._active: dict[tuple[str, str, int], dict[str, set[int]]] = {}
        """(protocol, direction, server port) → node → client ports of unidentified traffic."""
        self._known_ports: dict[int, set[str]] = {}
        """Port number → the nodes that used it across the partition by known addresses."""
        self._udp_errors: dict[str, str] = {}
        self._cuts: Mapping[str, Any] = {"blocks": (), "cut": ()}

    @property
    def is_empty(self) -> bool:
        """Whether no sample has been recorded."""
        return self._since is None

    def record(
        self,
        at: float,
        streams: Iterable[Sequence[Any]],
        unix: Iterable[Sequence[str]] = (),
        together: Iterable[Sequence[str]] = (),
    ) -> None:
        """Record the sample taken at ``at``.

        ``unix`` lists node pairs connected by a Unix socket, and ``together`` those that share a network
        namespace.
        """
        self._there |= {(a, b) for a, b, _ in self._last}
        self._unix |= {(a, b) for a, b in unix}
        self._together |= {(a, b) for a, b in together}
        now = {(a, b, str(key)): acked for a, b, key, acked in streams}
        for key in now.keys() & self._last.keys():
            (self._moved if now[key] > self._last[key] else self._idle).add(key)
        self._last = now
        self._since = at if self._since is None else self._since
        self._until = at

    def record_unidentified(self, reply: Mapping[str, Any], cuts: Mapping[str, Any]) -> None:
        """Record the traffic with unknown addresses in a ``streams`` reply."""
        rows = {"TCP": reply.get("unidentified", ()), "UDP": reply.get("udp_unidentified", ())}
        now = {(protocol, *key): count for protocol in rows for *key, count in rows[protocol]}
        for key, count in now.items():
            if self._unidentified is not None and count > self._unidentified.get(key, 0):
                protocol, node, direction, port, client_port = key[:5]
                nodes = self._active.setdefault((protocol, direction, port), {})
                nodes.setdefault(node, set()).add(client_port)
        self._unidentified, self._cuts = now, cuts
        for a, b, port in reply.get("udp_identified", ()):
            self._known_ports.setdefault(port, set()).update((a, b))
        for a, b, ends, _ in reply.get("streams", ()):
            for port in re.findall(r"(?:^|>)(\d+)", str(ends)):
                self._known_ports.setdefault(int(port), set()).update((a, b))
        self._udp_errors.update(reply.get("udp_errors", ()))

    def journal_fields(self) -> dict[str, Any]:
        """Return the journal fields: the pairs that had traffic and the count of idle connections."""
        return {
            "moved": sorted({(a, b) for a, b, _ in self._moved}),
            "idle": len(self._idle - self._moved),
            **({"beyond": beyond} if (beyond := self._bypasses() + self._through_nat()) else {}),
            "from": self._since,
            "to": self._until,
        }

    def _bypasses(self) -> list[tuple[str, str, str]]:
        """Return the pairs whose traffic may bypass the partition, with the reasons.

        In a shared network namespace, a packet may use any local address. Only a stalled connection shows
        that the partition affects the nodes themselves.
        """
        unseen = {(a, b) for a, b in self._together if not {(a, b), (b, a)} & self._there}
        return [(a, b, UNIX) for a, b in sorted(self._unix)] + [
            (a, b, SHARED_NAMESPACE) for a, b in sorted(unseen - self._unix)
        ]

    def _through_nat(self) -> list[tuple[str, str, str]]:
        """Return a pair of partitioned nodes whose unidentified connections could be with each other.

        Nodes may also have peers outside the network. Their traffic is accepted if the client ports differ,
        and both nodes were seen to use known addresses across the partition. For UDP they must have done so
        on the same port number, because each protocol of a node may advertise a different address.
        """
        connected = {node for pair in self._there for node in pair}
        for (protocol, direction, port), clients in sorted(self._active.items()):
            servers = self._active.get((protocol, "in", port), {}) if direction != "in" else {}
            identified = connected if protocol == "TCP" else self._known_ports.get(port, set())
            for a, b in self._separated(clients, servers):
                same_ports = clients[a] & servers[b]
                # Packets to a known address are normally dropped, so only their source port is evidence.
                is_possible = direction == "out" or same_ports
                if same_ports - {port} or (is_possible and not {a, b} <= identified):
                    return [(a, b, UNIDENTIFIED.format(protocol=protocol, port=port))]
        for a, b in self._separated(self._udp_errors.keys() - connected, chain(*self._cuts["blocks"])):
            return [(a, b, UNCOUNTED.format(node=a, error=self._udp_errors[a]))]
        return []

    def _separated(self, these: Iterable[str], those: Iterable[str]) -> Iterator[tuple[str, str]]:
        """Yield the pairs that the partition separates in either direction."""
        block = {node: i for i, nodes in enumerate(self._cuts["blocks"]) for node in nodes}
        cut = {frozenset(one[:2]) for one in self._cuts["cut"]}
        for a, b in product(sorted(these), sorted(those)):
            if a != b and frozenset((block.get(a), block.get(b))) in cut:
                yield a, b
