"""Interrupted starts: a node is killed at ever later moments of its start."""

from __future__ import annotations

from faults.conditions.interrupted_starts import InterruptedStarts
from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel

CLAIM = "interrupted_start"


class InterruptStart(Fault, Targets, kind="interrupt_start", short="of"):
    """Kills each new process of the targets while it starts, a little later each time, and restarts it.

    Begin it with the step that starts them: with an ``upgrade``, it interrupts the migration, and with a
    wipe, the first start and the sync. It is unverified if a target does not start during the step.

    The first kill comes 20 ms after the process starts, and that delay doubles. Once a process changes its
    data folder, the kill comes 10 ms after its first change instead, and that delay grows by 60%. So the
    kills spread over a start of any length, and together take about three times as long. Part of a start
    that is short compared with the time before it can be missed.

    A kill that is due waits until the node sleeps, or has used 30 ms of CPU time without creating, renaming
    or deleting a file. It thus spares the instant between two such calls, in which even LevelDB does not
    survive its creation. To crash at one call, use ``crash_point``.

    The step ends as soon as one process of each target has run for 2 s, is ready, responds, and has regained
    its former ``height``. So ``for`` is only a limit.

    In a container, the delay always counts from the start of the process, and the kill waits for 0.3 s of CPU
    time. A pod is killed three times, after 0.1 s, 0.4 s and 1.6 s, because the kubelet delays each further
    restart for longer.
    """

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Have the agents interrupt the targets' starts."""
        return model.with_nodes(hit.targets(), InterruptedStarts(is_active=True))

    def claims(self) -> frozenset[str]:
        """Require evidence that a starting process of each target was killed."""
        return frozenset({CLAIM})

    def may_crash(self) -> bool:
        """Return True: the model has the targets running, although they are killed."""
        return True
