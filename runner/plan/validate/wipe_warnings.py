"""Warnings about wiping nodes whose data directory is unknown. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from runner.networks.drivers import driver_keys
from runner.plan.model import Plan


def unknown_disks(plan: Plan) -> Iterator[str]:
    """Warn about faults that wipe nodes of an existing network with no ``data`` directory set."""
    network = plan.scenario.network
    keys = driver_keys(network.driver)
    if keys.starts_nodes or network.replaces_nodes:
        return
    unknown = {name for group in network.groups if group.data is None for name in group.members}
    # Suggest ``data`` only if the driver accepts that key in a node group.
    supports_data = keys.groups is None or "data" not in keys.groups.refused
    remedy = "set 'data' in the node group, or set 'wipe: false'" if supports_data else "set 'wipe: false'"
    for occurrence in plan.occurrences:
        targets = [node for node in occurrence.chosen.targets if node in unknown]
        if targets and getattr(occurrence.fault, "wipe", False):
            listing = ", ".join(targets[:5]) + (" …" if len(targets) > 5 else "")
            yield (
                f"{occurrence.name}: the disk of {listing} cannot be wiped because the data "
                "directory is unknown, so"
                f" the trial will be inconclusive: {remedy}"
            )
