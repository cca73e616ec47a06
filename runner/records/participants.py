"""The participants of a run, as its journal header records them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from faults.node_pool import NodeInfo
from faults.participants import Participants
from faults.quorum import DEFAULT_QUORUM
from runner.records.events.run import RunEvent


def quorum_of(header: Mapping[str, Any]) -> float:
    """Return the fraction of the stake that a quorum exceeds, for ``faults.quorum``."""
    return float(header.get("quorum") or DEFAULT_QUORUM)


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


def with_stakes(header: RunEvent, stakes: Mapping[str, float]) -> RunEvent:
    """Return a ``run`` event whose nodes have the stakes that the steady state showed."""
    nodes = [{**node, "stake": stakes.get(node["name"], node.get("stake", 1.0))} for node in header["nodes"]]
    return cast(RunEvent, {**header, "nodes": nodes})
