"""Registration of link impairments as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.cuts.ruleset import owner_comment
from faults.agent.conditions.kind import ConditionKind, Host
from faults.agent.conditions.links.interfaces import AttachedInterfaces
from faults.agent.conditions.links.reconciler import LinksReconciler
from faults.agent.conditions.links.undo import undo_shape


def _make(host: Host) -> LinksReconciler:
    """Create the reconciler. On an existing network, it shapes traffic in each node's own namespace."""
    # ``host.run`` is the run ID for an existing network, and None with the local driver.
    interfaces, comment = (AttachedInterfaces(), owner_comment(host.run)) if host.run else (None, "")
    return LinksReconciler(host.loop, host.nodes, interfaces, undo=host.undo, note=comment)


KIND = ConditionKind(_make, {"shape": undo_shape})
