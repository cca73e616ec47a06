"""A model of all ``network`` fields across drivers, for the JSON Schema and ``explain``.

The loader does not use it: each part is parsed by its own module.
"""

from __future__ import annotations

import inspect
from functools import reduce
from operator import or_
from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, Field, create_model

from faults.fields import NAME, DurationField, as_list
from faults.request import Request
from runner.networks.config import DiscoveredGroup
from runner.networks.deploy.config import Deploy
from runner.networks.description import UdpPeering
from runner.networks.drivers import DRIVERS, driver_keys, group_of
from runner.networks.topology import Topology, TopologyShape
from runner.scenario.document.top_level import StandardFields
from runner.scenario.model import Links, Setup
from runner.scenario.networks.gate_settings import GateSettings
from runner.scenario.networks.groups import GroupFields
from runner.scenario.networks.network import OwnershipFields
from runner.scenario.networks.participants import ParticipantFields
from runner.scenario.observers.call_fields import CallFields
from runner.scenario.observers.observe import ObserveField
from runner.scenario.reference.docstrings import field_descriptions
from runner.scenario.workloads.workload_fields import WorkloadFields


def _with_observe(group: type[DiscoveredGroup]) -> type[BaseModel]:
    """Extend a driver's group model with the common ``observe`` field."""
    observe = Field(default=None, description=field_descriptions(GroupFields)["observe"])
    return create_model(
        group.__name__, __base__=group, __doc__=group.__doc__, observe=(ObserveField | None, observe)
    )


DISCOVERED_GROUPS = {
    made.__name__.lower(): made
    for name in DRIVERS
    if (group := group_of(name)) and (made := _with_observe(group))
}
"""Models of discovered groups, by topic name, such as ``containers``."""
_AnyGroup: Any = reduce(or_, DISCOVERED_GROUPS.values(), GroupFields)


class _Common(GateSettings, OwnershipFields, StandardFields):
    """The network under test: its driver, nodes and observers."""

    driver: Annotated[str, Field(json_schema_extra={"enum": list(DRIVERS)})]
    """Driver that starts the nodes or connects to existing ones."""
    nodes: Annotated[
        list[_AnyGroup],
        BeforeValidator(as_list, json_schema_input_type=_AnyGroup | list[_AnyGroup]),
        Field(min_length=1),
    ]
    """One node group or a list of groups."""
    participants: list[str] | ParticipantFields | None = None
    """Groups whose n-th nodes are the clients of participant n, such as ``[el, cl, vc]``."""
    deploy: Deploy | None = None
    """Files or commands that deploy a fresh network for each trial."""
    setup: (
        Annotated[list[Setup], BeforeValidator(as_list, json_schema_input_type=Setup | list[Setup])] | None
    ) = None
    """Commands and file copies that prepare the nodes, such as key generation."""
    observe: ObserveField | None = None
    """Presets or queries that poll the nodes for facts."""
    calls: dict[str, CallFields] | None = None
    """Read requests by name. The standard gate compares the responses of the two versions."""
    units: dict[Annotated[str, Field(pattern=r"^[a-z][a-z_]+$")], DurationField] | None = None
    """Protocol time units for durations and start times, such as ``{epoch: 30s}``."""
    topology: TopologyShape | Topology | None = None
    """Initial peer graph of nodes that Seatrial starts. Commands receive it as ``$neighbours``."""
    udp: UdpPeering | None = None
    """UDP traffic that counts as peering. Default: all of it, unless the nodes have TCP connections."""
    genesis: str | float | None = None
    """Start of unit 0, for ``at: next epoch`` and ``at: epoch 3``: a timestamp (RFC 3339 or Unix time), the
    name of a fact, a ``$variable`` saved in ``setup``, or ``start`` for the start of the run. It is compared
    with the runner's clock. For a fact, the median of the nodes' values counts. The run ends if there is no
    timestamp 10 s after the steady state.
    """
    quorum: str | float = "2/3"
    """Fraction of the stake that a decision must *exceed*: ``1/2``, ``3/4``, ``80%``. Write ``at least 3/4``
    if exactly that fraction is enough. It determines the amount ``f``: of 4 equal nodes, ``3/4`` tolerates no
    failure, and ``at least 3/4`` tolerates one. In format 2, a preset may give another default.
    """
    links: (
        Annotated[list[Links], BeforeValidator(as_list, json_schema_input_type=Links | list[Links])] | None
    ) = None
    """Baseline latency, packet loss and bandwidth, which apply throughout the run."""
    operations: dict[Annotated[str, Field(pattern=f"^{NAME}$")], Request] | None = None
    """Maintenance and membership requests by name, for ``request: {operation: NAME}`` and ``explore``."""
    workload: WorkloadFields | list[WorkloadFields] | None = None
    """Client requests for the scenarios in format 2 that have no ``workload`` of their own."""


_SETTINGS = dict.fromkeys(map(driver_keys, DRIVERS))
# A plug-in may extend the settings of a built-in driver, which then cannot be an earlier base.
_BASES: Any = (
    _Common,
    *(cls for cls in _SETTINGS if all(cls not in other.__mro__[1:] for other in _SETTINGS)),
)
NetworkFields: type[BaseModel] = create_model(
    "NetworkFields",
    __base__=_BASES,
    __doc__="\n\n".join(inspect.cleandoc(str(cls.__doc__)) for cls in (_Common, *_SETTINGS) if cls.__doc__),
)
