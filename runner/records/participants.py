"""The participants of a run, as its journal header records them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from faults.node_pool import NodeInfo
from faults.participants import Participants


def participants_of(header: Mapping[str, Any]) -> Participants:
    """Index the nodes of a ``run`` event by participant."""
    return Participants(
        NodeInfo(
            name=node["name"],
            group=node.get("group") or "nodes",
            index=0,
            stake=float(node.get("stake", 1.0)),
            participant=node.get("participant") or "",
            consensus=bool(node.get("consensus")),
        )
        for node in header.get("nodes", ())
        if isinstance(node, Mapping)
    )
