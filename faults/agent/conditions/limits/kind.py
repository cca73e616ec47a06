"""Registration of resource limits as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.kind import ConditionKind
from faults.agent.conditions.limits.cgroups import undo_group
from faults.agent.conditions.limits.disk_throttle import undo_sync_mount
from faults.agent.conditions.limits.reconciler import LimitsReconciler
from faults.agent.disks.disk_full import undo_ballast

KIND = ConditionKind(
    lambda host: LimitsReconciler(host.loop, host.emit, host.nodes, host.undo),
    {"group": undo_group, "ballast": undo_ballast, "through": undo_sync_mount},
)
