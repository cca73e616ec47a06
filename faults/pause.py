"""Pause: processes are stopped with SIGSTOP and resumed with SIGCONT."""

from __future__ import annotations

from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel, NodeStatus, Status


class Pause(Fault, Targets, kind="pause", short="of"):
    """Suspends all processes of the targets (SIGSTOP), and resumes them when the step ends.

    Their connections stay open.
    """

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the targets as paused."""
        return model.with_status(hit.targets(), NodeStatus(Status.PAUSED))

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes are stopped."""
        return frozenset({"paused"})
