"""Start: nodes that were waiting are started for the first time."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from faults.fault import Chosen, Fault, Pool
from faults.fields import Targets
from faults.select import select


class Start(Fault, Targets, kind="start", short="of", momentary=True):
    """Starts nodes of a group that has ``waits: true``. It takes no ``for``."""

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets, including waiting nodes that are not named individually.

        Selection skips the ``absent`` nodes, so only those that have left for good count as absent here.
        """
        return Chosen(select(self, replace(pool, absent=pool.left or frozenset())))

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the event that starts the targets."""
        return {"do": "start", "nodes": list(chosen.targets)}

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes are running."""
        return frozenset({"started"})
