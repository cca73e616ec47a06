"""The layers of a network, such as execution and consensus, and the units of their facts.

Nodes are kept apart only if their queries declare different layers. A node without a layer is compared with
the nodes of every layer.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from faults.fault import NodeInfo
from faults.participants import Participants

EPOCH, SLOT = "epoch", "slot"


@dataclass(frozen=True)
class Declaration:
    """What a node's queries declare."""

    layer: str = ""
    facts: frozenset[str] = frozenset()
    layered: frozenset[str] = frozenset()
    """The ``facts`` that belong to the layer. The others mean the same in every layer."""
    units: Mapping[str, str] = field(default_factory=dict)
    has_volatile_finality: bool = False
    grows_on_demand: bool = False
    rereads_finality: bool = False

    def provides(self, fact: str) -> bool:
        """Return whether a query provides a fact. The height of ``head`` stands in for ``height``."""
        return fact in self.facts or (fact == "height" and "head" in self.facts)

    def in_head_units(self, fact: str) -> str:
        """Return the name of the fact that gives the same block as ``fact``, but in the unit of ``head``.

        For example, if ``head`` counts slots and ``finalized`` counts epochs, ``finalized`` gives
        ``finalized_slot``. Return ``fact`` itself if its unit does not differ, or if the node has no such
        fact.
        """
        head_unit = self.units.get("head")
        equivalent_fact = f"{fact}_{head_unit}"
        has_other_unit = self.units.get(fact, head_unit) != head_unit
        return equivalent_fact if has_other_unit and equivalent_fact in self.facts else fact


UNDECLARED = Declaration()


class Layers:
    """The declarations of a run's nodes. ``groups`` has them by group name."""

    def __init__(
        self, nodes: Sequence[NodeInfo] = (), groups: Mapping[str, Declaration] | None = None
    ) -> None:
        """Look up what each node's group declares, and which other nodes belong to the same participant."""
        self._nodes = nodes
        participants = Participants(nodes)
        self._declared = {node.name: (groups or {}).get(node.group, UNDECLARED) for node in nodes}
        self._partners: dict[str, tuple[str, ...]] = {}
        """Node → the other nodes (clients) of its participant, if there are any."""
        for name in self._declared:
            partners = tuple(client for client in participants.clients(name) if client != name)
            if partners:
                self._partners[name] = partners
        self._exempt: dict[str, frozenset[str]] = {}
        """The cached results of ``exempt``, by fact."""

    def of(self, node: str) -> Declaration:
        """Return what a node's queries declare."""
        return self._declared.get(node, UNDECLARED)

    def partners(self, node: str) -> tuple[str, ...]:
        """Return the other clients of a node's participant."""
        return self._partners.get(node, ())

    @cached_property
    def is_plain(self) -> bool:
        """Whether layers can be ignored: no participant has several clients, and no node declares a layer or
        units.
        """
        return not self._partners and not any(
            declaration.layer or declaration.units for declaration in self._declared.values()
        )

    @cached_property
    def members(self) -> Mapping[str, frozenset[str]]:
        """The nodes that are compared with each other in each layer, by layer name.

        A node that declares no layer is a member of every layer. Validator clients and signers
        (``_auxiliary``) follow no chain, so they are members of none.

        The result is empty if all nodes can simply be compared with each other.
        """
        layer_names = dict.fromkeys(
            declaration.layer for declaration in self._declared.values() if declaration.layer
        )
        nodes = self._declared.keys() - self._auxiliary
        no_layer = ""
        by_layer = {
            layer: frozenset(node for node in nodes if self.of(node).layer in (layer, no_layer))
            for layer in layer_names
        }
        must_separate_nodes = len(by_layer) > 1 or self._auxiliary
        return by_layer if must_separate_nodes else {}

    @cached_property
    def _auxiliary(self) -> frozenset[str]:
        """The clients that follow no chain, but serve a partner that does: validator clients and signers."""
        return frozenset(
            node
            for node, partners in self._partners.items()
            if not (self.of(node).layer or self.of(node).provides("height"))
            and any(self.of(partner).layer for partner in partners)
        )

    @cached_property
    def declared_facts(self) -> frozenset[str]:
        """The facts that any node's queries provide."""
        return frozenset().union(*(declaration.facts for declaration in self._declared.values()))

    @cached_property
    def facts(self) -> frozenset[str]:
        """The facts that are compared only within a layer."""
        if not self.members:  # the network is not split into layers
            return frozenset()
        return frozenset().union(*(declaration.layered for declaration in self._declared.values()))

    @cached_property
    def proposers(self) -> Mapping[str, float]:
        """The stake of each node whose heights are slots."""
        nodes = (node for node in self._nodes if not node.helper)
        return {node.name: node.stake for node in nodes if self.of(node.name).units.get("head") == SLOT}

    def exempt(self, fact: str) -> frozenset[str]:
        """Return the clients that do not report a fact, but have a partner that does.

        An empty ``fact`` stands for the peer graph, from which validator clients and signers are exempt.
        """
        if not fact:
            return self._auxiliary
        if fact not in self._exempt:
            self._exempt[fact] = frozenset(
                node
                for node, partners in self._partners.items()
                if not self.of(node).provides(fact)
                and any(self.of(partner).provides(fact) for partner in partners)
            )
        return self._exempt[fact]

    def unit(self, fact: str, nodes: Iterable[str]) -> str:
        """Return the unit that these nodes declare for a fact; empty if there is none, or several."""
        units = set() if self.is_plain else {self.of(node).units.get(fact) for node in nodes} - {None}
        return str(units.pop()) if len(units) == 1 else ""

    def providers(self, fact: str) -> tuple[str, ...]:
        """Return the nodes whose queries provide a fact, in the network's order."""
        return tuple(node for node, declaration in self._declared.items() if declaration.provides(fact))

    def responsible(self, nodes: Iterable[str], fact: str) -> tuple[str, ...]:
        """Return the nodes at which to check a fact if ``nodes`` are selected, without duplicates.

        Normally that is each selected node itself. There are two exceptions:

        - A node lacks the fact, but other nodes of its participant (its partners) report it. They replace the
          node. For example, a beacon node reports ``head`` for its validator client.
        - A node's layer lacks the fact, but another layer has it. The node is left out.
        """
        providing_layers = {self.of(node).layer for node in self.providers(fact)}
        no_layer = ""
        fact_is_layered = bool(providing_layers - {no_layer})
        responsible: dict[str, None] = {}  # an ordered set
        for node in nodes:
            if node in self.exempt(fact):
                responsible |= dict.fromkeys(
                    partner for partner in self.partners(node) if self.of(partner).provides(fact)
                )
            elif self.of(node).layer in (*providing_layers, no_layer) or not fact_is_layered:
                responsible[node] = None
        return tuple(responsible)
