"""Dates the start of the teardown on each host's own clock, which need not agree with any other."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import datetime

from runner.networks.kubernetes.api_client import Json

_RESOLUTION_S = 1.0
"""Kubernetes truncates its timestamps to seconds."""


class TeardownClock:
    """A kubelet's timestamp is never ahead of its host's clock, so each one bounds that clock's offset."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._offsets: dict[str, float] = {}
        """Host → the seconds by which its clock is at least ahead of ``now()``."""
        self._began: float | None = None
        """The value of ``now()`` when the teardown began; None until then."""

    @property
    def has_begun(self) -> bool:
        """Whether the teardown has begun."""
        return self._began is not None

    def begin(self) -> None:
        """Record that the teardown begins now."""
        self._began = self._now()

    def observe(self, pod: Json) -> None:
        """Learn about the clock of a pod's host from the timestamps in the pod's status.

        A timestamp is in the host's past. For example, a timestamp of 100 that is seen when ``now()`` is 30
        shows that the host's clock is at least 70 ahead. Keep the largest such offset, which is closest to
        the truth.
        """
        host, status = pod["spec"].get("nodeName", ""), pod.get("status", {})
        states = [
            state
            for key in ("initContainerStatuses", "containerStatuses")
            for container in status.get(key, ())
            for state in container.get("state", {}).values()
        ]
        timestamps = [
            status.get("startTime"),
            *(state.get("finishedAt") or state.get("startedAt") for state in states),
        ]
        for timestamp in filter(None, timestamps):
            offset = datetime.fromisoformat(timestamp).timestamp() - self._now()
            self._offsets[host] = max(offset, self._offsets.get(host, offset))

    def precedes(self, pod: Json, stamp: str | None) -> bool:
        """Return whether a timestamp from a pod's host is certainly earlier than the teardown."""
        if self._began is None:
            return True
        offset = self._offsets.get(pod["spec"].get("nodeName", ""))
        if not stamp or offset is None:
            return False
        # On the host's clock: the timestamp was truncated, and ``offset`` is only a lower bound.
        latest_event_time = datetime.fromisoformat(stamp).timestamp() + _RESOLUTION_S
        earliest_teardown_time = self._began + offset
        return latest_event_time <= earliest_teardown_time
