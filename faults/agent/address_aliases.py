"""Aliases: the translated addresses under which nodes see each other. No I/O.

A Service address, a node port or a published port stands for a server. Source NAT gives the client of each
flow an alias too. Faults and observers treat an alias like the node's own address.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from ipaddress import ip_address
from typing import NamedTuple

from faults.agent.kernel.conntrack import Endpoint, Translation


class Alias(NamedTuple):
    """``address`` and ``port`` stand for ``node_port`` of ``node``, in flows to the port ``server_port``.

    With ``viewer``, this is so only for that node. With ``viewer_port`` too, it is so only for the flow from
    that port, because the address is balanced over several servers.
    """

    address: str
    port: int
    node: str
    node_port: int
    server_port: int
    viewer: str = ""
    viewer_port: int = 0
    is_proxy: bool = False
    """Whether a proxy may serve the address, so that the server cannot recognize its client."""
    first_clients: str = ""
    """The nodes that dialled the address before it was known, separated by spaces."""

    def is_seen_by(self, name: str) -> bool:
        """Return whether the node ``name`` may meet the alias."""
        return self.node != name and self.viewer in ("", name)


class AliasIndex:
    """Finds the node behind the remote end of a flow."""

    def __init__(self, aliases: Iterable[Alias] = ()) -> None:
        self._aliases = {(ip_address(a.address).packed, a.port, a.viewer, a.viewer_port): a for a in aliases}

    def __bool__(self) -> bool:
        return bool(self._aliases)

    def find(self, viewer: str, viewer_port: int, address: bytes, port: int) -> Alias | None:
        """Return the alias that a flow from ``viewer_port`` of ``viewer`` to a packed address meets."""
        for scope in ((viewer, viewer_port), (viewer, 0), ("", 0)):
            if alias := self._aliases.get((address, port, *scope)):
                return alias if alias.node != viewer else None
        return None


class AliasLearner:
    """Derives aliases from a host's translations. A server's alias is remembered after its flows end."""

    def __init__(self) -> None:
        self._first_clients: dict[Endpoint, str] = {}
        self._servers: dict[Endpoint, set[tuple[str, int]]] = {}
        """Dialled address → the (node, port) pairs that it has led to."""
        self._node_at: dict[str, str] = {}
        """It keeps a replaced pod's former address, to which old flows lead."""
        self._known: set[tuple[Endpoint, Endpoint]] = set()
        self.missed: set[Alias] = set()
        """The aliases of the new UDP flows and finished new connections since the previous ``learn``."""

    def learn(
        self, flows: Iterable[Translation], node_at: Mapping[str, str], remote: Iterable[Alias]
    ) -> tuple[set[Alias], set[Alias]]:
        """Return (the aliases to share with other hosts, the aliases to apply).

        ``node_at`` maps the nodes' own addresses to their names. ``remote`` has what other hosts shared.
        A flow without a client stands for a proxy.
        """
        flows, remote = list(flows), list(remote)
        node_at = self._node_at = {**self._node_at, **node_at}
        masks = {(a.address, a.port): (a.node, a.node_port) for a in remote if a.viewer and not a.viewer_port}
        far: dict[Endpoint, set[tuple[str, int]]] = {}
        clients: dict[Endpoint, set[str]] = {}
        for alias in remote:
            if not alias.viewer:
                clients.setdefault((alias.address, alias.port), set()).update(alias.first_clients.split())
                far.setdefault((alias.address, alias.port), set()).add((alias.node, alias.node_port))

        def server_of(flow: Translation) -> tuple[str, int]:
            address, port = flow.server
            if address in node_at:
                return node_at[address], port
            behind = far.get(flow.server, ())  # another host translates the flow again
            return next(iter(behind)) if len(behind) == 1 else ("", 0)

        translated = [f for f in flows if f.dialled != f.server and f.dialled[0] not in node_at]
        for flow in translated:
            if server_of(flow)[0]:
                self._servers.setdefault(flow.dialled, set()).add(server_of(flow))
        servers = {
            dialled: self._servers.get(dialled, set()) | far.get(dialled, set())
            for dialled in (*self._servers, *far)
        }
        for flow in translated:  # an address may also lead to programs that are no nodes
            servers.get(flow.dialled, set()).add(server_of(flow))
        of_flows, self.missed = set(), set()
        for flow in flows:
            address, port = flow.client
            client, client_port = masks.get(flow.client) or (node_at.get(address, ""), port)
            clients.setdefault(flow.dialled, set()).update(client.split())
            name, server_port = server_of(flow)
            if not client or not name or client == name:
                continue
            own = []
            if flow.masked != flow.client and flow.masked[0] not in node_at:
                own.append(Alias(*flow.masked, client, client_port, server_port, name))
            if len(servers.get(flow.dialled, ())) > 1:
                own.append(Alias(*flow.dialled, name, server_port, server_port, client, client_port))
            of_flows.update(own)
            # A UDP flow has no end. Seatrial's own probes go to the nodes' own addresses.
            has_passed = flow.is_finished or (flow.is_udp and flow.dialled[0] not in node_at)
            if has_passed and (flow.client, flow.dialled) not in self._known:
                self.missed.update(own)
        self._known = {(flow.client, flow.dialled) for flow in flows}
        proxied = {flow.dialled for flow in flows if not flow.client[0]}
        unbalanced = {dialled: behind for dialled, behind in servers.items() if len(behind) == 1}
        for dialled in servers.keys() - self._first_clients.keys():
            self._first_clients[dialled] = " ".join(sorted(clients.get(dialled, ())))
        applied = (
            of_flows | self._server_aliases(unbalanced, proxied) | {alias for alias in remote if alias.viewer}
        )
        return of_flows | self._server_aliases(self._servers), applied

    def _server_aliases(
        self, servers: Mapping[Endpoint, set[tuple[str, int]]], proxied: Container[Endpoint] = ()
    ) -> set[Alias]:
        return {
            Alias(*end, node, port, port, is_proxy=end in proxied, first_clients=self._first_clients[end])
            for end, behind in servers.items()
            for node, port in behind
        }
