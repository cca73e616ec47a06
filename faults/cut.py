"""Link cuts between two sets of nodes: one-way or bidirectional, for all or selected ports."""

from __future__ import annotations

import re
from typing import Annotated

from pydantic import BeforeValidator, Field, WithJsonSchema, model_validator

from faults.conditions.ports import Port, PortCut
from faults.conditions.rejections import Rejection
from faults.fault import Hit
from faults.fields import as_list, format_value, problem
from faults.link_selection import LinkSetFault, check_sets
from faults.model import NetworkModel

PORT_NAME = r"[a-z][a-z0-9_]*"


def _parse_port(value: object) -> Port:
    """Return a valid port name or number, or raise a validation error."""
    if isinstance(value, str) and re.fullmatch(PORT_NAME, value):
        return value
    if isinstance(value, int) and not isinstance(value, bool) and 1 <= value <= 65535:
        return value
    message = "{v} is not a valid port: write a number, or a name under 'ports' of the nodes, such as p2p"
    raise problem("ports", message, v=format_value(value))


_ITEM = {
    "anyOf": [
        {"type": "string", "pattern": f"^{PORT_NAME}$", "examples": ["p2p"]},
        {"type": "integer", "minimum": 1, "maximum": 65535},
    ]
}
PortsField = Annotated[
    tuple[Annotated[Port, BeforeValidator(_parse_port)], ...],
    BeforeValidator(as_list),
    Field(min_length=1),
    WithJsonSchema({"anyOf": [*_ITEM["anyOf"], {"type": "array", "items": _ITEM, "minItems": 1}]}),
]


class Cut(LinkSetFault, kind="cut"):
    """Drops packets between two sets of nodes, in one direction (``from``, ``to``) or both (``between``).

    The step's sides are named ``from`` and ``to``, or ``a`` and ``b``. ``onset`` and ``heal`` apply link by
    link; with ``between``, both directions of a link change together.
    """

    ports: PortsField | None = None
    """Port numbers or names to block: packets to these ports of the receiver, or from these ports of the
    sender. Other traffic passes, so the nodes still count as reachable. Default: all ports.
    """
    reject: bool = False
    """Whether to answer blocked packets as a rejecting firewall does, with a TCP RST or an ICMP "port
    unreachable", instead of dropping them silently. An open connection breaks when it next sends. Where cuts
    overlap, rejecting takes precedence.
    """

    @model_validator(mode="after")
    def _one_form(self) -> Cut:
        check_sets(self)
        return self

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Cut the active links, or block ``ports`` on them."""
        for sources, targets in self.links(hit):
            if self.ports is None:
                model = model.with_cut(sources, targets)
            else:
                model = model.with_links(sources, targets, PortCut.of(self.ports))
            if self.reject:
                model = model.with_links(sources, targets, Rejection(PortCut.of(self.ports or ()).ports))
        return model

    def blocked_ports(self) -> tuple[Port, ...]:
        """Return the ports that this cut blocks; empty if it blocks all traffic."""
        return self.ports or ()

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are dropped, on ``ports`` if they are given."""
        return frozenset(
            {"cut" if self.ports is None else "port_cut", *(["rejected"] if self.reject else [])}
        )
