"""The port at which a link fault is measured."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from faults.agent.protocol.ports import Port, number_of
from faults.model import LinkCondition, NetworkModel
from runner.plan.model import Plan, PlannedOccurrence
from runner.plan.ports import ports_of

Pair = tuple[str, str]


@dataclass(frozen=True)
class ProbedPort:
    """The port at which a link fault is measured, if any, with its number and names at each node."""

    port: Port | None = None
    names: Mapping[str, Sequence[Port]] = field(default_factory=dict)

    @classmethod
    def of(cls, plan: Plan, occurrence: PlannedOccurrence) -> ProbedPort:
        """Choose the first of the fault's ports."""
        if not (ports := occurrence.fault.shaped_ports()):
            return cls()
        names: dict[str, list[Port]] = {
            node: [number, *(name for name in declared if declared[name] == number)]
            for node, declared in ports_of(plan).items()
            if (number := number_of(declared, ports[0]))
        }
        return cls(ports[0], names)

    def met(self, link: LinkCondition, pair: Pair) -> LinkCondition:
        """Return the shaping of the probes, which use the sender's port or else the receiver's."""
        return link.at_port(self.names.get(pair[0]) or self.names.get(pair[1], ()))

    def conditions(self, model: NetworkModel, pairs: Iterable[Pair]) -> dict[Pair, LinkCondition]:
        """Return the shaping of the probes of each pair."""
        return {pair: self.met(model.link(*pair), pair) for pair in pairs}
