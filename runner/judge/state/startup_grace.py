"""The start-up grace of nodes with a readiness check. Times are seconds on the run's clock.

Every restarted node has ``STARTUP_GRACE_S`` to respond. A longer ``ready.within`` extends that until the
check passes. The extension excuses nothing unless the journal shows that the node did become ready.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf

from runner.predicates.fact_history import FactHistory
from runner.predicates.snapshot import Grace
from runner.predicates.visibility import STARTUP_GRACE_S, resolution_s
from runner.records.events.run import RunEvent


def grace_limits(header: RunEvent) -> dict[str, float]:
    """Return the longest grace of each node with a readiness check. Earlier journals record none."""
    return {node["name"]: float(node["grace_s"]) for node in header.get("nodes", ()) if "grace_s" in node}


class StartupGrace:
    """Follows each start of a node until its readiness check passes or its grace expires.

    ``ready_times`` has the times at which each node became ready in the whole journal. It is None in a live
    run, where a node may always still become ready.
    """

    def __init__(self, memory: FactHistory, ready_times: Mapping[str, Sequence[float]] | None) -> None:
        self._memory, self._ready_times = memory, ready_times
        self.limits: dict[str, float] = {}
        """Node with a readiness check → its longest grace, in seconds."""
        self._unready_since: dict[str, float] = {}
        """Node → when a fault stopped it, if it has not been ready since."""
        self._ready_at: dict[str, float] = {}
        """Node → when its readiness check passed after its last planned start."""
        self.judged: dict[str, float] = {}
        """Node → when its grace began, if expectations already apply to it although it is not ready yet."""

    def record_header(self, event: RunEvent) -> None:
        """Record each node's longest grace. Nodes that wait for a step to start them begin as not ready."""
        self.limits = grace_limits(event)
        waiting = (node["name"] for node in event.get("nodes", ()) if node.get("waits"))
        self._unready_since = {node: -inf for node in waiting if node in self.limits}

    def stopped(self, node: str, t: float, *, expected: bool) -> None:
        """Record that a node's process ended at ``t``, which ends any start-up grace in progress.

        If a fault stopped it (``expected``) and it has a readiness check, the node counts as not ready until
        that check passes. After a crash, its readiness is no longer awaited.
        """
        self.judged.pop(node, None)
        if expected and node in self.limits:
            self._unready_since[node] = t
        else:
            self._unready_since.pop(node, None)

    def ready(self, node: str, t: float) -> None:
        """Record that a node's readiness check passed at ``t``, which ends the tracking of its start."""
        self.judged.pop(node, None)
        was_awaited = self._unready_since.pop(node, None) is not None
        if was_awaited:
            self._ready_at[node] = t

    def begin_judging(self, node: str, began: float) -> None:
        """Record that a node has responded or is no longer exempt. ``began`` is the start of its grace."""
        if node in self._unready_since:
            self.judged[node] = began

    def excuses(self, node: str, began: float, t: float) -> bool:
        """Return whether a node's start-up grace, which started at ``began``, still covers the time ``t``.

        Every node gets ``STARTUP_GRACE_S``. A node that needs longer to become ready gets up to its own
        limit, and such an extended grace is recorded in ``memory.slow_starts`` as (began, t).
        """
        if t - began <= STARTUP_GRACE_S:
            return True
        if t - began > self.limits.get(node, 0.0) or not self._needs_longer(node, t):
            return False
        spans = self._memory.slow_starts.setdefault(node, [])
        # Extend the existing record of this start instead of adding another.
        if spans and spans[-1][0] == began:
            spans.pop()
        spans.append((began, t))
        return True

    def _needs_longer(self, node: str, t: float) -> bool:
        """Return whether a slowly starting node is still excused at ``t``, beyond the standard grace.

        A node that is not ready yet is excused only if it becomes ready later, so that a node that never
        starts is not excused. A node that has just passed its readiness check is excused for a few more
        samples, because its first response can come that much later.
        """
        unready_since = self._unready_since.get(node)
        if unready_since is None:  # Its readiness is no longer awaited.
            return t <= self._ready_at.get(node, -inf) + resolution_s(self._memory.sample_s)
        if self._ready_times is None:  # In a live run, the node may still become ready.
            return True
        return any(ready_at > unready_since for ready_at in self._ready_times.get(node, ()))

    def state(self, node: str, t: float) -> Grace:
        """Return whether a running node that is not ready yet is excused at ``t`` because it is starting.

        The result is ``granted`` if the node is excused. It is ``unconfirmed`` if the node still has time to
        start, but the journal does not show that it ever becomes ready. It is ``none`` if the node is not
        starting or its time is up; the grace is then no longer tracked.
        """
        grace_starts = self.judged
        began = grace_starts.get(node)
        if began is None:
            return "none"
        if t - began > self.limits[node]:
            del grace_starts[node]
            return "none"
        return "granted" if self.excuses(node, began, t) else "unconfirmed"
