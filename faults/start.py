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
        """Select the targets. Unlike other faults, ``start`` can select nodes that have not started yet.

        Selection normally skips ``pool.absent``: the nodes that have not started, and those that have left
        for good. Here it skips only the latter.
        """
        pool_with_waiting_nodes = replace(pool, absent=pool.left or frozenset())
        return Chosen(select(self, pool_with_waiting_nodes))

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the event that starts the targets."""
        return {"do": "start", "nodes": list(chosen.targets)}

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes are running."""
        return frozenset({"started"})
