"""Liveness and startup probes: their thresholds, and the kubelet's record of the kills that they cause."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.container_exits import SIGNALLED, ExitAudit
from runner.networks.description import Group
from runner.networks.discovery import LIVENESS_LABEL
from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.node_container import identify
from runner.networks.kubernetes.pods import Pod

_FATAL = (132, 133, 134, 135, 136, 139)
"""The exit codes for signals such as SIGABRT and SIGSEGV."""


def liveness_label(group: Group, pod: Pod) -> Mapping[str, str]:
    """Return the label that tells plans after how many seconds of failures the node's probe can kill it."""
    probe = pod.probes.get((identify(group, pod) or "", "liveness"))
    return {LIVENESS_LABEL: f"{probe.failing_s + probe.timeout_s:g}"} if probe else {}


class ProbeKills:
    """Explains exits of containers. ``events`` lists the namespace's events; ``wall`` is ``Fleet.wall``."""

    def __init__(
        self, audit: ExitAudit, events: Callable[[], Sequence[Json]], wall: Callable[[str, float], float]
    ) -> None:
        self._audit, self._events, self._wall = audit, events, wall
        self._began = time.monotonic()
        self._last_kill: dict[str, float] = {}

    def check(self, node: str, pod: Pod, container: str, code: int | None) -> None:
        """Emit ``probe_kill`` if a probe caused a container's last exit, or may have. This blocks."""
        probes = {kind: probe for (name, kind), probe in pod.probes.items() if name == container}
        if not probes or code in _FATAL:
            return
        try:
            events: Sequence[Json] | None = self._events()
        except NetworkError:
            events = None
        offset_s = self._wall(node, self._began) - self._began
        recent = [
            (event.get("reason"), str(event.get("message")).lower(), at)
            for event in events or ()
            if event["involvedObject"].get("uid") == pod.uid
            and event["involvedObject"].get("fieldPath") == f"spec.containers{{{container}}}"
            and event.get("lastTimestamp")
            and (at := datetime.fromisoformat(event["lastTimestamp"]).timestamp() + 0.5 - offset_s)
            > self._last_kill.get(node, self._began) + 0.5
        ]
        for kind, probe in probes.items():
            fields: dict[str, Any] = {"probe": f"{kind} probe", "timeout_s": probe.timeout_s}
            kills = [at for reason, text, at in recent if reason == "Killing" and f"{kind} probe" in text]
            if kills:
                self._last_kill[node] = at = max(kills)
                self._audit.report_probe_kill(node, at, **fields, failing_s=probe.failing_s, certain=True)
                return
        # The kubelet drops a pod's events when there are many.
        failing = [
            kind for kind in probes if events is None or any(f"{kind} probe failed" in e[1] for e in recent)
        ]
        if failing and code in (0, *SIGNALLED):
            fields = {"probe": f"{failing[0]} probe", "timeout_s": 0.0, "certain": False}
            self._audit.report_probe_kill(node, None, **fields, failing_s=pod.grace_s + 2.0)
