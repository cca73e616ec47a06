"""Power loss: processes are killed, and unsynced data is discarded."""

from __future__ import annotations

from faults.conditions.status import DiskOperation
from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel, NodeStatus, Status


class PowerLoss(Fault, Targets, kind="power_loss", short="of"):
    """Kills the targets and discards their unsynced writes, then restarts them when the step ends.

    Unlike ``kill``, this loses the page cache of the data folder, and closes no connection: the node sends
    no FIN, RST or ICMP until it starts again. A peer finds out when it times out, or when it next sends to
    the restarted node. The fault requires ``driver: local``, root, and ``CONFIG_INET_DIAG_DESTROY``.

    Each target's data folder is a sparse ext4 volume on a loop device, as large as the output disk's free
    space, so ``mkfs.ext4`` must be installed. The fault is verified if a synced canary file survives, an
    unsynced one is lost, and the node keeps its data in that folder. Files from ``snapshot``, ``files`` and
    ``setup`` always survive. Do not overlap it with a ``starve`` of the same disk: mounting the volume again
    can remove that limit.
    """

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the targets as down and without power."""
        status = NodeStatus(Status.DOWN, disk=frozenset({DiskOperation("power_loss")}))
        return model.with_status(hit.targets(), status)

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes have exited and that only synced data survived."""
        return frozenset({"down", "power_loss"})
