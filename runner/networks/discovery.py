"""Node discovery, which some drivers perform before planning.

Such a driver class has a static method ``survey(network, folder=…)`` that maps each group name to the nodes
matching the group's ``find``. It is read-only and needs no agent. A node keeps its name as long as the
platform preserves its identity, as for a replaced StatefulSet pod. Each group is in natural name order
(``sorted(…, key=natural_sort_key)``).

The result becomes part of the scenario, so discovery is not repeated: the driver instance receives a network
whose groups have these members.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from faults.fault import NodeInfo
from runner.networks.base import Missing
from runner.networks.description import Group

INTERNAL_LABEL_PREFIXES = (
    "com.docker.compose.",
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
    "pod-template-",
    "statefulset.kubernetes.io/pod-name",
)
"""Prefixes of labels that orchestrators set for internal use.

These labels are dropped: they are not useful as selectors, and a run stores the labels of up to thousands of
nodes.
"""
LIVENESS_LABEL = "seatrial.liveness_s"
"""The label for the seconds of failures after which a node's liveness probe can restart it."""
PORT_LABEL = "seatrial.port."
"""The prefix of the labels in which discovery records a single node's ports, by name."""


def with_node_ports(group: Group, name: str) -> Group:
    """Return the group with the discovered ports of one member added. Its own ports take precedence."""
    labels = group.labels[group.members.index(name)] if group.labels else {}
    # Discovery records ports as labels. Ignore a value that is not a port number (1 to 65535).
    ports = {
        key.removeprefix(PORT_LABEL): int(value)
        for key, value in labels.items()
        if key.startswith(PORT_LABEL) and re.fullmatch(r"[1-9][0-9]{0,4}", value) and int(value) < 2**16
    }
    return replace(group, ports={**ports, **group.ports}) if ports else group


def discovered_node(
    group: Group,
    name: str,
    *,
    labels: Mapping[str, str],
    annotations: Mapping[str, str] | None = None,
    host: str = "",
    comes_back: bool = True,
) -> NodeInfo:
    """Describe a discovered node, reading its zone and stake from the group's configured sources.

    A scenario's ``label: {k: v}`` selects by ``labels``. ``comes_back`` is whether the node is restarted
    after it goes down. Raises Missing if a configured zone or stake is absent, or the stake is not a number.
    """
    metadata = {"label": labels, "annotation": annotations or {}}
    zone = _metadata_value(group, name, "zone", group.zone_from, metadata)
    stake = _metadata_value(group, name, "stake", group.stake_from, metadata)
    if stake and not re.fullmatch(r"\d{1,15}(?:\.\d+)?", stake):
        stake_source = " ".join(f"{kind} '{key}'" for kind, key in group.stake_from.items())
        text = (
            f"the {stake_source} of {name} is '{stake[:40]}', which is not a valid stake: "
            "expected a number, 0 or more"
        )
        raise Missing(text, group=group.name, key="stake")
    return NodeInfo(
        name=name,
        group=group.name,
        index=0,  # assigned later from its position in the whole network
        zone=zone,
        host=host,
        stake=float(stake or 1),
        labels={key: value for key, value in labels.items() if not key.startswith(INTERNAL_LABEL_PREFIXES)},
        comes_back=comes_back,
    )


def natural_sort_key(node: NodeInfo) -> tuple[tuple[str, int], ...]:
    """Return a natural sort key: v2 sorts before v10."""
    # Split the name into (text, digits) pairs. Text without a number sorts first.
    parts = re.findall(r"(\D*)(\d*)", node.name)
    return tuple((text, int(number or -1)) for text, number in parts)


def _metadata_value(
    group: Group,
    name: str,
    attribute: str,
    source: Mapping[str, str],
    metadata: Mapping[str, Mapping[str, str]],
) -> str:
    """Read the zone or stake (``attribute``) of the node ``name`` from its labels or annotations.

    ``source`` is ``{"label": KEY}`` or ``{"annotation": KEY}``; if it is empty, so is the result. Raises
    Missing if the node lacks that key.
    """
    if not source:
        return ""
    kind, key = next(iter(source.items()))
    if key not in metadata[kind]:
        text = f"{name} has no {kind} '{key}' to read its {attribute} from"
        raise Missing(text, group=group.name, key=attribute)
    return metadata[kind][key]
