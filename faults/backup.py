"""Backup: a node's data is copied while it is down."""

from __future__ import annotations

from faults.conditions.status import DiskOperation
from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel, NodeStatus, Status


class Backup(Fault, Targets, kind="backup", short="of"):
    """Kills the targets, copies their data folders, and restarts them when the step ends.

    A later ``damage: {restore: true}`` rolls a node back to its copy, which is kept in the run's
    ``data/.backups``. It requires ``driver: local``.
    """

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the targets as down for a backup."""
        status = NodeStatus(Status.DOWN, disk=frozenset({DiskOperation("backup")}))
        return model.with_status(hit.targets(), status)

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes have exited and that the copy is complete."""
        return frozenset({"down", "backup"})
