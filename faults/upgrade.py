"""Upgrade: nodes switch to another version of their program, and optionally roll back."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated

from pydantic import Field

from faults.fault import Fault, Hit
from faults.fields import NAME, Targets
from faults.model import NetworkModel


class Upgrade(Fault, Targets, kind="upgrade", stays=True):
    """Stops the targets gracefully and starts another version of their program, keeping their data.

    Add ``roll`` for a rolling upgrade: ``roll: {next: synced, within: 30s}`` waits for each node to sync.
    With ``for``, each node is rolled back after that time. Without it, the upgrade is permanent, the step
    ends once all targets are upgraded, and further upgrades may follow. A node that is killed or restarted
    returns with the version scheduled for that time.
    """

    to: Annotated[str, Field(pattern=f"^{NAME}$")]
    """Name of the version to run, from the group's ``versions``."""

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Set the targets' version."""
        return model.with_version(hit.targets(), self.to)

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Return an error message if another upgrade is active on any of ``nodes``, otherwise None."""
        shared = list(nodes)
        if not shared or not isinstance(other, Upgrade):
            return None
        return f"two upgrades at once of {', '.join(shared[:5])}{' …' if len(shared) > 5 else ''}"

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes run the new version."""
        return frozenset({"version"})
