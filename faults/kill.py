"""Kill: processes are terminated and kept down."""

from __future__ import annotations

from typing import Literal

from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel, NodeStatus, Status

Signal = Literal["kill", "term", "int", "quit", "abrt"]


class Kill(Fault, Targets, kind="kill", short="of"):
    """Crashes the targets: terminates their processes, and restarts them when the step ends.

    Add ``flap`` for a crash loop: with ``flap: {every: 4s, for: 3s}`` the nodes run for one second in four.
    The loop counts as one fault. Every kill and restart must be verified, and ``after`` starts at the last
    restart.
    """

    signal: Signal = "kill"
    """Signal to send: SIGKILL, SIGINT, SIGQUIT or SIGABRT. ``term`` is the node's graceful stop."""
    wipe: bool = False
    """Whether to empty the node's data folder before the restart."""

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the targets as down."""
        return model.with_status(hit.targets(), NodeStatus(Status.DOWN, self.signal, self.wipe))

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes have exited."""
        return frozenset({"down"})

    def stops_gracefully(self) -> bool:
        """Return whether the targets can handle the signal."""
        return self.signal != "kill"
