"""Finds out how reachability probes can pass between hosts, before any fault is injected.

Heartbeats and scans normally use UDP ports of their own. Where a firewall or NAT blocks those, they are
routed through the receiver's own ports. Partitions cannot be verified on a pair that has no route.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

Pair = tuple[str, str]
Target = tuple[int, str, int]
"""IP protocol, address and port."""

ATTEMPTS = 3
TRANSIT_S = 0.3
"""The time allowed for each attempt's probes to arrive."""
_DATAGRAM, _DATAGRAM_PORTS = 0, 2


@dataclass(frozen=True)
class ProbeRoutes:
    """The ordered node pairs that UDP probes do not reach: ``routed`` otherwise, or ``unreachable``."""

    routed: Mapping[Pair, list[Target]] = field(default_factory=dict)
    unreachable: frozenset[Pair] = frozenset()

    def rows(self) -> list[list[Any]]:
        """Return the ``routes`` field of the agent protocol."""
        return [[*pair, to[0][0], [list(one[1:]) for one in to]] for pair, to in self.routed.items()]


def survey_routes(
    request: Callable[..., Any], hosts: Mapping[str, str], declared: Mapping[str, Collection[int]]
) -> ProbeRoutes:
    """Probe all pairs of nodes on different hosts, given each node's host and ports. Raises LinkError."""
    arrived: dict[Pair, set[Target]] = {(a, b): set() for a in hosts for b in hosts if hosts[a] != hosts[b]}

    def step(pairs: Sequence[Sequence[Any]] = (), *, last: bool = False) -> None:
        reply = request("survey", eye=True, pairs=pairs, last=last, within_s=30)
        for a, b, protocol, address, port in reply["arrived"]:
            arrived[a, b].add((protocol, address, port))

    def blocked() -> list[Pair]:
        return [p for p, to in arrived.items() if sum(one[0] == _DATAGRAM for one in to) < _DATAGRAM_PORTS]

    def unreachable() -> list[Pair]:
        return [pair for pair in blocked() if not _choose_targets(arrived[pair])]

    def probe(pairs: Sequence[Sequence[Any]]) -> None:
        for _ in range(ATTEMPTS if pairs else 0):
            step(pairs)
            step()
            if not blocked():
                return
            time.sleep(TRANSIT_S)
        step()

    step()  # all hosts listen before any sends
    probe(blocked())
    probe([(a, b, *declared[b]) for a, b in blocked()])
    if pairs := unreachable():
        dialed = _dialed_ports(request, list(hosts))
        probe([(a, b, *dialed[b]) for a, b in pairs])
    step(last=True)
    routed = {pair: targets for pair in blocked() if (targets := _choose_targets(arrived[pair]))}
    return ProbeRoutes(routed, frozenset(unreachable()))


def _dialed_ports(request: Callable[..., Any], nodes: Sequence[str]) -> dict[str, set[int]]:
    """Return the ports at which each node has connections from the others, such as its published ports."""
    listening = request("sockets", eye=True, within_s=30)["listening"]
    dialed: dict[str, set[int]] = {node: set() for node in nodes}
    all_pairs = {"blocks": [nodes], "cut": [[0, 0]]}
    for a, b, key, _ in request("streams", eye=True, of=all_pairs, within_s=30)["streams"]:
        local, remote = (int(end.partition(".")[0]) for end in key.split(">"))
        if local not in listening[a]:
            dialed[b].add(remote)
    return dialed


def _choose_targets(arrived: Collection[Target]) -> list[Target]:
    """Choose targets of one protocol, preferably TCP, that cover each open port and each address."""
    protocol = min((one[0] for one in arrived if one[0] != _DATAGRAM), default=None)
    usable = sorted(one for one in arrived if one[0] == protocol)
    per_port, per_address = ({one[part]: one for one in usable}.values() for part in (2, 1))
    return list(dict.fromkeys([*per_port, *per_address]))
