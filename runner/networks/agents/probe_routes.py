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

    def passes_udp(self, a: str, b: str) -> bool:
        """Return whether UDP probes pass both ways between two nodes."""
        return not any(pair in self.routed or pair in self.unreachable for pair in ((a, b), (b, a)))

    def rows(self) -> list[list[Any]]:
        """Return the ``routes`` field: rows of sender, receiver, IP protocol and [address, port] targets."""
        rows: list[list[Any]] = []
        for (sender, receiver), targets in self.routed.items():
            protocol, _, _ = targets[0]  # all targets of a pair have the same protocol
            rows.append([sender, receiver, protocol, [[address, port] for _, address, port in targets]])
        return rows


def survey_routes(
    request: Callable[..., Any], hosts: Mapping[str, str], declared: Mapping[str, Collection[int]]
) -> ProbeRoutes:
    """Find out how reachability probes can travel between nodes on different hosts. Raises LinkError.

    Probes normally use UDP ports of their own. Where a firewall or NAT blocks those, the receiver's
    ``declared`` ports are tried, and then the ports at which other nodes are connected to it. ``hosts`` maps
    each node to its host, and ``request`` sends a request to the agents.
    """
    survey = _Survey(request, hosts)
    survey.send_and_collect()  # all hosts listen before any sends
    # First try the default UDP ports. Nothing has been sent yet, so every pair still counts as blocked.
    all_pairs = survey.udp_blocked()
    survey.probe(all_pairs)
    # Where those are blocked, try the receiver's declared ports.
    survey.probe([(sender, receiver, *declared[receiver]) for sender, receiver in survey.udp_blocked()])
    # Where there is still no route, try the ports that existing connections to the receiver use.
    if pairs := survey.unreachable():
        dialed = _dialed_ports(request, list(hosts))
        survey.probe([(sender, receiver, *dialed[receiver]) for sender, receiver in pairs])
    survey.send_and_collect(last=True)
    return ProbeRoutes(survey.routed(), frozenset(survey.unreachable()))


class _Survey:
    """Sends probes between nodes on different hosts, and records which of them arrive."""

    def __init__(self, request: Callable[..., Any], hosts: Mapping[str, str]) -> None:
        """``request`` sends a request to the agents, and ``hosts`` maps each node to its host."""
        self._request = request
        self._arrived: dict[Pair, set[Target]] = {
            (sender, receiver): set()
            for sender in hosts
            for receiver in hosts
            if hosts[sender] != hosts[receiver]
        }

    def send_and_collect(self, pairs: Sequence[Sequence[Any]] = (), *, last: bool = False) -> None:
        """Have the agents probe ``pairs``, and record the probes that arrived. ``last`` ends the survey."""
        reply = self._request("survey", monitor=True, pairs=pairs, last=last, within_s=30)
        for sender, receiver, protocol, address, port in reply["arrived"]:
            self._arrived[sender, receiver].add((protocol, address, port))

    def probe(self, pairs: Sequence[Sequence[Any]]) -> None:
        """Send probes for ``pairs``, and record which of them arrive.

        Each entry is (sender, receiver), optionally followed by the ports to try. Probes can be lost, so they
        are sent up to ``ATTEMPTS`` times. Stop early once the default UDP probes have arrived for every pair
        of the survey.
        """
        for _ in range(ATTEMPTS if pairs else 0):
            self.send_and_collect(pairs)
            self.send_and_collect()  # without pairs, this only collects
            if not self.udp_blocked():
                return
            time.sleep(TRANSIT_S)
        self.send_and_collect()  # collect late arrivals

    def udp_blocked(self) -> list[Pair]:
        """Return the pairs for which the default UDP probes have not all arrived."""
        return [
            pair
            for pair, targets in self._arrived.items()
            if sum(protocol == _DATAGRAM for protocol, _, _ in targets) < _DATAGRAM_PORTS
        ]

    def routed(self) -> dict[Pair, list[Target]]:
        """Return the targets to probe instead, for the pairs whose default UDP probes are blocked."""
        return {
            pair: targets for pair in self.udp_blocked() if (targets := _choose_targets(self._arrived[pair]))
        }

    def unreachable(self) -> list[Pair]:
        """Return the pairs whose default UDP probes are blocked, and that have no other route."""
        return [pair for pair in self.udp_blocked() if not _choose_targets(self._arrived[pair])]


def _dialed_ports(request: Callable[..., Any], nodes: Sequence[str]) -> dict[str, set[int]]:
    """Return the ports at which each node has connections from the others, such as its published ports."""
    listening = request("sockets", monitor=True, within_s=30)["listening"]
    dialed: dict[str, set[int]] = {node: set() for node in nodes}
    # One block with all nodes, cut from itself, selects every pair.
    all_pairs = {"blocks": [nodes], "cut": [[0, 0]]}
    for node_name, peer, stream_key, _ in request("streams", monitor=True, of=all_pairs, within_s=30)[
        "streams"
    ]:
        # A stream key has the local and the remote end, separated by ``>``. Each begins with its port.
        local, remote = (int(end.partition(".")[0]) for end in stream_key.split(">"))
        if local not in listening[node_name]:  # this node is the client, so ``remote`` is the dialled port
            dialed[peer].add(remote)
    return dialed


def _choose_targets(arrived: Collection[Target]) -> list[Target]:
    """Choose the targets at which to probe a pair of nodes whose default UDP probes are blocked.

    ``arrived`` has the (protocol, address, port) targets that the survey reached. Only one protocol is used,
    TCP if possible. Rather than every combination of address and port, the result has one target for each
    port and one for each address. The default UDP probes (``_DATAGRAM``) are ignored.
    """
    # TCP's protocol number is lower than UDP's.
    preferred = min((protocol for protocol, _, _ in arrived if protocol != _DATAGRAM), default=None)
    usable = sorted((protocol, address, port) for protocol, address, port in arrived if protocol == preferred)
    one_per_port = {port: (protocol, address, port) for protocol, address, port in usable}
    one_per_address = {address: (protocol, address, port) for protocol, address, port in usable}
    return list(dict.fromkeys([*one_per_port.values(), *one_per_address.values()]))
