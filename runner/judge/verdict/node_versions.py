"""The versions that the nodes ran when an expectation failed."""

from __future__ import annotations

from collections.abc import Mapping

from runner.scenario.model import Group, Network
from runner.state.index import JournalIndex

UNNAMED = "initial"


def versions_at(index: JournalIndex, network: Network, times: Mapping[str, float]) -> dict[str, str]:
    """Return each node's version at its time in ``times``, if the run had several versions to tell apart."""
    starts = [(one["t"], one["node"]) for one in index.lifecycle_events if one["event"] == "started"]
    starts += [(one["t"], one["node"]) for one in index.replacements if one["done"]]  # it may exit unseen
    started_at = {node: t for t, node in sorted(starts) if t <= times.get(node, -1.0)}
    has_upgrade = any(change.state.get("versions") for change in index.model_timeline.changes)
    are_named = has_upgrade or len({group.version for group in network.groups if group.version}) > 1
    versions = {}
    for group in network.groups:
        reported = {text for node in group.members for _, text in index.reports.get(node, ())}
        for node in (node for node in group.members if node in times):
            if are_named and (group.version or group.versions):
                versions[node] = declared_version(index, group, node, started_at.get(node, 0.0)) or UNNAMED
            elif len(reported) > 1:
                so_far = [text for t, text in index.reports.get(node, ()) if t <= times[node]]
                versions |= {node: so_far[-1]} if so_far else {}
    return versions


def declared_version(index: JournalIndex, group: Group, node: str, t: float) -> str:
    """Return the name of the version that a node was commanded to run at ``t``; empty if it has none."""
    return str(index.model_timeline.state(t).get("versions", {}).get(node) or group.version or "")
