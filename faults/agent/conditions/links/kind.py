"""Registration of link impairments as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.cuts.ruleset import owner_comment
from faults.agent.conditions.kind import ConditionKind, Host
from faults.agent.conditions.links.interfaces import AttachedInterfaces
from faults.agent.conditions.links.reconciler import LinksReconciler
from faults.agent.conditions.links.undo import undo_shape


def _make(host: Host) -> LinksReconciler:
    """Create the reconciler for link faults, for either an existing network or the local driver.

    On an existing network, traffic is shaped in each node's own namespace. The nftables table there gets a
    comment that names this run as its owner.
    """
    run_id = host.run  # None with the local driver
    interfaces = AttachedInterfaces() if run_id else None
    comment = owner_comment(run_id) if run_id else ""
    return LinksReconciler(host.loop, host.nodes, interfaces, undo=host.undo, note=comment)


KIND = ConditionKind(_make, {"shape": undo_shape})
