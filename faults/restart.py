"""Restart: processes are terminated once, then restarted by the agent or by their supervisor."""

from __future__ import annotations

from typing import Any

from faults.fault import Chosen, Fault
from faults.fields import Targets
from faults.kill import Signal


class Restart(Fault, Targets, kind="restart", short="of", momentary=True):
    """Terminates the targets' processes and restarts them immediately. It takes no ``for``."""

    signal: Signal = "kill"
    """Signal to send: SIGKILL, SIGINT, SIGQUIT or SIGABRT. ``term`` is the node's graceful stop."""
    wipe: bool = False
    """Whether to empty the node's data folder before the restart."""
    replace: bool = False
    """Whether to start the node in a new container or pod, which keeps only its volumes. Needs ``deploy``."""

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the event that restarts the targets."""
        event = {"do": "restart", "nodes": list(chosen.targets), "signal": self.signal, "wipe": self.wipe}
        return event | {"replace": True} if self.replace else event

    def claims(self) -> frozenset[str]:
        """Require evidence that new processes are running."""
        return frozenset({"restarted", "replaced"} if self.replace else {"restarted"})

    def stops_gracefully(self) -> bool:
        """Return whether the targets can handle the signal."""
        return self.signal != "kill"
