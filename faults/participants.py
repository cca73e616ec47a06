"""Participants: the clients that fail together or separately, such as an execution client and a beacon node.

A node that belongs to no declared participant is a participant by itself, so the same code serves every
network. ``faults.voting`` derives which participants can vote.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from math import fsum
from typing import Protocol

Links = tuple[frozenset[str], frozenset[str]]
"""Every directed link from a node of the first set to another node of the second."""


class Client(Protocol):
    """The attributes of a node that place it in a participant."""

    @property
    def name(self) -> str:
        """The node's name."""

    @property
    def group(self) -> str:
        """The node's group, which is its layer."""

    @property
    def stake(self) -> float:
        """The participant's stake."""

    @property
    def participant(self) -> str:
        """The participant's number or name."""

    @property
    def consensus(self) -> bool:
        """Whether the layer carries the votes."""


class Participants:
    """An index of a network's nodes by participant. Results keep the order of their arguments."""

    def __init__(self, nodes: Iterable[Client] = ()) -> None:
        """Index the nodes by participant: the set of clients, one or more per layer, that votes as one."""
        self.nodes: Mapping[str, Client] = {node.name: node for node in nodes}
        clients: dict[str, list[str]] = {}
        for node in self.nodes.values():
            if node.participant:
                clients.setdefault(node.participant, []).append(node.name)
        self.members = {number: tuple(names) for number, names in clients.items()}
        """The clients of each declared participant."""
        self._clients = {name: names for names in self.members.values() for name in names}
        self.layers = tuple(dict.fromkeys(n.group for n in self.nodes.values() if n.participant))
        """The groups whose nodes are clients of participants."""
        self.consensus = next((n.group for n in self.nodes.values() if n.consensus), "")
        """The layer whose links carry the votes; empty if the network does not name it."""
        self._stakes: Mapping[str, float] = {}

    def with_stakes(self, stakes: Mapping[str, float]) -> Participants:
        """Return a copy in which the participants of these nodes have other stakes."""
        changed = copy(self)
        changed._stakes = {self.key(node): stake for node, stake in stakes.items()}
        return changed

    @property
    def declared(self) -> bool:
        """Whether the network declares participants."""
        return bool(self.members)

    @property
    def noun(self) -> str:
        """The plural for what amounts and quorums count."""
        return "participants" if self.declared else "nodes"

    def clients(self, node: str) -> tuple[str, ...]:
        """Return the nodes of this node's participant, including the node."""
        return self._clients.get(node) or (node,)

    def key(self, node: str) -> str:
        """Return the identifier of the node's participant: the name of its first client."""
        return self.clients(node)[0]

    def layer(self, node: str) -> str:
        """Return the node's layer, or an empty string if it is not a client of a declared participant."""
        return self.nodes[node].group if node in self._clients else ""

    def carries_votes(self, node: str) -> bool:
        """Return whether the node's links to other participants may carry votes.

        They may unless a consensus layer is declared and the node is a client of another layer.
        """
        return not self.consensus or self.layer(node) in ("", self.consensus)

    def title(self, node: str) -> str:
        """Return ``participant 2``, or the name of a node that stands alone."""
        return f"participant {self.nodes[node].participant}" if node in self._clients else node

    def split(self, names: Iterable[str]) -> list[tuple[str, ...]]:
        """Group the names by participant."""
        by_participant: dict[str, list[str]] = {}
        for name in names:
            by_participant.setdefault(self.key(name), []).append(name)
        return [tuple(clients) for clients in by_participant.values()]

    def representatives(self, names: Iterable[str]) -> list[str]:
        """Return one of the names for each participant, from the consensus layer if possible."""
        return [
            next((name for name in clients if self.layer(name) == self.consensus), clients[0])
            for clients in self.split(names)
        ]

    def whole(self, names: Iterable[str]) -> list[str]:
        """Return all clients of the participants that the names belong to."""
        return [client for key in dict.fromkeys(map(self.key, names)) for client in self.clients(key)]

    def count(self, names: Iterable[str]) -> int:
        """Count the participants that the names belong to."""
        return len(set(map(self.key, names)))

    def stake(self, names: Iterable[str]) -> float:
        """Sum the stake of the participants that the names belong to."""
        keys = dict.fromkeys(map(self.key, names))
        return fsum(self._stakes.get(key, self.nodes[key].stake) for key in keys)

    def external_links(self, sources: Iterable[str], targets: Iterable[str]) -> list[Links]:
        """Return the links from ``sources`` to ``targets``, except those inside a participant.

        The result has (senders, receivers) entries, each of which links all its senders to all its receivers.
        For example, let a1 and a2 be the clients of one participant. The links from {a1, b} to {a2, c} then
        become ({a1}, {c}) and ({b}, {a2, c}).
        """
        senders, receivers = frozenset(sources), frozenset(targets)
        links: list[Links] = []
        for clients in self.members.values():
            own_senders, own_receivers = senders.intersection(clients), receivers.intersection(clients)
            has_internal_link = own_senders and own_receivers and len(own_senders | own_receivers) > 1
            if has_internal_link:
                # Give this participant's senders their own entry, without its receivers.
                links.append((own_senders, receivers - own_receivers))
                senders -= own_senders
        links.append((senders, receivers))  # all remaining senders
        return [(from_nodes, to_nodes) for from_nodes, to_nodes in links if from_nodes and to_nodes]

    def spares_internal_links(self, one: Iterable[str], two: Iterable[str]) -> bool:
        """Return whether a fault between two node sets leaves the links inside each participant unaffected.

        It does if the sets have a layer in common and span several participants. For example, a cut between
        "all nodes" and "all nodes" separates the participants, but each beacon node keeps its execution
        client. A cut between the beacon nodes and the execution clients has no common layer: it is meant to
        hit the links inside the participants.
        """
        first, second = frozenset(one), frozenset(two)
        # The empty layer stands for nodes that belong to no declared participant.
        shared_layers = (set(map(self.layer, first)) & set(map(self.layer, second))) - {""}
        return bool(shared_layers) and self.count(first | second) > 1
