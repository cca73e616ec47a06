"""Link faults: latency, jitter, packet loss, bandwidth, duplication, reordering and corruption."""

from __future__ import annotations

from collections.abc import Sequence

from pydantic import model_validator

from faults.conditions.ports import Port, PortCut
from faults.cut import PortsField
from faults.fault import ChoiceError, Chosen, Hit, Pool, Unit
from faults.fields import Targets
from faults.link_selection import LinkSetFault, check_sets
from faults.model import LinkCondition, NetworkModel
from faults.participants import Links
from faults.select import describe, select
from faults.traffic_shaping import Shape, check_shape


class Link(Shape, LinkSetFault, Targets, kind="link"):
    """Adds latency, jitter, packet loss, duplication, reordering, corruption or a bandwidth limit.

    Select links with ``from`` and ``to``, with ``between``, or with target fields, which select all links to
    and from the targets. For the links within one set, write ``between: [X, X]``. The default is all links.
    Links inside a participant are affected only if the two sets have no layer in common.

    All values apply per direction: ``delay: 50ms`` in both directions adds 100 ms to a round trip. The fault
    combines with ``network.links`` and with other faults: delays and jitters add up, probabilities are
    independent, and the lowest ``rate`` applies.

    ``onset``, ``heal`` and ``roll`` apply link by link (both directions together with ``between``). With
    target fields they apply node by node, and a link between two targets changes together with the node that
    sends on it.

    A step whose values are all zero injects nothing, and ``plan`` warns about it. Sweeps use it as a control.
    """

    ports: PortsField | None = None
    """Port numbers or names to shape: packets to these ports of the receiver, or from these ports of the
    sender. They get a queue of their own, so they share no ``rate`` with other traffic. Default: all ports.
    """

    @model_validator(mode="after")
    def _validate_selection_and_shape(self) -> Link:
        """Require a single form of link selection, and valid traffic shaping fields."""
        target_fields = [name for name in Targets.model_fields if getattr(self, name) is not None]
        if not self._selects_by_nodes():
            if target_fields:
                raise ValueError(
                    f"'{target_fields[0]}' selects all links of those nodes and cannot be combined with "
                    "'from', 'to' or 'between'"
                )
            check_sets(self)
        check_shape(self)
        return self

    def _selects_by_nodes(self) -> bool:
        """Return whether target fields select the links, not ``from``, ``to`` or ``between``."""
        return self.between is None and self.from_ is None and self.to is None

    def choose(self, pool: Pool) -> Chosen:
        """Select the two sets or, with target fields, the nodes whose links are affected."""
        if not self._selects_by_nodes():
            return super().choose(pool)
        if len(pool.nodes) < 2:
            raise ChoiceError(f"{describe(self)}: a single-node network has no links")
        # ``pick`` avoids nodes that an overlapping link fault targets. Without it, link faults may overlap.
        return Chosen(select(self, pool, avoid_busy=self.pick is not None))

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the units that are faulted one by one: the target nodes if target fields select the links,
        and otherwise the links themselves.
        """
        return chosen.targets if self._selects_by_nodes() else super().units(chosen)

    def condition(self) -> LinkCondition:
        """Convert the fields to the model's link condition."""
        shaping, ports = super().condition(), self.shaped_ports()
        return LinkCondition(at_ports=((ports, shaping),)) if ports and shaping else shaping

    def shaped_ports(self) -> tuple[Port, ...]:
        """Return ``ports`` in a canonical order."""
        return PortCut.of(self.ports or ()).ports

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Add the traffic shaping to the active links."""
        condition = self.condition()
        links = self._links_of_targets(model, hit) if self._selects_by_nodes() else self.links(hit)
        for sources, targets in links:
            model = model.with_link(sources, targets, condition)
        return model

    def _links_of_targets(self, model: NetworkModel, hit: Hit) -> list[Links]:
        """Return the links to shape when the fault selects nodes: all links from and to its active targets.

        A target is active while the fault applies to it, which need not be so for all targets at once. A link
        between two targets is shaped only while its sender is active. Links between the nodes of one
        participant are never shaped.
        """
        active = frozenset(hit.targets())
        non_targets = frozenset(model.nodes) - frozenset(hit.chosen.targets)
        external_links = hit.chosen.participants.external_links
        outgoing = external_links(active, model.nodes)
        incoming = external_links(non_targets, active)
        return [*outgoing, *incoming]

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Return the nodes that count towards the blast radius: the targets, or the smaller node set."""
        return chosen.targets if self._selects_by_nodes() else super().harmed(chosen)

    def side_names(self) -> frozenset[str]:
        """Return the names by which other steps refer to the fault's two node sets; empty if target fields
        select the links.
        """
        return frozenset() if self._selects_by_nodes() else super().side_names()

    def added_delay_s(self) -> float:
        """Return the delay plus the jitter."""
        shaping = super().condition()
        return shaping.delay_s + shaping.jitter_s

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are shaped as specified, unless every setting is zero."""
        return frozenset({"shaped" if self.condition() else "undisturbed"})
